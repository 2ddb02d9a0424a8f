//! Corruption in segments, index tables and logs is detected, counted and never served.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use protocol_base::Cid;

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::dataset;
use super::heal::REPAIR_TIMEOUT;
use super::members::drain;
use super::segments::{Damage, Record, records};
use super::wait::{eventually_within, until};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::http::HttpError;

/// Each of the four peers holds three quarters of the blocks, which exceeds [`DAMAGED`]. Corrupted
/// on two peers.
const OBJECT: Content = Content { seed: 9, size: 192 << 20 };

/// A separate object for the third peer, so that no block loses its last intact replica.
const OTHER: Content = Content { seed: 10, ..OBJECT };

const CHUNK_BYTES: u64 = 1 << 20;

/// Blocks corrupted on one peer, and how many of them also get matching checksums.
const DAMAGED: usize = 100;
const FORGED: usize = 25;

/// Single-block objects that are stored in the index. All three peers hold all of them.
const SMALL: u32 = 120;

const SMALL_BYTES: u64 = 20_000;

/// Restarts of a peer with a corrupt index. Each flushes its new blocks to a table, and a few
/// tables trigger a compaction.
const MERGES: u32 = 6;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    several_holders(ctx).await.context("three holders")?;
    drained_without_its_index(ctx).await.context("draining a peer that lost its index")?;
    drained_with_a_lost_block(ctx).await.context("draining a peer with a lost block")?;
    without_segments(ctx).await.context("a peer that lost its segments")?;
    in_the_index(ctx).await.context("small blocks in tables")?;
    in_the_log(ctx).await.context("small blocks in the log")?;
    for damage in [Damage::Flip, Damage::Forge] {
        only_holder(ctx, damage).await.with_context(|| format!("one holder, {damage:?}"))?;
    }
    Ok(())
}

async fn several_holders(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(4)).await?;
    let cid = ctx.http.upload(&cluster.url("a0")?, OBJECT).await?.cid;

    // The daemon is running and has the files open.
    let damaged = damage_some(&cluster, "a1", OBJECT).await?;
    let found = downloads_find_it(ctx, &cluster, "a1", &cid, &damaged).await;
    found.context("corrupted while running")?;

    // Corruption that is present at startup must not keep the daemon from starting.
    cluster.net().stop("a2")?;
    let damaged = damage_some(&cluster, "a2", OBJECT).await?;
    cluster.net().restart("a2").await?;
    let found = downloads_find_it(ctx, &cluster, "a2", &cid, &damaged).await;
    found.context("corrupted while stopped")?;

    // Without an index, startup rescans the segments and keeps the intact blocks.
    let other = ctx.http.upload(&cluster.url("a0")?, OTHER).await?.cid;
    cluster.net().kill("a3")?;
    let damaged = damage_some(&cluster, "a3", OTHER).await?.len() as u64;
    let data_dir = cluster.node("a3")?.data_dir.clone();
    let written = records(&data_dir)?.len() as u64;
    std::fs::remove_dir_all(data_dir.join("index")).context("the index directory is missing")?;
    cluster.net().restart("a3").await?;
    let held = ctx.http.metric(&cluster.url("a3")?, "shoal_store_blocks").await?;
    ensure!(
        (written - damaged..written - damaged / 2).contains(&held),
        "a3 holds {held} of {written} blocks, of which {damaged} were damaged"
    );
    let objects = [(other, OTHER), (cid, OBJECT)];
    dataset::read(&ctx.http, &cluster.urls(), &objects).await.context("its index lost")
}

/// A peer that lost its index does not know the owners of all its blocks. It can still be drained,
/// and does not pass on deleted blocks.
async fn drained_without_its_index(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(4).flags(&["--grace", "1s"])).await?;
    let (url, victim) = (cluster.url("a0")?, "a3");
    let [deleted, kept] = [11, 12].map(|seed| Content { seed, size: 8 << 20 });
    let gone = ctx.http.upload(&url, deleted).await?.cid;
    let there = ctx.http.upload(&url, kept).await?.cid;
    lose_index(&mut cluster, victim).await?;
    ctx.http.delete(&url, &gone).await?;

    drain(ctx, &mut cluster, victim).await?;
    cluster.net().stop(victim)?;
    dataset::read_everywhere(ctx, &cluster, &[(there.clone(), kept)]).await?;
    ctx.http.delete(&url, &there).await?;
    eventually_within(REPAIR_TIMEOUT, async || {
        for name in cluster.names().iter().filter(|name| *name != victim) {
            let held = ctx.http.metric(&cluster.url(name)?, "shoal_store_blocks").await?;
            ensure!(held == 0, "{name} holds {held} blocks of deleted objects");
        }
        Ok(())
    })
    .await
}

