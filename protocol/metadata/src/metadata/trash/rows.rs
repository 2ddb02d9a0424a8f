//! The keys and values of the trash table. Their encoding is frozen.

use protocol_base::{Cid, WallTime};
use serde::{Deserialize, Serialize};

use crate::metadata::accounts::GroupName;
use crate::metadata::keys::{self, Key};
use crate::metadata::name::{BucketName, ContentType, ObjectKey, ObjectName, Tags};
use crate::metadata::s3::UserMetadata;
use crate::metadata::source::{ApplyError, Source};
use crate::metadata::table;
use crate::metadata::value::Bucket;

/// The side record of a bucket. A bucket without one has the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct BucketTrash {
    /// How long deleted objects are kept, if not for the grace period.
    pub(in crate::metadata) keep_ms: Option<u64>,
    /// Changes up to this time may have no record.
    pub(in crate::metadata) history_start: Option<WallTime>,
}

impl BucketTrash {
    pub(in crate::metadata) fn of(
        source: &dyn Source,
        name: &BucketName,
    ) -> Result<Self, ApplyError> {
        Ok(table::get(source, &bucket(name))?.unwrap_or_default())
    }
}

/// The version that was current until a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Replaced {
    pub(in crate::metadata) version: u64,
    pub(in crate::metadata) modified: WallTime,
    pub(in crate::metadata) root: Cid,
}

/// Where a version went when it was moved or renumbered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Forward {
    pub(in crate::metadata) name: ObjectName,
    pub(in crate::metadata) version: u64,
    /// What it had until then, if the change could replace that.
    pub(in crate::metadata) labels: Option<Labels>,
}

/// The parts of a version that can change while its content stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Labels {
    pub(in crate::metadata) tags: Tags,
    pub(in crate::metadata) content_type: ContentType,
    pub(in crate::metadata) metadata: UserMetadata,
}

/// A folder got its first file by a move from the folder `from`, under the same relative name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct FolderArrival {
    pub(in crate::metadata) from: String,
    /// The log index at which a client reported the rename, and `from` had no files left.
    pub(in crate::metadata) reported: Option<u64>,
}

impl FolderArrival {
    /// Returns whether a later move out of the folder `from` was part of this rename.
    pub(super) fn covers(&self, from: &str, index: u64) -> bool {
        self.from == from && self.reported.is_some_and(|end| index < end)
    }
}

/// When a row of [`change`], [`forward`], [`mover`], [`author`], [`stable`], [`arrival`] or a later kind was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Recorded {
    pub(in crate::metadata) bucket: BucketName,
    pub(in crate::metadata) wall: WallTime,
    pub(in crate::metadata) cluster: WallTime,
}

fn section(number: u8) -> Key {
    Key::of(keys::table::TRASH).bytes(&[number])
}

/// The wall time at which the cluster reached feature level 3.
pub(in crate::metadata) fn history_start() -> Vec<u8> {
    section(0).end()
}

pub(in crate::metadata) fn bucket(name: &BucketName) -> Vec<u8> {
    section(1).text(name.as_str()).end()
}

/// The cluster time at which an object that awaits its purge was deleted.
pub(in crate::metadata) fn deletion(bucket: &BucketName, key: &ObjectKey) -> Vec<u8> {
    section(2).terminated(bucket.as_str()).text(key.as_str()).end()
}

/// The prefix of a bucket's changes. The creation time keeps a later bucket of the same name from
/// seeing them.
pub(in crate::metadata) fn changes_in(bucket: &Bucket) -> Key {
    section(3).terminated(bucket.name.as_str()).number(bucket.created.as_unix_millis())
}

pub(super) fn changes_of(bucket: &Bucket, key: &ObjectKey) -> Key {
    changes_in(bucket).terminated(key.as_str())
}

/// A change of an object's current version. The value is an optional [`Replaced`].
pub(in crate::metadata) fn change(
    bucket: &Bucket,
    key: &ObjectKey,
    at: WallTime,
    index: u64,
) -> Vec<u8> {
    changes_of(bucket, key).number(at.as_unix_millis()).number(index).end()
}

