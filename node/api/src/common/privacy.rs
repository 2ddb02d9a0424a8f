//! Makes a new bucket private in a cluster whose state machine does not do that yet.

use node_drivers::env::real::RealEnv;
use node_peer::objects::{new_request, propose};
use node_services::meta::{Freshness, Meta};
use protocol_base::Fault;
use protocol_metadata::metadata::{
    Actor, BucketName, BucketSetting, Op, SettingOp, Source, home, query,
};

/// Call this after `actor` has created a bucket. From feature level 8, it changes nothing.
pub(crate) async fn hide_new_bucket(
    meta: &Meta<RealEnv>,
    actor: Actor,
    name: &BucketName,
) -> Result<(), Fault> {
    let (bucket, user) = (name.clone(), actor.user().cloned());
    let is_open = move |state: &dyn Source| {
        let owner = query::bucket(state, &bucket)?.map(|it| it.owner);
        Ok(owner.is_some() && owner == user && home::is_open_by_default(state, &bucket)?)
    };
    if meta.read(Freshness::Latest, is_open).await? {
        let op = SettingOp::Bucket { name: name.clone(), setting: BucketSetting::Private };
        propose(meta, new_request(meta.env()), Op::Setting(op), actor).await?;
    }
    Ok(())
}
