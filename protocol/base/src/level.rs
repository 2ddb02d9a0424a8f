//! The feature level, which lets peers of different builds share one Raft log.
//!
//! A peer stops on a command that it cannot decode, and diverges if it applies one differently. New
//! commands, semantics and encodings therefore wait for a level that every member supports.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Fault, Kind};

/// The set of commands and formats that a cluster uses. It only ever increases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// Shoal 0.1. Metadata without a stored level is at this one.
    pub const RELEASED: Self = Self(1);
    /// Adds restricted users, grants, token expiry, the audit log and disaster recovery.
    pub const ACCESS_CONTROL: Self = Self(2);
    /// Adds cluster time, moves that keep history, immutable locked versions, user quotas,
    /// storage classes, bucket policies, websites and server-side encryption.
    pub const DATA_SAFETY: Self = Self(3);
    /// Adds bounds on the work of a command, and history and links that follow a file.
    pub const FILES: Self = Self(4);
    /// Adds friends, follows, alerts, thinned history and disabled accounts, among others.
    pub const RESILIENCE: Self = Self(5);
    /// Adds fixed links, adopted copies and the records that judge late edits, among others.
    pub const EVIDENCE: Self = Self(6);
    /// The level to which every cluster raises itself. No peer proposes other commands below it, so
    /// only the state machine, which replays old logs, knows the lower levels.
    pub const FLOOR: Self = Self(7);
    /// The highest level that this build supports. Above the floor, only an operator raises it.
    pub const LATEST: Self = Self(7);

    /// Checks that a cluster at this level can use a feature of level `required`.
    ///
    /// # Errors
    /// [`Kind::Conflict`], with the steps to upgrade.
    pub fn require(self, required: Self) -> Result<(), Fault> {
        if self >= required {
            return Ok(());
        }
        let detail = format!(
            "this needs feature level {required}, but the cluster is at level {self}; install the \
             current version on every peer, then run `shoal cluster upgrade`"
        );
        Err(Fault::new(Kind::Conflict, detail))
    }

    /// Checks that this build can work with data at this level.
    ///
    /// # Errors
    /// [`UnsupportedLevel`] if the level is newer than the build.
    pub fn check_supported(self) -> Result<(), UnsupportedLevel> {
        if self <= Self::LATEST { Ok(()) } else { Err(UnsupportedLevel(self)) }
    }
}

/// The level at which each feature becomes available. Levels 5 and later bundle unrelated features,
/// so code names the feature that it needs.
pub mod feature {
    use super::FeatureLevel;

    /// Alert receivers.
    pub const ALERTS: FeatureLevel = FeatureLevel(5);
    /// Disabled accounts, display names, handovers, and the makers of credentials.
    pub const ACCOUNT_STATES: FeatureLevel = FeatureLevel(5);
    /// Repair that pulls runs of blocks in disk order.
    pub const BULK_PULLS: FeatureLevel = FeatureLevel(5);
    /// Moving logins and public certificates to a new CA.
    pub const CA_REPLACEMENT: FeatureLevel = FeatureLevel(5);
    /// Followed folders of other clusters.
    pub const FOLLOWS: FeatureLevel = FeatureLevel(5);
    /// A notification event of its own for form uploads.
    pub const FORM_EVENTS: FeatureLevel = FeatureLevel(5);
    /// Friends and the audience.
    pub const FRIENDS: FeatureLevel = FeatureLevel(5);
    /// Shares that a recipient hides.
    pub const HIDDEN_SHARES: FeatureLevel = FeatureLevel(5);
    /// Renewals, admissions and default quotas of single sign-on.
    pub const OIDC_RENEWALS: FeatureLevel = FeatureLevel(5);
    /// History from before a share, which its recipients cannot read.
    pub const PRIVATE_HISTORY: FeatureLevel = FeatureLevel(5);
    /// Published folders.
    pub const PUBLISHED_FOLDERS: FeatureLevel = FeatureLevel(5);
    /// A copy of the metadata on a blocks disk.
    pub const RESCUE_COPY: FeatureLevel = FeatureLevel(5);
    /// Shares that stay with their items when a name changes hands.
    pub const TENURES: FeatureLevel = FeatureLevel(5);
    /// Further extraction tools, and a retry of the files that failed.
    pub const EXTRACTION_TOOLS: FeatureLevel = FeatureLevel(5);
    /// Thinned history, and its share of a user's quota.
    pub const THINNING: FeatureLevel = FeatureLevel(5);
    /// The choice whether uploads wait for slow zones.
    pub const ZONE_WAITS: FeatureLevel = FeatureLevel(5);

    /// Follows that adopt local files, and copies that go back to their origin.
    pub const ADOPTED_COPIES: FeatureLevel = FeatureLevel(6);
    /// A rescue copy that grows by its changes.
    pub const APPENDED_BACKUPS: FeatureLevel = FeatureLevel(6);
    /// Shares and links that pause in a desktop's trash.
    pub const DESKTOP_TRASH: FeatureLevel = FeatureLevel(6);
    /// Follows that notice the end of a publication.
    pub const ENDED_PUBLICATIONS: FeatureLevel = FeatureLevel(6);
    /// Links to one version of a file.
    pub const FIXED_LINKS: FeatureLevel = FeatureLevel(6);
    /// The dates of followed files.
    pub const FOLLOWED_DATES: FeatureLevel = FeatureLevel(6);
    /// The cluster's address for friends.
    pub const FRIEND_ADDRESS: FeatureLevel = FeatureLevel(6);
    /// The records of movers and admissions, by which a commit judges a late edit.
    pub const LATE_EDITS: FeatureLevel = FeatureLevel(6);
    /// Advisory file locks that name their user.
    pub const NAMED_LOCKS: FeatureLevel = FeatureLevel(6);
    /// Asking a provider for consent.
    pub const OIDC_CONSENT: FeatureLevel = FeatureLevel(6);
    /// Accounts that survive an outage of single sign-on.
    pub const OIDC_OUTAGES: FeatureLevel = FeatureLevel(6);

    /// The records of renamed folders.
    pub const FOLDER_RENAMES: FeatureLevel = FeatureLevel(7);
    /// Gossip that sends only the counters of the members that the receiver knows.
    pub const GOSSIP_COUNTERS: FeatureLevel = FeatureLevel(7);
    /// The name `home-NAME`, which only its user's home can take.
    pub const HOME_NAMES: FeatureLevel = FeatureLevel(7);
    /// S3 upload ids that start with a letter.
    pub const LETTERED_UPLOAD_IDS: FeatureLevel = FeatureLevel(7);
    /// The setting that lets users list each other.
    pub const LISTED_PEOPLE: FeatureLevel = FeatureLevel(7);
    /// Private buckets that were not created as homes.
    pub const PRIVATE_BUCKETS: FeatureLevel = FeatureLevel(7);
    /// The time at which a moved file was saved.
    pub const SAVE_TIMES: FeatureLevel = FeatureLevel(7);
    /// Part-time members, and the record of every member's absences.
    pub const PART_TIME: FeatureLevel = FeatureLevel(7);
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Data was written at a level that this build does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "feature level {0} is newer than this build, which supports up to level {latest}; install a newer version of Shoal",
    latest = FeatureLevel::LATEST
)]
pub struct UnsupportedLevel(pub FeatureLevel);
