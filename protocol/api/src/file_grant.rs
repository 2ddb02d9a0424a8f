//! HTTP API types for home folders, and for the files and folders that are shared with people.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::GrantAccess;

/// The virtual folder in which WebDAV and the CLI show what was shared with a user. No bucket can
/// have this name, because it has a capital.
pub const SHARED_FOLDER: &str = "Shared";

/// The virtual folder in which WebDAV shows a user's home.
pub const HOME_FOLDER: &str = "Home";

/// Response to `GET` and `POST home`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Home {
    /// The caller's private bucket; null if they have none.
    pub bucket: Option<String>,
}

/// Body of `POST file-grants`. It names either a user or a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateFileGrant {
    /// Bucket name.
    pub bucket: String,
    /// A file's key, or a folder's prefix that ends in a slash.
    pub key: String,
    /// The user to share with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The group to share with, without `@`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// What the recipient may do. Neither level allows publishing or sharing.
    pub access: GrantAccess,
}

/// A share with a user or a group, as those who manage it see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FileGrantInfo {
    /// The id for revoking it.
    pub id: String,
    /// Bucket name.
    pub bucket: String,
    /// The file's key or the folder's prefix.
    pub key: String,
    /// `file` or `folder`.
    pub kind: String,
    /// The recipient; null if that is a group.
    pub user: Option<String>,
    /// The recipient; null if that is a user.
    pub group: Option<String>,
    /// What the recipient may do.
    pub access: GrantAccess,
    /// The user who shared it.
    pub creator: String,
    /// When it was shared (RFC 3339).
    pub created: String,
    /// `active`, or why the recipient cannot use it now, such as `missing`.
    pub state: String,
    /// Whether the recipient can delete and overwrite for good, because the bucket keeps no versions.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub no_trash: bool,
}

/// Response to `GET file-grants`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FileGrantList {
    /// The shares, oldest first.
    pub grants: Vec<FileGrantInfo>,
    /// The `after` of the next page; null on the last one.
    pub next: Option<String>,
    /// Display names of the users in this list, by user name. Omitted if none has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub display_names: BTreeMap<String, String>,
}

/// A file or folder that was shared with the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SharedItem {
    /// The id of the caller's own share, or else of a group's. A rename does not change it.
    pub id: String,
    /// The id of the share that began the sharing of this item; absent if that is `id`. It
    /// identifies the item while shares of it are added and revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The group that received share `id`; absent if the caller did, and so can leave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Its name in the caller's `Shared` folder. It is unique there, and has no slash.
    pub name: String,
    /// Bucket name.
    pub bucket: String,
    /// The file's key or the folder's prefix.
    pub key: String,
    /// `file` or `folder`.
    pub kind: String,
    /// What the caller may do.
    pub access: GrantAccess,
    /// The user who shared it.
    pub owner: String,
    /// Whether the folder seems to be partly moved. Its listing can then lack files that still exist.
    pub moving: bool,
    /// Whether the caller has hidden it. Its path still works.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub hidden: bool,
}

/// A whole bucket on which the caller has a grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SharedBucket {
    /// Bucket name.
    pub bucket: String,
    /// The user who owns it.
    pub owner: String,
    /// The highest access that the caller's grants give.
    pub access: GrantAccess,
    /// The group that holds that grant; absent if the caller does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

/// Response to `GET shared`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SharedList {
    /// Everything that is shared with the caller or their groups, sorted by name.
    pub shared: Vec<SharedItem>,
    /// The buckets of others that are granted to the caller or their groups, sorted by name.
    /// Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buckets: Vec<SharedBucket>,
    /// Display names of the users in this list, by user name. Omitted if none has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub display_names: BTreeMap<String, String>,
}

/// Suggested recipients. Response to `GET people`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct People {
    /// User names, sorted. The caller is not among them.
    pub users: Vec<String>,
    /// Group names, sorted.
    pub groups: Vec<String>,
    /// Whether further users or groups match. Omitted if none does.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub more: bool,
    /// Display names of these users, by user name. Omitted if none has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub display_names: BTreeMap<String, String>,
}
