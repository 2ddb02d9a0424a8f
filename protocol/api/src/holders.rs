//! HTTP API types for the members that hold one file.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where the blocks of a file are. Response to `GET holders/{bucket}/{key}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct FileHolders {
    /// The blocks that were looked up.
    pub blocks: u64,
    /// Whether the file is so large that only its beginning was looked up.
    pub partial: bool,
    /// The blocks that the members which responded cannot supply.
    pub unreadable_blocks: u64,
    /// How many of the confirmed holders can be lost at once without losing a block.
    pub peers_tolerated: u64,
    /// How many machines can, which is fewer if holders share one.
    pub failures_tolerated: u64,
    /// How many whole zones can be lost at once.
    pub zones_tolerated: u64,
    /// The members, sorted by name.
    pub holders: Vec<FileHolder>,
}

/// A member that holds replicas or fragments of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct FileHolder {
    pub peer_id: String,
    pub name: String,
    /// Failure domain; empty if unset.
    pub zone: String,
    /// The blocks of which it holds a replica or a fragment.
    pub blocks: u64,
    /// False if it is offline. `blocks` then counts those that placement assigns to it.
    pub confirmed: bool,
}
