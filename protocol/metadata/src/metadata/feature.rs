//! The level from which each rule of the state machine applies.
//!
//! No peer proposes commands below [`FeatureLevel::FLOOR`], but every log starts at level 1, and
//! each entry must replay by the rules of its own level. These names are private, because no code
//! outside the state machine may depend on them. Levels 5 and later bundle unrelated features, so a
//! rule names the feature that it needs.

use protocol_base::level::FeatureLevel;

/// Shoal 0.1. Metadata without a stored level is at this one.
pub(crate) const INITIAL: FeatureLevel = FeatureLevel(1);
/// Adds restricted users, grants, token expiry, the audit log and disaster recovery.
pub(crate) const ACCESS_CONTROL: FeatureLevel = FeatureLevel(2);
/// Adds cluster time, moves that keep history, immutable locked versions, user quotas,
/// storage classes, bucket policies, websites and server-side encryption.
pub(crate) const DATA_SAFETY: FeatureLevel = FeatureLevel(3);
/// Adds bounds on the work of a command, and history and links that follow a file.
pub(crate) const FILES: FeatureLevel = FeatureLevel(4);

/// Alert receivers.
pub(crate) const ALERTS: FeatureLevel = FeatureLevel(5);
/// Disabled accounts, display names, handovers, and the makers of credentials.
pub(crate) const ACCOUNT_STATES: FeatureLevel = FeatureLevel(5);
/// Moving logins and public certificates to a new CA.
pub(crate) const CA_REPLACEMENT: FeatureLevel = FeatureLevel(5);
/// Followed folders of other clusters.
pub(crate) const FOLLOWS: FeatureLevel = FeatureLevel(5);
/// A notification event of its own for form uploads.
pub(crate) const FORM_EVENTS: FeatureLevel = FeatureLevel(5);
/// Friends and the audience.
pub(crate) const FRIENDS: FeatureLevel = FeatureLevel(5);
/// Shares that a recipient hides.
pub(crate) const HIDDEN_SHARES: FeatureLevel = FeatureLevel(5);
/// Renewals, admissions and default quotas of single sign-on.
pub(crate) const OIDC_RENEWALS: FeatureLevel = FeatureLevel(5);
/// History from before a share, which its recipients cannot read.
pub(crate) const PRIVATE_HISTORY: FeatureLevel = FeatureLevel(5);
/// Published folders.
pub(crate) const PUBLISHED_FOLDERS: FeatureLevel = FeatureLevel(5);
/// Shares that stay with their items when a name changes hands.
pub(crate) const TENURES: FeatureLevel = FeatureLevel(5);
/// Thinned history, and its share of a user's quota.
pub(crate) const THINNING: FeatureLevel = FeatureLevel(5);
/// The choice whether uploads wait for slow zones.
pub(crate) const ZONE_WAITS: FeatureLevel = FeatureLevel(5);

/// Follows that adopt local files, and copies that go back to their origin.
pub(crate) const ADOPTED_COPIES: FeatureLevel = FeatureLevel(6);
/// Shares and links that pause in a desktop's trash.
pub(crate) const DESKTOP_TRASH: FeatureLevel = FeatureLevel(6);
/// Follows that notice the end of a publication.
pub(crate) const ENDED_PUBLICATIONS: FeatureLevel = FeatureLevel(6);
/// Links to one version of a file.
pub(crate) const FIXED_LINKS: FeatureLevel = FeatureLevel(6);
/// The dates of followed files.
pub(crate) const FOLLOWED_DATES: FeatureLevel = FeatureLevel(6);
/// The cluster's address for friends.
pub(crate) const FRIEND_ADDRESS: FeatureLevel = FeatureLevel(6);
/// The records of movers and admissions, by which a commit judges a late edit.
pub(crate) const LATE_EDITS: FeatureLevel = FeatureLevel(6);
/// Asking a provider for consent.
pub(crate) const OIDC_CONSENT: FeatureLevel = FeatureLevel(6);
/// Accounts that survive an outage of single sign-on.
pub(crate) const OIDC_OUTAGES: FeatureLevel = FeatureLevel(6);

/// The records of renamed folders.
pub(crate) const FOLDER_RENAMES: FeatureLevel = FeatureLevel(7);
/// The name `home-NAME`, which only its user's home can take.
pub(crate) const HOME_NAMES: FeatureLevel = FeatureLevel(7);
/// The setting that lets users list each other.
pub(crate) const LISTED_PEOPLE: FeatureLevel = FeatureLevel(7);
/// Private buckets that were not created as homes.
pub(crate) const PRIVATE_BUCKETS: FeatureLevel = FeatureLevel(7);
/// The time at which a moved file was saved.
pub(crate) const SAVE_TIMES: FeatureLevel = FeatureLevel(7);
/// Part-time members, and the record of every member's absences.
pub(crate) const PART_TIME: FeatureLevel = FeatureLevel(7);

/// Folder operations, and the records of where moved files came from and of reused names.
pub(crate) const FOLDER_OPERATIONS: FeatureLevel = FeatureLevel::FOLDER_OPERATIONS;
/// Publications that last through saves, and follows that delete.
pub(crate) const MIRRORS: FeatureLevel = FeatureLevel::MIRRORS;
/// The trash period that every new native bucket stores.
pub(crate) const NEW_TRASH: FeatureLevel = FeatureLevel(8);
/// Restores in the order of the log, and the records of clock corrections and of authors.
pub(crate) const REWIND: FeatureLevel = FeatureLevel::REWIND;
/// Private new buckets, scopes, password logins, and the other rules that close a leak.
pub(crate) const PRIVATE_DEFAULTS: FeatureLevel = FeatureLevel::PRIVATE_DEFAULTS;
