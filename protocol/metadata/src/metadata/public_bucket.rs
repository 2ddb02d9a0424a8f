//! Records of buckets that are public as a whole. They need feature level 2.
//!
//! An object is public if its own flag is set or its bucket is public. One command changes a
//! bucket's visibility, and a scan then adds or removes the catalog rows of its objects in bounded
//! steps. Queries check each row against the bucket's record, so a row that awaits removal gives no
//! access.

use serde::{Deserialize, Serialize};

use super::name::{BucketName, ObjectKey};
use super::value::Published;

/// The record of a public bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PublicBucket {
    /// The catalog's sequence number when the bucket became public.
    pub(super) since: u64,
    /// Catalog entries of objects that are public only through the bucket.
    pub(super) entries: u64,
}

impl PublicBucket {
    /// Returns whether `row` was added since the bucket last became public. Remote clusters have
    /// dropped older entries, and learn of them again only under a new sequence number.
    pub(super) const fn covers(&self, row: &Published) -> bool {
        row.sequence > self.since
    }
}

/// The position of an unfinished scan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketScan {
    pub(super) bucket: BucketName,
    /// The last key that was visited.
    pub(super) after: Option<ObjectKey>,
}
