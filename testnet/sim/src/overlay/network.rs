//! The peers of the overlay model and their routing tables: joins, refreshes and departures.
//!
//! Peers never detect a departure; see [`super::table`].

use protocol_base::Prng;

use super::key::{Contact, Key, Peer};
use super::lookup::look_up;
use super::table::{BUCKET_SIZE, Table};

/// Attempts to draw a random ID inside the bucket being refreshed, as in libp2p. If all miss, the
/// last ID is used, so buckets of close peers are seldom refreshed.
const REFRESH_DRAWS: usize = 16;

/// All peers, indexed by join order.
#[derive(Debug)]
pub(super) struct Network {
    keys: Vec<Key>,
    tables: Vec<Table>,
    departed: Vec<bool>,
    /// The live peers. Sorted by key once all have joined.
    live: Vec<(Key, Peer)>,
}

impl Network {
    /// Builds a network in which `peers` peers join one at a time, and each then refreshes its
    /// table once.
    pub(super) fn build(peers: u32, prng: &mut Prng) -> Self {
        let mut network = Self::build_unrefreshed(peers, prng);
        for number in 0..peers {
            network.refresh(Peer(number), prng);
        }
        network
    }

    /// Builds a network whose tables have not been refreshed.
    fn build_unrefreshed(peers: u32, prng: &mut Prng) -> Self {
        let (keys, tables, departed, live) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let mut network = Self { keys, tables, departed, live };
        for number in 0..peers {
            let bootstrap = network.draw_live(prng);
            let key = Key::draw(prng);
            network.keys.push(key);
            network.tables.push(Table::default());
            network.departed.push(false);
            network.live.push((key, Peer(number)));
            if let Some(bootstrap) = bootstrap {
                network.join(Peer(number), bootstrap);
            }
        }
        network.live.sort_unstable();
        network
    }

    /// Bootstraps a new peer from one contact by looking up its own ID.
    fn join(&mut self, new_peer: Peer, bootstrap: Peer) {
        self.link(new_peer, bootstrap);
        let found = look_up(self, new_peer, self.key(new_peer));
        for response in found.responses {
            self.link(new_peer, response.contact.peer);
        }
    }

    /// Refreshes each bucket that is farther away than the peer's closest neighbour.
    ///
    /// The lookup is skipped and its result is computed directly. A test checks that a lookup finds
    /// the same peers. The intermediate peers belong to buckets that get their own refresh.
    fn refresh(&mut self, peer: Peer, prng: &mut Prng) {
        let own = self.key(peer);
        for bits in 0..self.tables[peer.index()].bucket_count().saturating_sub(1) {
            let mut target = Key::draw(prng);
            for _ in 1..REFRESH_DRAWS {
                if own.shared_bits(target) == bits {
                    break;
                }
                target = Key::draw(prng);
            }
            for contact in self.closest_live(target, peer) {
                self.link(peer, contact.peer);
            }
        }
    }

    /// Adds two peers to each other's tables, as a request does.
    fn link(&mut self, one: Peer, other: Peer) {
        let shared_bits = self.key(one).shared_bits(self.key(other));
        self.tables[one.index()].put(shared_bits, other);
        self.tables[other.index()].put(shared_bits, one);
    }

    /// Silently removes `count` peers, chosen uniformly.
    pub(super) fn remove_peers(&mut self, count: u32, prng: &mut Prng) {
        for _ in 0..count {
            if let Some(index) = prng.index(self.live.len()) {
                let (_, peer) = self.live.swap_remove(index);
                self.departed[peer.index()] = true;
            }
        }
        self.live.sort_unstable();
    }

    /// Fills `found` with the response of `queried` to a request from `requester` for peers close
    /// to `target`.
    pub(super) fn respond(
        &self,
        queried: Peer,
        requester: Peer,
        target: Key,
        found: &mut Vec<Contact>,
    ) {
        let table = &self.tables[queried.index()];
        table.closest(self.key(queried), target, requester, &self.keys, found);
    }

