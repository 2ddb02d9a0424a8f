//! Moving many files at once, and finding where one went.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The moves in one [`MoveBatch`].
pub const MOVES_MAX: usize = 500;

/// Body of `POST moves/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveBatch {
    /// At most 500 moves, which are applied in any order.
    pub moves: Vec<ObjectMove>,
}

/// A move within a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ObjectMove {
    /// The old key.
    pub from: String,
    /// The version that must be current there.
    pub version: String,
    /// The new key, which must be free.
    pub to: String,
}

/// Response to `POST moves/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MoveResults {
    /// One result for each move, in the order of the request.
    pub results: Vec<MoveResult>,
}

/// The result of one move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MoveResult {
    /// The version under the new key; null if the move was refused.
    pub version: Option<String>,
    /// The time of that version.
    pub modified: Option<String>,
    /// Why the move was refused.
    pub error: Option<String>,
}

/// Response to `GET whereabouts/{bucket}/{key}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Whereabouts {
    /// The version to send in `edit_of`; 0 if no version with the requested root is recorded.
    pub version: String,
    /// The file's key now; null if it is deleted, unknown, in another bucket or closed to the user.
    pub key: Option<String>,
    /// Whether a write with `edit_of` would be refused, because the edit would gain readers.
    pub gains_readers: bool,
}
