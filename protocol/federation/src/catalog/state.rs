//! The registry's state for one remote cluster: its latest head, its stored entries and its pull
//! schedule.

use core::time::Duration;

use bytes::Bytes;
use protocol_base::limits::{
    CATALOG_CHANGE_PAUSE, CATALOG_CHANGES_FREE, CATALOG_KEPT, CATALOG_RETRY, CATALOG_RETRY_HEARD,
    CATALOG_RETRY_MAX, CATALOG_TRIAL,
};
use protocol_base::{ClusterId, Instant, TokenBucket, WallTime, invariant};
use protocol_metadata::metadata::DisplayName;
use serde::{Deserialize, Serialize};

use super::{CatalogVersion, ClusterRecord, Head, Preference, PublicKey};

/// The reachability of a remote cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reachability {
    /// The cluster's last pull succeeded, or none was needed.
    Reached,
    /// The cluster's last pull failed, or no head has arrived for a while.
    Unreached,
    /// The cluster's catalog does not fit, so its entries are not copied.
    TooLarge,
    /// The cluster is temporarily banned for sending invalid data.
    Banned,
}

/// The status of a remote cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    pub cluster: ClusterId,
    /// The key that signs the cluster's entries.
    pub key: PublicKey,
    /// The cluster's display name.
    pub name: DisplayName,
    /// The cluster's number of peers.
    pub peers: u32,
    /// The entry count that the cluster's head declares.
    pub entries: u64,
    /// Number of the cluster's entries stored here.
    pub held: u64,
    /// When the stored entries were last known to be complete and current, if ever.
    pub current_at: Option<WallTime>,
    pub reach: Reachability,
    /// Addresses of some of the cluster's peers.
    pub contacts: Vec<String>,
}

/// The version of a catalog whose stored entries are complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredVersion {
    pub version: CatalogVersion,
    /// Whether no later version has been announced.
    pub is_latest: bool,
}

/// What this peer keeps of a remote catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CatalogState {
    /// The entries of the last complete pull, if there was one.
    Intact,
    /// The same, but without their signed form. One pull is due, although they are current.
    Unsigned,
    /// Entries that an unfinished pull may have changed.
    Partial,
    /// The catalog does not fit, so only its summary is kept. This is the summary's version, once it is stored.
    Summary(Option<CatalogVersion>),
}

/// A pull in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct RunningPull {
    pub(super) started_at: Instant,
    /// The entry quota that it has reserved.
    pub(super) reserved: u64,
}

/// One remote cluster in the registry.
#[derive(Clone, Debug)]
pub(super) struct ClusterState {
    pub(super) head: Head,
    pub(super) signed: Bytes,
    /// When the latest head arrived or was confirmed.
    pub(super) last_seen: Instant,
    /// When this peer last forwarded one of the cluster's heads.
    pub(super) forwarded_at: Instant,
    /// The highest version forwarded.
    pub(super) forwarded_version: Option<CatalogVersion>,
    /// When this process first heard of the cluster.
    pub(super) first_seen: Instant,
    /// The version of the last complete pull.
    pub(super) stored_version: Option<CatalogVersion>,
    pub(super) stored_entries: u64,
    pub(super) current_at: Option<WallTime>,
    /// When the catalog was first stored.
    pub(super) stored_since: Option<WallTime>,
    pub(super) used_at: Option<WallTime>,
    pub(super) catalog: CatalogState,
    pub(super) pull: Option<RunningPull>,
    /// Whether the last successful pull took too long.
    pub(super) is_slow: bool,
    /// Consecutive failed pulls.
    pub(super) failures: u32,
    /// Earliest time of the next pull.
    pub(super) next_pull_at: Instant,
    /// The limit on received entries.
    pub(super) changes: TokenBucket,
    /// No pull starts before this time, even if new heads arrive.
    pub(super) throttled_until: Instant,
    /// Pulls that received invalid data since the last success or ban.
    pub(super) violations: u32,
    pub(super) banned_until: Option<Instant>,
    pub(super) preference: Option<Preference>,
    /// Whether the cluster publishes only to its friends, so its head must not be passed on.
    pub(super) is_private: bool,
    /// Since when a newer version than the stored one has been known, if that began in this process.
    pub(super) outdated_at: Option<Instant>,
    /// Whether the entries came from a holder, under a head that was already old.
    pub(super) is_origin_unseen: bool,
}

