//! Chooses the next remote catalog to pull, reserves quota for it and records the result.

use core::time::Duration;

use protocol_base::invariant::Invariant;
use protocol_base::limits::{
    CATALOG_BAN, CATALOG_CHANGE_PAUSE, CATALOG_FAULTS_MAX, CATALOG_GROWTH,
    CATALOG_PULL_PENALTIES_MAX, CATALOG_PULL_PENALTY, CATALOG_PULLS_MAX, CATALOG_RETRY,
    CATALOG_SLOW, CATALOG_SLOW_ENTRY, CATALOG_UNPROVEN_MAX, CATALOG_UNUSED_MAX,
    SUMMARY_CROWDED_PAUSE, SUMMARY_PART_BYTES, SUMMARY_PAUSE, SUMMARY_RATE_BYTES,
};
use protocol_base::{ClusterId, Instant, WallTime, invariant};

use super::CatalogRegistry;
use crate::catalog::eviction::{StoredCatalog, choose_victims};
use crate::catalog::pace::silent_after;
use crate::catalog::state::{CatalogState, ClusterState, RunningPull};
use crate::catalog::{CatalogVersion, PublicKey};

const TRACKED: &str = "a cluster stays in the registry while it is due, pulled or evicted";

/// The parameters of one catalog pull.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pull {
    pub cluster: ClusterId,
    /// The key that signs the cluster's entries.
    pub key: PublicKey,
    /// Addresses of some of the cluster's peers.
    pub contacts: Vec<String>,
    /// The minimum acceptable version. A contact that lags behind it would bring back withdrawn
    /// entries.
    pub version: CatalogVersion,
    /// The entry count that the head declares.
    pub entries: u64,
    /// The quota reserved for this pull: the declared count plus room to grow.
    pub entries_max: u64,
    /// Whether to fetch only the summary, because the catalog does not fit.
    pub is_too_large: bool,
    /// Whether the cluster has never been pulled, or its last pull failed or was slow. It may be
    /// offline while other pulls wait.
    pub is_unproven: bool,
}

/// The result of a catalog pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PullOutcome {
    /// All entries of a version are now stored.
    Complete { version: CatalogVersion, entries: u64 },
    /// No contact responded, or the transfer was interrupted.
    Unreached,
    /// A contact sent invalid data.
    Invalid,
    /// There is no room even for the summary.
    Crowded,
    /// The summary of a version is now stored.
    Summed {
        version: CatalogVersion,
        /// The size of the summary.
        bytes: u64,
    },
}

impl CatalogRegistry {
    /// Returns the outdated catalogs that may be pulled. Unproven and locally unused clusters are
    /// left out while their respective concurrency limits are reached.
    fn waiting(&self) -> impl Iterator<Item = (ClusterId, &ClusterState)> {
        let (preferred, others): (Vec<_>, Vec<_>) = self
            .states
            .values()
            .filter(|state| state.is_pulling())
            .partition(|it| it.is_preferred());
        let has_preferred_slot = preferred.len() < CATALOG_PULLS_MAX;
        let has_slot = others.len() < CATALOG_PULLS_MAX;
        let pulled = || others.iter();
        let trusts = pulled().filter(|state| state.is_unproven()).count() < CATALOG_UNPROVEN_MAX;
        let is_free = pulled().filter(|state| state.used_at.is_none()).count() < CATALOG_UNUSED_MAX;
        let waits = move |(_, state): &(&ClusterId, &ClusterState)| {
            let may = (trusts || !state.is_unproven()) && (is_free || state.used_at.is_some());
            let may = if state.is_preferred() { has_preferred_slot } else { may && has_slot };
            may && !state.is_pulling() && state.needs_pull()
        };
        self.states.iter().filter(waits).map(|(cluster, state)| (*cluster, state))
    }

    /// Returns the earliest time at which a catalog may be pulled.
    fn due_at(&self, state: &ClusterState) -> Instant {
        let at = state.next_pull_at.max(state.banned_until.unwrap_or(Instant::ZERO));
        if state.is_preferred() { at } else { at.max(self.strangers.open_at()) }
    }

    /// Returns the due catalog that has waited longest.
    fn due(&self, now: Instant) -> Option<ClusterId> {
        let due = self.waiting().filter(|(_, state)| self.due_at(state) <= now);
        // Prefer stored catalogs, then new ones, then those that failed. The penalty is bounded, so
        // none starves.
        let turn = |state: &ClusterState| {
            let waits = u32::from(state.stored_entries == 0)
                + state.failures_counted().min(CATALOG_PULL_PENALTIES_MAX);
            state.next_pull_at.after(CATALOG_PULL_PENALTY * waits)
        };
        due.min_by_key(|(_, state)| turn(state)).map(|(cluster, _)| cluster)
    }

