//! The keys and values of the path grant table. The byte after the table's letter selects a section.
//!
//! A permission check reads only [`pairs`] and [`key_set`], so the number of its reads depends on
//! the givers in one bucket and not on the number of grants.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::FOLDER_MOVE_GAP_MS;
use protocol_base::{Cid, WallTime};
use serde::{Deserialize, Serialize};

use super::{PathGrant, Recipient};
use crate::metadata::files::is_within;
use crate::metadata::files::rows::Absence;
use crate::metadata::keys::{Key, table};
use crate::metadata::name::{BucketName, ObjectKey, UserName};

/// A file or folder that has grants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct SharedPath {
    pub(in crate::metadata) ids: BTreeSet<u64>,
    /// Present while the file or folder is gone. Its key is then in no key set.
    pub(in crate::metadata) absence: Option<Absence>,
    pub(in crate::metadata) departure: Departure,
    /// The keys under which the file or folder had editors before, newest first.
    pub(in crate::metadata) former_keys: Vec<FormerKey>,
}

/// A key that a shared file or folder has left. Its editors could read the versions that stayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct FormerKey {
    /// The hash of the key, which keeps the row small.
    pub(in crate::metadata) hash: Cid,
    /// The log index at which the grants left. Later versions belong to other files.
    pub(in crate::metadata) left_at: u64,
}

/// The signs that a folder is being moved or deleted, which clients do one object at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Departure {
    /// What became of the folder's marker: the object whose key is the folder's.
    pub(in crate::metadata) marker: Option<MarkerRemoval>,
    /// The last folder that a move out of this folder created. The grants can follow only there.
    pub(in crate::metadata) successor: Option<String>,
    /// When an object last moved to the successor.
    pub(in crate::metadata) last_move: Option<WallTime>,
    /// Whether the successor had versions of other files before the first object moved there.
    pub(in crate::metadata) has_private_history: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) enum MarkerRemoval {
    Deleted,
    Moved,
    /// The folder came back without its marker.
    NotRestored,
}

impl Departure {
    pub(in crate::metadata) fn is_moving(&self, now: WallTime) -> bool {
        self.marker == Some(MarkerRemoval::Moved)
            || self.last_move.is_some_and(|then| is_within(then, now, FOLDER_MOVE_GAP_MS))
    }
}

/// Says who could read a version when it stopped being current, or saw a delete marker written.
/// The row moves and ends with the version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Audience {
    /// The log index of that change.
    pub(in crate::metadata) index: u64,
    /// The origins of the shared files and folders that held the version.
    pub(in crate::metadata) origins: BTreeSet<u64>,
}

/// The two parties of a grant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::metadata) struct GrantPair {
    pub(in crate::metadata) recipient: Recipient,
    pub(in crate::metadata) giver: UserName,
}

impl GrantPair {
    pub(in crate::metadata) fn of(grant: &PathGrant) -> Self {
        Self { recipient: grant.recipient.clone(), giver: grant.giver.clone() }
    }
}

/// The number of grants of each pair.
pub(in crate::metadata) type PairCounts = BTreeMap<GrantPair, u64>;

fn section(number: u8) -> Key {
    Key::of(table::PATH_GRANT).bytes(&[number])
}

fn with_recipient(key: Key, recipient: &Recipient) -> Key {
    key.bytes(&[u8::from(recipient.user().is_none())]).terminated(recipient.name())
}

/// The [`PathGrant`] with this id.
pub(in crate::metadata) fn grant(id: u64) -> Vec<u8> {
    section(0).number(id).end()
}

/// The [`SharedPath`] of a key. It is also the prefix of those below a folder.
pub(in crate::metadata) fn path(bucket: &BucketName, key: &str) -> Vec<u8> {
    section(1).terminated(bucket.as_str()).text(key).end()
}

/// The id of a recipient's grant with this name. The empty name gives the prefix of them all.
pub(in crate::metadata) fn named(recipient: &Recipient, name: &str) -> Vec<u8> {
    with_recipient(section(2), recipient).text(name).end()
}

/// The prefix of the ids of a giver's grants.
pub(in crate::metadata) fn given_by(giver: &UserName) -> Key {
    section(3).terminated(giver.as_str())
}

/// The [`PairCounts`] of the grants in a bucket to one user, or else to all groups.
pub(in crate::metadata) fn pairs(bucket: &BucketName, user: Option<&UserName>) -> Vec<u8> {
    section(4).terminated(bucket.as_str()).text(user.map_or("", UserName::as_str)).end()
}

/// The [`KeySet`](super::key_set::KeySet) of a pair's grants in a bucket. Absent if it is empty.
pub(in crate::metadata) fn key_set(bucket: &BucketName, pair: &GrantPair) -> Vec<u8> {
    let prefix = section(5).terminated(bucket.as_str());
    with_recipient(prefix, &pair.recipient).text(pair.giver.as_str()).end()
}

/// The number of grants in a bucket. Absent if there are none.
pub(in crate::metadata) fn bucket_count(bucket: &BucketName) -> Vec<u8> {
    section(6).text(bucket.as_str()).end()
}

/// The number of a giver's grants. Absent if there are none.
pub(in crate::metadata) fn giver_count(giver: &UserName) -> Vec<u8> {
    section(7).text(giver.as_str()).end()
}

/// The number of a recipient's grants. Absent if there are none.
pub(in crate::metadata) fn recipient_count(recipient: &Recipient) -> Vec<u8> {
    with_recipient(section(8), recipient).end()
}

/// The key of the folder whose [`Departure`] has this successor.
pub(in crate::metadata) fn predecessor(bucket: &BucketName, successor: &str) -> Vec<u8> {
    section(9).terminated(bucket.as_str()).text(successor).end()
}

/// The [`PathGrant::origin`] of the grant with this id. Absent if it equals the id.
pub(in crate::metadata) fn origin(id: u64) -> Vec<u8> {
    section(10).number(id).end()
}

/// The timestamp and log index at which a grant's history starts. From feature level 5.
pub(in crate::metadata) fn history_start(id: u64) -> Vec<u8> {
    section(11).number(id).end()
}

/// The [`Audience`] of a version. From feature level 5.
pub(in crate::metadata) fn audience(bucket: &BucketName, key: &ObjectKey, version: u64) -> Vec<u8> {
    section(12).terminated(bucket.as_str()).terminated(key.as_str()).number(version).end()
}

/// The ids of the grants that a user has hidden. Some may have ended. From feature level 5.
pub(in crate::metadata) fn hidden_by(user: &UserName) -> Vec<u8> {
    section(13).text(user.as_str()).end()
}