impl ClusterState {
    /// Returns the state for a newly discovered cluster.
    pub(super) const fn new(now: Instant, head: Head, signed: Bytes) -> Self {
        Self {
            head,
            signed,
            last_seen: now,
            forwarded_at: Instant::ZERO,
            forwarded_version: None,
            first_seen: now,
            stored_version: None,
            stored_entries: 0,
            current_at: None,
            stored_since: None,
            used_at: None,
            catalog: CatalogState::Intact,
            pull: None,
            is_slow: false,
            failures: 0,
            next_pull_at: now,
            changes: TokenBucket::new(CATALOG_CHANGE_PAUSE.saturating_mul(CATALOG_CHANGES_FREE)),
            throttled_until: now,
            violations: 0,
            banned_until: None,
            preference: None,
            is_private: false,
            outdated_at: None,
            is_origin_unseen: false,
        }
    }

    pub(super) const fn is_pulling(&self) -> bool {
        self.pull.is_some()
    }

    pub(super) fn reserved(&self) -> u64 {
        self.pull.map_or(0, |pull| pull.reserved)
    }

    pub(super) const fn is_too_large(&self) -> bool {
        matches!(self.catalog, CatalogState::Summary(_))
    }

    pub(super) const fn has_summary(&self) -> bool {
        matches!(self.catalog, CatalogState::Summary(Some(_)))
    }

    /// Returns the version whose entries are stored, and nothing else.
    pub(super) const fn complete_version(&self) -> Option<CatalogVersion> {
        match self.catalog {
            CatalogState::Intact | CatalogState::Unsigned => self.stored_version,
            CatalogState::Partial | CatalogState::Summary(_) => None,
        }
    }

    pub(super) const fn is_preferred(&self) -> bool {
        self.preference.is_some()
    }

    pub(super) const fn has_evictable_entries(&self) -> bool {
        self.stored_entries > 0 && !self.is_pulling() && !self.is_preferred()
    }

    /// Sets the preference, and retries a pull that may succeed because of it.
    pub(super) fn prefer(&mut self, now: Instant, preference: Option<Preference>) {
        if let Some(Preference::Friend { is_private, .. }) = &preference {
            self.is_private = *is_private;
        }
        if preference.is_some() && (!self.is_preferred() || self.failures > 0) {
            if self.is_too_large() {
                self.catalog = CatalogState::Summary(None);
            }
            self.next_pull_at = now.max(self.throttled_until);
        }
        self.preference = preference;
    }

    pub(super) fn contacts(&self) -> Vec<String> {
        match &self.preference {
            Some(Preference::Friend { contacts, .. }) => contacts.clone(),
            Some(Preference::Followed { .. }) | None => self.head.contacts.clone(),
        }
    }

    /// Records a newer head and reschedules the next pull.
    pub(super) fn update_head(&mut self, now: Instant, wall: WallTime, head: Head, signed: Bytes) {
        invariant!(head.order() > self.head.order(), "a cluster's head never goes back");
        if self.stored_version >= Some(head.version) {
            // Use the issue time, so that a delayed head does not make the entries look fresher.
            self.current_at = self.current_at.max(Some(wall.min(head.issued)));
        }
        // A locally used cluster that was offline must not queue with the unproven ones.
        if self.used_at.is_some() {
            self.failures = self.failures.min(1);
        }
        // A new head suggests that the cluster is reachable again, but must not trigger a retry
        // every time. A summary is refetched early only if the catalog has halved.
        let may_pull = !self.is_too_large() || head.entries < self.head.entries / 2;
        if may_pull && self.failures > 0 {
            self.next_pull_at = self.next_pull_at.min(now.after(CATALOG_RETRY_HEARD));
        } else if may_pull && self.head.version != head.version {
            // A catalog's wait for a pull starts when the catalog became outdated.
            self.next_pull_at = if self.is_behind() { self.next_pull_at.min(now) } else { now };
        }
        self.next_pull_at = self.next_pull_at.max(self.throttled_until);
        if self.stored_version == Some(self.head.version) && self.head.version != head.version {
            self.outdated_at = Some(now);
            if self.is_pulling() && !self.is_too_large() {
                self.catalog = CatalogState::Partial;
            }
        }
        (self.head, self.signed, self.last_seen) = (head, signed, now);
        self.is_origin_unseen = false;
    }

