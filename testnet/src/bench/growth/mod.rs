//! `testnet bench growth`: grows one cluster through several object counts, and measures it at each.
//!
//! `docs/internals/benchmarks.md` describes the method.

mod footprint;
mod keys;
mod load;
mod peers;
mod results;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::Args;

use super::backup;
use super::dataset::REPLICAS;
use super::interrupt::Interrupts;
use super::report::progress;
use super::s3::{self, Payloads, Target};
use super::sampler::with_peak;
use super::scratch::Scratch;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use footprint::Footprint;
pub(super) use footprint::allocated;
use load::Load;
use peers::Peers;
pub(super) use results::Growth;
use results::Row;

const PEERS: usize = 3;

/// The last objects of each step are the timed PUTs.
const TIMED_PUTS_MAX: usize = 5_000;

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options for growth")]
pub(super) struct GrowthArgs {
    /// Numbers of 1 KiB objects at which to measure.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "20000,200000,2000000", value_parser = clap::value_parser!(u32).range(2_000..=100_000_000))]
    growth_sizes: Vec<u32>,
    /// How long to time reads at each size, after a warm-up of the same length.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=600))]
    growth_seconds: u16,
    /// Do not replace a peer with an empty one, which is the slowest measurement.
    #[arg(long)]
    no_join: bool,
    /// Create the cluster in this directory and keep its files. Start it again with `testnet restart`.
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
}

/// `flags` go to every daemon.
pub(super) async fn run(
    scratch: &Scratch,
    args: &GrowthArgs,
    flags: &[String],
) -> anyhow::Result<Growth> {
    let mut interrupts = Interrupts::new()?;
    let flags = flags.to_vec();
    let options =
        UpOptions { nodes: vec![PEERS], replicas: REPLICAS, flags, ..UpOptions::default() };
    let dir = args.keep.clone().unwrap_or_else(|| scratch.path().join("net"));
    let mut net = Testnet::up(&dir, &options).await?;
    let measured = interrupts.guard(Box::pin(grow(&mut net, &dir, scratch.path(), args))).await;
    if args.keep.is_some() {
        for node in net.state().clusters.iter().flat_map(|cluster| &cluster.nodes) {
            net.stop(&node.name)?;
        }
        progress(&format!("the stopped cluster is in {}", dir.display()));
    } else {
        net.down()?;
    }
    measured?
}

async fn grow(
    net: &mut Testnet,
    dir: &Path,
    scratch: &Path,
    args: &GrowthArgs,
) -> anyhow::Result<Growth> {
    let (credentials, endpoints) = s3::enable(net).await?;
    let target = Target { credentials, endpoints, payloads: Payloads::new() };
    target.create_bucket().await?;
    let mut peers = Peers { net, dir, http: Http::new()?, target: &target };
    let mut sizes = args.growth_sizes.clone();
    sizes.sort_unstable();
    sizes.dedup();
    let (mut growth, mut stored) = (Growth::default(), 0);
    for size in sizes {
        let objects = usize::try_from(size)?;
        let row = Box::pin(step(&mut peers, scratch, args, stored, objects)).await;
        growth.push(row.with_context(|| format!("at {objects} objects"))?);
        progress(&growth.table().to_string());
        stored = objects;
    }
    Ok(growth)
}

/// Grows the cluster from `stored` to `objects`, and measures it.
async fn step(
    peers: &mut Peers<'_>,
    scratch: &Path,
    args: &GrowthArgs,
    stored: usize,
    objects: usize,
) -> anyhow::Result<Row> {
    let report = |figures: String| progress(&format!("{objects} objects: {figures}"));
    let timed_from = objects - ((objects - stored) / 2).clamp(1, TIMED_PUTS_MAX);
    let mut load = Load::new(peers.target);
    let fill = load.fill(peers.leader_endpoint().await?, stored..timed_from);
    let (fill_per_s, fill_peak_bytes) = with_peak(peers.dir, fill).await?;
    peers.settle(timed_from).await?;
    let put = load.put(timed_from..objects).await?;
    report(format!("PUT {put}"));
    peers.settle(objects).await?;

    let duration = Duration::from_secs(args.growth_seconds.into());
    load.get(objects, duration).await?;
    let before = peers.cache_lookups().await?;
    let get = load.get(objects, duration).await?;
    let after = peers.cache_lookups().await?;
    let (hits, misses) = (after.0 - before.0, after.1 - before.1);
    let list_ms = load.list_ms().await?;
    report(format!("GET {get}; listing page {list_ms:.1} ms"));
    let footprint = Footprint::largest(peers.net)?;
    report(format!("{footprint:?}"));

    let follower = peers.follower().await?;
    let dir = tempfile::tempdir_in(scratch)?;
    let url = &peers.net.state().node(&follower)?.http;
    let (backup, restore) = backup::round_trip(dir.path(), url).await?;
    dir.close()?;
    report(format!("backup {:.1} s, restore {:.1} s", backup.seconds, restore.seconds));
    let restart = peers.restart(&follower, objects).await?;
    report(format!("restart {restart}"));
    let join = if args.no_join { None } else { Some(peers.replace(&follower, objects).await?) };
    Ok(Row {
        objects,
        fill_per_s,
        fill_peak_bytes,
        put,
        get,
        put_ratio: 1.0,
        get_ratio: 1.0,
        cache_hit_ratio: hits as f64 / (hits + misses).max(1) as f64,
        list_ms,
        footprint,
        backup,
        restore,
        restart,
        join,
        fill_retries: load.fill_retries,
        failed_requests: load.failed_requests,
    })
}