    /// Returns the part of the total quota that other clusters leave for `cluster`.
    fn room(&self, cluster: ClusterId) -> u64 {
        let is_kept = self.states.get(&cluster).is_some_and(|state| state.stored_entries > 0);
        // Do not evict a stored catalog for reservations that other pulls may never use.
        let aside = |state: &ClusterState| match (is_kept, state.is_unproven()) {
            (true, true) => 0,
            (true, false) => state.reserved().min(state.head.entries),
            (false, _) => state.reserved(),
        };
        let others = self.states.iter().filter(|(other, _)| **other != cluster);
        let is_preferred = self.preferred.contains_key(&cluster);
        let others = others.filter(|(_, state)| !is_preferred || state.is_preferred());
        let taken: u64 = others.map(|(_, state)| state.stored_entries.max(aside(state))).sum();
        self.limits.entries.saturating_sub(taken)
    }

    /// Evicts less useful catalogs to make room for the one that [`Self::next_pull`] will return.
    /// If that is not possible, the catalog has outgrown its space and is itself evicted. A catalog
    /// that was outdated when its origin closed it goes too, because it may list withdrawn names.
    ///
    /// Returns the clusters whose entries must be deleted before the next pull.
    pub fn evict_for_next_pull(&mut self, now: Instant, wall: WallTime) -> Vec<ClusterId> {
        for (cluster, state) in &mut self.states {
            if state.head.is_closing() && state.is_behind() && state.has_evictable_entries() {
                state.forget_entries();
                self.changed.insert(*cluster);
                return vec![*cluster];
            }
        }
        let silent = silent_after(self.clusters());
        let holding = |(cluster, state): (&ClusterId, &ClusterState), entries| StoredCatalog {
            cluster: *cluster,
            entries,
            used_at: state.used_at,
            since: state.stored_since,
            is_silent: now.since(state.last_seen) > silent,
        };
        let due = self.due(now).and_then(|cluster| self.states.get_key_value(&cluster));
        let Some((cluster, state)) = due else { return Vec::new() };
        let lacking = state.required_capacity().saturating_sub(self.room(*cluster));
        let may_fit = state.required_capacity() <= self.limits.entries_of_one;
        let fits = may_fit && lacking == 0;
        let mut evicted = Vec::new();
        if fits && state.is_preferred() {
            evicted = self.displaced_by(*cluster, state.head.entries);
        } else if may_fit && !fits && !state.is_preferred() {
            let others = self.states.iter().filter(|(other, _)| *other != cluster);
            let held = others.filter(|(_, state)| state.has_evictable_entries());
            let held = held.map(|other| holding(other, other.1.stored_entries)).collect();
            let wanted = holding((cluster, state), state.head.entries);
            evicted = choose_victims(wall, self.limits.entries, &wanted, lacking, held);
        }
        // Fetch the summaries of evicted catalogs only after the pull that displaced them.
        let mut next = now.after(SUMMARY_PAUSE);
        if !fits && evicted.is_empty() && state.stored_entries > 0 {
            evicted.push(*cluster);
            next = now;
        }
        for cluster in &evicted {
            if let Some(state) = self.states.get_mut(cluster).invariant(TRACKED) {
                invariant!(!state.is_pulling(), "a catalog is not evicted during its pull");
                state.next_pull_at = next;
                // Queries go to the cluster instead, until its catalog changes and fits again.
                state.catalog = CatalogState::Summary(None);
                state.forget_entries();
            }
        }
        self.changed.extend(evicted.iter().copied());
        evicted
    }

    /// Starts the next due pull, which is in progress until [`Self::pulled`]. Call
    /// [`Self::evict_for_next_pull`] first.
    pub fn next_pull(&mut self, now: Instant) -> Option<Pull> {
        let cluster = self.due(now)?;
        let room = self.limits.entries_of_one.min(self.room(cluster));
        let state = self.states.get_mut(&cluster).invariant(TRACKED)?;
        invariant!(!state.is_pulling(), "a cluster has at most one pull in progress");
        invariant!(state.needs_pull(), "only an outdated catalog is pulled");
        let fits = state.required_capacity() <= room;
        state.catalog = match state.catalog {
            CatalogState::Summary(_) if !fits => state.catalog,
            _ if !fits => CatalogState::Summary(None),
            CatalogState::Unsigned if !state.is_behind() => CatalogState::Unsigned,
            CatalogState::Intact
            | CatalogState::Unsigned
            | CatalogState::Partial
            | CatalogState::Summary(_) => CatalogState::Partial,
        };
        // Allow for growth during the pull. A much larger catalog must be declared in a head first.
        let some_more = state.head.entries / 4 + CATALOG_GROWTH;
        let entries_max = room.min(state.head.entries.saturating_add(some_more));
        state.pull =
            Some(RunningPull { started_at: now, reserved: if fits { entries_max } else { 0 } });
        Some(Pull {
            cluster,
            key: state.head.key,
            contacts: state.contacts(),
            version: state.head.version.max(state.stored_version.unwrap_or_default()),
            entries: state.head.entries,
            entries_max,
            is_too_large: !fits,
            is_unproven: state.failures > 0 || state.is_unproven(),
        })
    }

