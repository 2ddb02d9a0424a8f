//! Tests of the gateway's link measurements, and of the routes that follow from them.

use core::time::Duration;

use protocol_base::PeerId;
use protocol_base::limits::CHUNK_BYTES;

use super::testing::{A, B, C, D, block, candidate, ms};
use super::{ForwardPolicy, Gateway, Routes, SlowReplicas, Uplink, ZoneIndex};

const CHUNK: usize = CHUNK_BYTES as usize;

const GATEWAY: Gateway =
    Gateway { peer: A, zone: ZoneIndex(0), is_shared: false, wait_max: Duration::from_secs(6) };

/// Sends `count` chunks at time `start`, of which `peer` stores one every `gap` milliseconds.
fn send(uplink: &mut Uplink, peer: PeerId, start: u64, count: u64, gap: u64) {
    let writes: Vec<_> =
        (0..count).map(|_| uplink.begin(ms(start), peer, None, CHUNK).unwrap()).collect();
    for (write, number) in writes.into_iter().zip(1..=count) {
        uplink.end(ms(start + number * gap), write, true);
    }
}

/// Returns an uplink on which `peers` have a baseline.
fn measured(peers: &[PeerId]) -> Uplink {
    let mut uplink = Uplink::default();
    peers.iter().for_each(|peer| send(&mut uplink, *peer, 0, 8, 45));
    uplink
}

/// One block that was offered after 1,000 ms.
struct RoutedBlock {
    uplink: Uplink,
    routes: Routes,
}

impl RoutedBlock {
    fn new(mut uplink: Uplink, bytes_len: u32, zones: &[(PeerId, u16)]) -> Self {
        let mut routes = Routes::new(ForwardPolicy::default());
        routes.offered(block(1), bytes_len);
        for (peer, zone) in zones {
            routes.request(block(1), candidate(*peer, *zone));
        }
        routes.plan(ms(1_000), &GATEWAY, &mut uplink);
        Self { uplink, routes }
    }

    /// Returns the target and the forwarder of each write that starts.
    fn depart(&mut self, now: u64) -> Vec<(PeerId, Option<PeerId>)> {
        let departures = self.routes.depart(ms(now), &GATEWAY, &mut self.uplink);
        departures.iter().map(|departure| (departure.target, departure.forwarder)).collect()
    }

    fn end(&mut self, peer: PeerId, is_stored: bool) {
        self.routes.ended(&block(1), peer, is_stored);
    }
}

#[test]
fn a_large_block_leaves_the_gateway_once_however_long_writes_take() {
    for gap in [1, 45, 200] {
        let mut uplink = Uplink::default();
        [B, C].into_iter().for_each(|peer| send(&mut uplink, peer, 0, 4, gap));
        let mut routed = RoutedBlock::new(uplink, CHUNK_BYTES, &[(B, 0), (C, 0)]);
        assert_eq!(routed.depart(1_000), [(B, None)]);
        routed.end(B, true);
        assert_eq!(routed.depart(1_001), [(C, Some(B))]);
    }
}

#[test]
fn a_forwarder_with_a_high_latency_gets_more_time() {
    let mut uplink = measured(&[B, C]);
    let timeout = Duration::from_secs(1);
    send(&mut uplink, B, 1_000, 1, 45);
    assert_eq!(uplink.stalls_at(ms(3_000), C, Some(B), timeout), ms(4_000));
    send(&mut uplink, B, 2_000, 20, 45);
    assert_eq!(uplink.stalls_at(ms(3_000), C, Some(B), timeout), ms(6_600));
    uplink.set_congestion(Duration::from_secs(20));
    assert_eq!(uplink.stalls_at(ms(3_000), C, Some(B), timeout), ms(26_600), "on a full link");
}

#[test]
fn a_peer_without_a_baseline_starts_one_chain() {
    let mut trial = RoutedBlock::new(measured(&[B]), CHUNK_BYTES, &[(B, 0), (C, 0)]);
    assert_eq!(trial.depart(1_000), [(C, None)]);
    let mut next = RoutedBlock::new(trial.uplink, CHUNK_BYTES, &[(B, 0), (C, 0)]);
    assert_eq!(next.depart(1_000), [(B, None)]);
}

