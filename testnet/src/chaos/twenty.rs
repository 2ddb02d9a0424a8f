//! Twenty peers that each start with one address discover each other, and do so again without the
//! founder.

use anyhow::{Context, ensure};
use futures::future::try_join_all;

use super::context::{Ctx, TestCluster};
use super::wait::{TIMEOUT, eventually, until};
use crate::harness::UpOptions;

const PEERS: usize = 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    // Each peer is given only the address of the previous one.
    let options = UpOptions { chain: true, ..UpOptions::peers(PEERS) };
    let mut cluster = ctx.start_ready_cluster(&options).await?;
    let names = cluster.names();
    let took = until(TIMEOUT, async || all_alive(&mut cluster, &names).await).await?;
    ctx.note(format!(
        "discovery finished {:.1} s after the last peer was ready",
        took.as_secs_f64()
    ));

    // Kill the founder. Restart two peers on new ports and without bootstrap addresses, so that
    // they must dial the addresses that they stored.
    cluster.net().kill("a0")?;
    let rest: Vec<String> = names.into_iter().filter(|name| name != "a0").collect();
    cluster.net().stop("a7")?;
    cluster.net().kill("a12")?;
    for name in ["a7", "a12"] {
        cluster.net().forget_bootstrap(name)?;
        cluster.net().move_peer_port(name)?;
        cluster.net().restart(name).await.with_context(|| format!("{name} at another port"))?;
    }

    // All survivors find each other again.
    eventually(async || all_alive(&mut cluster, &rest).await).await
}

/// Fails unless all of these nodes see each other as alive.
async fn all_alive(cluster: &mut TestCluster, names: &[String]) -> anyhow::Result<()> {
    let net = cluster.net();
    let mut nodes = Vec::new();
    for name in names {
        nodes.push(net.state().node(name)?);
    }
    let views = try_join_all(nodes.iter().map(|node| net.cluster_at(node))).await?;
    for (node, view) in nodes.iter().zip(views) {
        let is_alive =
            |id: &str| view.peers.iter().any(|peer| peer.peer_id == id && peer.state == "alive");
        let alive = nodes.iter().filter(|other| is_alive(&other.peer_id)).count();
        ensure!(
            alive == nodes.len(),
            "{} sees {alive} of {} peers as alive",
            node.name,
            nodes.len()
        );
    }
    Ok(())
}
