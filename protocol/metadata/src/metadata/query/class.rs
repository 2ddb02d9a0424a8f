//! Reads storage classes and the progress of conversions, and checks whether a class fits.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::OwnerId;
use protocol_base::erasure::{Coding, Layout, Point, StorageClass};
use protocol_base::limits::{BUCKETS_MAX, CLUSTER_PEERS_MAX, CODINGS_MAX};
use protocol_base::topology::ReplicaCount;

use super::page;
use crate::metadata::class::{self, BucketClass, ClassScan, PendingVersion, UploadForm};
use crate::metadata::name::BucketName;
use crate::metadata::refusal::Refusal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{Member, MemberState};
use crate::metadata::{keys, table};

/// Returns the codings that a bucket has or an upload may have fragments in. Reads and repair look
/// for no others.
pub fn codings(source: &dyn Source) -> Result<Vec<Coding>, SourceError> {
    let users: Option<BTreeMap<Coding, u64>> = table::get(source, class::CODINGS_KEY)?;
    Ok(users.unwrap_or_default().into_keys().collect())
}

/// Returns a bucket's class and its pending versions. A bucket that does not exist is replicated.
pub fn bucket_class(source: &dyn Source, bucket: &BucketName) -> Result<BucketClass, SourceError> {
    Ok(table::get(source, &class::bucket_key(bucket))?.unwrap_or_default())
}

/// Returns the number and total size of the pending versions in all buckets. Cost: one row for each
/// bucket that is coded or converting.
pub fn pending_totals(source: &dyn Source) -> Result<(u64, u64), SourceError> {
    Ok(bucket_classes(source)?.iter().fold((0, 0), |(versions, bytes), bucket| {
        (versions + bucket.pending_versions, u64::saturating_add(bytes, bucket.pending_bytes))
    }))
}

/// Returns the distinct classes of the buckets that have pending versions. Cost: as
/// [`pending_totals`].
pub fn conversion_targets(source: &dyn Source) -> Result<Vec<StorageClass>, SourceError> {
    let converting = bucket_classes(source)?.into_iter().filter(|it| it.pending_versions > 0);
    Ok(converting.map(|bucket| bucket.class).collect::<BTreeSet<_>>().into_iter().collect())
}

fn bucket_classes(source: &dyn Source) -> Result<Vec<BucketClass>, SourceError> {
    let limit = usize::try_from(BUCKETS_MAX).unwrap_or(usize::MAX);
    Ok(table::values(source, class::BUCKET_PREFIX, None, limit)?)
}

/// Returns whether a scan may still find pending versions in a bucket.
pub fn is_class_scanning(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&class::scan_key(Some(bucket)))?.is_some()
        || source.get(&class::scan_key(None))?.is_some())
}

/// Returns the buckets of up to `limit` unfinished scans. `None` is the scan of all buckets.
pub fn class_scans(
    source: &dyn Source,
    limit: usize,
) -> Result<Vec<Option<BucketName>>, SourceError> {
    let scans: Vec<ClassScan> = table::values(source, class::SCAN_PREFIX, None, page(limit))?;
    Ok(scans.into_iter().map(|scan| scan.bucket).collect())
}

/// Returns the forms in which an upload references its blocks.
pub fn upload_form(source: &dyn Source, upload: OwnerId) -> Result<UploadForm, SourceError> {
    Ok(table::get(source, &class::upload_key(upload))?.unwrap_or_default())
}

/// Lists the versions that wait for conversion, by bucket and key.
pub fn pending_versions(
    source: &dyn Source,
    after: Option<&PendingVersion>,
    limit: usize,
) -> Result<Vec<PendingVersion>, SourceError> {
    let from = after.map(|PendingVersion { name, version, .. }| {
        keys::next(class::pending_key(&name.bucket, &name.key, *version))
    });
    Ok(table::values(source, class::PENDING_PREFIX, from.as_deref(), page(limit))?)
}

/// Returns the zones of the active members that have capacity, and the replica count.
pub fn layout(source: &dyn Source) -> Result<Layout, SourceError> {
    let members = all_members(source)?;
    let stores =
        |member: &&Member| member.state == MemberState::Active && member.capacity_bytes > 0;
    let replicas = super::settings(source)?.map_or(ReplicaCount::MIN, |found| found.replicas);
    Ok(Layout::new(members.iter().filter(stores).map(|member| &member.zone), replicas))
}

/// Returns the refusal that setting a bucket to `class` would get from this cluster, if any.
pub fn check_class(
    source: &dyn Source,
    class: StorageClass,
) -> Result<Result<(), Refusal>, SourceError> {
    let Some(coding) = class.coding() else { return Ok(Ok(())) };
    let used = codings(source)?;
    let detail = if let Err(unmet) = layout(source)?.check(coding) {
        unmet.to_string()
    } else if used.len() >= CODINGS_MAX && !used.contains(&coding) {
        let used: Vec<String> = used.iter().map(ToString::to_string).collect();
        format!("a cluster can use {CODINGS_MAX} coded classes; choose one of {}", used.join(", "))
    } else if let Some((one, other)) = point_collision(source)? {
        format!(
            "the keys of peers {} and {} would give them identical fragments; drain one of them \
             and let it join again with an empty data directory",
            one.name, other.name
        )
    } else {
        return Ok(Ok(()));
    };
    Ok(Err(Refusal::ClassConflict { detail }))
}

/// Returns two members with the same point. Each pair has a chance of 1 in 65,535.
fn point_collision(source: &dyn Source) -> Result<Option<(Member, Member)>, SourceError> {
    let mut seen = BTreeMap::new();
    let collision = |member: Member| {
        seen.insert(Point::of(member.peer), member.clone()).map(|earlier| (earlier, member))
    };
    Ok(all_members(source)?.into_iter().find_map(collision))
}

pub(in crate::metadata) fn all_members(source: &dyn Source) -> Result<Vec<Member>, SourceError> {
    Ok(table::values(source, &[keys::table::MEMBER], None, CLUSTER_PEERS_MAX)?)
}