    /// Returns when the next pull is due, or `None` if none is waiting.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.waiting().map(|(_, state)| self.due_at(state)).min()
    }

    /// Records the result of a pull. Call it once for each pull that [`Self::next_pull`] started.
    ///
    /// `held` is the number of the cluster's entries now stored, if known. `taken` is the number
    /// received, even if the pull failed.
    pub fn pulled(
        &mut self,
        (now, wall): (Instant, WallTime),
        cluster: ClusterId,
        end: PullOutcome,
        (held, taken): (Option<u64>, u64),
    ) {
        let Some(state) = self.states.get_mut(&cluster).invariant(TRACKED) else { return };
        let pull = state.pull.take().invariant("a pull ends once, after it has started");
        let Some(RunningPull { started_at, .. }) = pull else { return };
        if state.catalog == CatalogState::Unsigned {
            state.catalog = CatalogState::Intact;
        }
        state.stored_entries = held.unwrap_or(state.stored_entries);
        let took = now.since(started_at);
        // Charge for each entry received, whatever the result, to limit the load from a constantly
        // changing catalog. A first copy is not a change, and must not delay the next one.
        let taken = u32::try_from(taken).unwrap_or(u32::MAX);
        let is_first =
            state.stored_version.is_none() && matches!(end, PullOutcome::Complete { .. });
        let cost = if is_first { Duration::ZERO } else { CATALOG_CHANGE_PAUSE * taken };
        state.changes.charge(now, cost);
        state.throttled_until = now.max(state.changes.open_at());
        match end {
            PullOutcome::Complete { version, entries } => {
                (state.stored_version, state.stored_entries, state.current_at) =
                    (Some(version), entries, Some(wall));
                state.catalog = CatalogState::Intact;
                state.outdated_at = Some(started_at).filter(|_| state.is_behind());
                (state.failures, state.violations, state.banned_until) = (0, 0, None);
                state.is_slow = took > CATALOG_SLOW + CATALOG_SLOW_ENTRY * taken;
                // If the contact was behind the latest head, do not retry at once.
                state.next_pull_at = now.after(CATALOG_RETRY);
            }
            PullOutcome::Unreached => {
                state.back_off(now);
                state.failures = state.failures.saturating_add(1);
            }
            PullOutcome::Crowded => state.next_pull_at = now.after(SUMMARY_CROWDED_PAUSE),
            PullOutcome::Summed { version, bytes } => {
                state.catalog = CatalogState::Summary(Some(version));
                (state.failures, state.violations, state.banned_until) = (0, 0, None);
                state.is_slow =
                    took > CATALOG_SLOW + Duration::from_secs(bytes / SUMMARY_PART_BYTES as u64);
                let pause = Duration::from_secs(bytes / SUMMARY_RATE_BYTES);
                state.next_pull_at = now.after(pause.max(SUMMARY_PAUSE));
            }
            PullOutcome::Invalid => {
                state.violations += 1;
                state.failures = state.failures.saturating_add(1);
                state.back_off(now);
                if state.violations >= CATALOG_FAULTS_MAX {
                    state.banned_until = Some(now.after(CATALOG_BAN));
                    state.violations = 0;
                }
            }
        }
        state.next_pull_at = state.next_pull_at.max(state.throttled_until);
        state.stored_since = state.stored_since.or(Some(wall)).filter(|_| state.stored_entries > 0);
        self.changed.insert(cluster);
    }

    /// Ends a pull without a result, because another member is still fetching the catalog.
    pub fn defer(&mut self, now: Instant, cluster: ClusterId, held: Option<u64>) {
        let Some(state) = self.states.get_mut(&cluster).invariant(TRACKED) else { return };
        state.pull = None;
        state.stored_entries = held.unwrap_or(state.stored_entries);
        state.next_pull_at = now.after(CATALOG_RETRY);
        self.changed.insert(cluster);
    }

    /// Records that the complete pull that just ended had no response from the origin. Its entries
    /// are then only as recent as the origin's head, which was `issued` at that time.
    pub fn note_relayed(&mut self, wall: WallTime, cluster: ClusterId, issued: WallTime) {
        let silent = silent_after(self.clusters());
        let Some(state) = self.states.get_mut(&cluster) else { return };
        let issued = if state.is_behind() { issued } else { issued.max(state.head.issued) };
        state.current_at = Some(issued.min(wall));
        state.is_origin_unseen = wall.since(state.head.issued) > silent;
    }

    /// Schedules another fetch of each summary that has been evicted.
    pub fn summaries_kept(&mut self, now: Instant, is_kept: impl Fn(ClusterId) -> bool) {
        for (cluster, state) in &mut self.states {
            if state.has_summary() && !state.is_pulling() && !is_kept(*cluster) {
                state.catalog = CatalogState::Summary(None);
                state.next_pull_at = now.after(SUMMARY_CROWDED_PAUSE);
            }
        }
    }
}
