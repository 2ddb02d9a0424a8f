//! One iterative Kademlia lookup: queries the closest known peers for closer ones until the closest
//! have responded.
//!
//! Time is virtual, in milliseconds from the start of the lookup. A lookup does not update routing
//! tables.

use super::key::{Key, Near, Peer};
use super::network::Network;
use super::table::CLOSEST;

/// Concurrent requests while the lookup makes progress. This is alpha in the paper and in libp2p.
const PARALLEL: usize = 3;

/// Time from a request to its response, including any dial.
// An estimate: one round trip across a continent to a connected peer, or several shorter ones.
const ROUND_TRIP_MS: u64 = 100;

/// Timeout of a request to a departed peer. It equals libp2p's value and the daemon's handshake
/// timeout. The model assumes that the machine is gone. If only the daemon had stopped, the dial
/// would be refused within a round trip.
const TIMEOUT_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Heard,
    Asked,
    Answered,
    Silent,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    near: Near,
    /// Length of the request chain that reaches this peer, including the request to it.
    hop: u32,
    state: State,
}

#[derive(Clone, Copy, Debug)]
struct Flight {
    due_ms: u64,
    near: Near,
}

/// A response from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) near: Near,
    pub(super) hop: u32,
    pub(super) at_ms: u64,
}

/// The result of a lookup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    /// In arrival order.
    pub(super) answers: Vec<Answer>,
    pub(super) requests: u64,
    /// Requests to departed peers.
    pub(super) timeouts: u64,
    pub(super) took_ms: u64,
}

impl Outcome {
    /// Returns up to [`CLOSEST`] peers that responded, closest first.
    pub(super) fn closest(&self) -> Vec<Peer> {
        let mut found: Vec<Near> = self.answers.iter().map(|answer| answer.near).collect();
        found.sort_unstable();
        found.truncate(CLOSEST);
        found.into_iter().map(|near| near.peer).collect()
    }

    /// Returns the length of the longest request chain.
    pub(super) fn hops(&self) -> u64 {
        self.answers.iter().map(|answer| u64::from(answer.hop)).max().unwrap_or(0)
    }
}

enum Step {
    Ask(usize),
    Wait,
    End,
}

struct Lookup {
    /// The closest first.
    known: Vec<Known>,
    in_flight: Vec<Flight>,
    /// Consecutive responses that contained no closer peer.
    idle_answers: usize,
    now_ms: u64,
}

/// Looks up the peers closest to `target`, starting from the routing table of `asker`.
pub(super) fn look_up(network: &Network, asker: Peer, target: Key) -> Outcome {
    let (mut outcome, mut told) = (Outcome::default(), Vec::new());
    let mut lookup =
        Lookup { known: Vec::new(), in_flight: Vec::new(), idle_answers: 0, now_ms: 0 };
    network.answer(asker, asker, target, &mut told);
    lookup.hear(&told, 1);
    loop {
        match lookup.step() {
            Step::Ask(index) => {
                let known = &mut lookup.known[index];
                known.state = State::Asked;
                let is_gone = network.is_gone(known.near.peer);
                let takes_ms = if is_gone { TIMEOUT_MS } else { ROUND_TRIP_MS };
                let due_ms = lookup.now_ms + takes_ms;
                lookup.in_flight.push(Flight { due_ms, near: known.near });
                outcome.requests += 1;
                outcome.timeouts += u64::from(is_gone);
            }
            Step::Wait => {
                let Some(near) = lookup.land() else { break };
                let is_gone = network.is_gone(near.peer);
                let hop =
                    lookup.settle(near, if is_gone { State::Silent } else { State::Answered });
                if !is_gone {
                    outcome.answers.push(Answer { near, hop, at_ms: lookup.now_ms });
                    network.answer(near.peer, asker, target, &mut told);
                    lookup.hear_answer(&told, hop + 1);
                }
            }
            Step::End => break,
        }
    }
    outcome.took_ms = lookup.now_ms;
    outcome
}

impl Lookup {
    /// Returns the next action. While a request slot is free, the closest unqueried peer is
    /// queried. As in libp2p, this continues beyond [`CLOSEST`] responses as long as a closer peer
    /// may still respond.
    fn step(&self) -> Step {
        let is_idle = self.idle_answers >= PARALLEL;
        let room = if is_idle { CLOSEST } else { PARALLEL };
        let (mut answered, mut is_open) = (0, false);
        for (index, known) in self.known.iter().enumerate() {
            match known.state {
                State::Heard if self.in_flight.len() < room => return Step::Ask(index),
                State::Heard => return Step::Wait,
                State::Asked => is_open = true,
                State::Answered => answered += 1,
                State::Silent => {}
            }
            if answered >= CLOSEST && !is_open {
                return Step::End;
            }
        }
        if self.in_flight.is_empty() { Step::End } else { Step::Wait }
    }

    /// Advances time to the next response or timeout, and returns its peer.
    fn land(&mut self) -> Option<Near> {
        let flights = self.in_flight.iter().enumerate();
        let (index, _) = flights.min_by_key(|(_, flight)| flight.due_ms)?;
        // Preserve the order, so that ties go to the earlier request.
        let flight = self.in_flight.remove(index);
        self.now_ms = flight.due_ms;
        Some(flight.near)
    }

