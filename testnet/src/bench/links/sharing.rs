//! Runs Shoal, Kubo or libtorrent with one independent peer on each host of a closed network.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use serde::Serialize;
use serde_json::{Value, json};

use crate::bench::compare::Cluster;
use crate::chaos::wait::{Stopwatch, eventually};
use crate::harness::cables::ShapedNetwork;
use crate::harness::{Testnet, UpOptions, find_on_path, program, tokens};

/// The interpreter for which distributions package libtorrent.
const PYTHON: &str = "/usr/bin/python3";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum System {
    Shoal,
    /// Needs `ipfs` on PATH.
    Kubo,
    /// Needs the python3-libtorrent package.
    Libtorrent,
}

impl System {
    /// Returns the system's program, if it is installed.
    pub(super) fn program(self) -> Option<PathBuf> {
        let path = match self {
            Self::Shoal => program("shoal").ok()?,
            Self::Kubo => find_on_path("ipfs")?,
            Self::Libtorrent => {
                let import =
                    Command::new(PYTHON).args(["-c", "import libtorrent"]).output().ok()?;
                import.status.success().then(|| PYTHON.into())?
            }
        };
        std::path::absolute(path).ok()
    }
}

/// The first `sources` hosts publish, and the others read.
pub(super) struct Peers<'a> {
    system: System,
    program: PathBuf,
    network: &'a ShapedNetwork,
    sources: usize,
    processes: Cluster,
    urls: Vec<String>,
}

impl<'a> Peers<'a> {
    pub(super) async fn start(
        system: System,
        network: &'a ShapedNetwork,
        sources: usize,
        parent: &Path,
    ) -> anyhow::Result<Self> {
        let program = system.program().context("the program is not installed")?;
        let processes = Cluster::new(parent)?;
        let mut peers = Self { system, program, network, sources, processes, urls: Vec::new() };
        match system {
            System::Shoal => {
                let clusters = network.hosts.len();
                let options = UpOptions { clusters, ..UpOptions::peers(1).replicas(1) };
                let net = Testnet::up_on(&peers.dir().join("net"), &options, network).await?;
                peers.urls = net.nodes().map(|node| node.http.clone()).collect();
                peers.processes.adopt(net);
            }
            System::Kubo => peers.start_kubo().await?,
            System::Libtorrent => {
                fs::write(peers.dir().join("peer.py"), include_str!("torrent.py"))?
            }
        }
        Ok(peers)
    }

    pub(super) fn dir(&self) -> &Path {
        self.processes.dir()
    }

    fn address(&self, host: usize) -> String {
        self.network.hosts[host].peer_address()
    }

    fn command(&self, host: usize, arguments: &str) -> Command {
        let mut command = self.processes.command_on(Some(self.network.hosts[host]), &self.program);
        match self.system {
            System::Shoal => command
                .env("SHOAL_ENDPOINT", &self.urls[host])
                .envs(tokens::of(&self.urls[host]).map(|token| ("SHOAL_TOKEN", token))),
            System::Kubo => command
                .env("IPFS_PATH", self.dir().join(format!("ipfs{host}")))
                .env("IPFS_TELEMETRY", "off"),
            System::Libtorrent => command.arg("peer.py"),
        };
        command.args(arguments.split(' '));
        command
    }