    /// Returns the [`BUCKET_SIZE`] live peers nearest to `target`, closest first, excluding
    /// `excluded`.
    pub(super) fn closest_live(&self, target: Key, excluded: Peer) -> Vec<Contact> {
        // Peers that share a prefix with the target are closer than all others, and are contiguous
        // in key order. Keep one extra peer, since `excluded` may be in the range.
        let mut range = self.live.as_slice();
        for bits in 0..Key::BITS {
            let start = range.partition_point(|(key, _)| !key.bit(bits));
            let half = if target.bit(bits) { &range[start..] } else { &range[..start] };
            if half.len() <= BUCKET_SIZE {
                break;
            }
            range = half;
        }
        let others = range.iter().filter(|(_, peer)| *peer != excluded);
        let mut closest: Vec<Contact> = others
            .map(|(key, peer)| Contact { distance: key.distance(target), peer: *peer })
            .collect();
        closest.sort_unstable();
        closest.truncate(BUCKET_SIZE);
        closest
    }

    /// Draws a live peer, if there is one.
    pub(super) fn draw_live(&self, prng: &mut Prng) -> Option<Peer> {
        prng.index(self.live.len()).map(|index| self.live[index].1)
    }

    pub(super) fn key(&self, peer: Peer) -> Key {
        self.keys[peer.index()]
    }

    pub(super) fn has_departed(&self, peer: Peer) -> bool {
        self.departed[peer.index()]
    }

    /// Returns the total and stale entry counts over the tables of all live peers.
    pub(super) fn count_entries(&self) -> (usize, usize) {
        let entries = self.live.iter().flat_map(|(_, peer)| self.tables[peer.index()].peers());
        entries.fold((0, 0), |(all, stale), peer| {
            (all + 1, stale + usize::from(self.has_departed(peer)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Network;
    use crate::overlay::key::{Contact, Key, Peer};
    use crate::overlay::lookup::look_up;
    use crate::overlay::table::BUCKET_SIZE;
    use protocol_base::Prng;

    #[test]
    fn closest_live_matches_brute_force() {
        let mut prng = Prng::new(2);
        let mut network = Network::build_unrefreshed(600, &mut prng);
        for _ in 0..3 {
            for _ in 0..100 {
                let target = Key::draw(&mut prng);
                let excluded = network.draw_live(&mut prng).unwrap();
                let live = (0..600).map(Peer).filter(|peer| !network.has_departed(*peer));
                let contact =
                    |peer: Peer| Contact { distance: network.key(peer).distance(target), peer };
                let mut all: Vec<Contact> =
                    live.filter(|peer| *peer != excluded).map(contact).collect();
                all.sort_unstable();
                all.truncate(BUCKET_SIZE);
                assert_eq!(network.closest_live(target, excluded), all);
            }
            network.remove_peers(195, &mut prng);
        }
    }

    #[test]
    fn lookup_matches_the_result_that_refresh_computes() {
        let mut prng = Prng::new(3);
        let network = Network::build_unrefreshed(2_000, &mut prng);
        let exact = (0..500).filter(|_| {
            let (target, requester) = (Key::draw(&mut prng), network.draw_live(&mut prng).unwrap());
            let found = look_up(&network, requester, target).closest();
            let closest = network.closest_live(target, requester);
            found == closest.into_iter().map(|contact| contact.peer).collect::<Vec<Peer>>()
        });
        let exact = exact.count();
        assert!(exact >= 490, "{exact} of 500");
    }

    #[test]
    fn refresh_grows_tables_to_a_bounded_size() {
        let entries = |network: &Network| network.count_entries().0 / 1_000;
        let joined = entries(&Network::build_unrefreshed(1_000, &mut Prng::new(4)));
        let refreshed = entries(&Network::build(1_000, &mut Prng::new(4)));
        // About six buckets are full, and the twenty closest peers make up the rest.
        assert!(joined < refreshed && refreshed < 8 * BUCKET_SIZE, "{joined} {refreshed}");
    }

    #[test]
    fn departures_leave_a_proportional_share_of_stale_entries() {
        let mut prng = Prng::new(6);
        let mut network = Network::build(1_000, &mut prng);
        assert_eq!(network.count_entries().1, 0);
        network.remove_peers(250, &mut prng);
        let (all, stale) = network.count_entries();
        assert!((0.23..0.27).contains(&(stale as f64 / all as f64)), "{stale} of {all}");
        assert_eq!((0..1_000).filter(|number| network.has_departed(Peer(*number))).count(), 250);
        assert!((0..100).all(|_| !network.has_departed(network.draw_live(&mut prng).unwrap())));
    }
}
