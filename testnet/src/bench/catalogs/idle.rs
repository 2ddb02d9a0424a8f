//! Measures idle traffic between clusters, separately from the traffic within each cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;

use crate::chaos::wait::pause;
use crate::harness::{Connection, Testnet};

/// Bytes per second exchanged with other clusters, as the mean and the maximum over all peers.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct IdleTraffic {
    pub(super) sent_per_s: f64,
    pub(super) sent_per_s_max: f64,
    pub(super) received_per_s: f64,
    pub(super) received_per_s_max: f64,
    /// Mean bytes per second sent within a peer's own cluster.
    pub(super) own_sent_per_s: f64,
    /// The highest `sent_per_s_max` of any single minute.
    pub(super) sent_per_s_busiest: f64,
}

/// The sampling interval.
const MINUTE: Duration = Duration::from_secs(60);

/// Long enough to include every periodic task. The Kademlia table refresh is the least frequent.
const MINUTES: u32 = 5;

/// Measures traffic for [`MINUTES`] minutes.
pub(super) async fn listen(net: &Testnet) -> anyhow::Result<IdleTraffic> {
    let first = sample(net)?;
    let (mut last, mut busiest) = (first.clone(), 0.0_f64);
    for _ in 0..MINUTES {
        pause(MINUTE).await;
        let now = sample(net)?;
        busiest = busiest.max(between(&last, &now, MINUTE).sent_per_s_max);
        last = now;
    }
    Ok(IdleTraffic { sent_per_s_busiest: busiest, ..between(&first, &last, MINUTE * MINUTES) })
}

/// Computes the rates between two samples.
fn between(before: &Connections, after: &Connections, time: Duration) -> IdleTraffic {
    let seconds = time.as_secs_f64();
    let mut rest = IdleTraffic::default();
    let peers = after.len() as f64;
    for (name, now) in after {
        let [mut sent, mut received, mut own] = [0, 0, 0];
        for (ends, (connection, is_own)) in now {
            let was = before.get(name).and_then(|before| before.get(ends));
            let was = was.map_or((0, 0), |(was, _)| (was.sent, was.received));
            let more = connection.sent.saturating_sub(was.0);
            if *is_own {
                own += more;
            } else {
                sent += more;
                received += connection.received.saturating_sub(was.1);
            }
        }
        let [sent, received, own] = [sent, received, own].map(|bytes| bytes as f64 / seconds);
        rest.sent_per_s += sent / peers;
        rest.received_per_s += received / peers;
        rest.own_sent_per_s += own / peers;
        rest.sent_per_s_max = rest.sent_per_s_max.max(sent);
        rest.received_per_s_max = rest.received_per_s_max.max(received);
    }
    rest
}

/// A node's connections by socket addresses, each with whether it stays within the cluster.
type NodeConnections = BTreeMap<String, (Connection, bool)>;

/// The connections of all nodes, by node name.
type Connections = BTreeMap<String, NodeConnections>;

/// Samples the byte counters of every connection between nodes.
fn sample(net: &Testnet) -> anyhow::Result<Connections> {
    let mut places = BTreeMap::new();
    for cluster in &net.state().clusters {
        for node in &cluster.nodes {
            let address = node.addrs.first().and_then(|address| address.split('/').nth(2));
            places.insert(address.context("the node has no address")?, &cluster.name);
        }
    }
    let mut all = BTreeMap::new();
    for cluster in &net.state().clusters {
        for node in &cluster.nodes {
            let with_peers = net.connections(&node.name)?.into_iter().filter_map(|connection| {
                let is_own = *places.get(connection.with.as_str())? == &cluster.name;
                Some((connection.ends.clone(), (connection, is_own)))
            });
            all.insert(node.name.clone(), with_peers.collect());
        }
    }
    Ok(all)
}