    /// Runs the system's program on a host, and returns its output.
    pub(super) async fn run(&self, host: usize, arguments: &str) -> anyhow::Result<String> {
        let mut command = tokio::process::Command::from(self.command(host, arguments));
        let output = command.kill_on_drop(true).output().await?;
        ensure!(
            output.status.success(),
            "{arguments}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    fn spawn(&mut self, host: usize, arguments: &str) -> anyhow::Result<()> {
        let mut command = self.command(host, arguments);
        self.processes.spawn(&format!("peer{host}"), &mut command)
    }

    async fn start_kubo(&mut self) -> anyhow::Result<()> {
        let mut contacts = Vec::new();
        for host in 0..self.network.hosts.len() {
            self.run(host, "init --profile test,autoconf-off").await?;
            let path = self.dir().join(format!("ipfs{host}/config"));
            let mut config: Value = serde_json::from_slice(&fs::read(&path)?)?;
            let address = format!("/ip4/{}/tcp/4001", self.address(host));
            config["Addresses"]["Swarm"] = json!([address]);
            config["Bootstrap"] = json!([]);
            config["Routing"]["Type"] = json!("none");
            config["Discovery"]["MDNS"]["Enabled"] = json!(false);
            config["Swarm"]["RelayClient"]["Enabled"] = json!(false);
            config["Swarm"]["RelayService"]["Enabled"] = json!(false);
            fs::write(&path, config.to_string())?;
            self.spawn(host, "daemon")?;
            eventually(async || Ok(fs::metadata(path.with_file_name("api"))?)).await?;
            if host < self.sources {
                contacts.push(format!("{address}/p2p/{}", self.run(host, "id -f <id>").await?));
            } else {
                self.run(host, &format!("swarm connect {}", contacts.join(" "))).await?;
            }
        }
        Ok(())
    }

    /// Publishes files or directories on every source. Returns the names by which readers get them.
    pub(super) async fn publish(&mut self, files: &[String]) -> anyhow::Result<Vec<String>> {
        if self.system == System::Libtorrent {
            self.run(0, &format!("describe {}", files.join(" "))).await?;
            for host in 0..self.sources {
                self.spawn(host, &format!("seed {} {}", self.address(host), files.join(" ")))?;
                let log = self.dir().join(format!("peer{host}.log"));
                eventually(async || Ok(fs::read_to_string(&log)?.trim().parse::<f64>()?)).await?;
            }
            return Ok(files.to_vec());
        }
        let mut cids = Vec::new();
        for file in files {
            let mut cid = String::new();
            for host in 0..self.sources {
                cid = if self.system == System::Kubo {
                    self.run(host, &format!("add -Qr --cid-version 1 {file}")).await?
                } else {
                    self.publish_on_shoal(host, file).await?
                };
            }
            cids.push(cid);
        }
        Ok(cids)
    }

    /// Returns the CID once every reader's catalogs list this source's copy.
    async fn publish_on_shoal(&self, host: usize, file: &str) -> anyhow::Result<String> {
        let form = if self.dir().join(file).is_dir() { " --tree" } else { "" };
        let name = format!("source{host}/{file}");
        let output =
            self.run(host, &format!("upload {file} --to shoal://{name} --public{form}")).await?;
        let cid = output.split_whitespace().find(|word| word.starts_with("baf"));
        let cid = cid.context("the upload printed no CID")?;
        for reader in self.sources..self.network.hosts.len() {
            eventually(async || {
                let hits = self.run(reader, &format!("search {file}")).await?;
                hits.contains(&name).then_some(()).context("the catalog has not arrived")
            })
            .await?;
        }
        Ok(cid.to_owned())
    }

    /// Downloads the published `file`, checks the copy, and returns the seconds that it took.
    pub(super) async fn download(&self, host: usize, file: &str, id: &str) -> anyhow::Result<f64> {
        let target = format!("copies{host}");
        fs::create_dir_all(self.dir().join(&target))?;
        let sources = Vec::from_iter((0..self.sources).map(|host| self.address(host))).join(" ");
        let arguments = match self.system {
            System::Shoal => format!("download {id} -o {target}/{file}"),
            System::Kubo => format!("get {id} -o {target}/{file}"),
            System::Libtorrent => format!("get {} {id} {target} {sources}", self.address(host)),
        };
        let watch = Stopwatch::start();
        let output = self.run(host, &arguments).await?;
        let seconds = watch.elapsed().as_secs_f64();
        let mut diff = tokio::process::Command::new("diff");
        diff.current_dir(self.dir()).args(["-rq", file, &format!("{target}/{file}")]);
        ensure!(diff.output().await?.status.success(), "the copy of {file} differs");
        Ok(if self.system == System::Libtorrent { output.parse()? } else { seconds })
    }
}
