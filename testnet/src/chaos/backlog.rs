//! Idle peers steal jobs from one peer's long queue, and each job takes effect once.
//!
//! The scenario corrupts every replica on one peer, which creates a repair job per block. All peers
//! have the same repair rate limit, so the timing reflects five machines and not this one's CPUs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use protocol_api::RepairStatus;
use protocol_base::Cid;

use super::context::{Ctx, TestCluster};
use super::dataset::{self, HELD_BLOCKS, wait_for_sum};
use super::heal::REPAIR_TIMEOUT;
use super::outcome::queue;
use super::scale::{is_full, scaled};
use super::segments::{Damage, Record, records};
use super::wait::{Stopwatch, TIMEOUT, eventually, until};
use crate::harness::UpOptions;

/// Jobs in a quick run and in a full run. Each object is one block in a segment.
const JOBS: [u32; 2] = [600, 10_000];

const BYTES: u64 = 66_000;

/// Every peer holds every block, so any peer can run any job.
const PEERS: usize = 5;

/// Repair bytes per second per peer. The total stays below the rate at which a scrub reads.
const RATE: [u64; 2] = [1 << 18, 2 << 20];

/// Slowdown of one peer in [`Run::OneSlow`].
const SLOWER: u64 = 10;

/// The peer that owns all jobs.
const VICTIM: &str = "a1";
const SLOW: &str = "a3";

const CONCURRENCY: usize = 16;

/// The conditions under which the queue is drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Run {
    /// Work stealing is off, and the other peers do no background repair.
    Alone,
    /// Work stealing is on.
    Together,
    /// A thief and the victim are killed partway through.
    Killed,
    /// One peer is slower than the rest.
    OneSlow,
}

async fn start(ctx: &Ctx, jobs: u32) -> anyhow::Result<TestCluster> {
    let flags = ["--log", "info,node::store=debug"].map(ToOwned::to_owned).to_vec();
    let replicas = u8::try_from(PEERS)?;
    let options = UpOptions { flags, ..UpOptions::peers(PEERS).replicas(replicas) };
    let cluster = ctx.start_cluster(&options).await?;
    store(ctx, &cluster, jobs).await?;
    Ok(cluster)
}

/// Kills no peer, so the queue need not outlast a restart and can be short.
pub(super) async fn run_without_crashes(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = start(ctx, scaled(JOBS[0], JOBS[1]) / 4).await?;
    drain_queue(ctx, &mut cluster, Run::Together).await.map(drop)
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let jobs = scaled(JOBS[0], JOBS[1]);
    let mut cluster = start(ctx, jobs).await?;
    if !is_full() {
        // A quick run checks only correctness.
        drain_queue(ctx, &mut cluster, Run::Killed).await?;
        return Ok(());
    }
    let bytes = f64::from(jobs) * BYTES as f64;
    let rate = scaled(RATE[0], RATE[1]) as f64;
    let mut alone = Duration::ZERO;
    // Repeat the crash, because the state that it loses depends on timing.
    for run in [Run::Alone, Run::Together, Run::Killed, Run::Killed, Run::Killed, Run::OneSlow] {
        let took = drain_queue(ctx, &mut cluster, run).await.with_context(|| format!("{run:?}"))?;
        if run == Run::Alone {
            alone = took;
        }
        let fast = if run == Run::OneSlow { PEERS - 1 } else { PEERS } as f64;
        let slow = if run == Run::OneSlow { 1.0 / SLOWER as f64 } else { 0.0 };
        ctx.note(format!(
            "{jobs} jobs on one peer, {run:?}: {:.1} s, {:.2} of the single-peer time, {:.2} of the ideal",
            took.as_secs_f64(),
            took.as_secs_f64() / alone.as_secs_f64(),
            took.as_secs_f64() / (bytes / (rate * (fast + slow)))
        ));
    }
    Ok(())
}

