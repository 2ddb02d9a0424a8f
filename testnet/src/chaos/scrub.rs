//! Scrubbing finds corrupt replicas that no client reads, and repairs them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use protocol_api::RepairStatus;
use protocol_base::Cid;

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::dataset::{self, StoredObject};
use super::scale::scaled;
use super::segments::{Damage, Record, records};
use super::wait::{TIMEOUT, eventually, until};
use crate::content::Content;
use crate::harness::UpOptions;

/// Single-block objects stored in segments. A full run corrupts 1,000 replicas on one peer.
const OBJECTS: [u32; 2] = [300, 3_600];

const SIZES: [u64; 3] = [66_000, 120_000, 250_000];

const REPLICAS: usize = 3;

/// The period of the scheduled scrub.
const WITHIN: &str = "3s";

/// One in this many corrupt blocks also gets matching checksums.
const FORGED_EVERY: usize = 4;

const CONCURRENCY: usize = 8;

/// A replica, identified by node name and CID.
type Replica = (String, Cid);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    one_pass(ctx).await.context("many copies on one peer")?;
    all_but_one(ctx).await.context("all copies but one")?;
    read_first(ctx).await.context("read before a scrub")
}

/// One manually started pass finds the corruption in half of a peer's blocks.
async fn one_pass(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let objects = store(ctx, &cluster).await?;
    let (victim, url) = ("a1", cluster.url("a1")?);
    let copies = copies(&cluster, &objects).await?;
    let held = copies.iter().filter(|((name, _), _)| name == victim);
    let damaged: Vec<(&Replica, &Record)> = held.step_by(2).collect();
    damage(&damaged)?;
    let damaged: Vec<Replica> = damaged.into_iter().map(|(replica, _)| replica.clone()).collect();
    let before = progress(ctx, &url).await?.scrub;
    ensure!(
        before.blocks_corrupt == 0,
        "corruption was reported before any read or scrub: {before:?}"
    );

    let folder = cluster.files()?;
    shoal(&folder, &[&url], &["scrub", "start"]).await?.expect(0)?;
    let mut after = before.clone();
    eventually(async || {
        after = progress(ctx, &url).await?.scrub;
        ensure!(after.passes > before.passes, "no scrub pass finished: {after:?}");
        Ok(())
    })
    .await?;
    ensure!(after.passes - before.passes == 1, "more than one pass: {after:?}");
    // Use the store's counter, because another peer's read may detect a block before the scrub
    // does.
    let counted = ctx.http.metric(&url, "shoal_store_corrupt_blocks_total").await?;
    ensure!(
        counted == damaged.len() as u64,
        "{} were damaged: {counted}, {after:?}",
        damaged.len()
    );
    let took = wait_until_repaired(ctx, &cluster, &damaged).await?;
    // Any peer reports the cluster-wide status.
    let elsewhere = cluster.url("a0")?;
    let printed = shoal(&folder, &[&elsewhere], &["repair", "status"]).await?.expect(0)?.out;
    let counted = format!("repaired {}", damaged.len());
    ensure!(printed.contains(&counted), "no {counted:?} in {printed}");
    dataset::read(&ctx.http, &cluster.urls(), &objects).await?;
    ctx.note(format!(
        "{} corrupt replicas found by one pass over {} blocks, and repaired {:.1} s later",
        damaged.len(),
        after.blocks - before.blocks,
        took.as_secs_f64()
    ));
    Ok(())
}

/// The scheduled scrub repairs every block from its last intact replica, whose holder varies by
/// block.
async fn all_but_one(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster =
        ctx.start_cluster(&UpOptions::default().flags(&["--scrub-within", WITHIN])).await?;
    let objects = store(ctx, &cluster).await?;
    let damaged = damage_all_but_one(&mut cluster, &objects).await?;
    let took = wait_until_repaired(ctx, &cluster, &damaged).await?;
    let found =
        dataset::sum(&ctx.http, &cluster.urls(), "shoal_store_corrupt_blocks_total").await?;
    ensure!(found == damaged.len() as u64, "{found} found of {}", damaged.len());
    dataset::read(&ctx.http, &cluster.urls(), &objects).await?;
    ctx.note(format!(
        "{found} corrupt replicas (all but one per block) repaired within {:.1} s, with a scrub period of {WITHIN}",
        took.as_secs_f64()
    ));
    Ok(())
}

/// With one intact replica per block and no scrub, reads still return no wrong byte.
async fn read_first(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let objects = store(ctx, &cluster).await?;
    let damaged = damage_all_but_one(&mut cluster, &objects).await?.len();
    dataset::read(&ctx.http, &cluster.urls(), &objects).await?;
    let met =
        dataset::sum(&ctx.http, &cluster.urls(), "shoal_download_corrupt_blocks_total").await?;
    ensure!(met > 0, "no read hit any of {damaged} corrupt replicas");
    ctx.note(format!(
        "reads hit {damaged} corrupt replicas {met} times and returned no wrong byte"
    ));
    Ok(())
}

