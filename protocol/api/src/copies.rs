//! The count of copies on which the safety sentence rests, and what members report to keep it current.

use std::collections::BTreeMap;

use protocol_blocks::transfer::Margin;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What the reachable members hold of the content that the metadata lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CopyCount {
    /// The losses that every file survives. It is a lower bound while copying is in progress.
    pub margin: Margin,
    /// The margin of the weakest class in use, with repair finished and every member online, except
    /// the part-time ones that are off.
    pub target: Margin,
    /// Whether a file has a block that the reachable members cannot supply.
    pub has_unreadable: bool,
    /// The files that lack a copy of a block. A copy that rests on a part-time member, or has yet to
    /// move from its former holder, is not lacking.
    pub incomplete_files: u64,
    /// For each zone, the files that it lacks and that the loss of another zone would destroy.
    pub zone_backlog: BTreeMap<String, u64>,
    /// The files that cannot be read without the part-time members, until their blocks have moved.
    pub night_backlog: u64,
}

/// What has happened on a member that can outdate a count of copies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CopyReport {
    /// Opaque text that changes whenever the member restarts or finds that it lacks a block.
    pub stamp: String,
    /// The member's monotonic clock, in milliseconds.
    pub clock_ms: u64,
    /// The margins of the uploads that it has accepted.
    pub uploads: Vec<UploadMargin>,
}

/// A margin with which a member has accepted uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UploadMargin {
    /// The losses that those uploads survive.
    pub margin: Margin,
    /// A count that starts after this time on the member's clock includes them all.
    pub until_ms: u64,
}
