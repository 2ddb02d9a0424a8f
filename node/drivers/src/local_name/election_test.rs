//! Tests the election on a simulated link with seeded delay and packet loss.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use protocol_base::{Instant, Prng};

use super::packet::{Candidate, GROUP, HostName, HostRecords, TTL_SECONDS};
use super::packet_test::{CLIENT, HOST_ANSWER, HOST_PROBE, LEGACY_CLIENT, QUERY};
use super::rank::Rank;
use super::responder::{Datagram, NameRole, Responder, Rival, UNICAST_REPLIES_MAX};

const READY: Rank = Rank { is_ready: true, has_cluster_port: true, stores_blocks: true };
const WITNESS: Rank = Rank { stores_blocks: false, ..READY };
const OTHER_PORT: Rank = Rank { has_cluster_port: false, ..READY };
const UNREADY: Rank = Rank { is_ready: false, ..READY };

const TICK_MS: u64 = 5;

struct Delivery {
    at: Instant,
    peer: u8,
    source: SocketAddrV4,
    packet: Vec<u8>,
}

struct Lan {
    prng: Prng,
    now: Instant,
    loss_percent: u64,
    /// Whether an ordinary host answers the peers' queries.
    has_host: bool,
    peers: BTreeMap<u8, Responder>,
    in_flight: Vec<Delivery>,
    sent: Vec<Datagram>,
}

fn address(peer: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, peer)
}

impl Lan {
    /// Starts peers of the cluster `m` at once, numbered from 1.
    fn new(seed: u64, ranks: &[Rank]) -> Self {
        let mut lan = Self {
            prng: Prng::new(seed),
            now: Instant::ZERO,
            loss_percent: 0,
            has_host: false,
            peers: BTreeMap::new(),
            in_flight: Vec::new(),
            sent: Vec::new(),
        };
        for (peer, rank) in (1..).zip(ranks) {
            lan.start(peer, "m", *rank);
        }
        lan.run_seconds(6);
        lan.sent.clear();
        lan
    }

    fn start(&mut self, peer: u8, cluster: &str, rank: Rank) {
        let name = HostName::new("home.local").unwrap();
        let candidate =
            Candidate { cluster: cluster.into(), peer: peer.to_string(), score: rank.score() };
        let records = HostRecords { name, address: address(peer), candidate };
        self.peers.insert(peer, Responder::new(records, self.prng.fork(), self.now));
    }

    fn multicast(&mut self, packet: &[u8], source: SocketAddrV4) {
        let at = self.now.after(Duration::from_millis(self.prng.below(20)));
        for &peer in self.peers.keys() {
            if self.prng.below(100) >= self.loss_percent {
                self.in_flight.push(Delivery { at, peer, source, packet: packet.to_vec() });
            }
        }
    }

    fn send(&mut self, peer: u8, datagram: Datagram) {
        if datagram.destination == GROUP {
            let source = SocketAddrV4::new(address(peer), GROUP.port());
            self.multicast(&datagram.message.to_vec().unwrap(), source);
            if self.has_host && !datagram.message.queries.is_empty() {
                self.multicast(HOST_ANSWER, CLIENT);
            }
        }
        self.sent.push(datagram);
    }

    fn run_seconds(&mut self, seconds: u64) {
        for _ in 0..seconds * 1_000 / TICK_MS {
            let now = self.now.after(Duration::from_millis(TICK_MS));
            self.now = now;
            for delivery in self.in_flight.extract_if(.., |it| it.at <= now) {
                if let Some(responder) = self.peers.get_mut(&delivery.peer) {
                    responder.receive(&delivery.packet, delivery.source, now);
                }
            }
            let mut outgoing = Vec::new();
            for (&peer, responder) in &mut self.peers {
                outgoing.extend(responder.poll(now).into_iter().map(|datagram| (peer, datagram)));
            }
            for (peer, datagram) in outgoing {
                self.send(peer, datagram);
            }
        }
    }

    fn query_for_seconds(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.multicast(QUERY, CLIENT);
            self.run_seconds(1);
        }
    }

    fn owners(&self) -> Vec<u8> {
        self.peers.keys().copied().filter(|it| self.peers[it].role() == NameRole::Owner).collect()
    }

    fn rival_of(&self, peer: u8) -> Option<Rival> {
        let NameRole::Blocked { rival, .. } = self.peers[&peer].role() else { return None };
        Some(rival)
    }

    fn answers_to(&self, destination: SocketAddrV4) -> usize {
        self.sent
            .iter()
            .filter(|it| it.destination == destination && !it.message.answers.is_empty())
            .count()
    }
}

fn simulate(ranks: &[Rank], scenario: fn(Lan)) {
    for seed in 0..40 {
        let outcome = std::panic::catch_unwind(|| scenario(Lan::new(seed, ranks)));
        assert!(outcome.is_ok(), "seed {seed}");
    }
}

