//! Membership changes under load: voter replacement, unsafe removals, draining, growth and
//! shrinking.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use protocol_api::Peer;
use protocol_base::limits::VOTER_AWAY;
use reqwest::Method;

use super::context::{Ctx, TestCluster};
use super::outcome::{Outcome, call};
use super::restored;
use super::scale::scaled;
use super::views::{ensure_voters, leader, running_names};
use super::wait::{TIMEOUT, eventually, until};
use super::workload::Clients;
use crate::harness::UpOptions;

const CLIENTS: u64 = 4;

/// The largest cluster size in a quick run and in a full run, and the final size.
const MOST: (usize, usize) = (5, 7);
const LEFT: usize = 3;

/// How long one drain request blocks.
const DRAIN_WAIT: Duration = Duration::from_secs(20);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    lost_voter(ctx).await.context("a permanently lost voter")?;
    too_many_leave(ctx).await.context("a removal that would break quorum")?;
    drained_beside_lost(ctx).await.context("one drained right after two were lost")?;
    restored::run(ctx).await.context("a restored data directory")?;
    grow_and_shrink(ctx).await.context("grown and shrunk")
}

/// With two of five voters lost, a live voter can be removed only after the lost ones.
async fn too_many_leave(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    cluster.wait_for_voters(5).await?;
    let names = cluster.names();
    let [asked, wanted, lost @ ..] = names.as_slice() else { bail!("five peers were started") };
    let lost: Vec<&str> = lost.iter().take(2).map(String::as_str).collect();
    cluster.net().kill_all(&lost)?;
    let (asked, wanted) = (cluster.node(asked)?.clone(), cluster.node(wanted)?.peer_id.clone());
    let path = |id: &str| format!("{}/api/v1/cluster/peers/{id}?force=true", asked.http);
    // The removal is only known to be unsafe once the lost peers are detected as offline.
    eventually(async || {
        let seen = cluster.net().cluster_at(&asked).await?;
        let alive = seen.peers.iter().filter(|peer| peer.state == "alive").count();
        ensure!(alive == names.len() - lost.len(), "{alive} seem to be alive");
        Ok(())
    })
    .await?;
    match call(ctx.http.request(Method::DELETE, &path(&wanted))).await {
        Outcome::Answered(response) => ensure!(response.status == 409, "{}", response.problem()),
        other @ (Outcome::NotSent | Outcome::Unknown(_)) => {
            bail!("the unsafe removal: {other:?}")
        }
    }
    for name in lost {
        let id = cluster.node(name)?.peer_id.clone();
        call(ctx.http.request(Method::DELETE, &path(&id))).await.done()?;
    }
    call(ctx.http.request(Method::DELETE, &path(&wanted))).await.done()?;
    ctx.note(
        "an unsafe removal was refused, then succeeded once the lost peers were removed".to_owned(),
    );
    Ok(())
}

/// Drains a voter just after two of five were lost. It must keep voting until the lost voters are
/// demoted, and can then be shut down.
async fn drained_beside_lost(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    cluster.wait_for_voters(5).await?;
    let names = cluster.names();
    let leads = leader(cluster.net()).await?;
    let mut others = names.iter().filter(|name| **name != leads);
    let drained = others.next().context("fewer than five peers")?.clone();
    let lost: Vec<&str> = others.take(2).map(String::as_str).collect();
    cluster.net().kill_all(&lost)?;
    let asked = cluster.url(&leads)?;
    let id = cluster.node(&drained)?.peer_id.clone();
    let path = format!("{asked}/api/v1/cluster/peers/{id}/drain?wait_ms=0");
    call(ctx.http.request(Method::POST, &path)).await.done()?;
    until(TIMEOUT + VOTER_AWAY, async || {
        ensure_voters(cluster.net(), 3).await?;
        let seen = call(ctx.http.request(Method::POST, &path)).await.done()?;
        ensure!(seen.status == 200, "the peer is not drained yet");
        Ok(())
    })
    .await?;
    cluster.net().kill(&drained)?;
    let bucket = format!("{asked}/api/v1/buckets/after");
    eventually(async || {
        call(ctx.http.request(Method::PUT, &bucket).json(&serde_json::json!({}))).await.done()?;
        Ok(())
    })
    .await?;
    ctx.note("a peer drained and shut down safely after two others were lost".to_owned());
    Ok(())
}

