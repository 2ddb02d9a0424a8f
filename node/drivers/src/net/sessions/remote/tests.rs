//! Tests connection assignment with two sides that see the same events in different orders.
#![expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use libp2p::swarm::ConnectionId;
use protocol_base::Prng;
use protocol_base::wire::Class;

use super::{
    Connection, Opened, PeerSession, REDIAL_BACKOFF_MAX, REDIAL_BACKOFF_MIN, RESTART_GAP,
    STABLE_AFTER, StreamsToOpen,
};

fn id(number: usize) -> ConnectionId {
    ConnectionId::new_unchecked(number)
}

fn link(number: usize, is_dialled: bool, since: Instant) -> Connection {
    let address = "/ip4/10.0.0.1/tcp/4101".parse().unwrap();
    Connection { id: id(number), dialled: is_dialled.then_some(address), since }
}

/// Both sides of a session, and the streams in flight between them.
struct Pair {
    sides: [PeerSession; 2],
    /// Indexed by the opening side. Streams arrive in order only within one connection.
    opening: [VecDeque<(ConnectionId, Class)>; 2],
    alive: Vec<usize>,
    now: Instant,
    next: usize,
    prng: Prng,
}

impl Pair {
    fn new(seed: u64) -> Self {
        let now = Instant::now();
        Self {
            sides: [PeerSession::new(true, now), PeerSession::new(false, now)],
            opening: [VecDeque::new(), VecDeque::new()],
            alive: Vec::new(),
            now,
            next: 0,
            prng: Prng::new(seed),
        }
    }

    fn step(&mut self, side: usize, change: impl FnOnce(&mut PeerSession, &mut StreamsToOpen)) {
        let mut opens = Vec::new();
        change(&mut self.sides[side], &mut opens);
        self.opening[side].extend(opens);
    }

    /// Adds connections, which each side sees in a random order.
    fn connect(&mut self, count: usize) {
        let new: Vec<usize> = (self.next..self.next + count).collect();
        self.next += count;
        for side in 0..2 {
            let mut seen = new.clone();
            self.prng.shuffle(&mut seen);
            for number in seen {
                let link = link(number, (number + side).is_multiple_of(2), self.now);
                self.step(side, |remote, opens| {
                    remote.add(link, opens);
                    remote.begin(opens);
                });
            }
        }
        self.alive.extend(new);
    }

    fn lose(&mut self, at: usize) {
        let number = self.alive.remove(at);
        let now = self.now;
        for side in 0..2 {
            self.opening[side].retain(|(connection, _)| *connection != id(number));
            self.step(side, |remote, opens| remote.remove(id(number), now, opens));
        }
    }

    /// Delivers a stream from a random connection. Returns `None` if none is in flight.
    fn deliver(&mut self) -> Option<()> {
        let side = usize::from(self.prng.chance(1, 2));
        let from = if self.opening[side].is_empty() { 1 - side } else { side };
        let first = self.prng.index(self.opening[from].len())?;
        let connection = self.opening[from][first].0;
        let at = self.opening[from].iter().position(|(other, _)| *other == connection).unwrap();
        let (connection, class) = self.opening[from].remove(at).unwrap();
        self.step(1 - from, |remote, opens| remote.accepted(connection, class, opens));
        self.step(from, |remote, opens| {
            remote.opened(connection, class, opens);
        });
        Some(())
    }

    /// Delivers all streams in flight.
    fn settle(&mut self) {
        assert!((0..1000).any(|_| self.deliver().is_none()), "the sides did not converge");
    }

    fn assignments(&self, side: usize) -> [Option<ConnectionId>; 3] {
        Class::ALL.map(|class| self.sides[side].connection_for(class))
    }

    fn assert_healthy(&self) {
        for side in 0..2 {
            let [control, bulk, background] = self.assignments(side);
            assert!(self.sides[side].is_open());
            assert!(control.is_some() && bulk.is_some());
            assert_eq!(bulk, background);
            for connection_for in [control, bulk] {
                assert!(self.alive.iter().any(|number| Some(id(*number)) == connection_for));
            }
            assert_eq!(control == bulk, self.alive.len() == 1, "{:?}", self.assignments(side));
        }
    }
}

