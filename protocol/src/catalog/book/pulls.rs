//! Chooses the next remote catalog to pull, reserves quota for it and records the result.

use core::time::Duration;

use super::Book;
use crate::catalog::pace::silent_after;
use crate::catalog::page::Page;
use crate::catalog::room::{Holding, give_way};
use crate::catalog::{PublicKey, Standing};
use crate::limits::{
    CATALOG_BAN, CATALOG_CHANGE_PAUSE, CATALOG_CHANGES_FREE, CATALOG_FAULTS_MAX, CATALOG_GROWTH,
    CATALOG_PULL_PENALTIES_MAX, CATALOG_PULL_PENALTY, CATALOG_RETRY, CATALOG_SLOW,
    CATALOG_SLOW_ENTRY, CATALOG_UNPROVEN_MAX, CATALOG_UNUSED_MAX, SUMMARY_CROWDED_PAUSE,
    SUMMARY_PART_BYTES, SUMMARY_PAUSE, SUMMARY_RATE_BYTES,
};
use crate::{ClusterId, Instant, WallTime};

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
    pub standing: Standing,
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
pub enum Pulled {
    /// All entries of a version are now stored.
    Whole { standing: Standing, entries: u64 },
    /// No contact responded, or the transfer was interrupted.
    Unreached,
    /// A contact sent invalid data.
    Lied,
    /// There is no room even for the summary.
    Crowded,
    /// The summary of a version is now stored.
    Summed {
        standing: Standing,
        /// The size of the summary.
        bytes: u64,
    },
}

impl Book {
    /// Returns the outdated catalogs that may be pulled. Unproven and locally unused clusters are
    /// left out while their respective concurrency limits are reached.
    fn waiting(&self) -> impl Iterator<Item = (ClusterId, &Page)> {
        let pulled = || self.pages.values().filter(|page| page.is_pulled);
        let trusts = pulled().filter(|page| page.is_unproven()).count() < CATALOG_UNPROVEN_MAX;
        let is_free = pulled().filter(|page| page.used_at.is_none()).count() < CATALOG_UNUSED_MAX;
        let waits = move |(_, page): &(&ClusterId, &Page)| {
            let may = (trusts || !page.is_unproven()) && (is_free || page.used_at.is_some());
            may && !page.is_pulled && page.is_behind()
        };
        self.pages.iter().filter(waits).map(|(cluster, page)| (*cluster, page))
    }

    /// Returns the due catalog that has waited longest.
    fn due(&self, now: Instant) -> Option<ClusterId> {
        let due = self.waiting().filter(|(_, page)| page.next <= now && !page.is_cut_off(now));
        // Prefer stored catalogs, then new ones, then those that failed. The penalty is bounded, so
        // none starves.
        let turn = |page: &Page| {
            let waits =
                u32::from(page.held == 0) + page.failures_counted().min(CATALOG_PULL_PENALTIES_MAX);
            page.next.after(CATALOG_PULL_PENALTY * waits)
        };
        due.min_by_key(|(_, page)| turn(page)).map(|(cluster, _)| cluster)
    }

    /// Returns the part of the total quota that other clusters leave for `cluster`.
    fn room(&self, cluster: ClusterId) -> u64 {
        let is_kept = self.pages.get(&cluster).is_some_and(|page| page.held > 0);
        // Do not evict a stored catalog for reservations that other pulls may never use.
        let aside = |page: &Page| match (is_kept, page.is_unproven()) {
            (true, true) => 0,
            (true, false) => page.promised.min(page.head.entries),
            (false, _) => page.promised,
        };
        let others = self.pages.iter().filter(|(other, _)| **other != cluster);
        let taken: u64 = others.map(|(_, page)| page.held.max(aside(page))).sum();
        self.limits.entries.saturating_sub(taken)
    }

    /// Evicts less useful catalogs to make room for the one that [`Self::next_pull`] will return.
    /// If that is not possible, the catalog has outgrown its space and is itself evicted.
    ///
    /// Returns the clusters whose entries must be deleted before the next pull.
    pub fn give_way(&mut self, now: Instant, wall: WallTime) -> Vec<ClusterId> {
        let silent = silent_after(self.clusters());
        let holding = |(cluster, page): (&ClusterId, &Page), entries| Holding {
            cluster: *cluster,
            entries,
            used_at: page.used_at,
            since: page.since,
            is_silent: now.since(page.heard) > silent,
        };
        let due = self.due(now).and_then(|cluster| self.pages.get_key_value(&cluster));
        let Some((cluster, page)) = due else { return Vec::new() };
        let lacking = page.wanted_room().saturating_sub(self.room(*cluster));
        let may_fit = page.wanted_room() <= self.limits.entries_of_one;
        if may_fit && lacking == 0 {
            return Vec::new();
        }
        let mut gone = Vec::new();
        if may_fit {
            let others = self.pages.iter().filter(|(other, _)| *other != cluster);
            let held = others.filter(|(_, page)| page.held > 0 && !page.is_pulled);
            let held = held.map(|(cluster, page)| holding((cluster, page), page.held)).collect();
            let wanted = holding((cluster, page), page.head.entries);
            gone = give_way(wall, self.limits.entries, &wanted, lacking, held);
        }
        // Fetch the summaries of evicted catalogs only after the pull that displaced them.
        let mut next = now.after(SUMMARY_PAUSE);
        if gone.is_empty() && page.held > 0 {
            gone.push(*cluster);
            next = now;
        }
        for cluster in &gone {
            if let Some(page) = self.pages.get_mut(cluster) {
                page.next = next;
                // Queries go to the cluster instead, until its catalog changes and fits again.
                page.is_too_large = true;
                page.forget_entries();
            }
        }
        self.changed.extend(gone.iter().copied());
        gone
    }

