//! HTTP API types that list the trash and return objects to an earlier state.

use protocol_base::{Cid, Fault};
use protocol_metadata::metadata::rehearsal::{Rehearsal, Rehearsed};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Problem;

/// A page of deleted objects. Response to `GET trash/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TrashList {
    /// Deleted objects, sorted by key.
    pub objects: Vec<TrashEntry>,
    /// Sorted folders that hold deleted objects, if the request has a delimiter.
    pub prefixes: Vec<String>,
    /// Value of `after` for the next page; null on the last page. An earlier page can be empty.
    pub next: Option<String>,
}

/// A deleted object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TrashEntry {
    /// Object key.
    pub key: String,
    /// The version that a restore brings back; null if only delete markers remain.
    pub version: Option<String>,
    /// Its size in bytes.
    pub size: u64,
    /// Its media type.
    pub content_type: String,
    /// Version of the delete marker.
    pub marker: String,
    /// When the object was deleted (RFC 3339).
    pub deleted: String,
    /// The user who deleted it.
    pub deleted_by: String,
    /// Milliseconds for which it is still kept; null if there is no limit.
    pub left_ms: Option<u64>,
    /// True if its name was linked, shared or published after the deletion; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub gains_readers: bool,
    /// The id of the folder operation that deleted it; omitted if it was deleted by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<String>,
    /// The prefix of the folder that this operation deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_folder: Option<String>,
}

/// A page of the changes that return objects to an earlier time. Response to
/// `GET restore-plan/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestorePlan {
    /// The objects that differ from their earlier state, sorted by key.
    pub steps: Vec<RestoreStep>,
    /// The keys of newer files that stay, because a move brought them from outside the prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_in: Vec<String>,
    /// A time just before this page was read (RFC 3339). Restoring to it undoes the steps.
    pub undo_at: String,
    /// Value of `after` for the next page; null on the last page. An earlier page can be empty.
    pub next: Option<String>,
}

/// What returns one object to an earlier time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestoreStep {
    /// Object key.
    pub key: String,
    /// `restore`; `delete` if it did not exist then; `lost` if that version is no longer retained.
    pub action: String,
    /// Its current version; null if it does not exist.
    pub current: Option<String>,
}

/// Body of `POST trash/{bucket}`. A request fails with status 412 if the object has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
pub enum TrashRequest {
    /// Brings back a deleted object.
    Restore {
        /// Object key.
        key: String,
        /// The `version` of its entry in the trash.
        version: String,
    },
    /// Removes a deleted object and all its versions permanently.
    Purge {
        /// Object key.
        key: String,
        /// The `marker` of its entry in the trash.
        marker: String,
    },
    /// Carries out one step of a restore plan.
    Revert {
        /// Object key.
        key: String,
        /// The time to return to (RFC 3339).
        at: String,
        /// The `index` of a step of an undo plan.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        index: Option<String>,
        /// The step's `current` version; null requires that the object does not exist.
        current: Option<String>,
    },
}

/// Body of `POST restore-check/{bucket}`. A long restore is checked in parts, in the order of its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RestoreCheck {
    /// Up to 100 restores or reverts.
    pub changes: Vec<TrashRequest>,
    /// Up to 100 accepted changes of earlier parts, whose keys are folders of the keys in `changes`.
    pub earlier: Vec<TrashRequest>,
    /// The value from the response to the previous part.
    pub added_bytes: u64,
    /// The value from the response to the previous part.
    pub added_objects: u64,
}

impl RestoreCheck {
    /// The most entries in each list, which bounds the work of a request.
    pub const CHANGES_MAX: usize = 100;
}

/// Response to `POST restore-check/{bucket}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestoreForecast {
    /// One entry for each change.
    pub steps: Vec<StepForecast>,
    /// The bytes that all parts so far would add to the bucket.
    pub added_bytes: u64,
    /// The objects that all parts so far would add to the bucket.
    pub added_objects: u64,
}

/// What one change of a restore would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StepForecast {
    /// Why it would fail or restore unreadable content; null if it would work.
    pub refusal: Option<Problem>,
    /// A newer file, or a folder with its final slash, that must go for the restored object to have
    /// a name of its own; null if there is none.
    pub obstacle: Option<String>,
    /// Sentences for the user about the shares, links and publications that it would end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<String>,
}

impl RestoreForecast {
    /// Describes a rehearsal. `read_error` returns why a root cannot be read, if it cannot.
    #[must_use]
    pub fn new(
        steps: Vec<Rehearsed>,
        rehearsal: Rehearsal,
        read_error: impl Fn(Cid) -> Option<Fault>,
    ) -> Self {
        let describe = |Rehearsed { result, obstacle, notices, .. }| {
            let fault = match result {
                Ok(content) => content.and_then(|content| read_error(content.root)),
                Err(refusal) => Some(refusal.into()),
            };
            StepForecast { refusal: fault.as_ref().map(Problem::from), obstacle, notices }
        };
        let Rehearsal { added_bytes, added_objects, .. } = rehearsal;
        Self { steps: steps.into_iter().map(describe).collect(), added_bytes, added_objects }
    }
}