#[test]
fn restarted_peer_uses_its_new_connections() {
    for seed in 0..400 {
        for restarted in 0..2 {
            // One side of a settled pair is killed without the other noticing.
            let mut pair = Pair::new(seed);
            pair.connect(1 + usize::try_from(seed % 2).unwrap());
            pair.settle();
            pair.now += Duration::from_secs(1 + seed % 5);
            let left = std::mem::take(&mut pair.alive);
            pair.sides[restarted] = PeerSession::new(restarted == 0, pair.now);
            // After the restart, all classes use the new connections.
            pair.connect(1 + usize::try_from(seed / 2 % 2).unwrap());
            pair.settle();
            pair.assert_healthy();
            // They still do once the old connections time out.
            for number in left {
                let now = pair.now;
                pair.step(1 - restarted, |remote, opens| remote.remove(id(number), now, opens));
            }
            pair.settle();
            pair.assert_healthy();
        }
    }
}

#[test]
fn control_keeps_its_own_connection_through_failures() {
    for seed in 0..2000 {
        let mut pair = Pair::new(seed);
        pair.connect(1 + usize::try_from(seed % 2).unwrap());
        for _ in 0..20 {
            pair.settle();
            pair.assert_healthy();
            let alive = pair.alive.len();
            if alive < 3 && (alive == 1 || pair.prng.chance(1, 2)) {
                pair.connect(1);
            } else {
                let at = pair.prng.index(alive).unwrap();
                pair.lose(at);
            }
            // Sometimes lose a connection before the previous change has settled.
            if pair.prng.chance(1, 3) && pair.alive.len() == 2 {
                let at = pair.prng.index(2).unwrap();
                pair.lose(at);
            }
        }
    }
}

#[test]
fn both_sides_use_the_same_connections_after_two_dials_at_once() {
    for seed in 0..200 {
        let mut pair = Pair::new(seed);
        pair.connect(2);
        pair.settle();
        assert_eq!(pair.assignments(0), pair.assignments(1), "seed {seed}");
    }
}

#[test]
fn late_streams_on_the_first_connection_do_not_move_blocks_back() {
    for seed in 0..400 {
        let mut pair = Pair::new(seed);
        pair.connect(1);
        for _ in 0..seed % 6 {
            pair.deliver();
        }
        pair.connect(1);
        pair.settle();
        pair.assert_healthy();
    }
}

#[test]
fn refused_session_restarts_on_an_inbound_stream() {
    let mut remote = PeerSession::new(true, Instant::now());
    let mut opens = Vec::new();
    remote.add(link(0, true, Instant::now()), &mut opens);
    remote.begin(&mut opens);
    assert_eq!(opens, [(id(0), Class::Control)]);
    assert_eq!(remote.refused(id(0)), Some(false));
    assert_eq!(remote.refused(id(0)), None);
    opens.clear();
    remote.accepted(id(0), Class::Control, &mut opens);
    assert_eq!(opens, [(id(0), Class::Control)]);
    assert_eq!(remote.opened(id(0), Class::Control, &mut opens), Opened::First);
    assert_eq!(remote.refused(id(0)), Some(true));
}

#[test]
fn stream_opened_after_the_session_ends_is_stale() {
    let mut remote = PeerSession::new(true, Instant::now());
    let mut opens = Vec::new();
    remote.add(link(0, true, Instant::now()), &mut opens);
    remote.begin(&mut opens);
    remote.end();
    for class in Class::ALL {
        assert_eq!(remote.opened(id(0), class, &mut opens), Opened::Stale);
    }
}

