//! A cluster across three sites, two of which accept no incoming connections.
//!
//! | Site | Peer | Router |
//! |---|---|---|
//! | A | `a0`, which stores no blocks | Forwards the peer port |
//! | B | `a1` | Keeps source ports |
//! | C | `a2` | Keeps source ports, so `a1` and `a2` can punch a hole |
//! | C | `a3` | Randomises source ports, so `a1` and `a3` need the relay |

use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::{Link, Status};

use super::context::{Ctx, TestCluster};
use super::dataset;
use super::heal::REPAIR_TIMEOUT;
use super::requests::{get, put};
use super::views::leader;
use super::wait::{eventually, until, within};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::harness::cables::{Nat, has_entered};

/// Public addresses, from a range reserved for documentation.
const SITE_A: &str = "203.0.113.1";
const SITE_B: &str = "203.0.113.2";
const SITE_C: &str = "203.0.113.3";
const SITE_B_MOVED: &str = "203.0.113.22";

/// How soon a peer must be reachable again after its address changes.
const RETURN_TIMEOUT: Duration = Duration::from_secs(60);

/// Eight chunks and a root for each of three files.
const FILE_BYTES: u64 = 8 << 20;
const BLOCKS: u64 = 3 * 9;

/// Restarts of `a0` allowed until another peer wins the election.
const RESTARTS_MAX: usize = 10;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    if !has_entered() {
        ctx.skip("network namespaces are not available");
        return Ok(());
    }
    let announce = format!("/ip4/{SITE_A}/tcp/4779");
    let flags = ["--away", "10s", "--capacity", "0", "--announce", &announce].map(str::to_owned);
    let options =
        UpOptions { cables: true, flags: flags.to_vec(), ..UpOptions::peers(1).replicas(2) };
    let mut cluster = ctx.start_cluster(&options).await?;
    let net = cluster.net();
    let (a, b, c) = (net.add_site(SITE_A)?, net.add_site(SITE_B)?, net.add_site(SITE_C)?);
    net.move_to_site("a0", a, Nat::Forwarded)?;
    for (site, nat) in [(b, Nat::PortPreserving), (c, Nat::PortPreserving), (c, Nat::Symmetric)] {
        let name = net.begin_add(None, &flags[..2]).await?;
        net.move_to_site(&name, site, nat)?;
        net.finish_add(&name).await.with_context(|| format!("joining {name}"))?;
    }
    eventually(async || {
        for (from, to) in [("a0", "a1"), ("a0", "a3"), ("a2", "a3"), ("a1", "a2")] {
            ensure!(!link(ctx, &cluster, from, to).await?.relayed, "{from} to {to} is relayed");
        }
        ensure_relayed(ctx, &cluster).await
    })
    .await?;
    ctx.note("a1 and a2 punched a hole; a1 and a3 use the relay on a0");

    // The links must outlast AutoNAT's result, which arrives after they are up.
    eventually(async || {
        for name in ["a1", "a2", "a3"] {
            let log = std::fs::read_to_string(&cluster.node(name)?.log)?;
            ensure!(
                log.contains("cannot reach this peer directly"),
                "{name} has no AutoNAT result"
            );
        }
        Ok(())
    })
    .await?;

    // All at once, so that the relayed link carries blocks in both directions.
    let (one, two, three) = tokio::try_join!(
        upload(ctx, &cluster, "a1", 1),
        upload(ctx, &cluster, "a2", 2),
        upload(ctx, &cluster, "a3", 3),
    )?;
    let files = [one, two, three];
    let lost = ctx.http.metric(&cluster.url("a2")?, "shoal_store_blocks").await?;
    ensure!(lost > 0, "a2 holds no blocks");
    cluster.net().kill("a2")?;
    // The two remaining storage peers can exchange blocks only through the relay.
    let took = until(REPAIR_TIMEOUT, async || {
        for name in ["a1", "a3"] {
            let held = ctx.http.metric(&cluster.url(name)?, "shoal_store_blocks").await?;
            ensure!(held >= BLOCKS, "{name} holds {held} of {BLOCKS} blocks");
        }
        Ok(())
    });
    let took = took.await.context("repairing through the relay")?;
    ctx.note(format!("{lost} lost replicas were repaired in {:.1} s", took.as_secs_f64()));
    for name in ["a0", "a1", "a3"] {
        dataset::read(&ctx.http, &[cluster.url(name)?], &files).await?;
    }

    b.set_address(SITE_B_MOVED)?;
    let returned = until(RETURN_TIMEOUT, async || exchange(ctx, &cluster, "moved").await);
    let took = within(RETURN_TIMEOUT, "the return of a1", returned).await??;
    ctx.note(format!("a1 was back {:.1} s after its address changed", took.as_secs_f64()));

    // With a leader behind NAT, Raft must cross the relay too.
    let mut restarts = 0;
    while leader(cluster.net()).await? == "a0" {
        ensure!(restarts < RESTARTS_MAX, "a0 won {restarts} elections in a row");
        cluster.net().restart("a0").await?;
        restarts += 1;
    }
    eventually(async || exchange(ctx, &cluster, "led").await).await?;
    ctx.note(format!("writes cross the relay with {} as leader", leader(cluster.net()).await?));
    for name in cluster.names() {
        let log = std::fs::read_to_string(&cluster.node(&name)?.log)?;
        ensure!(!log.contains("panicked"), "a task of {name} panicked");
    }
    Ok(())
}

