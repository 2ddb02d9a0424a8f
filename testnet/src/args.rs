//! Commands and flags of `testnet`. Never: does what a command says; the modules do.
#![expect(clippy::print_stdout, reason = "a command line prints what was asked for")]

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args as ClapArgs, Parser, Subcommand};
use shoal_testnet::bench::{self, BenchArgs};
use shoal_testnet::chaos;
use shoal_testnet::harness::{Testnet, UpOptions, cables};
use shoal_testnet::plot::{self, PlotArgs};
use shoal_testnet::sim::{self, SimArgs};
use tokio::runtime::Runtime;

/// Run local Shoal clusters, simulations, fault tests and benchmarks.
#[derive(Debug, Parser)]
#[command(name = "testnet", version)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start daemons in the background and wait until they are ready.
    Up(Up),
    /// Kill a node (SIGKILL).
    Kill(OneNode),
    /// Pause a node (SIGSTOP).
    Pause(OneNode),
    /// Resume a paused node (SIGCONT).
    Resume(OneNode),
    /// Restart a node, stopping it gracefully first if it is running.
    Restart(OneNode),
    /// Kill a node and destroy its data.
    Wipe(OneNode),
    /// Add one node to a cluster.
    Add(Add),
    /// Show each node and how many live peers it sees.
    Status(Folder),
    /// Stop all daemons and remove the files that `up` created.
    Down(Folder),
    /// Run the daemon code on a simulated clock, network and disk.
    Sim(SimArgs),
    /// Test real processes with faults and invalid input; exits with 1 on failure.
    Chaos(Chaos),
    /// Run benchmarks.
    Bench(BenchArgs),
    /// Measure and plot failover, cluster growth, repair and work stealing.
    Plot(PlotArgs),
}

#[derive(Debug, ClapArgs)]
struct Chaos {
    /// Run only this scenario (repeatable).
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Number of client operations in the linearizability checks.
    #[arg(long, value_name = "N", env = "SHOAL_OPERATIONS", default_value_t = 3_000)]
    operations: u64,
    /// Run shard K of N: every N-th scenario, starting with the K-th.
    #[arg(long, value_name = "K/N", default_value = "1/1")]
    share: chaos::Share,
    /// List the scenarios without running them.
    #[arg(long)]
    list: bool,
}

#[derive(Debug, ClapArgs)]
struct Folder {
    /// Directory that holds the network's state and data.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
}

#[derive(Debug, ClapArgs)]
struct OneNode {
    #[command(flatten)]
    folder: Folder,
    /// Node name, such as a0.
    node: String,
}

#[derive(Debug, ClapArgs)]
struct Up {
    #[command(flatten)]
    folder: Folder,
    /// Nodes per cluster; a comma-separated list gives each cluster its own size.
    #[arg(long, default_value = "5", value_delimiter = ',')]
    nodes: Vec<usize>,
    /// Number of clusters.
    #[arg(long, default_value_t = 1)]
    clusters: usize,
    /// Number of zones to spread each cluster over.
    #[arg(long, default_value_t = 1)]
    zones: u16,
    /// Replicas per block.
    #[arg(long, default_value_t = 3)]
    replicas: u8,
    /// First port to use (default: any free ports).
    #[arg(long)]
    base_port: Option<u16>,
    /// Bootstrap each node from the previous node instead of the first.
    #[arg(long)]
    chain: bool,
    /// Serve HTTPS with a throwaway CA, whose path is `ca_cert` in testnet.json.
    #[arg(long)]
    tls: bool,
    /// Extra flags for every daemon, after `--`.
    #[arg(last = true)]
    flags: Vec<String>,
}

#[derive(Debug, ClapArgs)]
struct Add {
    #[command(flatten)]
    folder: Folder,
    /// Cluster to join (default: the first).
    #[arg(long)]
    cluster: Option<String>,
    /// Extra flags for the daemon, after `--`.
    #[arg(last = true)]
    flags: Vec<String>,
}

impl Args {
    /// Runs the command and returns the status to exit with.
    ///
    /// # Errors
    /// Whatever the command says.
    pub(super) fn run(self, runtime: &Runtime) -> anyhow::Result<ExitCode> {
        match self.command {
            Command::Up(up) => {
                let options = UpOptions {
                    nodes: up.nodes,
                    clusters: up.clusters,
                    zones: up.zones,
                    replicas: up.replicas,
                    base_port: up.base_port,
                    flags: up.flags,
                    chain: up.chain,
                    cables: false,
                    lined: None,
                };
                let net = if up.tls {
                    runtime.block_on(Testnet::up_with_tls(&up.folder.dir, &options))?
                } else {
                    runtime.block_on(Testnet::up(&up.folder.dir, &options))?
                };
                runtime.block_on(status(&net));
            }
            Command::Kill(one) => Testnet::load(&one.folder.dir)?.kill(&one.node)?,
            Command::Pause(one) => Testnet::load(&one.folder.dir)?.pause(&one.node)?,
            Command::Resume(one) => Testnet::load(&one.folder.dir)?.resume(&one.node)?,
            Command::Wipe(one) => Testnet::load(&one.folder.dir)?.wipe(&one.node)?,
            Command::Restart(one) => {
                let mut net = Testnet::load(&one.folder.dir)?;
                runtime.block_on(net.restart(&one.node))?;
            }
            Command::Add(add) => {
                let mut net = Testnet::load(&add.folder.dir)?;
                let name = runtime.block_on(net.add(add.cluster.as_deref(), &add.flags))?;
                println!("{name}");
            }
            Command::Status(folder) => runtime.block_on(status(&Testnet::load(&folder.dir)?)),
            Command::Sim(args) => {
                if !sim::main(&args, &mut std::io::stdout().lock())? {
                    return Ok(ExitCode::FAILURE);
                }
            }
            Command::Bench(args) => {
                if bench::needs_cables(&args) {
                    cables::enter()?;
                }
                if !runtime.block_on(bench::main(&args, &mut std::io::stdout()))? {
                    return Ok(ExitCode::FAILURE);
                }
            }
            Command::Plot(args) => runtime.block_on(plot::main(&args, &mut std::io::stdout()))?,
            Command::Down(folder) => Testnet::load(&folder.dir)?.down()?,
            Command::Chaos(asked) if asked.list => chaos::list(),
            Command::Chaos(asked) => {
                cables::enter()?;
                if !runtime.block_on(chaos::run(&asked.only, asked.share, asked.operations))? {
                    return Ok(ExitCode::FAILURE);
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn status(net: &Testnet) {
    if let Some(path) = net.ca_cert() {
        println!("CA certificate: {}", path.display());
    }
    for cluster in &net.state().clusters {
        println!("cluster {} ({})", cluster.name, cluster.id);
        for node in &cluster.nodes {
            let seen = match net.cluster_at(node).await {
                Ok(seen) => {
                    let alive = seen.peers.iter().filter(|peer| peer.state == "alive").count();
                    format!("sees {alive} of {} alive", seen.peers.len())
                }
                Err(_) if net.is_running(node) => "not responding".to_owned(),
                Err(_) => "not running".to_owned(),
            };
            println!("  {:<5} pid {:<8} {}  {seen}", node.name, node.pid, node.http);
        }
    }
}
