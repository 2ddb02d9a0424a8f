//! `testnet bench growth`: grows one cluster through several object counts, and measures it at each.
//!
//! `docs/internals/benchmarks.md` describes the method.

mod fill;
mod footprint;
mod keys;
mod load;
mod peers;
mod rates;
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
pub(super) use fill::{BUCKET, copy};
use fill::{Population, fill};
pub(super) use footprint::allocated;
use footprint::{Footprint, free_bytes};
pub(super) use load::FILL_CLIENTS;
use load::Load;
use peers::Peers;
use rates::Reference;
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

/// What all steps share.
struct Plan<'a> {
    args: &'a GrowthArgs,
    scratch: &'a Path,
    options: UpOptions,
}

impl Plan<'_> {
    fn first_size(&self) -> anyhow::Result<usize> {
        Ok((*self.args.growth_sizes.iter().min().context("no size was given")?).try_into()?)
    }

    fn reference_dir(&self) -> PathBuf {
        self.scratch.join("reference")
    }
}

/// `flags` go to every daemon.
pub(super) async fn run(
    scratch: &Scratch,
    args: &GrowthArgs,
    flags: &[String],
) -> anyhow::Result<Growth> {
    let mut interrupts = Interrupts::new()?;
    let flags = flags.to_vec();
    let options = UpOptions { flags, ..UpOptions::peers(PEERS).replicas(REPLICAS) };
    let dir = args.keep.clone().unwrap_or_else(|| scratch.path().join("net"));
    let mut net = Testnet::up(&dir, &options).await?;
    let plan = Plan { args, scratch: scratch.path(), options };
    let measured = interrupts.guard(Box::pin(grow(&mut net, &dir, &plan))).await;
    // A step that ended early may have left its reference cluster running.
    if let Ok(reference) = Testnet::load(&plan.reference_dir()) {
        reference.down()?;
    }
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

async fn create_bucket(net: &mut Testnet) -> anyhow::Result<Target> {
    let (credentials, endpoints) = s3::enable(net).await?;
    let target = Target { credentials, endpoints, payloads: Payloads::new() };
    target.create_bucket().await?;
    Ok(target)
}

async fn grow(net: &mut Testnet, dir: &Path, plan: &Plan<'_>) -> anyhow::Result<Growth> {
    let target = create_bucket(net).await?;
    let mut peers = Peers { net, dir, http: Http::new()?, target: &target };
    let mut sizes = plan.args.growth_sizes.clone();
    sizes.sort_unstable();
    sizes.dedup();
    let mut growth = Growth::default();
    let mut stored = Population::default();
    for size in sizes {
        // The writes during a join can pass a size that is close to the previous one.
        let objects = usize::try_from(size)?.max(stored.objects + 1_000);
        let row = tokio::select! {
            biased; // a finished measurement is kept
            row = Box::pin(step(&mut peers, plan, &mut stored, objects)) => {
                Some(row.with_context(|| format!("at {objects} objects"))?)
            }
            full = until_nearly_full([dir, plan.scratch]) => full.map(|()| None)?,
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
    plan: &Plan<'_>,
    stored: &mut Population,
    wanted: usize,
) -> anyhow::Result<Row> {
    let Plan { scratch, args, .. } = *plan;
    let uploads_max = usize::try_from(args.growth_uploads)?;
    let timed_puts = ((wanted - stored.objects).min(plan.first_size()?) / 2).min(TIMED_PUTS_MAX);
    let mut load = Load::new(peers.target);
    let filling = Box::pin(fill(peers, &mut load, stored, wanted - timed_puts, uploads_max));
    let (fill_per_s, fill_peak_bytes) = with_peak(peers.dir, filling).await?;
    let rates = Box::pin(time_requests(peers, plan, &mut load, stored, timed_puts)).await?;
    let Population { objects, uploads } = *stored;
    let report = |figures: String| progress(&format!("{objects} objects: {figures}"));
    report(format!("the fill peaked at {} MiB", fill_peak_bytes >> 20));
    report(format!("PUT {}, ratio {:.2}", rates.put, rates.put_ratio));
    report(format!("GET {}, ratio {:.2}", rates.get, rates.get_ratio));
    report(format!("listing page {:.1} ms", rates.list_ms));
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
        fill_per_s,
        fill_peak_bytes,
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
        ..rates
    })
}

/// Adds `timed_puts` objects, and returns a row that has only the figures of requests.
async fn time_requests(
    peers: &Peers<'_>,
    plan: &Plan<'_>,
    load: &mut Load<'_>,
    stored: &mut Population,
    timed_puts: usize,
) -> anyhow::Result<Row> {
    let dir = plan.reference_dir();
    let mut net = Testnet::up(&dir, &plan.options).await?;
    let target = create_bucket(&mut net).await?;
    let small = Peers { net: &mut net, dir: &dir, http: Http::new()?, target: &target };
    let mut reference = Reference::filled(small, plan.first_size()? - timed_puts).await?;

    peers.settle(*stored).await?;
    let put = reference.compare_puts(load, stored.objects..stored.objects + timed_puts).await?;
    stored.add_uploads(timed_puts);
    peers.settle(*stored).await?;

    let duration = Duration::from_secs(plan.args.growth_seconds.into());
    let read_objects = stored.objects.min(plan.args.growth_uploads.try_into()?);
    reference.compare_gets(load, read_objects, duration).await?;
    let before = peers.cache_lookups().await?;
    let get = reference.compare_gets(load, read_objects, duration).await?;
    let after = peers.cache_lookups().await?;
    let (hits, misses) = (after.0 - before.0, after.1 - before.1);
    load.failed_requests += reference.failed_requests();
    net.down()?;
    Ok(Row {
        read_objects,
        put: put.rate,
        get: get.rate,
        put_ratio: put.ratio,
        get_ratio: get.ratio,
        cache_hit_ratio: hits as f64 / (hits + misses).max(1) as f64,
        list_ms: load.list_ms().await?,
        ..Row::default()
    })
}