/// Uploads a file through `name`, and returns its CID and content.
async fn upload(
    ctx: &Ctx,
    cluster: &TestCluster,
    name: &str,
    seed: u32,
) -> anyhow::Result<(String, Content)> {
    let content = Content { seed, size: FILE_BYTES };
    let stored = ctx.http.upload(&cluster.url(name)?, content).await;
    Ok((stored.with_context(|| format!("uploading through {name}"))?.cid, content))
}

/// Writes an object through each end of the relayed link, and reads it through the other.
async fn exchange(ctx: &Ctx, cluster: &TestCluster, key: &str) -> anyhow::Result<()> {
    for (seed, (writer, reader)) in (100..).zip([("a1", "a3"), ("a3", "a1")]) {
        let (content, name) = (Content { seed, size: 100_000 }, format!("sites/{key}-{writer}"));
        let written = put(&ctx.http, &cluster.url(writer)?, &name, content, &[]).await?;
        ensure!(written.status / 100 == 2, "{writer} responded with {}", written.status);
        let read = get(&ctx.http, &cluster.url(reader)?, &name).await?.expect(200)?;
        ensure!(read.body == content.slice(0, content.size), "{reader} returned other bytes");
    }
    ensure_relayed(ctx, cluster).await
}

async fn ensure_relayed(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let relay = &cluster.node("a0")?.peer_id;
    for (from, to) in [("a1", "a3"), ("a3", "a1")] {
        let link = link(ctx, cluster, from, to).await?;
        ensure!(link.relayed && link.relay.as_ref() == Some(relay), "{from} reports {link:?}");
    }
    Ok(())
}

/// Returns a link that has a round-trip time, as `from` reports it.
async fn link(ctx: &Ctx, cluster: &TestCluster, from: &str, to: &str) -> anyhow::Result<Link> {
    let Status { peers, peer_id, .. } = ctx.http.resource(&cluster.url(from)?, "status").await?;
    let own = peers.into_iter().find(|member| member.peer.peer_id == peer_id);
    let links = own.and_then(|own| own.stats).map(|stats| stats.links).unwrap_or_default();
    let other = &cluster.node(to)?.peer_id;
    let link = links.into_iter().find(|link| link.peer_id == *other && link.rtt_ms.is_some());
    link.with_context(|| format!("{from} has no link to {to}"))
}
