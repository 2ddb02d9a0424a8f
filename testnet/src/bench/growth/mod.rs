//! `testnet bench growth`: grows one cluster through several object counts, and measures it at each.
//!
//! `docs/internals/benchmarks.md` describes the method.

mod fill;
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
use crate::chaos::wait::pause;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use fill::{Population, fill};
pub(super) use footprint::allocated;
use footprint::{Footprint, free_bytes};
use load::Load;
use peers::Peers;
pub(super) use results::Growth;
use results::Row;

const PEERS: usize = 3;

/// The last objects of each step are the timed PUTs.
const TIMED_PUTS_MAX: usize = 5_000;

/// The run stops when less space than this is free.
const FREE_BYTES_MIN: u64 = 1 << 30;
const SPACE_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options for growth")]
pub(super) struct GrowthArgs {
    /// Numbers of 1 KiB objects at which to measure.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "20000,200000,2000000", value_parser = clap::value_parser!(u32).range(2_000..=100_000_000))]
    growth_sizes: Vec<u32>,
    /// Upload this many objects, then fill with server-side copies of them, which is faster. Timed
    /// PUTs are always uploads, and timed GETs read only these first objects.
    #[arg(long, value_name = "COUNT", default_value_t = 2_000_000, value_parser = clap::value_parser!(u32).range(1_000..))]
    growth_uploads: u32,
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
    let mut growth = Growth::default();
    let mut stored = Population::default();
    for size in sizes {
        // The writes during a join can pass a size that is close to the previous one.
        let objects = usize::try_from(size)?.max(stored.objects + 1_000);
        let row = tokio::select! {
            biased; // a finished measurement is kept
            row = Box::pin(step(&mut peers, scratch, args, &mut stored, objects)) => {
                Some(row.with_context(|| format!("at {objects} objects"))?)
            }
            full = until_nearly_full([dir, scratch]) => full.map(|()| None)?,
        };
        let is_reached = row.as_ref().is_some_and(|row| row.objects == objects);
        if let Some(row) = row {
            growth.push(row);
        }
        if !is_reached {
            growth.out_of_space_before = Some(objects);
            break;
        }
        progress(&growth.table().to_string());
    }
    Ok(growth)
}

async fn until_nearly_full(dirs: [&Path; 2]) -> anyhow::Result<()> {
    while free_bytes(dirs[0])?.min(free_bytes(dirs[1])?) >= FREE_BYTES_MIN {
        pause(SPACE_POLL_INTERVAL).await;
    }
    Ok(())
}

/// Grows the cluster to `wanted` objects, or as far as the disk allows, and measures it.
async fn step(
    peers: &mut Peers<'_>,
    scratch: &Path,
    args: &GrowthArgs,
    stored: &mut Population,
    wanted: usize,
) -> anyhow::Result<Row> {
    let uploads_max = usize::try_from(args.growth_uploads)?;
    let timed_puts = ((wanted - stored.objects) / 2).min(TIMED_PUTS_MAX);
    let mut load = Load::new(peers.target);
    let filling = Box::pin(fill(peers, &mut load, stored, wanted - timed_puts, uploads_max));
    let (fill_per_s, fill_peak_bytes) = with_peak(peers.dir, filling).await?;
    peers.settle(*stored).await?;
    let put = load.put(stored.objects..stored.objects + timed_puts).await?;
    stored.add_uploads(timed_puts);
    let Population { objects, uploads } = *stored;
    let report = |figures: String| progress(&format!("{objects} objects: {figures}"));
    report(format!("PUT {put}"));
    peers.settle(*stored).await?;

    let duration = Duration::from_secs(args.growth_seconds.into());
    let read_objects = objects.min(uploads_max);
    load.get(read_objects, duration).await?;
    let before = peers.cache_lookups().await?;
    let get = load.get(read_objects, duration).await?;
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
    let backup_bytes = dir.path().join(backup::SAVED).metadata()?.len();
    dir.close()?;
    report(format!(
        "backup of {backup_bytes} bytes {:.1} s, restore {:.1} s",
        backup.seconds, restore.seconds
    ));
    let restart = peers.restart(&follower, *stored).await?;
    report(format!("restart {restart}"));
    let join = if args.no_join {
        None
    } else {
        Some(Box::pin(peers.replace(&follower, &mut load, stored)).await?)
    };
    Ok(Row {
        objects,
        uploads,
        read_objects,
        fill_per_s,
        fill_peak_bytes,
        put,
        get,
        put_ratio: 1.0,
        get_ratio: 1.0,
        cache_hit_ratio: hits as f64 / (hits + misses).max(1) as f64,
        list_ms,
        footprint,
        backup_bytes,
        overhead_bytes_per_object: footprint.overhead_bytes(uploads, backup_bytes) as f64
            / objects as f64,
        backup,
        restore,
        restart,
        join,
        fill_retries: load.fill_retries,
        failed_requests: load.failed_requests,
    })
}
