//! Chooses the remote catalogs to evict when the entry quota is exhausted.
//!
//! A catalog that was recently used, in a search result or a download, is never evicted. A new
//! catalog gets a trial period, in which only a used catalog can displace it. Cluster ids are free
//! to create, so catalogs on trial share a small part of the quota. An attacker with many clusters
//! can thus evict only unused catalogs, and only slowly.

use core::time::Duration;

use protocol_base::limits::{CATALOG_KEPT, CATALOG_TRIAL, CATALOG_TRIAL_SHARE};
use protocol_base::{ClusterId, WallTime};

/// A catalog that is stored or about to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredCatalog {
    pub(super) cluster: ClusterId,
    /// Entries stored, or to be stored.
    pub(super) entries: u64,
    /// When a local user last used the catalog.
    pub(super) used_at: Option<WallTime>,
    /// When the catalog was first stored.
    pub(super) since: Option<WallTime>,
    /// Whether no head has arrived from the catalog's cluster for a while.
    pub(super) is_silent: bool,
}

impl StoredCatalog {
    /// Returns the time since the catalog was last used or first stored.
    fn idle(&self, now: WallTime) -> Duration {
        now.since(self.used_at.max(self.since).unwrap_or_default())
    }

    fn is_on_trial(&self, now: WallTime) -> bool {
        self.used_at.is_none() && self.idle(now) < CATALOG_TRIAL
    }

    fn is_evictable(&self, now: WallTime) -> bool {
        self.idle(now) >= if self.is_silent { CATALOG_KEPT } else { CATALOG_TRIAL }
    }
}