    /// Records the result of a request, and returns the peer's hop count.
    fn settle(&mut self, near: Near, state: State) -> u32 {
        let Ok(index) = self.known.binary_search_by_key(&near, |known| known.near) else {
            return 0;
        };
        self.known[index].state = state;
        self.known[index].hop
    }

    /// Adds newly discovered peers. Returns whether any is among the [`CLOSEST`] known so far.
    fn hear(&mut self, told: &[Near], hop: u32) -> bool {
        let last = self.known.get(CLOSEST - 1).map(|known| known.near);
        let mut is_closer = false;
        for near in told {
            if let Err(index) = self.known.binary_search_by_key(near, |known| known.near) {
                self.known.insert(index, Known { near: *near, hop, state: State::Heard });
                is_closer |= last.is_none_or(|last| *near < last);
            }
        }
        is_closer
    }

    /// Adds the peers from a response, and tracks whether the lookup is making progress.
    fn hear_answer(&mut self, told: &[Near], hop: u32) {
        let is_short = self.known.len() < CLOSEST;
        let is_closer = self.hear(told, hop);
        self.idle_answers = if is_closer || is_short { 0 } else { self.idle_answers + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::{ROUND_TRIP_MS, TIMEOUT_MS, look_up};
    use crate::sim::overlay::key::{Key, Near, Peer};
    use crate::sim::overlay::network::Network;
    use crate::sim::overlay::table::CLOSEST;
    use protocol::Prng;

    fn network(peers: u32) -> (Network, Prng) {
        let mut prng = Prng::new(5);
        (Network::grow(peers, &mut prng), prng)
    }

    #[test]
    fn a_lookup_asks_nobody_twice_and_not_itself() {
        let (mut network, mut prng) = network(400);
        network.lose(100, &mut prng);
        for _ in 0..100 {
            let asker = network.draw_living(&mut prng).unwrap();
            let outcome = look_up(&network, asker, Key::draw(&mut prng));
            let mut asked: Vec<Peer> =
                outcome.answers.iter().map(|answer| answer.near.peer).collect();
            assert!(!asked.contains(&asker));
            let answers = asked.len() as u64;
            asked.sort_unstable();
            asked.dedup();
            assert_eq!(asked.len() as u64, answers);
            // The lookup ends without waiting for the remaining requests.
            let unanswered = outcome.requests - outcome.timeouts - answers;
            assert!(unanswered < CLOSEST as u64, "{outcome:?}");
        }
    }

    #[test]
    fn with_all_there_it_ends_when_the_closest_have_answered() {
        let (network, mut prng) = network(400);
        let (target, asker) = (Key::draw(&mut prng), Peer(7));
        let outcome = look_up(&network, asker, target);
        let closest = network.closest_living(target, asker);
        assert_eq!(outcome.closest(), closest.iter().map(|near| near.peer).collect::<Vec<Peer>>());
        // Three requests run at a time until the lookup stops making progress.
        let at_most = outcome.requests * ROUND_TRIP_MS;
        assert!(outcome.took_ms < at_most && outcome.took_ms > at_most / CLOSEST as u64);
        let first = outcome.answers.iter().filter(|answer| answer.at_ms == ROUND_TRIP_MS);
        assert_eq!(first.map(|answer| answer.hop).collect::<Vec<u32>>(), [1, 1, 1]);
    }

    #[test]
    fn a_hop_is_one_more_than_that_of_who_told() {
        let (network, mut prng) = network(2_000);
        let (target, asker) = (Key::draw(&mut prng), Peer(1_999));
        let outcome = look_up(&network, asker, target);
        let (mut told, mut own) = (Vec::new(), Vec::new());
        network.answer(asker, asker, target, &mut own);
        let tells = |of: Peer, near: &Near, told: &mut Vec<Near>| {
            network.answer(of, asker, target, told);
            told.contains(near)
        };
        assert!(outcome.hops() > 1, "{outcome:?}");
        for answer in &outcome.answers {
            let earlier = outcome.answers.iter().filter(|other| other.at_ms < answer.at_ms);
            let teller =
                earlier.into_iter().find(|other| tells(other.near.peer, &answer.near, &mut told));
            let hop = if own.contains(&answer.near) { 1 } else { 1 + teller.unwrap().hop };
            assert_eq!(answer.hop, hop);
        }
    }

    #[test]
    fn silent_peers_are_waited_for_three_at_a_time() {
        let (mut network, mut prng) = network(100);
        network.lose(99, &mut prng);
        let last = network.draw_living(&mut prng).unwrap();
        let outcome = look_up(&network, last, Key::draw(&mut prng));
        assert_eq!((outcome.requests, outcome.timeouts), (CLOSEST as u64, CLOSEST as u64));
        // No peer responds, so concurrency stays at three.
        assert_eq!(outcome.took_ms, CLOSEST.div_ceil(3) as u64 * TIMEOUT_MS);
        assert_eq!((outcome.hops(), outcome.closest()), (0, Vec::new()));
    }
}
