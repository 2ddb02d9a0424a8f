//! Runs the simulator alone, with the arguments of `testnet sim`.

use std::process::ExitCode;

use clap::Parser;

/// Run Shoal's daemon code on a simulated clock, network and disk.
#[derive(Debug, Parser)]
#[command(name = "shoal-sim")]
struct Args {
    #[command(flatten)]
    sim: testnet_sim::SimArgs,
}

fn main() -> anyhow::Result<ExitCode> {
    let has_passed = testnet_sim::main(&Args::parse().sim, &mut std::io::stdout().lock())?;
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
