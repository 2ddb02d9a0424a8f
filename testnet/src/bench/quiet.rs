//! Waits for replication, compactions and merges, which would distort the next measurement.

use std::time::Duration;

use anyhow::Context;

use super::report::progress;
use crate::chaos::wait::{Stopwatch, pause};
use crate::harness::Testnet;
use crate::process;

/// The peers count as quiet once they use less than this share of a core on average.
const QUIET_CORES: f64 = 0.1;

/// Returns once the peers are quiet, or with a warning after `timeout`.
pub(super) async fn until_quiet(net: &Testnet, timeout: Duration) -> anyhow::Result<()> {
    let nodes = || net.state().clusters.iter().flat_map(|cluster| &cluster.nodes);
    let cpu_s = || -> anyhow::Result<f64> {
        nodes().map(|node| process::cpu_s(node.pid).context("a daemon has exited")).sum()
    };
    let watch = Stopwatch::start();
    while watch.elapsed() < timeout {
        let before = cpu_s()?;
        pause(Duration::from_secs(1)).await;
        if cpu_s()? - before < QUIET_CORES * nodes().count() as f64 {
            return Ok(());
        }
    }
    progress("the peers are still busy, which affects the next figures");
    Ok(())
}