/// Restarts a peer without its index.
async fn lose_index(cluster: &mut TestCluster, name: &str) -> anyhow::Result<()> {
    cluster.net().stop(name)?;
    let index = cluster.node(name)?.data_dir.join("index");
    std::fs::remove_dir_all(index).context("the index directory is missing")?;
    cluster.net().restart(name).await
}

/// A peer that cannot read the only replica of a block hands over its other blocks. Its drain ends only once that block
/// reads correctly again.
async fn drained_with_a_lost_block(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3).replicas(1)).await?;
    let (url, victim) = (cluster.url("a0")?, "a1");
    let object = Content { seed: 14, size: 32 << 20 };
    let cid = ctx.http.upload(&url, object).await?.cid;
    let held = records(&cluster.node(victim)?.data_dir)?;
    let (lost, record) = held.first_key_value().with_context(|| format!("{victim} has none"))?;
    record.damage(Damage::Flip, 12_345)?;
    must_fail(ctx.http.check(&url, &cid, object).await)?;
    let log = cluster.node(victim)?.log.clone();
    let is_held_back = async || {
        ensure!(
            std::fs::read_to_string(&log)?.contains("cannot read its own copy"),
            "no pass has ended"
        );
        Ok(())
    };
    tokio::select! {
        biased;
        ended = drain(ctx, &mut cluster, victim) => bail!("the drain did not wait for the block: {ended:?}"),
        held_back = until(REPAIR_TIMEOUT, is_held_back) => held_back?,
    };
    cluster.net().stop(victim)?;
    for start in (0..object.size).step_by(usize::try_from(CHUNK_BYTES)?) {
        let chunk = Cid::of(protocol_base::Codec::Raw, &object.slice(start, start + CHUNK_BYTES));
        if chunk != *lost {
            let range = Some((start, start + CHUNK_BYTES - 1));
            ctx.http.check_range(&url, &cid, object, range).await?;
        }
    }
    // A second flip restores the bit.
    record.damage(Damage::Flip, 12_345)?;
    cluster.net().restart(victim).await?;
    drain(ctx, &mut cluster, victim).await?;
    cluster.net().stop(victim)?;
    ctx.http.check(&url, &cid, object).await?;
    Ok(())
}

/// A peer that lost its segment files gets their blocks back, without any read to trigger repair.
async fn without_segments(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3).flags(&["--away", "3s"])).await?;
    let (victim, object) = ("a1", Content { seed: 13, size: 24 << 20 });
    ctx.http.upload(&cluster.url("a0")?, object).await?;
    let data_dir = cluster.node(victim)?.data_dir.clone();
    let is_intact = async || {
        let written = records(&data_dir)?.len() as u64;
        ensure!(written >= object.size / CHUNK_BYTES, "{victim} has {written} blocks in segments");
        Ok(())
    };
    until(REPAIR_TIMEOUT, is_intact).await?;
    cluster.net().stop(victim)?;
    for file in std::fs::read_dir(data_dir.join("segments"))? {
        std::fs::remove_file(file?.path())?;
    }
    cluster.net().restart(victim).await?;
    eventually_within(REPAIR_TIMEOUT, is_intact).await
}

/// Corrupts [`DAMAGED`] blocks of an object on one peer, and returns their CIDs.
async fn damage_some(
    cluster: &TestCluster,
    name: &str,
    object: Content,
) -> anyhow::Result<BTreeSet<Cid>> {
    let data_dir = cluster.node(name)?.data_dir.clone();
    let starts = (0..object.size).step_by(usize::try_from(CHUNK_BYTES)?);
    let chunks: BTreeSet<Cid> = starts
        .map(|start| Cid::of(protocol_base::Codec::Raw, &object.slice(start, start + CHUNK_BYTES)))
        .collect();
    let mut blocks = BTreeMap::new();
    // Some replicas may still be in flight.
    until(REPAIR_TIMEOUT, async || {
        blocks = records(&data_dir)?;
        blocks.retain(|cid, _| chunks.contains(cid));
        ensure!(blocks.len() >= DAMAGED, "{name} holds {} blocks in segments", blocks.len());
        Ok(())
    })
    .await?;
    let damaged: BTreeMap<Cid, Record> = blocks.into_iter().take(DAMAGED).collect();
    for (number, record) in damaged.values().enumerate() {
        let damage = if number < FORGED { Damage::Forge } else { Damage::Flip };
        record.damage(damage, 7919 * number as u64)?;
    }
    Ok(damaged.into_keys().collect())
}