#[test]
fn dialler_retries_the_second_connection_with_backoff() {
    let start = Instant::now();
    let mut opens = Vec::new();
    for (is_dialled, chooses) in [(false, true), (true, true), (true, false)] {
        let mut remote = PeerSession::new(chooses, start);
        remote.add(link(0, is_dialled, start), &mut opens);
        remote.begin(&mut opens);
        assert!(remote.second_dial_address(start).is_none(), "the session is not open yet");
        remote.opened(id(0), Class::Control, &mut opens);
        assert_eq!(remote.second_dial_address(start).is_some(), is_dialled);
        if !is_dialled {
            continue;
        }
        let mut now = start;
        let mut backoffs = Vec::new();
        for dial in 10..20 {
            assert!(remote.second_dial_address(now).is_some());
            remote.record_dial(id(dial));
            assert!(
                remote.second_dial_address(now + REDIAL_BACKOFF_MAX).is_none(),
                "one at a time"
            );
            remote.failed(id(dial), now);
            let mut backoff = Duration::ZERO;
            while remote.second_dial_address(now + backoff).is_none() {
                backoff += REDIAL_BACKOFF_MIN;
            }
            backoffs.push(backoff);
            now += backoff;
        }
        assert!(backoffs.is_sorted());
        assert_eq!((backoffs[0], backoffs[9]), (REDIAL_BACKOFF_MIN, REDIAL_BACKOFF_MAX));
        // A long-lived connection resets the backoff.
        remote.record_dial(id(20));
        remote.add(link(20, true, now), &mut opens);
        assert!(remote.second_dial_address(now + REDIAL_BACKOFF_MAX).is_none(), "there are two");
        now += STABLE_AFTER;
        remote.remove(id(20), now, &mut opens);
        assert!(remote.second_dial_address(now + REDIAL_BACKOFF_MIN).is_some());
    }
}

#[test]
fn lost_connection_interrupts_only_its_classes() {
    let now = Instant::now();
    let mut opens = Vec::new();
    let mut remote = PeerSession::new(true, now);
    for number in 0..3 {
        remote.add(link(number, true, now), &mut opens);
    }
    remote.begin(&mut opens);
    remote.opened(id(0), Class::Control, &mut opens);
    assert_eq!(
        (remote.connection_for(Class::Control), remote.connection_for(Class::Bulk)),
        (Some(id(0)), Some(id(1)))
    );
    remote.remove(id(2), now, &mut opens);
    assert_eq!(remote.take_interrupted(), [].into());
    remote.remove(id(1), now, &mut opens);
    assert_eq!(remote.take_interrupted(), [Class::Bulk, Class::Background].into());
    // The peer restarts and opens a stream on a much newer connection.
    let later = now + 2 * RESTART_GAP;
    remote.add(link(3, false, later), &mut opens);
    remote.accepted(id(3), Class::Control, &mut opens);
    assert_eq!(remote.take_interrupted(), Class::ALL.into());
}

/// Returns a following side with connections 1 and 2, and control traffic on 1.
fn following(now: Instant, opens: &mut StreamsToOpen) -> PeerSession {
    let mut remote = PeerSession::new(false, now);
    for number in [1, 2] {
        remote.add(link(number, false, now), opens);
    }
    remote.begin(opens);
    assert_eq!(remote.opened(id(1), Class::Control, opens), Opened::First);
    remote
}

#[test]
fn bulk_is_interrupted_even_if_the_remote_moved_it_first() {
    let now = Instant::now();
    let mut opens = Vec::new();
    let mut remote = following(now, &mut opens);
    assert_eq!(remote.connection_for(Class::Bulk), Some(id(2)));
    // The remote restarts and opens a new connection.
    remote.add(link(3, false, now + RESTART_GAP), &mut opens);
    remote.accepted(id(3), Class::Background, &mut opens);
    assert_eq!(
        (remote.connection_for(Class::Bulk), remote.take_interrupted()),
        (Some(id(3)), [].into())
    );
    remote.remove(id(2), now, &mut opens);
    assert_eq!(remote.take_interrupted(), [Class::Bulk, Class::Background].into());
}

#[test]
fn control_is_interrupted_even_if_the_remote_moved_it_first() {
    let now = Instant::now();
    let mut opens = Vec::new();
    let mut remote = following(now, &mut opens);
    // The remote sees the first connection close and moves to the second.
    remote.accepted(id(2), Class::Control, &mut opens);
    assert_eq!(remote.connection_for(Class::Control), Some(id(2)));
    let _bulk = remote.take_interrupted();
    remote.remove(id(1), now, &mut opens);
    assert!(remote.take_interrupted().contains(&Class::Control));
}
