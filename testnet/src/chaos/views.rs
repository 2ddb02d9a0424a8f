//! Queries the running peers for their view of the leader and the voters.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use protocol_api::Cluster;

use super::wait::eventually;
use crate::harness::{NodeState, Testnet};

fn running(net: &Testnet) -> Vec<&NodeState> {
    net.nodes().filter(|node| net.is_running(node)).collect()
}

async fn views(net: &Testnet) -> anyhow::Result<Vec<Cluster>> {
    let nodes = running(net);
    ensure!(!nodes.is_empty(), "no node is running");
    let mut views = Vec::new();
    for node in nodes {
        views.push(net.cluster_at(node).await?);
    }
    Ok(views)
}

pub(super) fn running_names(net: &Testnet) -> Vec<String> {
    running(net).into_iter().map(|node| node.name.clone()).collect()
}

/// Waits until all running nodes agree on a running leader, and returns its name.
pub(super) async fn leader(net: &Testnet) -> anyhow::Result<String> {
    eventually(async || {
        let views = views(net).await?;
        let leaders: BTreeSet<&Option<String>> = views.iter().map(|view| &view.leader).collect();
        ensure!(leaders.len() == 1, "peers disagree on the leader: {leaders:?}");
        let leader = views
            .first()
            .and_then(|view| view.leader.clone())
            .context("the cluster has no leader")?;
        let found = running(net).into_iter().find(|node| node.peer_id == leader);
        Ok(found.context("the leader is not running")?.name.clone())
    })
    .await
}

/// Fails unless every running node reports exactly `count` voters, all of them running.
pub(super) async fn ensure_voters(net: &Testnet, count: usize) -> anyhow::Result<()> {
    let alive: BTreeSet<String> = running(net).into_iter().map(|n| n.peer_id.clone()).collect();
    for view in views(net).await? {
        let voters: BTreeSet<String> = view
            .peers
            .into_iter()
            .filter(|peer| peer.raft == "voter")
            .map(|peer| peer.peer_id)
            .collect();
        ensure!(voters.len() == count, "{} voters instead of {count}", voters.len());
        let gone = voters.difference(&alive).count();
        ensure!(gone == 0, "{gone} of {count} voters are not running");
    }
    Ok(())
}
