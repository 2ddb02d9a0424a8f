//! One iterative Kademlia lookup: queries the closest known peers for closer ones until the closest
//! have responded.
//!
//! Time is virtual, in milliseconds from the start of the lookup. A lookup does not update routing
//! tables.

use super::key::{Contact, Key, Peer};
use super::network::Network;
use super::table::BUCKET_SIZE;

/// Concurrent requests while the lookup makes progress. This is alpha in the paper and in libp2p.
const ALPHA: usize = 3;

/// Time from a request to its response, including any dial.
// An estimate: one round trip across a continent to a connected peer, or several shorter ones.
const ROUND_TRIP_MS: u64 = 100;

/// Timeout of a request to a departed peer. It equals libp2p's value and the daemon's handshake
/// timeout. The model assumes that the machine is gone. If only the daemon had stopped, the dial
/// would be refused within a round trip.
const TIMEOUT_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Discovered,
    Pending,
    Responded,
    TimedOut,
}

#[derive(Clone, Copy, Debug)]
struct Candidate {
    contact: Contact,
    /// Length of the request chain that reaches this peer, including the request to it.
    hop: u32,
    state: State,
}

#[derive(Clone, Copy, Debug)]
struct PendingRequest {
    due_ms: u64,
    contact: Contact,
}

/// A response from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) contact: Contact,
    pub(super) hop: u32,
    pub(super) at_ms: u64,
}

/// The result of a lookup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    /// In arrival order.
    pub(super) responses: Vec<Response>,
    pub(super) requests: u64,
    /// Requests to departed peers.
    pub(super) timeouts: u64,
    pub(super) took_ms: u64,
}

impl Outcome {
    /// Returns up to [`BUCKET_SIZE`] peers that responded, closest first.
    pub(super) fn closest(&self) -> Vec<Peer> {
        let mut found: Vec<Contact> =
            self.responses.iter().map(|response| response.contact).collect();
        found.sort_unstable();
        found.truncate(BUCKET_SIZE);
        found.into_iter().map(|contact| contact.peer).collect()
    }

    /// Returns the length of the longest request chain.
    pub(super) fn hops(&self) -> u64 {
        self.responses.iter().map(|response| u64::from(response.hop)).max().unwrap_or(0)
    }
}

enum Step {
    Query(usize),
    Wait,
    End,
}

struct Lookup {
    /// The closest first.
    candidates: Vec<Candidate>,
    in_flight: Vec<PendingRequest>,
    /// Consecutive responses that contained no closer peer.
    stalled_responses: usize,
    now_ms: u64,
}

