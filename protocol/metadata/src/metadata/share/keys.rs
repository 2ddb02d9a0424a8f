//! The keys of the link table. The byte after the table's letter selects a section.

use protocol_base::invite::secret_hash;
use protocol_base::{Cid, WallTime};

use crate::metadata::keys::{Key, table};
use crate::metadata::name::{BucketName, UserName};

fn section(number: u8) -> Key {
    Key::of(table::SHARE).bytes(&[number])
}

/// The prefix of the links, by id.
pub(in crate::metadata) fn shares() -> Key {
    section(0)
}

pub(in crate::metadata) fn share(id: u64) -> Vec<u8> {
    shares().number(id).end()
}

/// The prefix of the rows of [`by_secret`].
pub(in crate::metadata) fn secrets() -> Key {
    section(1)
}

/// The id of the link with this secret. With a hash, the time of a lookup reveals nothing.
pub(in crate::metadata) fn by_secret(text: &str) -> Vec<u8> {
    secrets().bytes(&secret_hash(text.as_bytes())).end()
}

/// The prefix of the ids of a user's links.
pub(in crate::metadata) fn of_user(user: &UserName) -> Key {
    section(2).terminated(user.as_str())
}

/// The prefix of the ids of the links into a bucket.
pub(in crate::metadata) fn in_bucket(bucket: &BucketName) -> Key {
    section(3).terminated(bucket.as_str())
}

/// The prefix of the purge schedule, which is sorted by cluster time and then by id.
pub(in crate::metadata) fn schedule() -> Key {
    section(4)
}

pub(in crate::metadata) fn scheduled(at: WallTime) -> Key {
    schedule().number(at.as_unix_millis())
}

/// The number of a user's links. Absent if there are none.
pub(in crate::metadata) fn user_count(user: &UserName) -> Vec<u8> {
    section(5).text(user.as_str()).end()
}

/// The number of links into a bucket. Absent if there are none.
pub(in crate::metadata) fn bucket_count(bucket: &BucketName) -> Vec<u8> {
    section(6).text(bucket.as_str()).end()
}

/// The [`FixedLink`](super::fixed::FixedLink) of a link.
pub(in crate::metadata) fn fixed(id: u64) -> Vec<u8> {
    section(7).number(id).end()
}

/// The [`Anchor`](super::fixed::Anchor) of one content of a file.
pub(in crate::metadata) fn anchor(bucket: &BucketName, key: &str, root: Cid) -> Vec<u8> {
    section(8).terminated(bucket.as_str()).terminated(key).text(&root.to_string()).end()
}

/// The number of fixed links into a bucket. Absent if there are none.
pub(in crate::metadata) fn fixed_count(bucket: &BucketName) -> Vec<u8> {
    section(9).text(bucket.as_str()).end()
}
