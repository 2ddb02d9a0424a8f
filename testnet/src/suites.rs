//! The subcommands that the `fault-tests` and `benchmarks` features add.

use clap::{Args, Subcommand};
#[cfg(feature = "benchmarks")]
use shoal_testnet::bench::{self, BenchArgs};
use shoal_testnet::chaos;
use shoal_testnet::harness::cables;
use shoal_testnet::sim::{self, SimArgs};
use tokio::runtime::Runtime;

#[derive(Debug, Subcommand)]
pub(super) enum Suite {
    /// Run the daemon code on a simulated clock, network and disk.
    Sim(SimArgs),
    /// Test real processes with faults and invalid input; exits with 1 on failure.
    Chaos(Chaos),
    /// Run benchmarks.
    #[cfg(feature = "benchmarks")]
    Bench(Box<BenchArgs>),
}

#[derive(Debug, Args)]
pub(super) struct Chaos {
    /// Run only this scenario (repeatable).
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Number of client operations in the linearizability checks.
    #[arg(long, value_name = "N", env = "SHOAL_OPERATIONS", default_value_t = 3_000)]
    operations: u64,
    /// Run shard K of N: every N-th scenario, starting with the K-th.
    #[arg(long, value_name = "K/N", default_value = "1/1")]
    share: chaos::Share,
    /// Succeed even if this system cannot run some scenarios, or parts of them.
    #[arg(long, env = "SHOAL_ALLOW_SKIPS")]
    allow_skips: bool,
    /// List the scenarios without running them.
    #[arg(long)]
    list: bool,
}

impl Suite {
    /// Runs the subcommand and returns whether its checks passed.
    pub(super) fn run(self, runtime: &Runtime) -> anyhow::Result<bool> {
        match self {
            Self::Sim(args) => Ok(sim::main(&args, &mut std::io::stdout().lock())?),
            Self::Chaos(args) if args.list => {
                chaos::list();
                Ok(true)
            }
            Self::Chaos(args) => {
                cables::enter()?;
                runtime.block_on(chaos::run_with(
                    &args.only,
                    args.share,
                    args.operations,
                    args.allow_skips,
                ))
            }
            #[cfg(feature = "benchmarks")]
            Self::Bench(args) => {
                if args.needs_cables() {
                    cables::enter()?;
                }
                runtime.block_on(bench::main(&args, &mut std::io::stdout()))
            }
        }
    }
}
