//! HTTP API types of the operations on whole folders.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ObjectSchema, Problem};

/// A folder in this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FolderName {
    /// Bucket.
    pub bucket: String,
    /// The start of its keys, with a final slash; empty for the whole bucket.
    pub prefix: String,
}

/// What a move or copy does if its destination has files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MergeRule {
    /// The request fails with status 412.
    #[default]
    Never,
    /// A file whose new name is taken is refused.
    Keep,
    /// A file replaces the one that has its new name, unless that is newer than the operation.
    Replace,
    /// Like `replace`, but a file whose new name is free is refused.
    Update,
}

/// Body of `POST operations`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
pub enum OperationRequest {
    /// Moves a folder, and then its shares and links.
    Move {
        /// The folder.
        folder: FolderName,
        /// Its new name.
        to: FolderName,
        /// What to do if `to` has files.
        #[serde(default)]
        merge: MergeRule,
        /// Selects only the files that this user wrote last.
        owner: Option<String>,
    },
    /// Copies a folder.
    Copy {
        /// The folder.
        folder: FolderName,
        /// The name of the copy.
        to: FolderName,
        /// What to do if `to` has files.
        #[serde(default)]
        merge: MergeRule,
        /// Selects only the files that this user wrote last.
        owner: Option<String>,
        /// Tags for the copies, instead of those of their sources.
        tags: Option<BTreeMap<String, String>>,
        /// A media type for the copies, instead of that of their sources.
        content_type: Option<String>,
    },
    /// Deletes a folder, except what is saved after the operation has begun.
    Delete {
        /// The folder.
        folder: FolderName,
        /// Selects only the files that this user wrote last.
        owner: Option<String>,
    },
    /// Brings back the deleted files of a folder.
    Restore {
        /// The folder.
        folder: FolderName,
        /// Selects only the files that this operation deleted.
        deletion: Option<String>,
        /// Also restores the files whose names were linked, shared or published since their deletion.
        #[serde(default)]
        force: bool,
    },
    /// Removes the deleted files of a folder permanently.
    Purge {
        /// The folder.
        folder: FolderName,
        /// Selects only the files that this operation deleted.
        deletion: Option<String>,
    },
    /// Takes back a move, a copy or a deletion. It leaves files that have changed since, and replaces none.
    Undo {
        /// The id of that operation.
        id: String,
    },
}

/// How far an operation has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationState {
    /// The cluster is working on it.
    Running,
    /// Every file was handled or refused.
    Finished,
    /// A user stopped it.
    Stopped,
    /// Its user lost a right or their credential.
    Failed,
}

/// An operation on a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FolderOperation {
    /// Its id; null below feature level 8, where the request returns only when the operation has ended.
    pub id: Option<String>,
    /// `move`, `copy`, `delete`, `restore` or `purge`.
    pub op: String,
    /// The folder that it works on.
    pub folder: FolderName,
    /// The destination of a move or copy.
    pub to: Option<FolderName>,
    /// Whether it selects only some of the folder's files.
    pub partial: bool,
    /// The user who began it.
    pub user: String,
    /// When it began (RFC 3339).
    pub started: String,
    /// How far it has got.
    pub state: OperationState,
    /// Why it failed.
    pub error: Option<Problem>,
    /// The selected files when it began. Folders do not count.
    pub total: u64,
    /// The files that it has handled.
    pub done: u64,
    /// How many files and folders it has refused.
    pub refused_count: u64,
    /// The first 1,000 of them, once it has ended.
    pub refused: Vec<RefusedFile>,
    /// Sentences about the shares and links that it has ended or left behind, once it has ended.
    pub notices: Vec<String>,
    /// Whether an `undo` can take it back.
    pub can_undo: bool,
    /// A page of the files and folders that it has handled, if the request has `files`.
    pub files: Vec<OperationFile>,
    /// Value of `files` for the next page; null after the last page of an operation that has ended.
    pub next: Option<String>,
}

/// A file that an operation has left where it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedFile {
    /// Object key.
    pub key: String,
    /// The reason.
    pub error: Problem,
}

/// A file that an operation has handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationFile {
    /// Its key before the operation.
    pub key: String,
    /// The version or delete marker that was written, restored or purged.
    pub version: Option<String>,
    /// The version that a move or copy wrote, if it still has that name and the user may list it.
    pub object: Option<ObjectSchema>,
}

/// Response to `GET operations`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationList {
    /// The operations, newest first, without their files, refusals and notices.
    pub operations: Vec<FolderOperation>,
    /// Value of `after` that selects only the operations that begin from now on.
    pub latest: String,
}