#[test]
fn a_peer_is_slow_only_with_a_high_cost_and_a_backlog() {
    let mut uplink = measured(&[B]);
    send(&mut uplink, D, 0, 32, 45);
    assert!(!uplink.is_slow(ms(1_500), D), "a long queue is not a high cost");
    send(&mut uplink, C, 1_500, 1, 450);
    assert!(!uplink.is_slow(ms(2_000), C), "the peer keeps up with lone writes");
    send(&mut uplink, C, 2_000, 2, 450);
    assert!(uplink.is_slow(ms(3_000), C));
    assert!(uplink.take_probe(ms(6_000), C));
    assert!(!uplink.take_probe(ms(6_001), C));
    send(&mut uplink, C, 6_001, 1, 90);
    assert!(!uplink.is_slow(ms(6_100), C), "one fast probe shows a recovery");
}

#[test]
fn a_chain_starts_in_the_own_zone_and_enters_another_once() {
    let mut routed = RoutedBlock::new(measured(&[B, C, D]), CHUNK_BYTES, &[(B, 1), (C, 1), (D, 0)]);
    assert_eq!(routed.depart(1_000), [(D, None)]);
    routed.end(D, true);
    assert_eq!(routed.depart(1_050), [(B, Some(D))]);
    routed.end(B, true);
    assert_eq!(routed.depart(1_100), [(C, Some(B))]);
}

#[test]
fn a_lone_small_write_is_sent_directly() {
    let mut routed = RoutedBlock::new(measured(&[B, C]), 100_000, &[(B, 1), (C, 1)]);
    assert_eq!(routed.depart(1_000), [(B, None), (C, None)]);
}

#[test]
fn a_failed_first_replica_falls_back_to_a_direct_send() {
    let mut routed = RoutedBlock::new(measured(&[B, C]), CHUNK_BYTES, &[(B, 0), (C, 0)]);
    assert_eq!(routed.depart(1_000), [(B, None)]);
    routed.end(B, false);
    assert_eq!(routed.depart(1_001), [(C, None)]);
}

#[test]
fn a_stall_causes_a_fallback_but_a_moving_queue_does_not() {
    let mut routed = RoutedBlock::new(measured(&[B, C]), CHUNK_BYTES, &[(B, 0), (C, 0)]);
    assert_eq!(routed.depart(1_000), [(B, None)]);
    send(&mut routed.uplink, B, 1_000, 60, 50);
    assert!(routed.depart(4_400).is_empty());
    assert_eq!(routed.depart(4_500), [(C, None)]);
    let mut next = RoutedBlock::new(routed.uplink, CHUNK_BYTES, &[(B, 0), (C, 0)]);
    assert_eq!(next.depart(4_500), [(C, None)], "other uploads avoid the stalled peer");
    send(&mut next.uplink, B, 4_500, 1, 50);
    assert!(!next.uplink.is_avoided(ms(4_550), B), "the peer has recovered");
}

#[test]
fn a_slow_peer_goes_last_even_in_the_own_zone() {
    let mut uplink = measured(&[B]);
    send(&mut uplink, C, 0, 2, 450);
    let mut routed = RoutedBlock::new(uplink, CHUNK_BYTES, &[(C, 0), (B, 1), (A, 0)]);
    assert_eq!(routed.depart(1_000), [(A, None), (B, None)]);
    routed.end(B, true);
    assert!(routed.depart(1_050).is_empty());
    routed.end(A, true);
    let slow = SlowReplicas { cid: block(1), peers: vec![C], is_deferrable: true };
    assert_eq!(routed.routes.slow_replicas(ms(1_060), &routed.uplink), [slow]);
    assert_eq!(routed.depart(1_060), [(C, None)], "the write starts unless it is deferred");
}
