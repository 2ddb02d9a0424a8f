//! Requests that set trash periods and thinning, restore or discard deleted objects, and go back in time.

use std::sync::Arc;

use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::trash::activity::{self, Activity, Changes, Verdict};
use protocol_metadata::metadata::trash::{self, Deleted, Point, RevertAction, Scope, TrashOp};
use protocol_metadata::metadata::{
    Access, Actor, BucketName, BucketSetting, ObjectName, Op, Precondition, Refusal, SettingOp,
    Source, Tag, query,
};
use protocol_samples::ops;

use super::writes::put_to;
use crate::properties::Property;
use crate::scenario::storage::client::{Client, bucket};

/// Periods that are shorter and longer than a short grace period. Only skipped time ends the last.
const PERIODS_MS: [Option<u64>; 5] = [None, Some(1_000), Some(8_000), Some(8_000), Some(3_600_000)];

fn everything() -> Scope {
    Scope { prefix: String::new(), start: String::new(), limit: LIST_ROWS_MAX }
}

/// Draws a bucket, usually the one that starts out native.
fn target(client: &mut Client) -> Result<BucketName, Fault> {
    if client.one_in(3) { client.bucket() } else { Ok(bucket("native")) }
}

pub(super) async fn set_trash_period(mut client: Client) -> Result<(), Fault> {
    let (name, setting) =
        (target(&mut client)?, BucketSetting::KeepDeleted(client.pick(PERIODS_MS)?));
    let op = Op::Setting(SettingOp::Bucket { name: name.clone(), setting });
    client.send(&name, Access::Manage, op).await
}

/// Turns thinning on or off, and saves one file repeatedly under a tight quota.
pub(super) async fn thin_history(mut client: Client) -> Result<(), Fault> {
    let name = ObjectName { bucket: target(&mut client)?, ..client.name()? };
    let setting = BucketSetting::ThinHistory(!client.one_in(4));
    let op = Op::Setting(SettingOp::Bucket { name: name.bucket.clone(), setting });
    client.send(&name.bucket, Access::Manage, op).await?;
    let used = client.view.buckets.get(&name.bucket).map_or(0, |bucket| bucket.counted_bytes);
    let quota = |bytes| ops::quota_bytes(name.bucket.clone(), bytes);
    client.commit(Actor::System, quota(Some(used + 10_000)), None).await?;
    for _ in 0..8 {
        // The oracle judges each write, and a refused one must not end the series.
        put_to(&mut client, &name).await.ok();
    }
    client.commit(Actor::System, quota(None), None).await.map(drop)
}

/// Lists a bucket's trash, checks the listing, and draws an entry.
async fn pick_deleted(client: &mut Client) -> Result<(ObjectName, Deleted), Fault> {
    let view = Arc::clone(&client.view);
    let deleted = view.objects.keys().filter(|name| view.root(name).is_none());
    let bucket = client.pick(deleted)?.bucket.clone();
    let listed = bucket.clone();
    let read = move |state: &dyn Source| {
        trash::list(state, &listed, &everything(), None, WallTime::default())
    };
    let rows = client.node.meta().read(Freshness::Latest, read).await?.rows;
    client.expect(Property::Named, &format!("the trash of {bucket} is {rows:?}"), |view| {
        let keys = view.objects.keys().filter(|it| it.bucket == bucket && view.root(it).is_none());
        let is_native = view.mode(&bucket) == Some(Versioning::Native);
        keys.map(|name| &name.key).eq(rows.iter().map(|(key, _)| key))
            && rows.iter().all(|(_, entry)| entry.left.is_some() || !is_native)
    });
    let (key, entry) = client.pick(rows)?;
    Ok((ObjectName { bucket, key }, entry))
}

