//! Computes how much data fits on a set of peers, given replicas on distinct peers and zones.
//!
//! The assigned shares do not matter, because a block that a full peer refuses goes to the next one.

use super::share::{SHARE_MAX, zone_bounds};

/// The most data that fits, and what prevents more.
#[derive(Debug, PartialEq, Eq)]
pub struct Fit {
    /// Bytes of data, counting each block once.
    pub bytes: u64,
    /// Indexes of the peers that would need more space.
    pub bottlenecks: Vec<usize>,
}

/// Returns how much fits with `copies` replicas. `peers` has each peer's space and zone name.
pub fn fit(peers: &[(u64, &str)], copies: usize) -> Fit {
    let mut zones: Vec<&str> = peers.iter().map(|(_, zone)| *zone).collect();
    zones.sort_unstable();
    zones.dedup();
    let members = |zone: &str| (0..peers.len()).filter(|at| peers[*at].1 == zone).collect();
    let zones: Vec<Vec<usize>> = zones.into_iter().map(members).collect();
    let bounds = zone_bounds(&zones.iter().map(Vec::len).collect::<Vec<_>>(), copies);
    // For each zone: the bytes that it can take, must take and may take. A peer holds at most one
    // replica of the data.
    let loads = |data: u64| {
        let share = move |bound: u64| u128::from(bound / SHARE_MAX) * u128::from(data);
        zones.iter().zip(&bounds).map(move |(zone, bounds)| {
            let room: u128 = zone.iter().map(|at| u128::from(peers[*at].0.min(data))).sum();
            (room, share(bounds.least), share(bounds.most))
        })
    };
    let fits = |data: u64| {
        let placed: u128 = loads(data).map(|(room, _, most)| room.min(most)).sum();
        loads(data).all(|(room, least, _)| room >= least)
            && placed >= u128::from(data) * copies as u128
    };
    let mut bytes = 0;
    let mut high = u64::MAX;
    while bytes < high {
        let middle = bytes + (high - bytes).div_ceil(2);
        if fits(middle) { bytes = middle } else { high = middle - 1 }
    }
    let more = bytes.saturating_add(1);
    let has_short_zone = loads(more).any(|(room, least, _)| room < least);
    let bottlenecks = zones
        .iter()
        .zip(loads(more))
        .filter(|(_, (room, least, most))| room < if has_short_zone { least } else { most })
        .flat_map(|(zone, _)| zone.iter().copied())
        .filter(|at| peers[*at].0 < more);
    Fit { bytes, bottlenecks: bottlenecks.collect() }
}

#[cfg(test)]
mod tests {
    use super::{Fit, fit};

    #[track_caller]
    fn check(peers: &[(u64, &str)], copies: usize, bytes: u64, bottlenecks: &[usize]) {
        assert_eq!(fit(peers, copies), Fit { bytes, bottlenecks: bottlenecks.to_vec() });
    }

    #[test]
    fn a_peer_holds_at_most_one_replica() {
        let peers = [(4000, ""), (100, ""), (30, "")];
        check(&peers, 3, 30, &[2]);
        check(&peers, 2, 130, &[1, 2]);
        check(&peers, 1, 4130, &[0, 1, 2]);
        check(&peers, 4, 0, &[]);
        check(&[(u64::MAX, ""); 3], 1, u64::MAX, &[]);
    }

    #[test]
    fn every_zone_needs_its_replica() {
        check(&[(900, "a"), (900, "a"), (900, "b"), (10, "c"), (20, "c")], 3, 30, &[3, 4]);
        check(&[(900, "a"), (900, "a"), (900, "a"), (50, "b")], 3, 50, &[3]);
        check(&[(500, "a"), (500, "a"), (40, "b"), (60, "c")], 2, 100, &[2, 3]);
    }
}