    /// Returns whether the stored entries, or the summary of an oversized catalog, are outdated.
    pub(super) fn is_behind(&self) -> bool {
        let known = match self.catalog {
            CatalogState::Summary(version) => version,
            CatalogState::Intact | CatalogState::Unsigned | CatalogState::Partial => {
                self.stored_version
            }
        };
        known < Some(self.head.version)
    }

    pub(super) fn needs_pull(&self) -> bool {
        self.is_behind() || self.catalog == CatalogState::Unsigned
    }

    /// Returns the consecutive failures, forgiving one if local users have used the cluster.
    pub(super) const fn failures_counted(&self) -> u32 {
        self.failures.saturating_sub(if self.used_at.is_some() { 1 } else { 0 })
    }

    /// Returns whether the cluster has never been pulled, or its last pull failed or was slow. Such
    /// clusters are free to create and could tie up every pull slot.
    pub(super) const fn is_unproven(&self) -> bool {
        self.failures_counted() > 0
            || self.is_slow
            || self.stored_version.is_none() && !self.has_summary()
    }

    /// Returns whether the cluster is in its trial period and no local user has used it.
    pub(super) fn is_newcomer(&self, now: Instant, wall: WallTime) -> bool {
        let since =
            self.stored_since.map_or_else(|| now.since(self.first_seen), |since| wall.since(since));
        !self.is_preferred() && self.used_at.is_none() && since < CATALOG_TRIAL
    }

    /// Returns the quota that must be free before the catalog is copied. One that did not fit needs
    /// a margin, or a catalog near the limit would be copied in full again and again.
    pub(super) const fn required_capacity(&self) -> u64 {
        let more = if self.is_too_large() { self.head.entries / 8 } else { 0 };
        self.head.entries.saturating_add(more)
    }

    /// Returns whether the cluster is banned.
    pub(super) fn is_banned(&self, now: Instant) -> bool {
        self.banned_until.is_some_and(|until| now < until)
    }

    /// Returns whether the cluster has data stored here and is not long silent, which protects it
    /// from eviction by an unknown cluster.
    pub(super) fn is_active(&self, now: Instant) -> bool {
        (self.stored_entries > 0 || self.has_summary()) && now.since(self.last_seen) < CATALOG_KEPT
    }

    /// Records that the cluster's entries were deleted.
    pub(super) const fn forget_entries(&mut self) {
        (self.stored_version, self.stored_entries, self.current_at, self.stored_since) =
            (None, 0, None, None);
    }

    /// Delays the next pull with exponential backoff.
    pub(super) fn back_off(&mut self, now: Instant) {
        let pause = CATALOG_RETRY * 2_u32.saturating_pow(self.failures.min(16));
        self.next_pull_at = now.after(pause.min(CATALOG_RETRY_MAX));
    }

    /// Returns the record to persist.
    pub(super) fn record(&self) -> ClusterRecord {
        ClusterRecord {
            head: self.signed.clone(),
            version: self.stored_version,
            held: self.stored_entries,
            current_at: self.current_at,
            since: self.stored_since,
            used_at: self.used_at,
        }
    }

    /// Returns the cluster's status. It is unreachable if no head has arrived within `silent`.
    pub(super) fn status(&self, now: Instant, silent: Duration) -> ClusterStatus {
        let is_down = match self.preference {
            Some(Preference::Friend { is_down, .. } | Preference::Followed { is_down }) => is_down,
            None => self.is_origin_unseen || self.head.is_closing(),
        };
        let is_silent = is_down || now.since(self.last_seen) > silent;
        let reach = match self {
            _ if self.is_banned(now) => Reachability::Banned,
            Self { catalog: CatalogState::Summary(_), .. } if !is_silent => Reachability::TooLarge,
            Self { failures: 0, .. } if !is_silent => Reachability::Reached,
            _ => Reachability::Unreached,
        };
        ClusterStatus {
            cluster: self.head.cluster(),
            key: self.head.key,
            name: self.head.name.clone(),
            peers: self.head.peers,
            entries: self.head.entries,
            held: self.stored_entries,
            current_at: self.current_at,
            reach,
            contacts: self.contacts(),
        }
    }
}
