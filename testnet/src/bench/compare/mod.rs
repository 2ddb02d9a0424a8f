//! `testnet bench compare`: Shoal, SeaweedFS, Garage and MinIO under the same S3 load.
//!
//! In each round, every system starts empty, runs all cells and is deleted before the next one starts, so that no
//! system pays for another's background work. `docs/internals/benchmarks.md` describes the method.

mod cluster;
mod load;
mod markdown;
mod plan;
mod results;
mod systems;

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};

use super::interrupt::Interrupts;
use super::raw;
use super::report::{median, progress};
use super::s3::Payloads;
use crate::process;
pub(super) use cluster::Cluster;
use load::Load;
pub(super) use plan::CompareArgs;
use plan::System;
pub(super) use results::Comparison;
use results::{Deployment, Memory, RawRates, Row};
use systems::Installed;
pub(super) use systems::{SeaweedHost, retry, start_seaweedfs};

/// Bytes over which each raw rate is measured, once per round.
const RAW_BYTES: u64 = 256 << 20;

/// Runs the comparison. A system's failure is recorded in the result and does not stop the others.
pub(super) async fn run(
    scratch: &Path,
    args: &CompareArgs,
    rounds: u32,
) -> anyhow::Result<Comparison> {
    if let Some(dir) = &args.out {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    }
    let mut comparison = Comparison {
        cores: std::thread::available_parallelism()?.get(),
        rounds,
        seconds_per_cell: args.seconds.as_secs_f64(),
        sync_ms: args.sync_ms,
        rows: args.cells().into_iter().map(Row::new).collect(),
        ..Comparison::default()
    };
    let mut installed = find_systems(args, &mut comparison)?;
    let mut interrupts = Interrupts::new()?;
    let payloads = Payloads::new();
    let (mut raws, mut md5_rates) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        raws.push(raw::measure(scratch, RAW_BYTES).await?);
        md5_rates.push(raw::md5(RAW_BYTES));
        for one in &installed {
            let label = format!("round {round}, {}", one.system.name());
            // Startup is not cancelled, because that could leave processes that nothing owns yet.
            let started = one.start(scratch, args).await;
            let measured = async {
                measure(one.system, &started?, &payloads, args, &label, &mut comparison).await
            };
            if let Err(error) = interrupts.guard(Box::pin(measured)).await? {
                progress(&format!("{label}: failed"));
                comparison.failures.push(format!("{label}: {error:#}"));
            }
        }
        installed.rotate_left(1);
    }
    let disk_reads: Option<Vec<f64>> = raws.iter().map(|raw| raw.disk_read).collect();
    comparison.raw = RawRates {
        disk_mb_per_s: median(raws.iter().map(|raw| raw.disk)) / 1e6,
        disk_read_mb_per_s: disk_reads.map(|rates| median(rates) / 1e6),
        loopback_mb_per_s: median(raws.iter().map(|raw| raw.loopback)) / 1e6,
        sha256_mb_per_s: median(raws.iter().map(|raw| raw.sha256)) / 1e6,
        md5_mb_per_s: median(md5_rates) / 1e6,
    };
    if let Some(dir) = &args.out {
        save(&comparison, dir).with_context(|| format!("cannot write to {}", dir.display()))?;
    }
    Ok(comparison)
}

/// Returns the selected systems that are installed, and records the others as skipped.
fn find_systems(args: &CompareArgs, comparison: &mut Comparison) -> anyhow::Result<Vec<Installed>> {
    let mut installed = Vec::new();
    for system in args.systems() {
        let Some(found) = Installed::find(system)? else {
            comparison.skipped.push(system);
            continue;
        };
        let mut settings = system.settings().to_owned();
        if system == System::Shoal && !args.flags.is_empty() {
            settings = format!("{settings}. Flags: `{}`", args.flags.join(" "));
        }
        let version = found.version()?;
        let deployment = Deployment { version, settings, peak_memory: Memory::default() };
        comparison.systems.insert(system, deployment);
        installed.push(found);
    }
    ensure!(!installed.is_empty(), "none of the selected systems is on PATH");
    Ok(installed)
}

/// Runs all cells against one cluster.
async fn measure(
    system: System,
    cluster: &Cluster,
    payloads: &Payloads,
    args: &CompareArgs,
    label: &str,
    comparison: &mut Comparison,
) -> anyhow::Result<()> {
    let mut load = Load::new(cluster, payloads).await?;
    for row in &mut comparison.rows {
        let cell = row.cell;
        let sample = load.measure(cell, args.seconds).await.with_context(|| cell.to_string())?;
        let (unit, factor) = cell.unit();
        let rate = markdown::rounded(sample.metrics.ops_per_s * factor);
        progress(&format!("{label}, {cell}: {rate} {unit}"));
        if let Some(error) = &sample.first_error {
            let failure = format!("{label}, {cell}: {} requests, such as {error}", sample.failed);
            comparison.failures.push(failure);
        }
        row.record(system, sample);
    }
    let peaks = cluster.servers.iter().map(|server| {
        let bytes = process::peak_bytes(server.pid)?;
        Some((server.name.clone(), bytes as f64 / f64::from(1 << 20)))
    });
    let peaks = peaks.collect::<Option<_>>().context("cannot read a server's peak memory")?;
    if let Some(deployment) = comparison.systems.get_mut(&system) {
        deployment.peak_memory.record(peaks);
    }
    Ok(())
}

fn save(comparison: &Comparison, dir: &Path) -> anyhow::Result<()> {
    fs::write(dir.join("compare.md"), comparison.to_string())?;
    fs::write(dir.join("compare.json"), serde_json::to_vec_pretty(comparison)?)?;
    Ok(())
}
