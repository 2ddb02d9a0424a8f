//! Commands and flags of `testnet`.
#![expect(clippy::print_stdout, reason = "prints the command's output")]

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Args as ClapArgs, Parser, Subcommand};
use protocol_api::doctor::text::shell_word;
use shoal_testnet::harness::{Line, Testnet, UpOptions};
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
    /// Start daemons in the background, wait until they are ready, and create S3 keys.
    Up(Up),
    /// Kill a node (SIGKILL).
    Kill(NodeArgs),
    /// Pause a node (SIGSTOP).
    Pause(NodeArgs),
    /// Resume a paused node (SIGCONT).
    Resume(NodeArgs),
    /// Restart a node, stopping it gracefully first if it is running.
    Restart(NodeArgs),
    /// Kill a node and destroy its data.
    Wipe(NodeArgs),
    /// Add one node to a cluster.
    Add(Add),
    /// Show each node and how many live peers it sees.
    Status(DirArgs),
    /// Stop all daemons and remove the files that `up` created.
    Down(DirArgs),
    /// Run the link emulator in a namespace that the end-to-end tests created.
    #[command(hide = true)]
    Emulate {
        /// Round trip between any two hosts.
        #[arg(long)]
        round_trip_ms: u64,
        #[command(flatten)]
        line: Line,
    },
    #[cfg(feature = "fault-tests")]
    #[command(flatten)]
    Suite(crate::suites::Suite),
}

#[derive(Debug, ClapArgs)]
struct DirArgs {
    /// Directory that holds the network's state and data.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
}

#[derive(Debug, ClapArgs)]
struct NodeArgs {
    #[command(flatten)]
    network: DirArgs,
    /// Node name, such as a0.
    node: String,
}

#[derive(Debug, ClapArgs)]
struct Up {
    #[command(flatten)]
    network: DirArgs,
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
    /// Start the clusters without each other's addresses, so that an invitation can link them.
    #[arg(long)]
    unlinked: bool,
    /// Leave the audience to each cluster's first publication, instead of choosing everyone.
    #[arg(long)]
    no_audience: bool,
    /// Serve HTTPS with a throwaway CA, whose path is `ca_cert` in testnet.json.
    #[arg(long)]
    tls: bool,
    /// Also start Prometheus from PATH, and Grafana if it is installed.
    #[arg(long)]
    observe: bool,
    /// Extra flags for every daemon, after `--`.
    #[arg(last = true)]
    flags: Vec<String>,
}

#[derive(Debug, ClapArgs)]
struct Add {
    #[command(flatten)]
    network: DirArgs,
    /// Cluster to join (default: the first).
    #[arg(long)]
    cluster: Option<String>,
    /// Extra flags for the daemon, after `--`.
    #[arg(last = true)]
    flags: Vec<String>,
}

impl Args {
    /// Runs the command and returns the process exit code.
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
                    uses_tls: up.tls,
                    is_unlinked: up.unlinked,
                    has_no_audience: up.no_audience,
                };
                let mut net = runtime.block_on(Testnet::up(&up.network.dir, &options))?;
                let prepared = runtime.block_on(async {
                    net.create_s3_keys().await?;
                    if up.observe { observe(&net).await } else { Ok(()) }
                });
                if let Err(error) = prepared {
                    net.down().with_context(|| format!("cannot clean up after: {error:#}"))?;
                    return Err(error);
                }
                runtime.block_on(status(&net));
                print_client_settings(&net);
            }
            Command::Kill(args) => Testnet::load(&args.network.dir)?.kill(&args.node)?,
            Command::Pause(args) => Testnet::load(&args.network.dir)?.pause(&args.node)?,
            Command::Resume(args) => Testnet::load(&args.network.dir)?.resume(&args.node)?,
            Command::Wipe(args) => Testnet::load(&args.network.dir)?.wipe(&args.node)?,
            Command::Restart(args) => {
                let mut net = Testnet::load(&args.network.dir)?;
                runtime.block_on(net.restart(&args.node))?;
            }
            Command::Add(add) => {
                let mut net = Testnet::load(&add.network.dir)?;
                let name = runtime.block_on(net.add(add.cluster.as_deref(), &add.flags))?;
                println!("{name}");
            }
            Command::Status(network) => runtime.block_on(status(&Testnet::load(&network.dir)?)),
            Command::Down(network) => Testnet::load(&network.dir)?.down()?,
            Command::Emulate { round_trip_ms, line } => {
                line.emulate(Duration::from_millis(round_trip_ms))?;
            }
            #[cfg(feature = "fault-tests")]
            Command::Suite(suite) => {
                if !suite.run(runtime)? {
                    return Ok(ExitCode::FAILURE);
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn observe(net: &Testnet) -> anyhow::Result<()> {
    let prometheus_url = net.start_prometheus().await?;
    if net.start_grafana(&prometheus_url).await?.is_none() {
        println!("Grafana is not installed, so only Prometheus was started");
    }
    Ok(())
}

/// Prints the shell commands that point `shoal` at each cluster, as its administrator.
fn print_client_settings(net: &Testnet) {
    for cluster in &net.state().clusters {
        let Some((node, token)) = cluster.nodes.first().zip(cluster.admin_token.as_ref()) else {
            continue;
        };
        println!("\nTo use cluster {} with `shoal`:", cluster.name);
        println!("  export SHOAL_ENDPOINT={} SHOAL_TOKEN={token}", node.http);
        if let Some(path) = net.ca_cert() {
            println!("  export SHOAL_CA_CERT={}", shell_word(&path.to_string_lossy()));
        }
    }
}

async fn status(net: &Testnet) {
    for (service, url) in net.monitoring_urls() {
        println!("{service}: {url}");
    }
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
