//! Nothing is purged or expired early in real time, whatever the peers' clocks show.

use std::time::Duration;

use protocol_base::limits::S3_UPLOAD_IDLE_MS;
use protocol_metadata::metadata::s3::{Expiration, LifecycleRule, Origin, S3Op, Version};
use protocol_metadata::metadata::{ObjectName, Op};

use super::Change;

const DAY: Duration = Duration::from_secs(86_400);

/// Content that lost its last reference outlasts the grace period. A deleted object outlasts the
/// period that it was deleted under, and the one that its bucket has now.
pub(super) fn grace(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, times, now, .. } = change;
    let early = |what: String, since: Duration, period: Duration| {
        let age = now.saturating_sub(since);
        if age >= period {
            return Ok(());
        }
        Err(format!("{what} was purged after {age:?}, with a period of {period:?}"))
    };
    for (name, _) in change.removed().filter(|_| change.is_purge()) {
        let (deleted, period) =
            *times.deleted.get(name).ok_or(format!("{name:?} was purged but not deleted"))?;
        let extended = before.own_period(&name.bucket).unwrap_or_default();
        early(format!("{name:?}"), deleted, period.max(extended))?;
    }
    let in_use = before.uploads_in_use();
    for upload in before.uploads.keys().filter(|upload| !after.uploads.contains_key(upload)) {
        let is_converted = change.converted().is_some() || times.converted.contains(upload);
        if is_converted && after.uploads.values().any(|root| *root == before.uploads[upload]) {
            continue;
        }
        let used = if in_use.contains(upload) { Some(now) } else { times.used.get(upload) };
        used.map_or(Ok(()), |used| early(format!("upload {upload}"), *used, before.grace))?;
    }
    Ok(())
}

fn rules<'a>(
    change: &Change<'a>,
    name: &'a ObjectName,
) -> impl Iterator<Item = &'a LifecycleRule> + use<'a> {
    let all = change.before.buckets.get(&name.bucket).into_iter().flat_map(|bucket| &bucket.rules);
    all.filter(move |rule| rule.enabled && name.key.as_str().starts_with(&rule.filter.prefix))
}

fn has_passed(change: &Change<'_>, since: Duration, days: Option<u32>) -> bool {
    days.is_some_and(|days| change.now >= since + DAY * days)
}

/// A lifecycle rule expires only versions that it matches and that are old enough.
pub(super) fn lifecycle(change: &Change<'_>) -> Result<(), String> {
    if !change.is_expiry() {
        return Ok(());
    }
    for (name, versions) in &change.before.objects {
        let newest = change.after.versions(name).first().map(|version| version.object.version);
        let is_hidden = newest != versions.first().map(|version| version.object.version);
        for (rank, old) in versions.iter().enumerate() {
            let number = old.object.version;
            // A delete marker that expiry adds can displace older versions, like any other.
            let is_expired = match is_hidden {
                true => rank == 0,
                false => change.after.version(name, number).is_none(),
            };
            if is_expired && !is_due(change, name, &versions[..rank], old) {
                let age = change.now.saturating_sub(change.times_of(name, old).written);
                return Err(format!("version {number} of {name:?} expired at the age of {age:?}"));
            }
        }
    }
    Ok(())
}

fn is_due(change: &Change<'_>, name: &ObjectName, newer: &[Version], version: &Version) -> bool {
    let times = change.times_of(name, version);
    if newer.is_empty() && version.object.is_delete_marker() {
        return change.before.versions(name).len() == 1;
    }
    rules(change, name).any(|rule| match (times.replaced, rule.expiration) {
        (Some(replaced), _) => has_passed(change, replaced, rule.noncurrent_days),
        (None, Some(Expiration::Days(days))) => has_passed(change, times.written, Some(days)),
        (None, _) => false,
    })
}

/// A multipart upload ends only on request, by a lifecycle rule or after its idle time.
pub(super) fn multiparts(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, times, now, .. } = change;
    for (id, upload) in
        before.multiparts.iter().filter(|(id, _)| !after.multiparts.contains_key(id))
    {
        let (started, active) = times.multiparts[id];
        #[expect(clippy::wildcard_enum_match_arm, reason = "no other command ends an upload")]
        let has_cause = match &change.command.op {
            Op::S3(S3Op::Put(put)) => put.origin == Origin::Multipart(*id),
            Op::S3(S3Op::AbortMultipart { id: aborted, .. }) => aborted == id,
            Op::RemoveBucket { name } => *name == upload.name.bucket,
            Op::S3(S3Op::Expire { .. }) => {
                rules(change, &upload.name).any(|rule| has_passed(change, started, rule.abort_days))
            }
            Op::Purge { .. } => *now >= active + Duration::from_millis(S3_UPLOAD_IDLE_MS),
            _ => false,
        };
        if !has_cause {
            let age = now.saturating_sub(started);
            return Err(format!("multipart upload {id} ended at the age of {age:?}"));
        }
    }
    Ok(())
}
