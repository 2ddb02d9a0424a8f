//! A running deployment of one system. Dropping it kills its processes and deletes its data.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use tempfile::TempDir;

use crate::bench::s3::{self, Credentials};
use crate::chaos::real_disks::measured::MeasuredDisks;
use crate::harness::cables::Cable;
use crate::harness::{Testnet, UpOptions, log_tail};
use crate::process;

/// Storage nodes, and also copies of each object.
pub(super) const NODES: u8 = 3;

/// The variables through which `testnet/tools/without-sha` applies to every system.
const SHA_MASK: [&str; 3] = ["LD_PRELOAD", "OPENSSL_ia32cap", "GODEBUG"];

#[derive(Debug)]
pub(super) struct Server {
    pub(super) name: String,
    pub(super) pid: u32,
    log: PathBuf,
}

#[derive(Debug)]
pub(in crate::bench) struct Cluster {
    /// `HOST:PORT` of each S3 listener.
    pub(in crate::bench) endpoints: Vec<String>,
    pub(in crate::bench) credentials: Credentials,
    pub(super) servers: Vec<Server>,
    children: Vec<Child>,
    shoal: Option<Testnet>,
    /// One for each node. Without them, the nodes share the disk of `dir`.
    disks: Option<MeasuredDisks>,
    dir: TempDir,
}

impl Cluster {
    /// Returns a cluster with no processes and random credentials, in a new directory under `parent`.
    pub(in crate::bench) fn new(parent: &Path) -> anyhow::Result<Self> {
        // The format that Garage requires; the others accept any.
        let access_key = format!("GK{}", random_hex(12)?);
        Ok(Self {
            endpoints: Vec::new(),
            credentials: Credentials { access_key, secret_key: random_hex(32)? },
            servers: Vec::new(),
            children: Vec::new(),
            shoal: None,
            disks: None,
            dir: tempfile::tempdir_in(parent.canonicalize()?)?,
        })
    }

    pub(in crate::bench) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Gives each node a disk whose syncs take `sync_time`. Call it before any server starts.
    pub(super) async fn add_slow_disks(&mut self, sync_time: Duration) -> anyhow::Result<()> {
        let disks = MeasuredDisks::new(self.dir(), NODES)?;
        self.disks.insert(disks).slow_down_syncs(sync_time).await
    }

    /// Creates the directory `name` in the cluster's directory, as a link to the node's disk if it has one.
    pub(super) fn create_dir(&self, node: usize, name: &str) -> anyhow::Result<PathBuf> {
        let path = self.dir().join(name);
        if let Some(disk) = self.disks.iter().flat_map(MeasuredDisks::paths).nth(node) {
            fs::create_dir_all(disk.join(name))?;
            symlink(disk.join(name), &path)?;
        } else {
            fs::create_dir(&path)?;
        }
        Ok(path)
    }

    /// Returns a path on each file system that the servers write to.
    pub(super) fn file_systems(&self) -> Vec<&Path> {
        self.disks.iter().flat_map(MeasuredDisks::paths).chain([self.dir()]).collect()
    }

    pub(super) async fn start_shoal(&mut self, flags: &[String]) -> anyhow::Result<()> {
        fs::create_dir(self.dir().join("net"))?;
        for node in 0..usize::from(NODES) {
            self.create_dir(node, &format!("net/a{node}"))?;
        }
        let options =
            UpOptions { flags: flags.to_vec(), ..UpOptions::peers(NODES.into()).replicas(NODES) };
        let net = Testnet::up(&self.dir().join("net"), &options).await?;
        self.adopt_shoal(net).await
    }

    /// Takes ownership of running daemons, and creates their S3 key.
    pub(in crate::bench) async fn adopt_shoal(&mut self, net: Testnet) -> anyhow::Result<()> {
        (self.credentials, self.endpoints) = s3::enable(self.adopt(net)).await?;
        Ok(())
    }

    /// Takes ownership of running daemons.
    pub(in crate::bench) fn adopt(&mut self, net: Testnet) -> &mut Testnet {
        for node in net.state().clusters.iter().flat_map(|cluster| &cluster.nodes) {
            let name = node.name.clone();
            self.servers.push(Server { name, pid: node.pid, log: node.log.clone() });
        }
        self.shoal.insert(net)
    }

    /// Returns a command that runs in the cluster's directory, without the user's environment or home directory.
    pub(super) fn command(&self, program: &Path) -> Command {
        self.command_on(None, program)
    }

    /// Like [`Self::command`], in the network namespace of `cable` if there is one.
    pub(in crate::bench) fn command_on(&self, cable: Option<Cable>, program: &Path) -> Command {
        let mut command =
            cable.map_or_else(|| Command::new(program), |cable| cable.command(program));
        command.current_dir(self.dir()).stdin(Stdio::null()).env_clear();
        command.env("HOME", self.dir()).env("TMPDIR", self.dir());
        command.envs(std::env::vars_os().filter(|(name, _)| SHA_MASK.iter().any(|it| name == it)));
        command
    }

    /// Starts a server process without waiting until it is ready.
    pub(in crate::bench) fn spawn(
        &mut self,
        name: &str,
        command: &mut Command,
    ) -> anyhow::Result<()> {
        let log = self.dir().join(format!("{name}.log"));
        let file = File::create(&log)?;
        let child = command.stdout(file.try_clone()?).stderr(file).spawn();
        let child = child.with_context(|| format!("cannot start {name}"))?;
        self.servers.push(Server { name: name.to_owned(), pid: child.id(), log });
        self.children.push(child);
        Ok(())
    }

    /// Fails, with the end of its log, if a server has exited.
    pub(in crate::bench) fn check_running(&self) -> anyhow::Result<()> {
        for Server { name, pid, log } in &self.servers {
            ensure!(!process::has_ended(*pid), "{name} exited; its log ends:\n{}", log_tail(log));
        }
        Ok(())
    }

    /// Returns the CPU time that all servers have used so far, in seconds.
    pub(in crate::bench) fn cpu_s(&self) -> f64 {
        self.pids().filter_map(process::cpu_s).sum()
    }

    pub(in crate::bench) fn pids(&self) -> impl Iterator<Item = u32> {
        self.servers.iter().map(|server| server.pid)
    }
}

impl Drop for Cluster {
    // The data is about to be deleted, so a graceful shutdown would only take time.
    fn drop(&mut self) {
        for child in &mut self.children {
            drop(child.kill());
            drop(child.wait());
        }
        if let Some(net) = self.shoal.take() {
            for server in &self.servers {
                drop(net.kill(&server.name));
            }
            drop(net.down());
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "secrets of real servers must not be predictable")]
pub(super) fn random_hex(length: usize) -> anyhow::Result<String> {
    let mut bytes = vec![0_u8; length];
    rustix::rand::getrandom(&mut bytes[..], rustix::rand::GetRandomFlags::empty())?;
    Ok(hex::encode(&bytes))
}
