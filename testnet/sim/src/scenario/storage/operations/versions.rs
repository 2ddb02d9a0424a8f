//! Requests that delete, edit or lock existing versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_runtime::env::Env as _;
use protocol_base::Fault;
use protocol_metadata::metadata::s3::{
    Condition, Retention, RetentionMode, S3Op, UserMetadata, Version, VersionChange,
};
use protocol_metadata::metadata::{Access, ContentType, ObjectName, Op, Precondition, Tags};

use crate::scenario::storage::client::Client;

pub(super) async fn native_delete(mut client: Client) -> Result<(), Fault> {
    let (ObjectName { bucket, key }, _) = client.version()?;
    let op = Op::Delete { bucket: bucket.clone(), key, precondition: Precondition::default() };
    client.send(&bucket, Access::Write, op).await
}

pub(super) async fn s3_delete(mut client: Client) -> Result<(), Fault> {
    let (name, condition) = (client.name()?, Condition::default());
    let op = S3Op::Delete { name: name.clone(), version: None, condition, bypass: false };
    client.send(&name.bucket, Access::Write, Op::S3(op)).await
}

pub(super) async fn delete_version(mut client: Client) -> Result<(), Fault> {
    let (name, version) = if client.one_in(2) { client.version()? } else { lockable(&mut client)? };
    let bucket = name.bucket.clone();
    let op = if client.one_in(3) {
        Op::DeleteVersion { bucket: name.bucket, key: name.key, version: version.object.version }
    } else {
        let (condition, bypass) = (Condition::default(), client.one_in(2));
        Op::S3(S3Op::Delete { name, version: Some(version.id()), condition, bypass })
    };
    client.send(&bucket, Access::Write, op).await
}

/// Changes tags, the media type, visibility or user metadata, through either API.
pub(super) async fn edit_metadata(mut client: Client) -> Result<(), Fault> {
    let (name, version) = client.version()?;
    let entries = BTreeMap::from([("colour".to_owned(), client.pick(["red", "blue"])?.to_owned())]);
    let tags = Tags::new(entries.clone()).expect("the tags are valid");
    let (bucket, precondition) = (name.bucket.clone(), Precondition::default());
    let op = match client.prng.below(3) {
        0 => Op::SetObject {
            bucket: name.bucket,
            key: name.key,
            tags: Some(tags),
            content_type: ContentType::new("text/plain").ok().filter(|_| client.one_in(2)),
            public: Some(client.one_in(2)),
            precondition,
        },
        1 => {
            Op::S3(S3Op::SetMetadata { name, metadata: UserMetadata::new(entries)?, precondition })
        }
        _ => {
            let change = VersionChange::Tags(tags);
            Op::S3(S3Op::SetVersion { name, version: Some(version.id()), change })
        }
    };
    client.send(&bucket, Access::Write, op).await
}

/// Draws a retention of seconds, hours or days, by the true date or by the gateway's clock.
pub(super) fn retention(client: &mut Client) -> Result<Retention, Fault> {
    let env = client.node.env();
    let dates = [env.world().date(), env.wall()];
    let until = client.pick(dates)?.after_millis(client.pick([12_000, 3_600_000, 172_800_000])?);
    Ok(Retention {
        mode: client.pick([RetentionMode::Governance, RetentionMode::Compliance])?,
        until,
    })
}

/// Draws a version from a bucket that has object lock.
fn lockable(client: &mut Client) -> Result<(ObjectName, Version), Fault> {
    let view = Arc::clone(&client.view);
    let versions =
        view.all_versions().filter(|(name, _)| view.buckets[&name.bucket].config.object_lock);
    client.pick(versions).map(|(name, version)| (name.clone(), version.clone()))
}

async fn change_lock(mut client: Client, change: VersionChange) -> Result<(), Fault> {
    let (name, version) = lockable(&mut client)?;
    let op = S3Op::SetVersion { name: name.clone(), version: Some(version.id()), change };
    client.send(&name.bucket, Access::Write, Op::S3(op)).await
}

pub(super) async fn set_retention(mut client: Client) -> Result<(), Fault> {
    let retention = Some(retention(&mut client)?).filter(|_| !client.one_in(4));
    let bypass = client.one_in(2);
    change_lock(client, VersionChange::Retention { retention, bypass }).await
}

pub(super) async fn set_legal_hold(mut client: Client) -> Result<(), Fault> {
    let hold = client.one_in(2);
    change_lock(client, VersionChange::LegalHold(hold)).await
}