#[test]
fn equal_members_keep_one_owner_and_are_silent_when_idle() {
    simulate(&[READY; 5], |mut lan| {
        let owners = lan.owners();
        assert_eq!(owners.len(), 1);
        lan.run_seconds(60);
        assert!(lan.sent.is_empty());
        lan.start(9, "m", READY);
        lan.query_for_seconds(5);
        assert_eq!(lan.owners(), owners);
        assert!(lan.peers.values().all(Responder::is_held));
    });
}

#[test]
fn standbys_take_over_by_rank_and_answer_the_first_query() {
    simulate(&[READY, WITNESS, OTHER_PORT, UNREADY], |mut lan| {
        for killed in 1..=3 {
            lan.peers.remove(&killed);
            lan.sent.clear();
            lan.multicast(QUERY, LEGACY_CLIENT);
            lan.run_seconds(3);
            assert!(lan.answers_to(LEGACY_CLIENT) > 0);
            assert_eq!(lan.owners(), [killed + 1]);
        }
    });
}

#[test]
fn failover_survives_packet_loss() {
    simulate(&[READY, WITNESS, WITNESS, UNREADY], |mut lan| {
        lan.loss_percent = 30;
        lan.query_for_seconds(10);
        lan.peers.remove(&1);
        lan.sent.clear();
        lan.query_for_seconds(15 - TTL_SECONDS);
        assert!(lan.answers_to(GROUP) > 0);
        lan.loss_percent = 0;
        lan.query_for_seconds(4);
        assert!(matches!(lan.owners()[..], [2 | 3]));
    });
}

#[test]
fn readiness_and_shutdown_move_the_name_without_a_query() {
    simulate(&[READY, WITNESS], |mut lan| {
        for (rank, owner) in [(UNREADY, 2), (READY, 1)] {
            lan.peers.get_mut(&1).unwrap().set_rank(rank, lan.now);
            lan.run_seconds(3);
            assert_eq!(lan.owners(), [owner]);
        }
        let goodbye = lan.peers.remove(&1).unwrap().stop().unwrap();
        lan.send(1, goodbye);
        lan.run_seconds(1);
        assert_eq!(lan.owners(), [2]);
    });
}

#[test]
fn a_cluster_between_owners_keeps_its_name_until_it_is_gone() {
    simulate(&[READY, Rank::default()], |mut lan| {
        lan.peers.remove(&1);
        lan.start(8, "a", READY);
        lan.start(9, "z", READY);
        lan.run_seconds(3);
        lan.loss_percent = 10;
        lan.run_seconds(120);
        assert_eq!(lan.owners(), [2]);
        assert_eq!(lan.rival_of(9), Some(Rival::Cluster(address(2))));
        lan.loss_percent = 0;
        lan.peers.remove(&2);
        lan.run_seconds(60);
        assert_eq!(lan.owners().len(), 1);
    });
}

#[test]
fn one_cluster_keeps_the_name_when_two_networks_are_joined() {
    simulate(&[READY; 3], |mut lan| {
        lan.loss_percent = 100;
        lan.start(9, "z", READY);
        lan.run_seconds(5);
        assert_eq!(lan.owners().len(), 2);
        lan.loss_percent = 0;
        lan.query_for_seconds(4);
        assert_eq!(lan.owners(), [9]);
        assert!((1..=3).all(|peer| lan.rival_of(peer).is_some()));
    });
}

#[test]
fn a_host_keeps_its_name_and_regains_it_after_an_absence() {
    simulate(&[], |mut lan| {
        lan.has_host = true;
        lan.start(1, "m", READY);
        lan.start(2, "m", WITNESS);
        lan.query_for_seconds(90);
        assert_eq!(lan.answers_to(GROUP), 0);
        assert_eq!(lan.rival_of(2), Some(Rival::Host(*CLIENT.ip())));

        lan.has_host = false;
        lan.run_seconds(60);
        assert_eq!(lan.owners(), [1]);

        lan.sent.clear();
        lan.multicast(HOST_PROBE, CLIENT);
        lan.run_seconds(1);
        lan.query_for_seconds(5);
        assert!(lan.sent.is_empty());
    });
}

#[test]
fn a_burst_of_queries_gets_few_answers_and_does_not_move_the_name() {
    simulate(&[READY, WITNESS], |mut lan| {
        for _ in 0..500 {
            lan.multicast(QUERY, LEGACY_CLIENT);
        }
        lan.run_seconds(3);
        assert_eq!(lan.answers_to(GROUP), 2);
        assert!((1..=2 * UNICAST_REPLIES_MAX).contains(&lan.answers_to(LEGACY_CLIENT)));
        assert_eq!(lan.owners(), [1]);
    });
}
