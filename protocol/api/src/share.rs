//! HTTP API types for share links and ZIP archives.

use core::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST shares`. `Debug` hides the password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateShare {
    /// Bucket name.
    pub bucket: String,
    /// A file's key, a folder's prefix that ends in a slash, or the empty string for the whole bucket.
    pub key: String,
    /// The link's purpose. Visitors do not see it.
    #[serde(default)]
    pub label: String,
    /// Lifetime in milliseconds. Without it, the link does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
    /// A password that visitors must give.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// Makes the link a drop box: visitors can add files to the folder, and read nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<DropLimits>,
    /// Makes a file's link serve only the content that the file has now.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub fixed: bool,
    /// Allow an empty `key` in a home, which links all of it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub whole_home: bool,
}

impl fmt::Debug for CreateShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("CreateShare");
        fields.field("bucket", &self.bucket).field("key", &self.key).finish_non_exhaustive()
    }
}

/// Body of `POST shares/follow`: a folder whose files have all been moved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MovedFolder {
    /// The bucket that held the folder.
    pub bucket: String,
    /// The folder's old prefix, which ends in a slash.
    pub from: String,
    /// The folder's new prefix, or null if it is now in another bucket.
    pub to: Option<String>,
}

/// Body of `POST shares/end`: a name that another file or folder is about to take.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplacedItem {
    /// Bucket.
    pub bucket: String,
    /// A file's key, or a folder's prefix with its final slash.
    pub key: String,
}

/// Body of `POST shares/restore`: what has been returned to an earlier time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoredPrefix {
    /// Bucket.
    pub bucket: String,
    /// The start of the restored keys.
    pub prefix: String,
    /// The time (RFC 3339).
    pub at: String,
}

/// What happened to shares, links and publications.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShareNotices {
    /// Sentences for the user. Empty for a caller who may write only to a part of the bucket.
    #[serde(default)]
    pub notices: Vec<String>,
}

/// Response to `GET renamed/{bucket}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RenamedFolder {
    /// The folder's probable new prefix; null if it still exists or none is known.
    pub to: Option<String>,
    /// With `member`, the folder's present prefix according to the recorded renames.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded: Option<String>,
}

/// Response to `GET reach/{bucket}/{key}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WriterReach {
    /// The object's current version.
    pub version: String,
    /// The folder's prefix, which is empty for the whole bucket; null if there is no such folder.
    pub prefix: Option<String>,
}

/// What a new drop box accepts over its lifetime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DropLimits {
    /// Total size of the files; 1 GiB by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// Number of files; 1,000 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_files: Option<u64>,
}

/// What a drop box has accepted, and its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DropUsage {
    /// Total size of the files so far.
    pub bytes: u64,
    /// Number of files so far.
    pub files: u64,
    /// Limit on `bytes`.
    pub max_bytes: u64,
    /// Limit on `files`.
    pub max_files: u64,
}

/// A share link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShareInfo {
    /// The id for revoking it.
    pub id: String,
    /// `file`, `folder` or `drop_box`.
    pub kind: String,
    /// Bucket name.
    pub bucket: String,
    /// The file's key or the folder's prefix.
    pub key: String,
    /// The link's URL path on every peer. Null unless the caller created it.
    pub path: Option<String>,
    /// The user whose access it uses.
    pub creator: String,
    /// Its purpose.
    pub label: String,
    /// When it was created (RFC 3339).
    pub created: String,
    /// When it expires (RFC 3339); null if it does not.
    pub expires: Option<String>,
    /// Whether it has a password.
    pub password: bool,
    /// `active`, `expired`, `denied` (its creator lacks access), `blocked` (by a public access
    /// block), `missing` (its item is deleted or in a desktop's trash), `ended` (something else took
    /// its name, or its fixed version was removed) or `full`.
    pub state: String,
    /// Null unless it is a drop box.
    pub upload: Option<DropUsage>,
    /// Whether it serves only the content that its file had when it was created.
    #[serde(default)]
    pub fixed: bool,
}

/// Response to `GET shares`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShareList {
    /// The links, oldest first.
    pub shares: Vec<ShareInfo>,
    /// The `after` of the next page; null on the last one.
    pub next: Option<String>,
}

/// Response to a request for a ZIP archive with `check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ZipSummary {
    /// Number of files and folder markers.
    pub entries: u64,
    /// Size of the archive.
    pub bytes: u64,
}
