//! Makes a new bucket private and gives it its trash period, in a cluster whose state machine does
//! not do that yet.

use node_drivers::env::real::RealEnv;
use node_peer::objects::{new_request, propose};
use node_services::meta::{Freshness, Meta};
use protocol_base::Fault;
use protocol_base::limits::NEW_TRASH_MS;
use protocol_metadata::metadata::{
    Actor, BucketName, BucketSetting, Op, SettingOp, Source, home, query, trash,
};

/// Call this after `actor` has created a bucket. From feature level 8, it changes nothing.
pub(crate) async fn set_bucket_defaults(
    meta: &Meta<RealEnv>,
    actor: Actor,
    name: &BucketName,
) -> Result<(), Fault> {
    let (bucket, user) = (name.clone(), actor.user().cloned());
    let missing = move |state: &dyn Source| {
        let owner = query::bucket(state, &bucket)?.map(|it| it.owner);
        if owner.is_none() || owner != user {
            return Ok([None, None]);
        }
        let period = BucketSetting::KeepDeleted(Some(NEW_TRASH_MS));
        Ok([
            home::is_open_by_default(state, &bucket)?.then_some(BucketSetting::Private),
            trash::lacks_period(state, &bucket)?.then_some(period),
        ])
    };
    for setting in meta.read(Freshness::Latest, missing).await?.into_iter().flatten() {
        let op = SettingOp::Bucket { name: name.clone(), setting };
        propose(meta, new_request(meta.env()), Op::Setting(op), actor.clone()).await?;
    }
    Ok(())
}
