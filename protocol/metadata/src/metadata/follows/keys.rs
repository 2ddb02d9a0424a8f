//! The keys of follows and of the records of their copies.

use crate::metadata::keys::Key;
use crate::metadata::keys::table::FOLLOW;
use crate::metadata::name::{BucketName, ObjectName};

pub(in crate::metadata) const FOLLOWS: &[u8] = &[FOLLOW, 0];

pub(in crate::metadata) fn follow(id: u64) -> Vec<u8> {
    [FOLLOWS, &id.to_be_bytes()].concat()
}

pub(in crate::metadata) fn adoption(id: u64) -> Vec<u8> {
    [&[FOLLOW, 4][..], &id.to_be_bytes()].concat()
}

pub(in crate::metadata) fn expects_publication(id: u64) -> Vec<u8> {
    [&[FOLLOW, 5][..], &id.to_be_bytes()].concat()
}

pub(in crate::metadata) fn exactness(id: u64) -> Vec<u8> {
    [&[FOLLOW, 7][..], &id.to_be_bytes()].concat()
}

/// The kinds of rows that are keyed by the name of a copy.
#[derive(Clone, Copy, Debug)]
pub(in crate::metadata) enum CopyRow {
    Record = 1,
    /// A flag that exists while the current version is public and has the record's content.
    Public = 2,
    /// The log index at which the copy took its content from local files.
    Adopted = 3,
    /// The origin's CID for the record's content, if the origin chunked it differently.
    OriginRoot = 6,
}

impl CopyRow {
    pub(in crate::metadata) fn of(self, name: &ObjectName) -> Vec<u8> {
        self.below(&name.bucket, name.key.as_str())
    }

    pub(super) fn below(self, bucket: &BucketName, prefix: &str) -> Vec<u8> {
        Key::of(FOLLOW).bytes(&[self as u8]).terminated(bucket.as_str()).text(prefix).end()
    }
}
