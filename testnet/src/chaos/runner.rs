//! Runs scenarios in sequence and prints their results.
#![expect(clippy::print_stdout, reason = "prints the command's output")]

use std::panic::AssertUnwindSafe;

use anyhow::{anyhow, bail};
use futures::FutureExt;
use tokio::signal::unix::{SignalKind, signal};

use super::context::Ctx;
use super::scenarios::{SCENARIOS, Scenario};
use super::wait::Stopwatch;

/// Shard K of N: every N-th scenario, starting with the K-th.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    first: usize,
    every: usize,
}

impl std::str::FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers =
            text.split_once('/').and_then(|(k, n)| Some((k.parse().ok()?, n.parse().ok()?)));
        match numbers {
            Some((k, every)) if (1..=every).contains(&k) => Ok(Self { first: k - 1, every }),
            Some(_) | None => Err("expected K/N, with K from 1 to N".to_owned()),
        }
    }
}

/// Prints the name and description of every scenario.
pub fn list() {
    for scenario in SCENARIOS {
        println!("{:<9} {}", scenario.name, scenario.shows);
    }
}

/// Runs a share of the named scenarios, or of all if `only` is empty, and prints each result.
/// Returns whether all passed; a skipped scenario did not. `operations` is the length of the client
/// histories. An interrupt stops the current scenario's network and ends the run.
pub async fn run(only: &[String], share: Share, operations: u64) -> anyhow::Result<bool> {
    run_with(only, share, operations, false).await
}

/// Like [`run`]. With `allow_skips`, scenarios that this system cannot run do not fail the run.
pub async fn run_with(
    only: &[String],
    share: Share,
    operations: u64,
    allow_skips: bool,
) -> anyhow::Result<bool> {
    if let Some(name) = only.iter().find(|name| !SCENARIOS.iter().any(|one| one.name == **name)) {
        let names: Vec<&str> = SCENARIOS.iter().map(|one| one.name).collect();
        bail!("unknown scenario {name} (available: {})", names.join(", "));
    }
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (mut passed, mut failed, mut skipped) = (0_usize, 0_usize, 0_usize);
    let chosen =
        |scenario: &&Scenario| only.is_empty() || only.iter().any(|name| name == scenario.name);
    for scenario in SCENARIOS.iter().filter(chosen).skip(share.first).step_by(share.every) {
        let watch = Stopwatch::start();
        let ctx = Ctx::new(operations)?;
        let outcome = tokio::select! {
            biased; // signals take priority
            _ = interrupt.recv() => bail!("interrupted"),
            _ = terminate.recv() => bail!("interrupted"),
            outcome = perform(scenario, &ctx) => outcome,
        };
        let seconds = watch.elapsed().as_secs_f64();
        for note in ctx.record().notes {
            println!("   {}: {note}", scenario.name);
        }
        let skips = ctx.record().skips;
        match outcome {
            Ok(()) if !skips.is_empty() => {
                skipped += 1;
                println!("SKIPPED {}: {} ({seconds:.1} s)", scenario.name, skips.join("; "));
            }
            Ok(()) => {
                passed += 1;
                println!("ok {} ({seconds:.1} s)", scenario.name);
            }
            Err(error) => {
                failed += 1;
                for tail in ctx.record().log_tails {
                    println!("{tail}");
                }
                println!("FAILED {}: {error:#} ({seconds:.1} s)", scenario.name);
            }
        }
    }
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    let has_forbidden_skips = skipped > 0 && !allow_skips;
    if has_forbidden_skips {
        println!("Skipped scenarios fail the run. Pass --allow-skips to accept them.");
    }
    Ok(failed == 0 && !has_forbidden_skips)
}

/// Runs one scenario. It fails if it panics or leaves a network running.
async fn perform(scenario: &Scenario, ctx: &Ctx) -> anyhow::Result<()> {
    let outcome = AssertUnwindSafe((scenario.run)(ctx)).catch_unwind().await;
    outcome.unwrap_or_else(|_| Err(anyhow!("the scenario panicked")))?;
    match ctx.record().leftovers.first() {
        Some(leftover) => bail!("cannot shut down the network: {leftover}"),
        None => Ok(()),
    }
}
