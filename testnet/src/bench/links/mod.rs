//! `testnet bench links`: how much of a limited link uploads and downloads use, and what each peer sends.
//!
//! Every peer and the client has its own network namespace and one link, shaped in both directions. The client uses a
//! single gateway. Speeds are shares of what plain TCP carries over such links in the same run.

pub(super) mod between;
mod clients;
mod copies;
mod deployment;
mod plan;
mod results;
mod sharing;
mod tcp;
mod throttle;

use std::time::Duration;

use std::path::Path;

use anyhow::{Context, ensure};

use super::interrupt::Interrupts;
use super::report::progress;
use crate::harness::cables::ShapedNetwork;
use crate::harness::{WanLink, find_on_path};
use deployment::{Deployment, LATENCY_SIZES};
pub(super) use plan::LinksArgs;
use plan::{DISTANT, Layout, Part, SITES_PEERS, SLOWDOWN, Setup, Storage};
pub(super) use results::Links;
use results::TransferRow;

/// Several times what the clients keep in flight, so that buffers cannot hide a slow link.
pub(super) const SIZE_DEFAULT: u64 = 192 << 20;

const SEAWEEDFS_SKIPPED: &str = "SeaweedFS was skipped, because `weed` is not on PATH.";

/// Transfers at least `size` bytes per row. A cluster's failure is recorded and does not stop the others.
pub(super) async fn run(
    scratch: &Path,
    args: &LinksArgs,
    size: u64,
    flags: &[String],
) -> anyhow::Result<Links> {
    let size = usize::try_from(size)?;
    let mut setups = args.setups();
    let mut notes = Vec::new();
    if setups.iter().any(|setup| setup.storage == Storage::Seaweedfs)
        && find_on_path("weed").is_none()
    {
        setups.retain(|setup| setup.storage != Storage::Seaweedfs);
        progress(SEAWEEDFS_SKIPPED);
        notes.push(SEAWEEDFS_SKIPPED.to_owned());
    }
    ensure!(
        !setups.is_empty(),
        "nothing to measure; SeaweedFS needs `weed` and an S3 client, and 2+1 needs the equal layout"
    );

    // The client's and the gateway's links are the same in both layouts, so one baseline serves all clusters.
    let has_sites = setups.iter().any(|setup| setup.layout == Layout::Sites);
    let layout = if has_sites { Layout::Sites } else { Layout::Equal };
    let tcp_mb_per_s = tcp::measure(&create_network(args, layout, SITES_PEERS)?, layout)?;
    let mut links = Links {
        link_mbit_per_s: args.links_mbit,
        slow_link_rtt_ms: args.links_rtt_ms,
        wait_for_zones: args.links_wait_for_zones,
        gateway_cpu_percent: args.links_gateway_cpu,
        runs: args.links_runs,
        tcp_mb_per_s,
        transfers: Vec::new(),
        latencies: Vec::new(),
        notes,
        failures: Vec::new(),
    };
    progress(&links.baseline());

    let mut interrupts = Interrupts::new()?;
    for setup in setups {
        let network = create_network(args, setup.layout, setup.peers)?;
        // Startup is not cancelled, because that could leave processes that nothing owns yet.
        let started = Box::pin(Deployment::start(args, setup, &network, scratch, flags)).await;
        let measured = async { measure(&mut started?, args, setup, size, &mut links).await };
        let outcome = interrupts.guard(Box::pin(measured)).await?;
        if let Err(error) = outcome {
            let failure = format!("{setup}: {error:#}");
            progress(&format!("FAILED: {failure}"));
            links.failures.push(failure);
        }
    }
    Ok(links)
}

fn create_network(args: &LinksArgs, layout: Layout, peers: u8) -> anyhow::Result<ShapedNetwork> {
    let bits_per_second = args.links_mbit * 1_000_000;
    let mut network = ShapedNetwork::new(peers, bits_per_second)?;
    if layout == Layout::Sites {
        let round_trip = Duration::from_millis(args.links_rtt_ms);
        let link = WanLink { round_trip, bits_per_second: bits_per_second / SLOWDOWN };
        network.make_distant(DISTANT, link)?;
    }
    Ok(network)
}

/// Runs the selected rows against one cluster.
async fn measure(
    deployment: &mut Deployment<'_>,
    args: &LinksArgs,
    setup: Setup,
    size: usize,
    links: &mut Links,
) -> anyhow::Result<()> {
    deployment.prepare().await?;
    let _throttle = deployment.throttle_gateway();
    if args.wants(Part::Latency) {
        for bytes in LATENCY_SIZES {
            let row = deployment.latency(bytes).await?;
            progress(&row.to_string());
            links.latencies.push(row);
        }
    }
    for client in args.clients(setup) {
        for &file_mib in &args.links_file_mib {
            let mut runs = Vec::new();
            for _ in 0..args.links_runs {
                let row = deployment.transfer(client, file_mib, size, links.tcp_mb_per_s).await;
                let row = row.with_context(|| format!("{}, {file_mib} MiB", client.name()))?;
                progress(&row.to_string());
                runs.push(row);
            }
            links.transfers.extend(runs.into_iter().reduce(TransferRow::slower));
        }
    }
    Ok(())
}
