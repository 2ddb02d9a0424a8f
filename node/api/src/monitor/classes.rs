//! Metrics of the storage classes and part-time members, measured from local state when Prometheus scrapes them.

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use protocol_api::{Attendance, ClassFacts, Peer, PeerStatus, RepairStatus};
use protocol_metadata::metadata::Source;

use super::LOCAL_TIMEOUT;
use super::gauges::gauge;

/// Registers nothing if the local metadata cannot be read in time.
pub(super) async fn register(
    registry: &mut Registry,
    node: &Node<RealEnv>,
    peers: &[Peer],
    repair: Option<&RepairStatus>,
) {
    let read = |state: &dyn Source| Ok((ClassFacts::read(state)?, Attendance::read(state)?));
    let read = node.meta().read(Freshness::Local, read);
    let Ok((facts, attendance)) = node.env().in_time(LOCAL_TIMEOUT, read).await else { return };
    let resting = peers.iter().filter(|peer| attendance.is_resting(peer)).count() as u64;
    let help = "Part-time members that are off, and may still be";
    gauge(registry, "cluster_part_time_peers_off", help, resting);
    let member = |peer: &Peer| PeerStatus { peer: peer.clone(), ..PeerStatus::default() };
    let classes = facts.assess(&peers.iter().map(member).collect::<Vec<_>>());

    let by_state = Family::<[(&str, &str); 1], Gauge>::default();
    for (state, is_unmet) in [("met", false), ("unmet", true)] {
        let count = classes.coded.iter().map(|it| i64::from(it.unmet.is_some() == is_unmet)).sum();
        by_state.get_or_create(&[("state", state)]).set(count);
    }
    let help = "Coded classes in use, by whether the peers and zones meet their requirements";
    registry.register("coding_classes", help, by_state);

    let help = "Object versions that are not in their bucket's class yet";
    gauge(registry, "conversion_pending_versions", help, classes.pending_versions);
    gauge(registry, "conversion_pending_bytes", "Bytes in those versions", classes.pending_bytes);
    let help = "1 if a conversion waits for a peer or for garbage collection to resume, else 0";
    gauge(registry, "conversion_waiting", help, classes.waiting_for.is_some().into());

    if let Some(repair) = repair {
        let copies = node.peers().view().placement().topology().copies();
        let help =
            "Peers that can still be lost with all data readable, in the weakest class in use";
        let tolerated = classes.losses_tolerated(&attendance, peers, copies, repair);
        gauge(registry, "cluster_losses_tolerated", help, tolerated);
    }
}