    /// Starts the next due pull, which is in progress until [`Self::pulled`]. Call
    /// [`Self::give_way`] first.
    pub fn next_pull(&mut self, now: Instant) -> Option<Pull> {
        let cluster = self.due(now)?;
        let room = self.limits.entries_of_one.min(self.room(cluster));
        let page = self.pages.get_mut(&cluster)?;
        (page.is_pulled, page.asked_at) = (true, now);
        page.is_too_large = page.wanted_room() > room;
        // Allow for growth during the pull. A much larger catalog must be declared in a head first.
        let some_more = page.head.entries / 4 + CATALOG_GROWTH;
        let entries_max = room.min(page.head.entries.saturating_add(some_more));
        page.promised = if page.is_too_large { 0 } else { entries_max };
        if !page.is_too_large {
            page.summed = None;
        }
        Some(Pull {
            cluster,
            key: page.head.key,
            contacts: page.head.contacts.clone(),
            // This is newer than the stored version, or the pull would not be due.
            standing: page.head.standing,
            entries: page.head.entries,
            entries_max,
            is_too_large: page.is_too_large,
            is_unproven: page.failures > 0 || page.is_unproven(),
        })
    }

    /// Returns when the next pull is due, or `None` if none is waiting.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let at = |page: &Page| page.cut_off_until.map_or(page.next, |until| page.next.max(until));
        self.waiting().map(|(_, page)| at(page)).min()
    }

    /// Records the result of a pull.
    ///
    /// `held` is the number of the cluster's entries now stored, if known. `taken` is the number
    /// received, even if the pull failed.
    pub fn pulled(
        &mut self,
        (now, wall): (Instant, WallTime),
        cluster: ClusterId,
        end: Pulled,
        (held, taken): (Option<u64>, u64),
    ) {
        let Some(page) = self.pages.get_mut(&cluster) else { return };
        (page.is_pulled, page.promised) = (false, 0);
        page.held = held.unwrap_or(page.held);
        let took = now.since(page.asked_at);
        // Charge for each entry received, whatever the result, to limit the load from a constantly
        // changing catalog.
        let taken = u32::try_from(taken).unwrap_or(u32::MAX);
        page.made_up_at = page.made_up_at.max(now).after(CATALOG_CHANGE_PAUSE * taken);
        let free = CATALOG_CHANGE_PAUSE * CATALOG_CHANGES_FREE;
        page.rests_until = now.after(page.made_up_at.since(now).saturating_sub(free));
        match end {
            Pulled::Whole { standing, entries } => {
                (page.standing, page.held, page.current_at) = (Some(standing), entries, Some(wall));
                (page.failures, page.faults, page.cut_off_until) = (0, 0, None);
                page.is_slow = took > CATALOG_SLOW + CATALOG_SLOW_ENTRY * taken;
                // If the contact was behind the latest head, do not retry at once.
                page.next = now.after(CATALOG_RETRY);
            }
            Pulled::Unreached => {
                page.put_off(now);
                page.failures = page.failures.saturating_add(1);
            }
            Pulled::Crowded => page.next = now.after(SUMMARY_CROWDED_PAUSE),
            Pulled::Summed { standing, bytes } => {
                page.summed = Some(standing);
                (page.failures, page.faults, page.cut_off_until) = (0, 0, None);
                page.is_slow =
                    took > CATALOG_SLOW + Duration::from_secs(bytes / SUMMARY_PART_BYTES as u64);
                let pause = Duration::from_secs(bytes / SUMMARY_RATE_BYTES);
                page.next = now.after(pause.max(SUMMARY_PAUSE));
            }
            Pulled::Lied => {
                page.faults += 1;
                page.failures = page.failures.saturating_add(1);
                page.put_off(now);
                if page.faults >= CATALOG_FAULTS_MAX {
                    page.cut_off_until = Some(now.after(CATALOG_BAN));
                    page.faults = 0;
                }
            }
        }
        page.next = page.next.max(page.rests_until);
        page.since = page.since.or(Some(wall)).filter(|_| page.held > 0);
        self.changed.insert(cluster);
    }

    /// Schedules another fetch of each summary that has been evicted.
    pub fn summaries_kept(&mut self, now: Instant, is_kept: impl Fn(ClusterId) -> bool) {
        for (cluster, page) in &mut self.pages {
            if page.summed.is_some() && !page.is_pulled && !is_kept(*cluster) {
                page.summed = None;
                page.next = now.after(SUMMARY_CROWDED_PAUSE);
            }
        }
    }
}