/// Corrupts all of the victim's replicas, starts a scrub, and returns the time until all are
/// repaired.
async fn drain_queue(ctx: &Ctx, cluster: &mut TestCluster, run: Run) -> anyhow::Result<Duration> {
    let names = cluster.names();
    for name in &names {
        let rate = match run {
            // Otherwise anti-entropy would let the other peers repair blocks without stealing.
            Run::Alone if name != VICTIM => 1,
            Run::OneSlow if name == SLOW => scaled(RATE[0], RATE[1]) / SLOWER,
            Run::Alone | Run::Together | Run::Killed | Run::OneSlow => scaled(RATE[0], RATE[1]),
        };
        cluster.net().set_flag(name, "--repair-rate", &rate.to_string())?;
        cluster.net().set_flag(name, "--steal", &(run != Run::Alone).to_string())?;
        cluster.net().stop(name)?;
    }
    let log = cluster.node(VICTIM)?.log.clone();
    let logged = usize::try_from(std::fs::metadata(&log)?.len())?;
    let read_log =
        || std::fs::read(&log).map(|all| String::from_utf8_lossy(&all[logged..]).into_owned());
    cluster.net().restart_all(&names.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    // Let the startup anti-entropy round finish, or it would repair blocks outside the victim's
    // queue.
    for url in cluster.urls() {
        eventually(async || {
            let status: RepairStatus = ctx.http.resource(&url, "repair?own=true").await?;
            let rounds = ctx.http.metric(&url, "shoal_repair_rounds_total").await?;
            let is_calm = rounds > 0 && status.blocks_missing_copies == 0 && !status.is_more;
            ensure!(is_calm, "after {rounds} comparisons {status:?}");
            Ok(())
        })
        .await?;
    }
    let url = cluster.url(VICTIM)?;
    let held = ctx.http.metric(&url, HELD_BLOCKS).await?;
    // The daemon is running and has these files open.
    let damaged = damage_all(cluster)?;

    // The time that the victim would need without help.
    let alone = Duration::from_secs(damaged.len() as u64 * BYTES / scaled(RATE[0], RATE[1]));
    let watch = Stopwatch::start();
    cluster.shoal(&url, &["scrub", "start"]).await?;
    until(alone + TIMEOUT, async || {
        // Either the scrub or segment compaction detects the corruption.
        let found = ctx.http.metric(&url, "shoal_store_corrupt_blocks_total").await?;
        ensure!(found >= damaged.len() as u64, "{found} of {} found", damaged.len());
        // The count includes blocks that were repaired before all had been corrupted, so it can be reached early. A
        // restart would then end the requested scrub before it has found the rest.
        let log = read_log()?;
        let detected = BTreeSet::from_iter(cids_in(&log, "corrupt block detected"));
        let unseen = damaged.keys().filter(|cid| !detected.contains(&*cid.to_string())).count();
        ensure!(unseen == 0, "{unseen} corrupt blocks are undetected");
        Ok(())
    })
    .await?;
    if run == Run::Killed {
        kill_both(ctx, cluster).await?;
    }
    until(alone + TIMEOUT, async || {
        let queue = queue(&ctx.http, &url).await?;
        ensure!(queue.dead == 0, "failed permanently: {:?}", queue.dead_letters);
        ensure!(queue.by_kind.values().all(|count| *count == 0), "{:?} are left", queue.by_kind);
        Ok(())
    })
    .await?;
    if run == Run::Killed {
        // A block that was marked corrupt just before the kill may have no job, so anti-entropy restores it.
        let left = held.saturating_sub(ctx.http.metric(&url, HELD_BLOCKS).await?);
        ctx.note(format!("{left} replicas were left to anti-entropy"));
        wait_for_sum(&ctx.http, &[&url], HELD_BLOCKS, held..=held, TIMEOUT).await?;
    }
    let took = watch.elapsed();
    let given = queue(&ctx.http, &url).await?.given;

    // Compaction would delete segments while they are read.
    cluster.net().stop(VICTIM)?;
    let now = records(&cluster.node(VICTIM)?.data_dir)?;
    let log = read_log()?;
    for cid in damaged.keys() {
        let record = now.get(cid).with_context(|| format!("{VICTIM} has no {cid}"))?;
        if !record.is_intact(cid)? {
            let name = cid.to_string();
            let lines = Vec::from_iter(log.lines().filter(|line| line.contains(&name)));
            bail!("{cid} is damaged in {record:?}; its log lines are {lines:#?}");
        }
    }
    ensure_rewritten_once(&log)?;
    // Rewrites have no known size. Other jobs are copies that anti-entropy reserves for their targets, even without
    // stealing, as after an upload that was retried.
    let is_alone = given.iter().all(|moved| moved.jobs * BYTES == moved.bytes);
    ensure!(is_alone == (run == Run::Alone), "{run:?}, but the peer handed out {given:?}");
    Ok(took)
}

/// Kills a thief and then the victim while jobs remain, and restarts both.
async fn kill_both(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let victim = cluster.url(VICTIM)?;
    let thief = eventually(async || {
        for name in cluster.names() {
            if queue(&ctx.http, &cluster.url(&name)?).await?.taken > 0 {
                return Ok(name);
            }
        }
        bail!("no peer has stolen a job")
    })
    .await?;
    cluster.net().kill(&thief)?;
    let left = queue(&ctx.http, &victim).await?.by_kind.values().sum::<u64>();
    ensure!(left > 0, "the work was done before any peer was killed");
    cluster.net().kill(VICTIM)?;
    cluster.net().restart(VICTIM).await?;
    cluster.net().restart(&thief).await?;
    let url = cluster.url(VICTIM)?;
    let left = queue(&ctx.http, &url).await?.by_kind.values().sum::<u64>();
    ensure!(left > 0, "no jobs were left when both peers restarted");
    ctx.note(format!("{left} jobs were left when the thief and the victim were back"));
    Ok(())
}

/// Stores one object per job and waits until every peer holds all of them.
async fn store(ctx: &Ctx, cluster: &TestCluster, jobs: u32) -> anyhow::Result<()> {
    let urls = cluster.urls();
    dataset::store(&ctx.http, &urls, 0..jobs, &[BYTES], CONCURRENCY).await?;
    let jobs = u64::from(jobs);
    for url in &urls {
        wait_for_sum(&ctx.http, &[url], HELD_BLOCKS, jobs..=jobs, REPAIR_TIMEOUT).await?;
    }
    Ok(())
}

/// Corrupts the victim's blocks and returns those that are still corrupt. Compaction may have moved
/// an intact copy of some in the meantime.
fn damage_all(cluster: &TestCluster) -> anyhow::Result<BTreeMap<Cid, Record>> {
    let data_dir = &cluster.node(VICTIM)?.data_dir;
    for (number, record) in records(data_dir)?.values().enumerate() {
        record.damage(Damage::Flip, 7919 * number as u64)?;
    }
    let mut damaged = records(data_dir)?;
    damaged.retain(|cid, record| record.is_intact(cid).is_ok_and(|is_intact| !is_intact));
    Ok(damaged)
}

/// Returns the block of each line of the log that contains `message`.
fn cids_in<'a>(log: &'a str, message: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = log.lines().filter(move |line| line.contains(message));
    lines.map(|line| line.rsplit_once("cid=").map_or(line, |(_, cid)| cid.trim()))
}

/// Fails if the log shows a replica being rewritten twice. A replica may be missing from the log,
/// because anti-entropy can restore it first.
fn ensure_rewritten_once(log: &str) -> anyhow::Result<()> {
    let mut written: BTreeMap<&str, usize> = BTreeMap::new();
    for cid in cids_in(log, "corrupt replica repaired") {
        *written.entry(cid).or_default() += 1;
    }
    let twice = written.iter().find(|(_, times)| **times != 1);
    ensure!(twice.is_none(), "rewritten more than once: {twice:?}");
    ensure!(!written.is_empty(), "the log mentions no rewritten replica");
    Ok(())
}