/// Corrupts all but one replica of every block, and returns the corrupt replicas.
async fn damage_all_but_one(
    cluster: &mut TestCluster,
    objects: &[StoredObject],
) -> anyhow::Result<Vec<Replica>> {
    let copies = copies(cluster, objects).await?;
    // Stop the daemons, so that no replica is repaired before all have been corrupted.
    let names = cluster.names();
    for name in &names {
        cluster.net().stop(name)?;
    }
    let mut seen: BTreeMap<Cid, usize> = BTreeMap::new();
    let mut damaged = Vec::new();
    for (replica, record) in &copies {
        let (cid, number) = (replica.1, seen.entry(replica.1).or_default());
        let is_spared = *number == usize::from(cid.digest()[0]) % REPLICAS;
        *number += 1;
        if !is_spared {
            damaged.push((replica, record));
        }
    }
    damage(&damaged)?;
    let damaged: Vec<Replica> = damaged.into_iter().map(|(replica, _)| replica.clone()).collect();
    cluster.net().restart_all(&names.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    Ok(damaged)
}

async fn store(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<Vec<StoredObject>> {
    let count = scaled(OBJECTS[0], OBJECTS[1]);
    dataset::store(&ctx.http, &cluster.urls(), 0..count, &SIZES, CONCURRENCY).await
}

/// Returns the block of each object.
fn blocks(objects: &[StoredObject]) -> BTreeMap<Cid, Content> {
    let block = |(_, content): &StoredObject| {
        (Cid::of(protocol_base::Codec::Raw, &content.slice(0, content.size)), *content)
    };
    objects.iter().map(block).collect()
}

/// Waits for full replication, and returns the replicas of the blocks that have exactly
/// [`REPLICAS`]. Blocks written just after the cluster formed may have a surplus replica that is
/// deleted later.
async fn copies(
    cluster: &TestCluster,
    objects: &[StoredObject],
) -> anyhow::Result<BTreeMap<Replica, Record>> {
    let blocks = blocks(objects);
    let mut found = BTreeMap::new();
    // Some replicas finish after the acknowledgement.
    eventually(async || {
        found.clear();
        for name in cluster.names() {
            let held = records(&cluster.node(&name)?.data_dir)?.into_iter();
            let held = held.filter(|(cid, _)| blocks.contains_key(cid));
            found.extend(held.map(|(cid, record)| ((name.clone(), cid), record)));
        }
        let lacking = blocks.keys().filter(|cid| holders(&found, cid) < REPLICAS).count();
        ensure!(lacking == 0, "{lacking} blocks are under-replicated");
        Ok(())
    })
    .await?;
    let all = found.clone();
    found.retain(|(_, cid), _| holders(&all, cid) == REPLICAS);
    ensure!(found.len() >= REPLICAS * blocks.len() / 2, "{} copies are left", found.len());
    Ok(found)
}

fn holders(copies: &BTreeMap<Replica, Record>, cid: &Cid) -> usize {
    copies.keys().filter(|(_, held)| held == cid).count()
}

fn damage(copies: &[(&Replica, &Record)]) -> anyhow::Result<()> {
    for (number, (_, record)) in copies.iter().enumerate() {
        let is_forged = number % FORGED_EVERY == 0;
        let damage = if is_forged { Damage::Forge } else { Damage::Flip };
        record.damage(damage, 7919 * number as u64)?;
    }
    Ok(())
}

/// Waits until these replicas are intact again and counted as repaired.
async fn wait_until_repaired(
    ctx: &Ctx,
    cluster: &TestCluster,
    damaged: &[Replica],
) -> anyhow::Result<std::time::Duration> {
    let names: BTreeSet<&String> = damaged.iter().map(|(name, _)| name).collect();
    until(TIMEOUT, async || {
        let (mut rewritten, mut repaired) = (0, 0);
        for name in &names {
            let url = cluster.url(name)?;
            rewritten += ctx.http.metric(&url, "shoal_scrub_repaired_blocks_total").await?;
            repaired += ctx.http.metric(&url, "shoal_repair_blocks_total").await?;
        }
        let counted = rewritten + repaired;
        let wanted = damaged.len() as u64;
        ensure!(counted >= wanted, "{rewritten} rewritten, {repaired} copied, of {wanted}");
        for name in &names {
            let now = records(&cluster.node(name)?.data_dir)?;
            for (_, cid) in damaged.iter().filter(|(holder, _)| holder == *name) {
                let record = now.get(cid).with_context(|| format!("{name} has no {cid}"))?;
                ensure!(record.is_intact(cid)?, "{cid} is damaged at {name}");
            }
        }
        Ok(())
    })
    .await
}

async fn progress(ctx: &Ctx, url: &str) -> anyhow::Result<RepairStatus> {
    ctx.http.resource(url, "repair?own=true").await
}