/// Returns the catalogs to evict so that `wanted` gets `lacking` more entries, or none if evicting
/// all eligible ones would not be enough.
///
/// `quota` is the total entry quota. `held` lists the other stored catalogs that are not being
/// pulled.
pub(super) fn choose_victims(
    now: WallTime,
    quota: u64,
    wanted: &StoredCatalog,
    lacking: u64,
    mut held: Vec<StoredCatalog>,
) -> Vec<ClusterId> {
    let is_active = wanted.used_at.is_some();
    // An evictable catalog must not evict others, or one newcomer would make all idle catalogs
    // replace each other.
    if is_active && wanted.is_evictable(now) {
        return Vec::new();
    }
    if !is_active {
        let on_trial = held.iter().filter(|one| one.is_on_trial(now));
        let on_trial: u64 = on_trial.map(|one| one.entries).sum();
        // Always allow one catalog on trial, or a small quota would never admit any.
        if on_trial > 0 && on_trial.saturating_add(wanted.entries) > quota / CATALOG_TRIAL_SHARE {
            return Vec::new();
        }
    }
    held.retain(|one| one.is_evictable(now) || is_active && one.is_on_trial(now));
    held.sort_by_key(|one| (!one.is_silent, core::cmp::Reverse(one.idle(now))));
    let mut evicted = Vec::new();
    let mut room = 0_u64;
    for one in held {
        if room >= lacking {
            break;
        }
        room = room.saturating_add(one.entries);
        evicted.push(one.cluster);
    }
    if room >= lacking { evicted } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use protocol_base::limits::{CATALOG_KEPT, CATALOG_TRIAL, CATALOG_TRIAL_SHARE};
    use protocol_base::{ClusterId, WallTime};

    use super::{StoredCatalog, choose_victims};

    const QUOTA: u64 = 8_000;

    fn days(count: u64) -> WallTime {
        WallTime::from_unix_millis(count * 24 * 3_600 * 1_000)
    }

    /// Returns a catalog with a thousand entries.
    fn kept(number: u8, since: u64, used: Option<u64>) -> StoredCatalog {
        StoredCatalog {
            cluster: ClusterId::from_bytes([number; 16]),
            entries: 1_000,
            used_at: used.map(days),
            since: Some(days(since)),
            is_silent: false,
        }
    }

    fn newcomer() -> StoredCatalog {
        StoredCatalog { since: None, ..kept(99, 0, None) }
    }

    fn evicted(at: u64, lacking: u64, held: &[StoredCatalog]) -> Vec<u8> {
        let evicted = choose_victims(days(at), QUOTA, &newcomer(), lacking, held.to_vec());
        evicted.into_iter().map(|cluster| cluster.as_bytes()[0]).collect()
    }

    #[test]
    fn evicts_the_longest_unused_and_no_more_than_needed() {
        let held =
            [kept(1, 0, Some(50)), kept(2, 0, Some(20)), kept(3, 40, None), kept(4, 0, Some(99))];
        assert_eq!(evicted(100, 1_000, &held), [2]);
        assert_eq!(evicted(100, 1_001, &held), [2, 3]);
        assert_eq!(evicted(100, 3_000, &held), [2, 3, 1]);
        assert_eq!(
            evicted(100, 3_001, &held),
            [0_u8; 0],
            "nothing is evicted if that is not enough"
        );
        let silent = StoredCatalog { is_silent: true, ..kept(5, 0, Some(98)) };
        assert_eq!(evicted(100, 1_000, &[&held[..], &[silent]].concat()), [5]);
    }

    #[test]
    fn keeps_used_and_new_catalogs() {
        assert_eq!(CATALOG_TRIAL, Duration::from_secs(7 * 24 * 3_600));
        assert_eq!(evicted(100, 1, &[kept(1, 0, Some(94))]), [0_u8; 0]);
        assert_eq!(evicted(100, 1, &[kept(1, 0, Some(93))]), [1]);
        assert_eq!(evicted(100, 1, &[kept(1, 94, None)]), [0_u8; 0]);
        let silent = |used| StoredCatalog { is_silent: true, ..kept(1, 0, Some(used)) };
        assert_eq!(CATALOG_KEPT, Duration::from_secs(24 * 3_600));
        assert_eq!(
            (evicted(100, 1, &[silent(100)]), evicted(100, 1, &[silent(99)])),
            (vec![], vec![1])
        );
    }

    #[test]
    fn flood_of_new_clusters_gets_a_small_share_and_evicts_nothing_used() {
        let mut held: Vec<StoredCatalog> =
            (0..8).map(|number| kept(number, 0, (number < 4).then_some(0))).collect();
        let mut newest = 100;
        for day in 7..100 {
            for one in held.iter_mut().filter(|one| one.cluster.as_bytes()[0] < 4) {
                one.used_at = Some(days(day - day % 5));
            }
            for _ in 0..10 {
                let evicted = choose_victims(days(day), QUOTA, &newcomer(), 1_000, held.clone());
                held.retain(|one| !evicted.contains(&one.cluster));
                if !evicted.is_empty() {
                    held.push(kept(newest, day, None));
                    newest += 1;
                }
            }
            let on_trial = held.iter().filter(|one| one.is_on_trial(days(day))).count() as u64;
            assert!(on_trial * 1_000 <= QUOTA / CATALOG_TRIAL_SHARE, "day {day}: {on_trial}");
        }
        let used = held.iter().filter(|one| one.cluster.as_bytes()[0] < 4);
        assert_eq!((used.count(), held.len()), (4, 8));
    }

    #[test]
    fn used_catalog_can_displace_those_on_trial() {
        let held = [kept(1, 0, None), kept(2, 99, None), kept(3, 0, Some(99))];
        assert_eq!(evicted(100, 1_000, &held), [0_u8; 0]);
        let grows = |used, lacking| {
            choose_victims(days(100), QUOTA, &kept(9, 0, Some(used)), lacking, held.to_vec())
        };
        assert_eq!(grows(99, 1_000), [held[0].cluster]);
        assert_eq!(grows(99, 1_001), [held[0].cluster, held[1].cluster]);
        assert_eq!((grows(99, 2_001), grows(9, 1_001)), (vec![], vec![]));
    }
}
