//! Chooses the few remote clusters that are expected to supply a query's top hits.

use protocol_base::limits::ROUTE_TOP_HITS;

use super::Estimate;

/// Returns how many clusters to query at most, out of `clusters` candidates.
// These limits are estimates. `testnet sim --scenario federation` measures the resulting recall.
pub(super) const fn route_max(clusters: usize) -> usize {
    match clusters {
        0..=100 => 8,
        101..=1_000 => 12,
        _ => 20,
    }
}

/// A cluster that may be queried.
struct ClusterCandidate {
    at: usize,
    /// The cluster's hits that score above the last of the top hits. `equal` counts those that tie with it.
    above: usize,
    equal: usize,
    first: f32,
}

/// Returns the indexes in `estimates` of up to `at_most` clusters to query, most valuable first.
/// Clusters without hits are omitted, and hits with equal scores are interchangeable. Cost:
/// O(estimates · `at_most`).
#[must_use]
pub fn route(estimates: &[Estimate], at_most: usize) -> Vec<usize> {
    let mut best: Vec<f32> =
        estimates.iter().flat_map(|estimate| &estimate.best).copied().collect();
    best.sort_unstable_by(|a, b| b.total_cmp(a));
    best.truncate(ROUTE_TOP_HITS);
    let Some(last) = best.last().copied() else { return Vec::new() };
    // The top positions that any hit tying with the last one can fill.
    let mut open = best.iter().filter(|score| **score == last).count();
    let candidate = |(at, Estimate { best, .. }): (usize, &Estimate)| {
        let above = best.iter().filter(|score| **score > last).count();
        let equal = best.iter().filter(|score| **score == last).count();
        Some(ClusterCandidate { at, above, equal, first: *best.first()? })
    };
    let mut left: Vec<ClusterCandidate> =
        estimates.iter().enumerate().filter_map(candidate).collect();
    let mut chosen = Vec::new();
    while chosen.len() < at_most {
        let worth = |one: &ClusterCandidate| one.above + one.equal.min(open);
        // Break ties by the best score, so that near misses come next in case an estimate is wrong.
        let most = (0..left.len()).max_by(|a, b| {
            let a = &left[*a];
            let b = &left[*b];
            let order = worth(a).cmp(&worth(b)).then(a.first.total_cmp(&b.first));
            order.then(b.at.cmp(&a.at))
        });
        let Some(most) = most else { break };
        let ClusterCandidate { at, equal, .. } = left.swap_remove(most);
        open = open.saturating_sub(equal);
        chosen.push(at);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::route;
    use crate::search::Estimate;

    fn of(best: &[f32]) -> Estimate {
        Estimate { found: 1_000, best: best.to_vec() }
    }

    #[test]
    fn prefers_clusters_that_supply_the_most_top_hits() {
        let ones = |count| vec![1.0; count];
        let all =
            [of(&ones(3)), of(&[2.0, 1.0]), of(&[]), of(&ones(9)), of(&[3.0, 2.0]), of(&[0.5])];
        // The top ten are 3, 2, 2 and seven hits that score 1.
        assert_eq!(route(&all, 9), [3, 4, 1, 0, 5]);
        assert_eq!(route(&all, 2), [3, 4]);
        assert_eq!(route(&[], 5), Vec::<usize>::new());
    }

    #[test]
    fn queries_every_cluster_with_hits_when_there_are_few() {
        assert_eq!(route(&[of(&[0.1]), of(&[]), of(&[0.3])], 9), [2, 0]);
    }
}
