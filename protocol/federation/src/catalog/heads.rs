//! Finds the remote heads that this peer missed, by set reconciliation with another peer.
//!
//! Each head is represented by its cluster id, version and issue time, and compared with
//! [`super::reconcile`], so the cost follows the size of the difference. The result only says which
//! heads to request. The registry verifies them when they arrive.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::invariant::Invariant;
use protocol_base::limits::{HEADS_COMPARED_BYTES_MAX, HEADS_PER_RESPONSE_MAX};
use protocol_base::{ClusterId, Prng};

use super::head::SEQUENCE_BITS;
use super::{CatalogError, EntryId, Head, Items, Reconciler, RegistryLimits, SetDifference};

/// A head's epoch and sequence packed into one number, and its issue time.
type HeadOrder = (u64, u64);

/// A snapshot of the registry's heads. Uses 200 bytes per cluster and shares the signed bytes.
#[derive(Clone, Debug)]
pub struct Heads {
    limits: RegistryLimits,
    items: Items,
    latest: BTreeMap<ClusterId, (HeadOrder, Bytes)>,
}

impl Heads {
    /// Builds a snapshot from heads of distinct clusters and their signed bytes.
    pub(super) fn of<'a>(
        limits: RegistryLimits,
        heads: impl Iterator<Item = (&'a Head, &'a Bytes)>,
    ) -> Self {
        let entry = |(head, signed): (&Head, &Bytes)| {
            let version = head.version.epoch << SEQUENCE_BITS | head.version.sequence;
            (head.cluster(), ((version, head.issued.as_unix_millis()), signed.clone()))
        };
        let latest: BTreeMap<_, _> = heads.map(entry).collect();
        // Order by issue time, so that recent heads are adjacent. This cannot fail, because the ids
        // are unique.
        let items = latest.iter().map(|(cluster, ((version, issued), _))| {
            (*issued, item_id(*cluster, *version, *issued))
        });
        let items = Items::of(items).ok().invariant("heads form a set").unwrap_or_default();
        Self { limits, items, latest }
    }

    /// Starts reconciling with another peer and returns the first message.
    ///
    /// # Errors
    /// [`CatalogError::Reconcile`]
    pub fn compare(&self) -> Result<(Reconciler, Bytes), CatalogError> {
        Reconciler::begin(self.items.clone())
    }

    /// Responds to another peer's reconciliation message.
    ///
    /// # Errors
    /// [`CatalogError::Reconcile`] if it is malformed.
    pub fn answer(&self, message: &[u8]) -> Result<Bytes, CatalogError> {
        self.items.answer_within(message, HEADS_COMPARED_BYTES_MAX)
    }

    /// Returns the wanted clusters for which the other peer has a newer head, at most as many as
    /// fit in one response. The choice is random, so that no cluster can hide others permanently.
    #[must_use]
    pub fn missed(&self, differs: &SetDifference, prng: &mut Prng) -> Vec<ClusterId> {
        let is_full = self.latest.len() >= self.limits.clusters;
        let is_later = |(cluster, order): &(ClusterId, HeadOrder)| {
            let known = self.latest.get(cluster);
            known.map_or(!is_full, |(known, _)| known < order) && self.limits.want(*cluster)
        };
        let missed = differs.missing.iter().map(parse_item_id).filter(is_later);
        let mut missed: Vec<ClusterId> = missed.map(|(cluster, _)| cluster).collect();
        prng.shuffle(&mut missed);
        missed.truncate(HEADS_PER_RESPONSE_MAX - 1);
        missed
    }

    /// Returns the clusters to request directly if there is an allow list. Reconciliation would
    /// report all the other clusters every time.
    #[must_use]
    pub fn only(&self) -> Option<Vec<ClusterId>> {
        let allowed = &self.limits.allowed;
        let some = || allowed.iter().copied().take(HEADS_PER_RESPONSE_MAX - 1).collect();
        (!allowed.is_empty()).then(some)
    }

    /// Returns the signed heads of those `clusters` that are known.
    #[must_use]
    pub fn told(&self, clusters: &[ClusterId]) -> Vec<Bytes> {
        let heads = clusters.iter().filter_map(|cluster| self.latest.get(cluster));
        heads.map(|(_, signed)| signed.clone()).collect()
    }
}

/// Builds a head's set item: the cluster id (16 bytes), version and time (8 each, big-endian).
fn item_id(cluster: ClusterId, version: u64, issued: u64) -> EntryId {
    let mut name = [0; 32];
    let parts = [&cluster.as_bytes()[..], &version.to_be_bytes(), &issued.to_be_bytes()];
    let bytes = parts.into_iter().flatten();
    name.iter_mut().zip(bytes).for_each(|(to, from)| *to = *from);
    EntryId(name)
}