async fn downloads_find_it(
    ctx: &Ctx,
    cluster: &TestCluster,
    victim: &str,
    cid: &str,
    damaged: &BTreeSet<Cid>,
) -> anyhow::Result<()> {
    dataset::read(&ctx.http, &cluster.urls(), &[(cid.to_owned(), OBJECT)]).await?;
    let (url, data_dir) = (cluster.url(victim)?, &cluster.node(victim)?.data_dir);
    eventually_within(REPAIR_TIMEOUT, async || {
        ctx.http.check(&url, cid, OBJECT).await?;
        let counted = ctx.http.metric(&url, "shoal_store_corrupt_blocks_total").await?;
        ensure!(counted >= damaged.len() as u64, "{victim} counts {counted} corrupt blocks");
        let now = records(data_dir)?;
        // The number of repairs depends on how many blocks were detected at once, so require only
        // one.
        for cid in damaged {
            if let Some(record) = now.get(cid)
                && record.is_intact(cid)?
            {
                return Ok(());
            }
        }
        bail!("{victim} repaired no replica")
    })
    .await
}

/// Corruption in small blocks loses only those blocks, even when their tables are compacted.
async fn in_the_index(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    let (victim, gateway) = ("a1", cluster.url("a0")?);
    let mut kept = store(ctx, &gateway, 0..SMALL).await?;
    // A restart flushes the write-ahead log to a table.
    cluster.net().kill(victim)?;
    cluster.net().restart(victim).await?;
    cluster.net().stop(victim)?;
    let index = cluster.node(victim)?.data_dir.join("index");
    let damaged = flip(&index, "sst", &kept)?;
    ensure!(damaged >= DAMAGED, "only {damaged} small blocks are in tables");
    cluster.net().restart(victim).await?;

    for round in 0..MERGES {
        let url = cluster.url(victim)?;
        for (cid, content) in &kept {
            ctx.http.check(&url, cid, *content).await.with_context(|| format!("round {round}"))?;
        }
        if round == 0 {
            let counted = ctx.http.metric(&url, "shoal_store_corrupt_blocks_total").await?;
            ensure!(counted >= damaged as u64, "{counted} found of {damaged}");
        }
        let from = SMALL + 10 * round;
        kept.extend(store(ctx, &gateway, from..from + 10).await?);
        cluster.net().kill(victim)?;
        cluster.net().restart(victim).await.with_context(|| format!("start {round}"))?;
    }
    cluster.ensure_running(victim)
}

/// A peer reports small blocks that are corrupt in its write-ahead log, and gets them back from
/// other peers.
async fn in_the_log(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3).flags(&["--away", "3s"])).await?;
    let victim = "a1";
    let kept = store(ctx, &cluster.url("a0")?, 0..SMALL).await?;
    let held = async |cluster: &TestCluster| {
        let held = ctx.http.metric(&cluster.url(victim)?, "shoal_store_blocks").await?;
        ensure!(held >= u64::from(SMALL), "{victim} holds {held} blocks");
        Ok(())
    };
    until(REPAIR_TIMEOUT, async || held(&cluster).await).await?;
    cluster.net().kill(victim)?;
    let index = cluster.node(victim)?.data_dir.join("index");
    let damaged = flip(&index, "log", &kept)?;
    ensure!(damaged >= DAMAGED, "only {damaged} small blocks are in the log");
    cluster.net().restart(victim).await?;

    let url = cluster.url(victim)?;
    let counted = ctx.http.metric(&url, "shoal_disk_cut_records_total").await?;
    ensure!(counted > 0, "{victim} did not report the lost blocks");
    dataset::read(&ctx.http, &[&url], &kept).await?;
    until(REPAIR_TIMEOUT, async || held(&cluster).await).await.context("after the damage")?;
    cluster.ensure_running(victim)?;

    without_metadata(&mut cluster, victim).await?;
    // The same applies to a peer that stores no blocks.
    let empty = cluster.net().add(None, &["--capacity=0".to_owned()]).await?;
    without_metadata(&mut cluster, &empty).await.context("a peer without blocks")
}

