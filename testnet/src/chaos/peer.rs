//! A daemon that a scenario starts and stops step by step, and whose exit status it can see.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, ensure};
use protocol_api::{Cluster, CreateInvite, Invited};
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;
use tokio::process::{Child, Command};

use super::outcome::call;
use super::real_disks::disk::Disk;
use super::wait::{TIMEOUT, eventually, within};
use crate::harness::{free_ports, log_tail, program, tokens};
use crate::http::Http;

/// One peer across its restarts. Dropping it kills its process.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) data_dir: PathBuf,
    /// The library to preload from the next start.
    pub(super) preload: Option<PathBuf>,
    /// The `shoald` to start.
    pub(super) program: PathBuf,
    pub(super) name: String,
    environment: &'static [(&'static str, &'static str)],
    http_port: u16,
    peer_port: u16,
    /// It is outside the data directory, whose disk may fail.
    pub(super) log: NamedTempFile,
    process: Option<Child>,
}

impl Peer {
    /// Describes a peer with its data directory on `disk`, without starting it.
    pub(super) fn on(disk: &Disk) -> anyhow::Result<Self> {
        let environment = &[("SHOAL_PRINT_ADMIN_TOKEN", "false"), ("SHOAL_S3", "off")];
        Ok(Self { environment, ..Self::new(disk.path().join("data"))? })
    }

    pub(super) fn new(data_dir: PathBuf) -> anyhow::Result<Self> {
        let ports = free_ports(2)?;
        Ok(Self {
            data_dir,
            program: program("shoald")?,
            name: format!("p{}", ports[0]),
            environment: &[],
            preload: None,
            http_port: ports[0],
            peer_port: ports[1],
            log: NamedTempFile::with_prefix("shoal-chaos-")?,
            process: None,
        })
    }

    pub(super) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.http_port)
    }

    /// Returns the end of the log, with a heading.
    pub(super) fn log(&self) -> String {
        format!("log of the peer in {}:\n{}", self.data_dir.display(), log_tail(self.log.path()))
    }

    /// Starts `shoald ARGUMENTS --data-dir DIR`, which can also be an offline command.
    pub(super) fn spawn(&mut self, arguments: &[&str]) -> anyhow::Result<()> {
        ensure!(!self.is_running(), "the peer is already running");
        let log = File::options().append(true).open(self.log.path())?;
        let mut command = Command::new("setpriv");
        // A daemon that outlived a killed test would keep its disk attached.
        command.args(["--pdeathsig", "KILL"]).arg(&self.program);
        command.args(arguments).arg("--data-dir").arg(&self.data_dir);
        command.env_clear().envs(self.environment.iter().copied());
        command.envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        self.process = Some(command.spawn().context("cannot start shoald")?);
        Ok(())
    }

    /// Starts the daemon without waiting for it.
    pub(super) fn launch(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        let name = self.name.clone();
        let http = format!("127.0.0.1:{}", self.http_port);
        let listen = format!("/ip4/127.0.0.1/tcp/{}", self.peer_port);
        let own = ["--name", &name, "--http", &http, "--listen", &listen];
        self.spawn(&[&own[..], &["--mdns", "false"], flags].concat())
    }

    /// Starts the daemon and waits until it is ready.
    pub(super) async fn start(&mut self, http: &Http, flags: &[&str]) -> anyhow::Result<()> {
        self.launch(flags)?;
        self.wait_until_ready(http).await
    }

    /// Fails unless `/readyz` succeeds. A founder's admin token is then used for its requests.
    pub(super) async fn ensure_ready(&self, http: &Http) -> anyhow::Result<()> {
        http.get(&format!("{}/readyz", self.url())).await?;
        if let Ok(token) = fs::read_to_string(self.data_dir.join("admin-token")) {
            tokens::register(self.url(), token.trim());
        }
        Ok(())
    }

    pub(super) async fn wait_until_ready(&mut self, http: &Http) -> anyhow::Result<()> {
        let is_decided =
            async || if self.is_running() { self.ensure_ready(http).await } else { Ok(()) };
        eventually(is_decided).await.with_context(|| self.log())?;
        ensure!(self.is_running(), "the daemon exited; {}", self.log());
        Ok(())
    }

    /// Returns this peer's view of its cluster.
    pub(super) async fn cluster(&self, http: &Http) -> anyhow::Result<Cluster> {
        http.resource(&self.url(), "cluster").await
    }

    /// Returns a ticket with which another peer can join this one.
    pub(super) async fn invite(&self, http: &Http) -> anyhow::Result<String> {
        let url = format!("{}/api/v1/cluster/invites", self.url());
        eventually(async || {
            let request = http.request(Method::POST, &url).json(&CreateInvite::default());
            Ok(call(request).await.done()?.document::<Invited>()?.ticket)
        })
        .await
    }

    /// Returns whether the process exists, even if it is paused.
    pub(super) fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| matches!(process.try_wait(), Ok(None)))
    }

    /// Signals the process, if there is one.
    pub(super) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let Some(id) = self.process.as_ref().and_then(Child::id) else { return Ok(()) };
        Ok(kill_process(Pid::from_raw(id.try_into()?).context("invalid process ID")?, signal)?)
    }

    pub(super) fn pause(&self) -> anyhow::Result<()> {
        self.signal(Signal::STOP)
    }

    pub(super) fn is_paused(&self) -> bool {
        let Some(id) = self.process.as_ref().and_then(Child::id) else { return false };
        fs::read_to_string(format!("/proc/{id}/status")).is_ok_and(|it| it.contains("T (stopped)"))
    }

    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::KILL)?;
        self.wait_for_exit().await.map(drop)
    }

    /// Returns the exit status, or `None` if a signal ended the process or none was started.
    pub(super) async fn wait_for_exit(&mut self) -> anyhow::Result<Option<i32>> {
        let Some(process) = &mut self.process else { return Ok(None) };
        let status = within(TIMEOUT, "the daemon's exit", process.wait()).await;
        Ok(status.with_context(|| self.log())??.code())
    }
}

/// Starts a cluster with one peer on each of an odd number of disks, and waits until all vote.
pub(super) async fn start_cluster(http: &Http, disks: &[Disk]) -> anyhow::Result<Vec<Peer>> {
    let mut peers = disks.iter().map(Peer::on).collect::<anyhow::Result<Vec<_>>>()?;
    let (founder, others) = peers.split_first_mut().context("a cluster needs a disk")?;
    founder.start(http, &[]).await?;
    let token = tokens::of(&founder.url()).context("the founder has no admin token")?;
    for peer in others {
        tokens::register(peer.url(), &token);
        peer.start(http, &["--join", &founder.invite(http).await?]).await?;
    }
    wait_for_voters(http, &peers).await?;
    Ok(peers)
}

/// Waits until every peer is ready and sees all of them as live voters.
pub(super) async fn wait_for_voters(http: &Http, peers: &[Peer]) -> anyhow::Result<()> {
    for peer in peers {
        let is_complete = async || {
            peer.ensure_ready(http).await?;
            let seen = peer.cluster(http).await?.peers;
            let voters = seen.iter().filter(|peer| peer.raft == "voter" && peer.state == "alive");
            ensure!(voters.count() == peers.len(), "not all peers are live voters: {seen:?}");
            Ok(())
        };
        eventually(is_complete).await.with_context(|| peer.log())?;
    }
    Ok(())
}
