//! HTTP API types of the change feed.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ObjectSchema;

/// The changes after a cursor. Response to `GET changes/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeList {
    /// Each key that changed, once, in the order of its last change.
    pub changes: Vec<ObjectChange>,
    /// Value of `cursor` for the next request. It advances even if there are no changes.
    pub cursor: String,
    /// Whether further changes are already waiting.
    pub more: bool,
}

/// A key that changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectChange {
    /// The full key.
    pub key: String,
    /// The current version at the time of the response; null if the key has none.
    pub object: Option<ObjectSchema>,
}

/// Why the feed cannot continue from a cursor. These are fields of the problem document that comes
/// with status 410.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FeedReset {
    /// `expired`, `peer_restarted`, `snapshot_installed`, `other_cluster`, `cluster_recovered`,
    /// `history_diverged`, `bucket_replaced` or `rights_changed`. More may be added.
    pub reason: String,
    /// The reason in words.
    pub detail: String,
}

impl FeedReset {
    /// Returns whether another peer may still be able to continue from the cursor.
    #[must_use]
    pub fn is_peer_specific(&self) -> bool {
        ["expired", "peer_restarted", "snapshot_installed"].contains(&self.reason.as_str())
    }
}