/// With five voters among six peers, the leader is lost and the sixth peer is promoted.
async fn lost_voter(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(6)).await?;
    cluster.wait_for_voters(5).await?;
    let lost = leader(cluster.net()).await?;
    let clients = Clients::start(&ctx.http, cluster.running_urls(), CLIENTS);
    let url = cluster.url(&lost)?;
    // Keep clients off the peer. Other scenarios cover requests to a dying peer.
    clients.workload.exclude(&url).await;

    cluster.net().kill(&lost)?;
    let timeout = TIMEOUT + VOTER_AWAY;
    let took = until(timeout, async || ensure_voters(cluster.net(), 5).await).await?;
    ctx.note(format!("five voters again {:.1} s after one was lost", took.as_secs_f64()));

    // The cluster again tolerates the loss of two more voters.
    let mut away = Vec::new();
    for _ in 0..2 {
        let name = leader(cluster.net()).await?;
        let url = cluster.url(&name)?;
        clients.workload.exclude(&url).await;
        cluster.net().kill(&name)?;
        leader(cluster.net()).await.with_context(|| format!("without {name}"))?;
        away.push(name);
    }
    let workload = clients.end().await?;
    ctx.note(workload.summary());
    workload.ensure_none_wrong()?;
    // The three lost peers may hold all replicas of a block, so bring two of them back.
    let away: Vec<&str> = away.iter().map(String::as_str).collect();
    cluster.net().restart_all(&away).await?;
    let urls = cluster.running_urls();
    workload.check_all(&urls).await.context("with one peer permanently lost")
}

async fn grow_and_shrink(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(1)).await?;
    let clients = Clients::start(&ctx.http, cluster.running_urls(), CLIENTS);
    let workload = &clients.workload;
    let most = scaled(MOST.0, MOST.1);
    for _ in 1..most {
        let name = cluster.net().add(None, &[]).await?;
        workload.include(cluster.url(&name)?).await;
    }
    cluster.wait_for_voters(most).await?;

    // The founder and the leader can be removed like any other peer.
    while running_names(cluster.net()).len() > LEFT {
        let names = running_names(cluster.net());
        let name = match names.len() % 2 {
            0 => leader(cluster.net()).await?,
            _ => names.first().context("no peer is running")?.clone(),
        };
        remove(ctx, &mut cluster, &name, &clients)
            .await
            .with_context(|| format!("without {name}"))?;
    }
    cluster.wait_for_voters(LEFT).await?;

    let urls = cluster.running_urls();
    let workload = clients.end().await?;
    ctx.note(format!("1 to {most} to {LEFT} peers: {}", workload.summary()));
    workload.ensure_none_wrong()?;
    workload.ensure_all_answered()?;
    workload.check_all(&urls).await.context("in the end")
}

/// Drains a peer while it still serves clients, then removes and stops it.
async fn remove(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    name: &str,
    clients: &Clients,
) -> anyhow::Result<()> {
    let own = cluster.url(name)?;
    let path = drain(ctx, cluster, name).await?;
    clients.workload.exclude(&own).await;
    call(ctx.http.request(Method::DELETE, &path)).await.done().context("removing it")?;
    cluster.net().stop(name)
}

/// Drains a peer, and returns the URL of its member resource on another peer.
pub(super) async fn drain(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    name: &str,
) -> anyhow::Result<String> {
    let peer = cluster.node(name)?.peer_id.clone();
    let names = running_names(cluster.net());
    let other = names.iter().find(|other| *other != name).context("no other peer is running")?;
    let path = format!("{}/api/v1/cluster/peers/{peer}", cluster.url(other)?);
    eventually(async || {
        let wait_ms = DRAIN_WAIT.as_millis();
        let request = ctx.http.request(Method::POST, &format!("{path}/drain?wait_ms={wait_ms}"));
        let response = call(request).await.done()?;
        let seen: Peer = serde_json::from_slice(&response.body)?;
        ensure!(response.status == 200 && seen.drained, "the peer is not drained yet");
        Ok(())
    })
    .await?;
    Ok(path)
}
