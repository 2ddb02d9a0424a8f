//! Commands for upgrades, timeouts and disaster recovery.

use std::collections::BTreeSet;

use protocol_base::WallTime;
use protocol_base::level::FeatureLevel;
use protocol_base::timeouts::TimeoutPreset;
use serde::{Deserialize, Serialize};

use super::value::Member;

/// The minimum gap between the lost history and the recovered one, in log entries.
const INDEX_GAP: u64 = 1 << 32;

/// More entries than a cluster commits in a millisecond. Indexes derived from the clock stay below
/// 2^53, so JavaScript clients read them exactly.
const INDEXES_PER_MS: u64 = 100;

/// A command that changes how the whole cluster operates. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ControlOp {
    /// Raises the feature level. For administrators.
    RaiseLevel {
        /// The new level.
        level: FeatureLevel,
        /// The Raft ids of the members known to support it. Any other member fails the command.
        members: BTreeSet<u64>,
    },
    /// Pauses or resumes garbage collection. For administrators.
    PauseGc {
        /// Whether to pause.
        paused: bool,
    },
    /// Replaces all members with one survivor. Applied offline, at [`recovery_index`].
    Recover {
        /// The only member from now on, under a new Raft id.
        survivor: Member,
        /// The highest level that the survivor supports.
        level: FeatureLevel,
    },
    /// Sets the timeout preset of every member. For administrators.
    SetTimeouts {
        /// The new preset.
        preset: TimeoutPreset,
    },
}

impl ControlOp {
    /// Returns a one-line description for the audit log.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::RaiseLevel { level, .. } => format!("raise the feature level to {level}"),
            Self::PauseGc { paused: true } => "pause garbage collection".to_owned(),
            Self::PauseGc { paused: false } => "resume garbage collection".to_owned(),
            Self::Recover { survivor, .. } => format!("recover the cluster on {}", survivor.name),
            Self::SetTimeouts { preset } => format!("set the timeout preset to {preset}"),
        }
    }
}

/// The most recent disaster recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// How many recoveries this history has been through.
    pub generation: u64,
    /// When the last one ran.
    pub at: WallTime,
}

/// Returns the log index at which a recovered cluster continues.
///
/// Object versions, fencing tokens and upload ids derive from the index, so it must exceed every
/// index of the lost history. The clock covers a backup that is restored more than once.
#[must_use]
pub fn recovery_index(last_known: u64, now: WallTime) -> u64 {
    last_known.saturating_add(INDEX_GAP).max(now.as_unix_millis().saturating_mul(INDEXES_PER_MS))
}
