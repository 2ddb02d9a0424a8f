//! The keys and values of the file table. Their encoding is frozen.
//!
//! The links to one file or folder form a *group*. A link works only while its name's
//! [`LinkTarget`] has its group, so deleting that one row ends any number of links.

use protocol_base::limits::SAVE_GAP_MS;
use protocol_base::{Cid, WallTime};
use serde::{Deserialize, Serialize};

use crate::metadata::keys::{Key, table};
use crate::metadata::name::{BucketName, ObjectName, UserName};

/// Identifies a group by the log index that started it, and its first link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct LinkGroup {
    pub(in crate::metadata) index: u64,
    pub(in crate::metadata) first_link: u64,
}

/// A file or folder that has links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct LinkTarget {
    pub(in crate::metadata) group: LinkGroup,
    /// The number of links in the group.
    pub(in crate::metadata) links: u64,
    /// Present while the file is deleted or the folder is empty.
    pub(in crate::metadata) absence: Option<Absence>,
    /// The last folder that a move out of this folder created. Its links can follow only there.
    pub(in crate::metadata) successor: Option<String>,
    /// When an object last moved to the successor.
    pub(in crate::metadata) last_move: Option<WallTime>,
}

/// How a file or folder with links disappeared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Absence {
    pub(in crate::metadata) since: WallTime,
    /// The user who removed the name, if they did so through a drive.
    pub(in crate::metadata) drive_user: Option<UserName>,
    /// The file's last content, unless it was empty.
    pub(in crate::metadata) root: Option<Cid>,
}

impl Absence {
    pub(in crate::metadata) fn is_save_by(&self, user: &UserName, now: WallTime) -> bool {
        self.drive_user.as_ref() == Some(user) && super::is_within(self.since, now, SAVE_GAP_MS)
    }
}

/// The side record of a link. A link without one works by its name alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct LinkBinding {
    /// `None` for a drop box, whose folder need not exist.
    pub(in crate::metadata) group: Option<LinkGroup>,
    /// The key or prefix that its creator shared, if the link has moved since.
    pub(in crate::metadata) first_key: Option<String>,
}

/// A file that was renamed to a backup name, and left its history under the document's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Backup {
    pub(in crate::metadata) document: ObjectName,
    /// The number of the delete marker that the rename gave the document.
    pub(in crate::metadata) marker: u64,
}

/// How long the name of a shared file or folder has belonged to it. From feature level 5.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Tenure {
    /// The log index since which it has been shared under this name.
    pub(in crate::metadata) shared_since: u64,
    /// An earlier time at which it is known to have had the name.
    pub(in crate::metadata) named_since: Option<WallTime>,
    /// The last link or grant that followed a move to this name.
    pub(in crate::metadata) arrival: Option<u64>,
}

fn section(number: u8) -> Key {
    Key::of(table::FILE).bytes(&[number])
}

/// The id of the last link that the upgrade to level 4 has bound. Absent once all are bound.
pub(in crate::metadata) fn binding_cursor() -> Vec<u8> {
    section(0).end()
}

/// The [`LinkTarget`] of a file's key or a folder's prefix.
pub(in crate::metadata) fn target(bucket: &BucketName, key: &str) -> Vec<u8> {
    section(1).terminated(bucket.as_str()).text(key).end()
}

/// The prefix of the ids of a group's links.
pub(in crate::metadata) fn members(group: LinkGroup) -> Key {
    section(2).number(group.index).number(group.first_link)
}

/// The [`LinkBinding`] of a link.
pub(in crate::metadata) fn binding(id: u64) -> Vec<u8> {
    section(3).number(id).end()
}

/// The [`Backup`] that has this name now.
pub(in crate::metadata) fn backup(name: &ObjectName) -> Vec<u8> {
    section(4).terminated(name.bucket.as_str()).text(name.key.as_str()).end()
}

/// Present while a [`Backup`] keeps the versions below this delete marker from being purged.
pub(in crate::metadata) fn held_marker(marker: u64) -> Vec<u8> {
    section(5).number(marker).end()
}

/// The log index that created a bucket.
pub(in crate::metadata) fn bucket_created(bucket: &BucketName) -> Vec<u8> {
    section(6).text(bucket.as_str()).end()
}

/// The prefix of the folder whose [`LinkTarget`] has this successor.
pub(in crate::metadata) fn predecessor(bucket: &BucketName, successor: &str) -> Vec<u8> {
    section(7).terminated(bucket.as_str()).text(successor).end()
}

/// The [`Tenure`] that belongs to a [`Sharing::row`](super::sharing::Sharing::row).
pub(in crate::metadata) fn tenure(row: &[u8]) -> Vec<u8> {
    section(8).bytes(row).end()
}

/// The prefix of the [`former_key`] rows of a link or grant.
pub(in crate::metadata) fn former_keys(id: u64) -> Key {
    section(9).number(id)
}

/// The key that a link or grant had until a command moved it. It expires like a record of a change.
pub(in crate::metadata) fn former_key(id: u64, at: WallTime, index: u64) -> Vec<u8> {
    former_keys(id).number(at.as_unix_millis()).number(index).end()
}
