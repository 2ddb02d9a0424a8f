//! Requests that configure buckets, quotas and permissions.

use protocol_base::Fault;
use protocol_metadata::metadata::s3::{
    BucketChange, DefaultRetention, Expiration, LifecycleRule, Period, RetentionMode, RuleFilter,
    S3Op,
};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, BucketName, BucketSetting, Grant, Label, Op, QuotaOp, SettingOp,
    UserName,
};
use protocol_samples::ops;

use crate::properties::Property;
use crate::scenario::storage::client::{Client, SPARE_BUCKET, bucket};

pub(super) async fn create_bucket(mut client: Client) -> Result<(), Fault> {
    let (name, object_lock, location) = (bucket(SPARE_BUCKET), client.one_in(3), Label::default());
    let op = if client.one_in(3) {
        Op::CreateBucket { name }
    } else {
        Op::S3(S3Op::CreateBucket { name, object_lock, public_read: false, location })
    };
    client.send(&bucket(SPARE_BUCKET), Access::Manage, op).await
}

pub(super) async fn remove_bucket(mut client: Client) -> Result<(), Fault> {
    let name = bucket(SPARE_BUCKET);
    client.send(&name, Access::Manage, Op::RemoveBucket { name: name.clone() }).await
}

/// Creates a user, lets someone ask for the name of their home, and removes both again.
pub(super) async fn claim_home(mut client: Client) -> Result<(), Fault> {
    let (user, name) = (UserName::new("Guest").expect("the name is valid"), bucket("home-guest"));
    let admin = Actor::User(UserName::admin());
    let other = client.user()?;
    let asker = Actor::User(client.pick([user.clone(), UserName::admin(), other])?);
    let create = if client.one_in(2) {
        Op::CreateBucket { name: name.clone() }
    } else {
        let (name, object_lock, location) = (name.clone(), client.one_in(4), Label::default());
        Op::S3(S3Op::CreateBucket { name, object_lock, public_read: false, location })
    };
    // An interrupted request may have left the user or the bucket behind.
    let add = Op::Access(AccessOp::CreateRestrictedUser { name: user.clone() });
    client.commit(admin.clone(), add, None).await.ok();
    let created = client.commit(asker, create, None).await;
    for op in [Op::RemoveBucket { name }, Op::RemoveUser { name: user }] {
        client.commit(admin.clone(), op, None).await.ok();
    }
    created.map(drop)
}

/// A new bucket is private, so this mostly opens one.
pub(super) async fn set_privacy(mut client: Client) -> Result<(), Fault> {
    let name = client.bucket()?;
    let setting = if client.one_in(4) { BucketSetting::Private } else { BucketSetting::Open };
    if client.one_in(8) {
        let op = Op::Setting(SettingOp::Bucket { name, setting: BucketSetting::Home });
        return client.commit(Actor::User(UserName::admin()), op, None).await.map(drop);
    }
    let op = SettingOp::Bucket { name: name.clone(), setting };
    client.send(&name, Access::Manage, Op::Setting(op)).await
}

async fn configure(
    mut client: Client,
    name: BucketName,
    change: BucketChange,
) -> Result<(), Fault> {
    let op = Op::S3(S3Op::ConfigureBucket { name: name.clone(), change });
    client.send(&name, Access::Manage, op).await
}

/// A bucket cannot return to the native or unversioned mode, so those rarely change.
pub(super) async fn set_versioning(mut client: Client) -> Result<(), Fault> {
    let name = if client.one_in(3) { client.bucket()? } else { bucket("versioned") };
    let enabled = client.one_in(2);
    configure(client, name, BucketChange::Versioning { enabled }).await
}

pub(super) async fn set_lifecycle(mut client: Client) -> Result<(), Fault> {
    let days = [None, Some(1), Some(1), Some(30)];
    let prefix = client.pick(["", "logs/"])?.to_owned();
    let rule = LifecycleRule {
        enabled: !client.one_in(6),
        filter: RuleFilter { prefix, ..RuleFilter::default() },
        expiration: Some(client.pick(days)?.map_or(Expiration::DeleteMarker, Expiration::Days)),
        noncurrent_days: client.pick(days)?,
        abort_days: client.pick(days)?,
        ..LifecycleRule::default()
    };
    let rules = if client.one_in(6) { Vec::new() } else { vec![rule] };
    let name = client.bucket()?;
    configure(client, name, BucketChange::Lifecycle(rules)).await
}

pub(super) async fn set_object_lock(mut client: Client) -> Result<(), Fault> {
    let name = if client.one_in(4) { client.bucket()? } else { bucket("vault") };
    let mode = client.pick([RetentionMode::Governance, RetentionMode::Compliance])?;
    let retention =
        client.pick([None, Some(DefaultRetention { mode, period: Period::Days(1) })])?;
    configure(client, name, BucketChange::ObjectLock(retention)).await
}

pub(super) async fn set_history_limit(mut client: Client) -> Result<(), Fault> {
    let (name, keep) = (client.bucket()?, client.pick([None, Some(1), Some(3)])?);
    let op = ops::keep_versions(name.clone(), keep);
    client.send(&name, Access::Manage, op).await
}

/// Sets a quota that a few more writes reach, or removes it. Rarely, it also changes the owner.
pub(super) async fn set_quota(mut client: Client) -> Result<(), Fault> {
    let name = client.bucket()?;
    let used = client.view.buckets.get(&name).map_or(0, |bucket| bucket.record.bytes);
    let op = Op::SetBucket {
        name: name.clone(),
        owner: Some(client.user()?).filter(|_| client.one_in(6)),
        keep_versions: None,
        quota_bytes: Some(client.pick([None, Some(used + 15_000)])?),
        quota_objects: Some(client.pick([None, None, Some(2)])?),
    };
    client.send(&name, Access::Manage, op).await
}

pub(super) async fn set_user_quota(mut client: Client) -> Result<(), Fault> {
    let (actor, user) = (client.user()?, client.user()?);
    let bytes = Some(client.pick([None, Some(30_000), Some(300_000)])?);
    let op = QuotaOp::Set { user, bytes, buckets: Some(client.pick([None, Some(2)])?) };
    client.commit(Actor::User(actor), Op::Quota(op), None).await.map(drop)
}

pub(super) async fn set_grant(mut client: Client) -> Result<(), Fault> {
    let (name, user) = (client.bucket()?, client.user()?);
    let access = client.pick([None, Some(Access::Read), Some(Access::Write)])?;
    let op = match access {
        Some(access) => AccessOp::Grant(Grant { bucket: name.clone(), user: user.clone(), access }),
        None => AccessOp::Revoke { bucket: name.clone(), user: user.clone() },
    };
    client.send(&name, Access::Manage, Op::Access(op)).await?;
    client.expect(Property::Permitted, &format!("{user} has {access:?} on {name}"), |view| {
        view.buckets.get(&name).is_some_and(|bucket| bucket.grants.get(&user).copied() == access)
    });
    Ok(())
}

pub(super) async fn set_restricted(mut client: Client) -> Result<(), Fault> {
    let (actor, name, restricted) = (client.user()?, client.user()?, !client.one_in(3));
    let op = Op::Access(AccessOp::SetRestricted { name: name.clone(), restricted });
    client.commit(Actor::User(actor), op, None).await?;
    client.expect(Property::Permitted, &format!("the restriction of {name} changed"), |view| {
        view.is_unrestricted(&name) != restricted
    });
    Ok(())
}