pub(super) async fn undelete(mut client: Client) -> Result<(), Fault> {
    let (name, entry) = pick_deleted(&mut client).await?;
    let (bucket, version) = (name.bucket.clone(), client.pick(entry.content)?.version);
    client.send(&bucket, Access::Write, Op::Trash(TrashOp::Undelete { name, version })).await
}

pub(super) async fn discard(mut client: Client) -> Result<(), Fault> {
    let (name, entry) = pick_deleted(&mut client).await?;
    let (bucket, marker) = (name.bucket.clone(), entry.marker.version);
    client.send(&bucket, Access::Write, Op::Trash(TrashOp::Discard { name, marker })).await
}

/// Plans the return of a bucket to a recent time, checks the plan, and carries it out.
pub(super) async fn restore_to_time(mut client: Client) -> Result<(), Fault> {
    let (bucket, timeline) = (target(&mut client)?, client.ledger.timeline());
    let (to, planned) = (client.pick(timeline.times())?, bucket.clone());
    let read = move |state: &dyn Source| {
        let Some(record) = query::bucket(state, &planned)? else {
            return Ok(Err(Refusal::NoBucket { bucket: planned.clone() }));
        };
        let point = Point::resolve(state, to, None)?;
        if let Err(refusal) = trash::check_revertible(state, &record, point, to)? {
            return Ok(Err(Refusal::from(refusal)));
        }
        Ok(Ok(trash::plan(state, &record, &everything(), point)?.rows))
    };
    let mut steps = client.node.meta().read(Freshness::Latest, read).await??;
    // A later command can have got the same timestamp, or an earlier one.
    if let Some((then, again)) = timeline.at(to).zip(client.ledger.timeline().at(to))
        && Arc::ptr_eq(then, again)
    {
        client.expect(Property::Named, &format!("{steps:?} returns {bucket} to {to:?}"), |view| {
            let names = view.objects.keys().chain(then.objects.keys());
            names.filter(|name| name.bucket == bucket && !then.is_placeholder(name, view)).all(
                |name| match steps.iter().find(|(key, _)| *key == name.key) {
                    Some((_, step)) => {
                        (step.action == RevertAction::Delete) == then.root(name).is_none()
                    }
                    None => view.root(name) == then.root(name),
                },
            )
        });
    }
    steps.retain(|(_, step)| step.action != RevertAction::Lost);
    for (key, step) in steps {
        let precondition =
            step.current.map_or(Precondition::absent(), |it| Precondition::is(Tag::Version(it)));
        let name = ObjectName { bucket: bucket.clone(), key };
        let op = TrashOp::Rewind { name, to, index: None, precondition };
        client.send(&bucket, Access::Write, Op::Trash(op)).await?;
    }
    Ok(())
}

/// Undoes one row of a bucket's activity.
pub(super) async fn undo_activity(mut client: Client) -> Result<(), Fault> {
    let bucket = target(&mut client)?;
    let (listed, now) = (bucket.clone(), client.node.env().wall());
    let read = move |state: &dyn Source| {
        let record = query::bucket(state, &listed)?;
        let page =
            record.map(|it| activity::changes(state, &it, &everything(), now)).transpose()?;
        Ok(Changes::from_iter(
            page.into_iter().flat_map(|it| it.rows).map(|it| (it.0.into(), it.1)),
        ))
    };
    let changes = client.node.meta().read(Freshness::Latest, read).await?;
    let activity = Activity::new(&changes);
    let row = client.pick(activity.rows().iter().map(|row| row.first().index))?;
    for (key, verdict) in activity.undo_row(row).unwrap_or_default().verdicts {
        let Verdict::Revert { change, .. } = verdict else { continue };
        let Point { time: to, index } = Point::before(change.at, change.index);
        let name = ObjectName { bucket: bucket.clone(), key: key.parse().expect("it was listed") };
        let op =
            TrashOp::Rewind { name, to, index: Some(index), precondition: Precondition::default() };
        client.send(&bucket, Access::Write, Op::Trash(op)).await?;
    }
    Ok(())
}
