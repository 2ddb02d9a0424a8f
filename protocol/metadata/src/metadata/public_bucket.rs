//! Records of buckets and folders that are public as a whole. They need feature levels 2 and 5.
//!
//! An object is public if its own flag is set or its bucket is public. One command changes a
//! bucket's visibility, and a scan then adds or removes the catalog rows of its objects in bounded
//! steps. Queries check each row against the bucket's record, so a row that awaits removal gives no
//! access.
//!
//! A published folder has the same record, and an object counts towards the innermost one. A folder
//! inside a public one can be neither published nor withdrawn alone, so an object's record changes
//! only when its visibility does.

use serde::{Deserialize, Serialize};

use super::name::{BucketName, ObjectKey};
use super::value::Published;

/// Published folders in one bucket. One command can withdraw them all.
pub const PUBLIC_FOLDERS_MAX: usize = 256;

/// Slashes in the prefix of a published folder. Each costs a read when an object is written.
pub const PUBLIC_FOLDER_DEPTH_MAX: usize = 16;

/// The record of a public bucket or folder.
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
