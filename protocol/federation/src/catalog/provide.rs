//! Decides which peers announce a public root in the DHT, and how often.
//!
//! Provider records let a peer find content that no catalog of its own lists. The key is a hash of
//! the root, so only a peer that already knows the root can recognise it. Each root is announced by
//! a few peers of the cluster, chosen without coordination. All roots are reannounced in slow
//! cycles.

use core::time::Duration;

use protocol_base::cid::{Cid, Codec};
use protocol_base::limits::{PROVIDE_EVERY, PROVIDE_PAUSE, PROVIDERS_OF_ROOT};
use protocol_base::{ClusterId, PeerId, Prng};
use protocol_metadata::metadata::follows::Folder;

/// The DHT key under which a root is announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProviderKey(pub [u8; 32]);

impl ProviderKey {
    /// Returns the SHA-256 of `shoal provider 1`, a zero byte and the root. A peer that stores the
    /// record cannot tell the root from it.
    #[must_use]
    pub fn of(root: &Cid) -> Self {
        let text = [&b"shoal provider 1\0"[..], &root.to_bytes()].concat();
        Self(*Cid::of(Codec::Raw, &text).digest())
    }

    /// Returns the key under which a cluster announces its peers, so that friends can find them.
    #[must_use]
    pub fn of_cluster(cluster: ClusterId) -> Self {
        let text = [&b"shoal cluster provider 1\0"[..], cluster.as_bytes()].concat();
        Self(*Cid::of(Codec::Raw, &text).digest())
    }

    /// Returns the key under which the holders of a cluster's catalog announce themselves.
    #[must_use]
    pub fn of_catalog(cluster: ClusterId) -> Self {
        let text = [&b"shoal catalog provider 1\0"[..], cluster.as_bytes()].concat();
        Self(*Cid::of(Codec::Raw, &text).digest())
    }

    /// Returns the key under which the mirrors of a folder find each other.
    #[must_use]
    pub fn of_folder(origin: ClusterId, folder: &Folder) -> Self {
        let name = folder.to_string();
        let text = [&b"shoal mirror provider 1\0"[..], origin.as_bytes(), name.as_bytes()].concat();
        Self(*Cid::of(Codec::Raw, &text).digest())
    }

    /// Returns whether `own` announces this key, by rendezvous hashing over the live `peers`, which
    /// may include `own`. While peers disagree about membership, a root may have more or fewer
    /// announcers. Cost: O(peers).
    #[must_use]
    pub fn is_announced_by(&self, own: PeerId, peers: &[PeerId]) -> bool {
        let mine = self.rank(own);
        let before = peers.iter().filter(|peer| **peer != own && self.rank(**peer) < mine);
        before.take(PROVIDERS_OF_ROOT).count() < PROVIDERS_OF_ROOT
    }

    /// Returns a peer's place in the rendezvous order for this key. The lowest comes first.
    #[must_use]
    pub fn rank(&self, peer: PeerId) -> (u64, PeerId) {
        let number = |bytes: &[u8; 32]| u64::from_be_bytes(core::array::from_fn(|at| bytes[at]));
        (Prng::new(number(&self.0) ^ number(peer.public_key())).next_u64(), peer)
    }
}

/// Returns the pause after each announcement in a cycle of `announcements`.
///
/// The first cycle after startup runs at the maximum rate, because earlier records may have
/// expired. Later cycles take most of [`PROVIDE_EVERY`].
#[must_use]
pub fn provide_pause(announcements: u64, is_first: bool) -> Duration {
    if is_first {
        return PROVIDE_PAUSE;
    }
    let each = PROVIDE_EVERY.as_millis() * 4 / 5 / u128::from(announcements.max(1));
    Duration::from_millis(u64::try_from(each).unwrap_or(u64::MAX)).max(PROVIDE_PAUSE)
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::{PROVIDE_EVERY, PROVIDE_PAUSE, PROVIDERS_OF_ROOT};
    use protocol_base::{Cid, Codec, PeerId};

    use super::{ProviderKey, provide_pause};

    fn root(number: u32) -> Cid {
        Cid::of(Codec::Raw, &number.to_be_bytes())
    }

    fn peers(count: u8) -> Vec<PeerId> {
        (0..count).map(|number| PeerId::from_public_key([number; 32])).collect()
    }

    #[test]
    fn provider_key_is_stable_and_hides_the_root() {
        let (root, key) = (root(1), ProviderKey::of(&root(1)));
        assert_ne!(key.0, *root.digest());
        let text = [&b"shoal provider 1\0"[..], &root.to_bytes()].concat();
        assert_eq!(key.0, *Cid::of(Codec::Raw, &text).digest());
        assert_ne!(key, ProviderKey::of(&Cid::from_digest(Codec::DagPb, *root.digest())));
    }

    #[test]
    fn roots_are_spread_evenly_over_announcers() {
        let peers = peers(10);
        let mut shares = vec![0_u32; peers.len()];
        for number in 0..2_000 {
            let key = ProviderKey::of(&root(number));
            let mut count = 0;
            for (peer, share) in peers.iter().zip(&mut shares) {
                let announces = key.is_announced_by(*peer, &peers);
                *share += u32::from(announces);
                count += usize::from(announces);
            }
            assert_eq!(count, PROVIDERS_OF_ROOT);
        }
        let fair = 2_000 * u32::try_from(PROVIDERS_OF_ROOT).unwrap() / 10;
        assert!(shares.iter().all(|share| share.abs_diff(fair) < fair / 5), "{shares:?}");
    }

    #[test]
    fn every_peer_of_a_small_cluster_announces() {
        let key = ProviderKey::of(&root(1));
        let few = peers(u8::try_from(PROVIDERS_OF_ROOT).unwrap());
        assert!(few.iter().all(|peer| key.is_announced_by(*peer, &few)));
        assert!(key.is_announced_by(few[0], &[]));
    }

    #[test]
    fn cycle_is_spread_out_and_rate_limited() {
        assert_eq!(
            (provide_pause(0, true), provide_pause(9, true)),
            (PROVIDE_PAUSE, PROVIDE_PAUSE)
        );
        for count in [0, 1, 10, 1_000, 100_000] {
            let round = provide_pause(count, false) * u32::try_from(count).unwrap();
            assert!(round <= PROVIDE_EVERY, "{count}: {round:?}");
        }
        assert!(provide_pause(10, false) * 10 > PROVIDE_EVERY / 2);
        assert_eq!(provide_pause(u64::MAX, false), PROVIDE_PAUSE);
    }
}
