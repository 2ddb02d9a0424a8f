//! What peers send each other while nothing happens.
//!
//! Never: takes what passes within a cluster for what passes between clusters.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;

use crate::chaos::wait::pause;
use crate::harness::{Connection, Testnet};

/// Bytes that a peer sent and received in a second: in the mean, and of the peer that sent or received most.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Rest {
    pub(super) sent_per_s: f64,
    pub(super) sent_per_s_max: f64,
    pub(super) received_per_s: f64,
    pub(super) received_per_s_max: f64,
    /// The same with members of its own cluster, all traffic together.
    pub(super) own_sent_per_s: f64,
    /// As `sent_per_s_max`, in the minute in which that is most.
    pub(super) sent_per_s_busiest: f64,
}

/// A part of the time.
const MINUTE: Duration = Duration::from_secs(60);

/// How many of them: as long as it takes until all that peers do now and then was done once, their refreshes of Kademlia's tables being the
/// rarest.
const MINUTES: u32 = 5;

/// Listens for [`MINUTES`].
///
/// # Errors
/// Connections cannot be looked at.
pub(super) async fn listen(net: &Testnet) -> anyhow::Result<Rest> {
    let first = carried(net)?;
    let (mut last, mut busiest) = (first.clone(), 0.0_f64);
    for _ in 0..MINUTES {
        pause(MINUTE).await;
        let now = carried(net)?;
        busiest = busiest.max(between(&last, &now, MINUTE).sent_per_s_max);
        last = now;
    }
    Ok(Rest { sent_per_s_busiest: busiest, ..between(&first, &last, MINUTE * MINUTES) })
}

/// Returns what passed between two looks.
fn between(before: &All, after: &All, time: Duration) -> Rest {
    let seconds = time.as_secs_f64();
    let mut rest = Rest::default();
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

/// Connections by their ends, and whether they are with a member of the same cluster.
type Carried = BTreeMap<String, (Connection, bool)>;

/// The same of all nodes, by their names.
type All = BTreeMap<String, Carried>;

/// Returns what every node's connections with other nodes carried.
fn carried(net: &Testnet) -> anyhow::Result<All> {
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