/// The prefix of a version's [`Forward`] rows, newest first.
pub(super) fn forwards(version: u64) -> Key {
    section(4).number(version)
}

pub(in crate::metadata) fn forward(version: u64, index: u64) -> Vec<u8> {
    forwards(version).number(!index).end()
}

/// Schedules the removal of `row` for a cluster time. The value is [`Recorded`].
pub(in crate::metadata) fn expiry(at: WallTime, row: &[u8]) -> Vec<u8> {
    section(5).number(at.as_unix_millis()).bytes(row).end()
}

/// Returns the key that a row of [`expiry`] refers to.
pub(in crate::metadata) fn expiring(key: &[u8]) -> &[u8] {
    key.get(2 + size_of::<u64>()..).unwrap_or_default()
}

/// Returns the key range of the [`expiry`] rows that are due by `now`.
pub(in crate::metadata) fn expired_by(now: WallTime) -> (Vec<u8>, Vec<u8>) {
    (section(5).end(), keys::prefix_end(&expiry(now, &[])))
}

/// The prefix of the records that some content was current for a while. Each ends in a log index.
pub(in crate::metadata) fn stable(bucket: &BucketName, root: Cid) -> Key {
    section(6).terminated(bucket.as_str()).bytes(root.digest())
}

/// The user whose command at this log index moved an object. From feature level 6.
pub(in crate::metadata) fn mover(index: u64) -> Vec<u8> {
    section(7).number(index).end()
}

/// The user whose command at this log index changed an object, if no version with that number says so.
/// From feature level 8.
pub(in crate::metadata) fn author(index: u64) -> Vec<u8> {
    section(11).number(index).end()
}

/// The log index at which a whole bucket last gained readers. From feature level 6.
pub(in crate::metadata) fn bucket_opened(bucket: &BucketName) -> Vec<u8> {
    section(8).text(bucket.as_str()).end()
}

/// The log index at which a group last gained a member. From feature level 6.
pub(in crate::metadata) fn group_joined(group: &GroupName) -> Vec<u8> {
    section(9).text(group.as_str()).end()
}

/// The prefix of a bucket's [`FolderArrival`] rows. From feature level 7.
pub(in crate::metadata) fn arrivals_in(bucket: &Bucket) -> Key {
    section(10).terminated(bucket.name.as_str()).number(bucket.created.as_unix_millis())
}

/// The arrival of a folder's first file at a log index. The newest sorts first.
pub(in crate::metadata) fn arrival(bucket: &Bucket, folder: &str, index: u64) -> Vec<u8> {
    arrivals_in(bucket).terminated(folder).number(!index).end()
}

/// The prefix of the moves that gave a key a file. From feature level 8.
pub(in crate::metadata) fn origins_of(bucket: &Bucket, key: &ObjectKey) -> Key {
    let created = bucket.created.as_unix_millis();
    section(12).terminated(bucket.name.as_str()).number(created).terminated(key.as_str())
}

/// The time of a move that gave a file `key`, and the name that it had before. The newest sorts first.
pub(in crate::metadata) fn origin(bucket: &Bucket, key: &ObjectKey, index: u64) -> Vec<u8> {
    origins_of(bucket, key).number(!index).end()
}

/// The prefix of a bucket's [`reuse`] rows. From feature level 8.
pub(in crate::metadata) fn reuses_in(bucket: &Bucket) -> Key {
    section(13).terminated(bucket.name.as_str()).number(bucket.created.as_unix_millis())
}

/// Another file took the name of one that `marker` had deleted. The value is the deleted version.
/// The newest sorts first.
pub(in crate::metadata) fn reuse(bucket: &Bucket, key: &ObjectKey, marker: u64) -> Vec<u8> {
    reuses_in(bucket).terminated(key.as_str()).number(!marker).end()
}