fn parse_item_id(name: &EntryId) -> (ClusterId, HeadOrder) {
    let number = |at: usize| {
        name.0[at..at + 8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    };
    let cluster = core::array::from_fn(|at| name.0[at]);
    (ClusterId::from_bytes(cluster), (number(16), number(24)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use protocol_base::{ClusterId, Prng, WallTime};

    use super::Heads;
    use crate::catalog::catalog_test::{head, key};
    use crate::catalog::{CatalogVersion, ClusterKey, Head, RegistryLimits};

    fn limits() -> RegistryLimits {
        RegistryLimits {
            own: key(99).public().cluster(),
            clusters: 10_000,
            entries_of_one: 1,
            entries: 1,
            allowed: BTreeSet::new(),
            blocked: BTreeSet::new(),
        }
    }

    /// Returns a head for a numbered cluster, with a placeholder for its signed bytes.
    fn of(cluster: u64, issued: u64) -> (Head, Bytes) {
        let mut seed = [7; 32];
        seed[..8].copy_from_slice(&cluster.to_be_bytes());
        let key = ClusterKey::from_seed(seed).public();
        let issued = WallTime::from_unix_millis(issued);
        (Head { key, issued, ..head(1, 5) }, Bytes::from(format!("{cluster} at {issued:?}")))
    }

    fn heads(limits: RegistryLimits, of: &[(Head, Bytes)]) -> Heads {
        Heads::of(limits, of.iter().map(|(head, signed)| (head, signed)))
    }

    /// Returns the clusters that `one` missed, and the bytes exchanged.
    fn compare(one: &Heads, other: &Heads) -> (Vec<ClusterId>, usize) {
        let (mut comparison, mut message) = one.compare().unwrap();
        let mut bytes = 0;
        loop {
            let answer = other.answer(&message).unwrap();
            bytes += message.len() + answer.len();
            match comparison.step(&answer, 300) {
                Ok(Some(next)) => message = next,
                Ok(None) | Err(_) => {
                    return (one.missed(&comparison.differs(), &mut Prng::new(7)), bytes);
                }
            }
        }
    }

    #[test]
    fn finds_missed_heads_among_thousands_cheaply() {
        let all: Vec<_> = (0..5_000).map(|n| of(n, 1_000 * n)).collect();
        let mut before = all.clone();
        before[70] = of(70, 1);
        let lacking = before.remove(4_990);
        let one = heads(limits(), &before);
        let other = heads(limits(), &all);
        let (missed, bytes) = compare(&one, &other);
        assert_eq!(
            BTreeSet::from_iter(missed),
            BTreeSet::from([lacking.0.cluster(), all[70].0.cluster()])
        );
        assert!(bytes < 8_000, "{bytes}");
        assert_eq!(other.told(&[lacking.0.cluster()]), [lacking.1]);
        // The other peer has nothing newer to learn.
        assert_eq!(compare(&other, &one).0, []);
        let (missed, bytes) = compare(&one, &one);
        assert!(missed.is_empty() && bytes < 1_000, "{bytes}");
    }

    #[test]
    fn empty_peer_learns_a_limited_number_per_exchange() {
        let all: Vec<_> = (0..5_000).map(|n| of(n, 1_000 * n)).collect();
        let (missed, bytes) = compare(&heads(limits(), &[]), &heads(limits(), &all));
        assert!(missed.len() == 255 && bytes < 40_000, "{} for {bytes}", missed.len());
    }

    #[test]
    fn does_not_request_unwanted_clusters() {
        let all: Vec<_> = (0..9).map(|n| of(n, n)).collect();
        let id = |n: usize| all[n].0.cluster();
        let other = heads(limits(), &all);
        let blocked = RegistryLimits { blocked: BTreeSet::from([id(1)]), own: id(2), ..limits() };
        let missed = compare(&heads(blocked, &[]), &other).0;
        assert!(missed.len() == 7 && !missed.contains(&id(1)) && !missed.contains(&id(2)));
        let full = RegistryLimits { clusters: 1, ..limits() };
        assert_eq!(compare(&heads(full, &[of(3, 1)]), &other).0, [id(3)], "no room for others");
        let some = RegistryLimits { allowed: BTreeSet::from([id(4)]), ..limits() };
        assert_eq!((heads(some, &[]).only(), other.only()), (Some(vec![id(4)]), None));
    }

    #[test]
    fn higher_epoch_wins_over_issue_time() {
        let (later, signed) = of(1, 5);
        let later = Head { version: CatalogVersion { epoch: 2, sequence: 1 }, ..later };
        let one = heads(limits(), &[of(1, 9)]);
        let other = heads(limits(), &[(later, signed)]);
        assert_eq!((compare(&one, &other).0.len(), compare(&other, &one).0.len()), (1, 0));
    }
}