/// A member that lost its metadata must not found a new cluster with its old identity.
async fn without_metadata(cluster: &mut TestCluster, victim: &str) -> anyhow::Result<()> {
    cluster.net().stop(victim)?;
    let metadata = cluster.node(victim)?.data_dir.join("metadata");
    std::fs::remove_dir_all(metadata).context("the metadata directory is missing")?;
    let Err(error) = cluster.net().restart(victim).await else {
        bail!("{victim} started without its metadata");
    };
    let error = format!("{error:#}");
    ensure!(error.contains("but its metadata/ is lost"), "{error}");
    Ok(())
}

/// Stores one small single-block object per seed.
async fn store(ctx: &Ctx, url: &str, seeds: Range<u32>) -> anyhow::Result<Vec<(String, Content)>> {
    dataset::store(&ctx.http, &[url.to_owned()], seeds, &[SMALL_BYTES], 1).await
}

/// Flips a bit in each of these blocks, in the index files with extension `ending`. Returns how
/// many blocks it found.
fn flip(index: &Path, ending: &str, kept: &[(String, Content)]) -> anyhow::Result<usize> {
    /// A block is located by one of `PARTS` samples of this length, because the log may split one
    /// sample across records.
    const TELLING: u64 = 64;
    const PARTS: u64 = 2;
    let mut flipped = BTreeSet::new();
    for entry in std::fs::read_dir(index)? {
        let path = entry?.path();
        if path.extension().is_none_or(|end| end != ending) {
            continue;
        }
        let mut bytes = std::fs::read(&path)?;
        for (cid, content) in kept {
            let parts = (0..PARTS).map(|part| content.slice(part * TELLING, (part + 1) * TELLING));
            let found = parts.map(|part| bytes.windows(part.len()).position(|bytes| bytes == part));
            if let Some(at) = found.flatten().next() {
                bytes[at] ^= 1;
                flipped.insert(cid);
            }
        }
        std::fs::write(&path, bytes)?;
    }
    Ok(flipped.len())
}

async fn only_holder(ctx: &Ctx, damage: Damage) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(1).replicas(1)).await?;
    let content = Content { seed: 4, size: 8 << 20 };
    let (url, folder) = (cluster.url("a0")?, cluster.files()?);
    let cid = ctx.http.upload(&url, content).await?.cid;
    let third = Cid::of(protocol_base::Codec::Raw, &content.slice(2 << 20, 3 << 20));
    let record =
        records(&cluster.node("a0")?.data_dir)?.remove(&third).context("no third chunk")?;
    record.damage(damage, 12_345)?;

    // Check twice, because the second read finds the block already marked as corrupt.
    for _ in 0..2 {
        must_fail(ctx.http.check(&url, &cid, content).await)?;
        must_fail(ctx.http.check_range(&url, &cid, content, Some((2 << 20, 2 << 20))).await)?;
        ctx.http.check_range(&url, &cid, content, Some((0, (2 << 20) - 1))).await?;
        ctx.http.check_range(&url, &cid, content, Some((3 << 20, (8 << 20) - 1))).await?;
        let block = ctx.http.get(&format!("{url}/api/v1/blocks/{third}")).await;
        match block {
            Err(HttpError::Problem(problem)) => {
                // Without the path to it, the peer cannot tell which object needs the block.
                let known = problem.kind == "corrupt";
                ensure!(known, "the block is {}: {}", problem.kind, problem.detail);
            }
            other => bail!("the block alone: {other:?}"),
        }
        let ended = shoal(&folder, &[&url], &["download", &cid, "-o", "copy"]).await?;
        ensure!(ended.status != Some(0), "the client accepted a corrupt block");
        ended.expect_one_line(&[&third.to_string()])?;
        ensure!(!folder.join("copy").exists(), "the client left a file with damaged bytes");
    }
    let counted = ctx.http.metric(&url, "shoal_store_corrupt_blocks_total").await?;
    ensure!(counted >= 1, "the damaged block was not counted");
    Ok(())
}

/// Fails unless the download failed without returning a wrong byte.
fn must_fail(outcome: Result<(), HttpError>) -> anyhow::Result<()> {
    match outcome {
        Err(HttpError::Problem(_) | HttpError::Broken(_)) => Ok(()),
        Err(wrong @ HttpError::Wrong { .. }) => Err(wrong.into()),
        Ok(()) => bail!("a download succeeded although no intact replica exists"),
    }
}
