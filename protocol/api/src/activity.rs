//! HTTP API types that show who changed a folder, and plan how to undo that.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::RestoreStep;

/// Response to `GET activity/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActivityList {
    /// The row that ended last comes first.
    pub rows: Vec<ActivityRow>,
    /// Whether older changes exist that the rows leave out.
    pub has_older: bool,
}

/// The changes that one user made without a pause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActivityRow {
    /// Names the row in a request for an undo plan.
    pub id: String,
    /// Null if the cluster no longer knows the user.
    pub user: Option<String>,
    /// The time of the first change (RFC 3339).
    pub started: String,
    /// The time of the last change (RFC 3339).
    pub ended: String,
    /// The number of files. One file can count in several of the following.
    pub files: usize,
    pub added: usize,
    pub changed: usize,
    pub renamed: usize,
    pub deleted: usize,
    /// The key of the first file.
    pub example: String,
}

/// Body of `POST undo-plan/{bucket}`. It has either `id` or `held`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UndoRequest {
    /// The folder, as in the request for its activity.
    pub prefix: String,
    /// The row to undo.
    pub id: Option<String>,
    /// Up to 1000 keys of damaged files. The plan undoes the rows that have damaged most of them.
    pub held: Vec<String>,
}

impl UndoRequest {
    /// The most keys in `held`.
    pub const HELD_MAX: usize = 1000;
}

/// Response to `POST undo-plan/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UndoPlan {
    /// Sorted by key.
    pub steps: Vec<UndoStep>,
    /// A time just before the first change that the plan undoes (RFC 3339), if there is one.
    pub at: Option<String>,
    /// A time just before the plan was read (RFC 3339). Restoring to it undoes the steps.
    pub undo_at: String,
}

/// What an undo does with one object. Send a step that has `at` as a revert, with `at` and `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UndoStep {
    /// Its action can also be `same` if the object needs nothing, `keep` if it stays as it is, or
    /// `doubt` if it stays but may be damaged.
    #[serde(flatten)]
    pub step: RestoreStep,
    /// The time to return to (RFC 3339).
    pub at: Option<String>,
    /// The position in the log to return to.
    pub index: Option<String>,
    /// The version that was current then; null if the object did not exist.
    pub version: Option<String>,
    /// That version's CID, if it is retained.
    pub cid: Option<String>,
    /// The key in the same folder to which the object has been moved.
    pub moved_to: Option<String>,
    /// Why the object stays, or why its earlier version may be too old.
    pub reason: Option<String>,
}

impl From<RestoreStep> for UndoStep {
    fn from(step: RestoreStep) -> Self {
        Self { step, ..Self::default() }
    }
}
