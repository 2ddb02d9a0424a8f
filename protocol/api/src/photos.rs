//! HTTP API types for the timeline of photos and videos.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The months of a timeline. Response to `GET photos/months`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PhotoMonths {
    /// Months that have a photo or video, newest first.
    pub months: Vec<PhotoMonth>,
    /// Number of files whose date has not been read yet. They may move to another month.
    pub pending: u64,
    /// Whether files may be missing because the peer is building its index.
    pub building: bool,
}

/// One month of a timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PhotoMonth {
    /// Year and month, such as `2024-07`.
    pub month: String,
    /// Number of photos and videos.
    pub count: u64,
}

/// A page of a timeline. Response to `GET photos`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PhotoList {
    /// Photos and videos, newest first. Any page may have fewer than the limit.
    pub photos: Vec<Photo>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A photo or video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Photo {
    /// Bucket name.
    pub bucket: String,
    /// Object key.
    pub key: String,
    /// Root CID of the content.
    pub cid: String,
    /// Content size in bytes.
    pub size: u64,
    /// Media type.
    pub content_type: String,
    /// `photo` or `video`.
    pub kind: String,
    /// The time on the camera's clock, without a zone: `2024-07-14T18:03:22`. For a file that does
    /// not record it, the modification time or else the upload time, in UTC.
    pub taken: String,
}
