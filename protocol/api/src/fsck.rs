//! HTTP API types that report lost and under-replicated data.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::RepairStatus;

/// The condition of an object's worst block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FsckState {
    /// The object is readable, but a block has too few replicas or fragments on online members.
    UnderReplicated,
    /// The online members cannot supply a block. A member that did not respond may be able to.
    Unavailable,
    /// Every member responded, and a block has no replica and too few fragments.
    Lost,
}

/// An object version or a pin that has missing or under-replicated blocks.
///
/// The counts omit the blocks below a missing interior node, which are unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FsckProblem {
    /// The condition of its worst block.
    pub state: FsckState,
    /// Bucket name; null for a pin.
    pub bucket: Option<String>,
    /// Object key; null for a pin.
    pub key: Option<String>,
    /// Object version; null for a pin.
    pub version: Option<String>,
    /// False for an older version of an object.
    pub current: bool,
    /// The user who pinned the content; null for an object.
    pub pinned_by: Option<String>,
    /// Root CID.
    pub cid: String,
    /// Size in bytes.
    pub size: u64,
    /// Blocks that all members together cannot supply.
    pub lost_blocks: u64,
    /// Blocks that the responding members cannot supply.
    pub unavailable_blocks: u64,
    /// Blocks with fewer replicas or fragments on online members than they should have.
    pub under_replicated_blocks: u64,
}

/// An object version or a pin, whatever its condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FsckContent {
    /// Root CID.
    pub cid: String,
    /// Size in bytes.
    pub size: u64,
    /// Object key; null for a pin.
    pub key: Option<String>,
    /// The `mtime` in its user metadata, if it has one.
    pub mtime: Option<String>,
}

/// One page of a check. Response to `GET fsck`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FsckPage {
    /// The problems among the checked entries.
    pub problems: Vec<FsckProblem>,
    /// Object versions and pins checked for this page.
    pub checked: u64,
    /// Those without a problem that have copies on part-time members which are off.
    #[serde(default)]
    pub resting: u64,
    /// Every checked entry, if the request has `contents=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<Vec<FsckContent>>,
    /// Names of the members that did not respond.
    pub unreachable_peers: Vec<String>,
    /// Pass as `after` to continue; null at the end.
    pub next: Option<String>,
}

/// Repair progress and known data loss. Response to `GET repair`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RepairReport {
    /// Repair and scrub progress.
    #[serde(flatten)]
    pub status: RepairStatus,
    /// A lower bound on the objects and pins that have lost blocks.
    #[serde(default)]
    pub lost_objects: u64,
    /// The files that lack a copy, whether or not repair has begun to copy them. It is 0 for one
    /// peer's report, and while the copies are being counted.
    #[serde(default)]
    pub incomplete_files: u64,
}