/// Looks up the peers closest to `target`, starting from the routing table of `requester`.
pub(super) fn look_up(network: &Network, requester: Peer, target: Key) -> Outcome {
    let (mut outcome, mut peers_found) = (Outcome::default(), Vec::new());
    let mut lookup =
        Lookup { candidates: Vec::new(), in_flight: Vec::new(), stalled_responses: 0, now_ms: 0 };
    network.respond(requester, requester, target, &mut peers_found);
    lookup.add_candidates(&peers_found, 1);
    loop {
        match lookup.step() {
            Step::Query(index) => {
                let candidate = &mut lookup.candidates[index];
                candidate.state = State::Pending;
                let has_departed = network.has_departed(candidate.contact.peer);
                let takes_ms = if has_departed { TIMEOUT_MS } else { ROUND_TRIP_MS };
                let due_ms = lookup.now_ms + takes_ms;
                lookup.in_flight.push(PendingRequest { due_ms, contact: candidate.contact });
                outcome.requests += 1;
                outcome.timeouts += u64::from(has_departed);
            }
            Step::Wait => {
                let Some(contact) = lookup.next_completion() else { break };
                let has_departed = network.has_departed(contact.peer);
                let hop = lookup.set_state(
                    contact,
                    if has_departed { State::TimedOut } else { State::Responded },
                );
                if !has_departed {
                    outcome.responses.push(Response { contact, hop, at_ms: lookup.now_ms });
                    network.respond(contact.peer, requester, target, &mut peers_found);
                    lookup.on_response(&peers_found, hop + 1);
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
    /// queried. As in libp2p, this continues beyond [`BUCKET_SIZE`] responses as long as a closer
    /// peer may still respond.
    fn step(&self) -> Step {
        let is_stalled = self.stalled_responses >= ALPHA;
        let concurrency = if is_stalled { BUCKET_SIZE } else { ALPHA };
        let (mut responded, mut has_pending) = (0, false);
        for (index, candidate) in self.candidates.iter().enumerate() {
            match candidate.state {
                State::Discovered if self.in_flight.len() < concurrency => {
                    return Step::Query(index);
                }
                State::Discovered => return Step::Wait,
                State::Pending => has_pending = true,
                State::Responded => responded += 1,
                State::TimedOut => {}
            }
            if responded >= BUCKET_SIZE && !has_pending {
                return Step::End;
            }
        }
        if self.in_flight.is_empty() { Step::End } else { Step::Wait }
    }

    /// Advances time to the next response or timeout, and returns its peer.
    fn next_completion(&mut self) -> Option<Contact> {
        let requests = self.in_flight.iter().enumerate();
        let (index, _) = requests.min_by_key(|(_, request)| request.due_ms)?;
        // Preserve the order, so that ties go to the earlier request.
        let request = self.in_flight.remove(index);
        self.now_ms = request.due_ms;
        Some(request.contact)
    }

    /// Records the result of a request, and returns the peer's hop count.
    fn set_state(&mut self, contact: Contact, state: State) -> u32 {
        let Ok(index) =
            self.candidates.binary_search_by_key(&contact, |candidate| candidate.contact)
        else {
            return 0;
        };
        self.candidates[index].state = state;
        self.candidates[index].hop
    }

    /// Adds newly discovered peers. Returns whether any is among the [`BUCKET_SIZE`] known so far.
    fn add_candidates(&mut self, peers_found: &[Contact], hop: u32) -> bool {
        let last = self.candidates.get(BUCKET_SIZE - 1).map(|candidate| candidate.contact);
        let mut is_closer = false;
        for contact in peers_found {
            if let Err(index) =
                self.candidates.binary_search_by_key(contact, |candidate| candidate.contact)
            {
                self.candidates
                    .insert(index, Candidate { contact: *contact, hop, state: State::Discovered });
                is_closer |= last.is_none_or(|last| *contact < last);
            }
        }
        is_closer
    }

    /// Adds the peers from a response, and tracks whether the lookup is making progress.
    fn on_response(&mut self, peers_found: &[Contact], hop: u32) {
        let is_short = self.candidates.len() < BUCKET_SIZE;
        let is_closer = self.add_candidates(peers_found, hop);
        self.stalled_responses = if is_closer || is_short { 0 } else { self.stalled_responses + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::{ROUND_TRIP_MS, TIMEOUT_MS, look_up};
    use crate::overlay::key::{Contact, Key, Peer};
    use crate::overlay::network::Network;
    use crate::overlay::table::BUCKET_SIZE;
    use protocol_base::Prng;

    fn network(peers: u32) -> (Network, Prng) {
        let mut prng = Prng::new(5);
        (Network::build(peers, &mut prng), prng)
    }

    #[test]
    fn lookup_queries_each_peer_once_and_never_itself() {
        let (mut network, mut prng) = network(400);
        network.remove_peers(100, &mut prng);
        for _ in 0..100 {
            let requester = network.draw_live(&mut prng).unwrap();
            let outcome = look_up(&network, requester, Key::draw(&mut prng));
            let mut queried: Vec<Peer> =
                outcome.responses.iter().map(|response| response.contact.peer).collect();
            assert!(!queried.contains(&requester));
            let responses = queried.len() as u64;
            queried.sort_unstable();
            queried.dedup();
            assert_eq!(queried.len() as u64, responses);
            // The lookup ends without waiting for the remaining requests.
            let outstanding = outcome.requests - outcome.timeouts - responses;
            assert!(outstanding < BUCKET_SIZE as u64, "{outcome:?}");
        }
    }

    #[test]
    fn lookup_ends_when_the_closest_peers_have_responded() {
        let (network, mut prng) = network(400);
        let (target, requester) = (Key::draw(&mut prng), Peer(7));
        let outcome = look_up(&network, requester, target);
        let closest = network.closest_live(target, requester);
        assert_eq!(
            outcome.closest(),
            closest.iter().map(|contact| contact.peer).collect::<Vec<Peer>>()
        );
        // Three requests run at a time until the lookup stops making progress.
        let at_most = outcome.requests * ROUND_TRIP_MS;
        assert!(outcome.took_ms < at_most && outcome.took_ms > at_most / BUCKET_SIZE as u64);
        let first = outcome.responses.iter().filter(|response| response.at_ms == ROUND_TRIP_MS);
        assert_eq!(first.map(|response| response.hop).collect::<Vec<u32>>(), [1, 1, 1]);
    }

    #[test]
    fn hop_count_is_one_more_than_the_referrer() {
        let (network, mut prng) = network(2_000);
        let (target, requester) = (Key::draw(&mut prng), Peer(1_999));
        let outcome = look_up(&network, requester, target);
        let (mut peers_found, mut own) = (Vec::new(), Vec::new());
        network.respond(requester, requester, target, &mut own);
        let returns = |of: Peer, contact: &Contact, peers_found: &mut Vec<Contact>| {
            network.respond(of, requester, target, peers_found);
            peers_found.contains(contact)
        };
        assert!(outcome.hops() > 1, "{outcome:?}");
        for response in &outcome.responses {
            let earlier = outcome.responses.iter().filter(|other| other.at_ms < response.at_ms);
            let referrer = earlier
                .into_iter()
                .find(|other| returns(other.contact.peer, &response.contact, &mut peers_found));
            let hop = if own.contains(&response.contact) { 1 } else { 1 + referrer.unwrap().hop };
            assert_eq!(response.hop, hop);
        }
    }

    #[test]
    fn requests_to_departed_peers_time_out_three_at_a_time() {
        let (mut network, mut prng) = network(100);
        network.remove_peers(99, &mut prng);
        let last = network.draw_live(&mut prng).unwrap();
        let outcome = look_up(&network, last, Key::draw(&mut prng));
        assert_eq!((outcome.requests, outcome.timeouts), (BUCKET_SIZE as u64, BUCKET_SIZE as u64));
        // No peer responds, so concurrency stays at three.
        assert_eq!(outcome.took_ms, BUCKET_SIZE.div_ceil(3) as u64 * TIMEOUT_MS);
        assert_eq!((outcome.hops(), outcome.closest()), (0, Vec::new()));
    }
}
