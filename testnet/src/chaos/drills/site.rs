//! A test cluster whose daemons a drill starts individually, with its own choice of build, flags
//! and order.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::chaos::client::{CommandOutput, shoal, shoald};
use crate::chaos::context::Ctx;
use crate::chaos::wait::{TIMEOUT, until, within};
use crate::content::Content;
use crate::harness::{free_ports, log_tail, program};

/// Peers named `p0`, `p1` and so on. Dropping the site kills them.
pub(super) struct Site {
    daemons: Vec<Option<Child>>,
    ports: Vec<u16>,
    /// The `shoald` to start from now on.
    pub(super) program: PathBuf,
    /// Flags for every daemon that starts from now on.
    pub(super) common_flags: Vec<String>,
    pub(super) client: Client,
    dir: TempDir,
}

/// Runs `shoal` with the administrator's token.
#[derive(Clone)]
pub(super) struct Client {
    dir: PathBuf,
    urls: Vec<String>,
    bucket: &'static str,
    pub(super) token: String,
}

impl Client {
    /// Returns a client that uploads to and downloads from `bucket` instead of `drill`.
    pub(super) fn in_bucket(&self, bucket: &'static str) -> Self {
        Self { bucket, ..self.clone() }
    }

    /// Runs a command against these peers.
    pub(super) async fn run(
        &self,
        peers: &[usize],
        arguments: &[&str],
    ) -> anyhow::Result<CommandOutput> {
        let urls: Vec<&str> = peers.iter().map(|peer| self.urls[*peer].as_str()).collect();
        shoal(&self.dir, &urls, &[&["--token", &self.token], arguments].concat()).await
    }

    /// Runs a command that must succeed, and returns its JSON output.
    pub(super) async fn json(&self, peers: &[usize], arguments: &[&str]) -> anyhow::Result<Value> {
        let ended = self.run(peers, &[arguments, &["--json"]].concat()).await?.expect(0)?;
        Ok(serde_json::from_str(&ended.out)?)
    }

    /// Stores the object `BUCKET/SEED`.
    pub(super) async fn upload(&self, peers: &[usize], content: Content) -> anyhow::Result<()> {
        let file = format!("up-{}", content.seed);
        let name = format!("{}/{}", self.bucket, content.seed);
        fs::write(self.dir.join(&file), content.slice(0, content.size))?;
        self.run(peers, &["upload", &file, "--to", &name]).await?.expect(0).context(name)?;
        Ok(())
    }

    /// Downloads the object, and checks its bytes if the command succeeds.
    pub(super) async fn download(
        &self,
        peers: &[usize],
        content: Content,
    ) -> anyhow::Result<CommandOutput> {
        let file = format!("down-{}", content.seed);
        let name = format!("{}/{}", self.bucket, content.seed);
        let ended = self.run(peers, &["download", &name, "-o", &file, "--force"]).await?;
        if ended.status == Some(0) {
            ensure!(
                fs::read(self.dir.join(file))? == content.slice(0, content.size),
                "{name} differs"
            );
        }
        Ok(ended)
    }

    /// Checks that every object reads back.
    pub(super) async fn verify(&self, peers: &[usize], contents: &[Content]) -> anyhow::Result<()> {
        for content in contents {
            self.download(peers, *content).await?.expect(0)?;
        }
        Ok(())
    }
}

impl Site {
    /// Starts a cluster with this build.
    pub(super) async fn start(ctx: &Ctx, peers: usize, flags: &[&str]) -> anyhow::Result<Self> {
        Self::start_with(ctx, program("shoald")?, peers, flags).await
    }

    /// Starts a cluster, and waits until its voters and topology are complete.
    pub(super) async fn start_with(
        ctx: &Ctx,
        program: PathBuf,
        peers: usize,
        flags: &[&str],
    ) -> anyhow::Result<Self> {
        let (dir, ports) = (ctx.folder()?, free_ports(2 * peers)?);
        let urls = ports.iter().step_by(2).map(|port| format!("http://127.0.0.1:{port}")).collect();
        let client =
            Client { dir: dir.path().join("files"), urls, bucket: "drill", token: String::new() };
        fs::create_dir(&client.dir)?;
        let daemons = (0..peers).map(|_| None).collect();
        let mut site = Self { daemons, ports, program, common_flags: Vec::new(), client, dir };
        site.launch(0, flags)?;
        site.wait_until_ready(ctx, 0).await?;
        site.read_token(0)?;
        for peer in 1..peers {
            site.join(ctx, peer, 0, "--join").await?;
        }
        site.wait_for_voters(0, peers).await?;
        Ok(site)
    }

    pub(super) fn data_dir(&self, peer: usize) -> PathBuf {
        self.dir.path().join(format!("p{peer}"))
    }

    /// A peer uses this directory if it exists.
    pub(super) fn blocks_dir(&self, peer: usize) -> PathBuf {
        self.data_dir(peer).with_extension("blocks")
    }

    /// The directory in which commands run.
    pub(super) fn files(&self) -> &Path {
        &self.client.dir
    }

    pub(super) fn url(&self, peer: usize) -> &str {
        &self.client.urls[peer]
    }

    pub(super) fn log(&self, peer: usize) -> String {
        log_tail(&self.data_dir(peer).with_extension("log"))
    }

    /// Uses the token in a peer's `admin-token` file from now on.
    pub(super) fn read_token(&mut self, peer: usize) -> anyhow::Result<()> {
        let token = fs::read_to_string(self.data_dir(peer).join("admin-token"))?;
        token.trim().clone_into(&mut self.client.token);
        Ok(())
    }

    /// Starts a daemon without waiting for it.
    pub(super) fn launch(&mut self, peer: usize, flags: &[&str]) -> anyhow::Result<()> {
        let log = File::create(self.data_dir(peer).with_extension("log"))?;
        let mut command = Command::new(&self.program);
        command
            .env_clear()
            .arg("--data-dir")
            .arg(self.data_dir(peer))
            .args(["--name", &format!("p{peer}"), "--capacity", "1GB", "--mdns", "false"])
            .args(["--http", &format!("127.0.0.1:{}", self.ports[2 * peer])])
            .args(["--listen", &format!("/ip4/127.0.0.1/tcp/{}", self.ports[2 * peer + 1])])
            .args(&self.common_flags)
            .args(flags)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true);
        if self.blocks_dir(peer).exists() {
            command.arg("--blocks-dir").arg(self.blocks_dir(peer));
        }
        self.daemons[peer] = Some(command.spawn().context("cannot start shoald")?);
        Ok(())
    }

    /// Starts a peer with a new ticket from `through`, given to `flag`.
    pub(super) async fn join(
        &mut self,
        ctx: &Ctx,
        peer: usize,
        through: usize,
        flag: &str,
    ) -> anyhow::Result<()> {
        let ticket = self.client.run(&[through], &["cluster", "invite"]).await?.expect(0)?.out;
        self.launch(peer, &[flag, ticket.trim()])?;
        self.wait_until_ready(ctx, peer).await
    }

    pub(super) async fn wait_for(&self, ctx: &Ctx, peer: usize, route: &str) -> anyhow::Result<()> {
        let url = format!("{}/{route}", self.url(peer));
        let waited = until(TIMEOUT, async || Ok(ctx.http.get(&url).await.map(drop)?)).await;
        waited.map(drop).with_context(|| format!("log of p{peer}:\n{}", self.log(peer)))
    }

    pub(super) async fn wait_until_ready(&self, ctx: &Ctx, peer: usize) -> anyhow::Result<()> {
        self.wait_for(ctx, peer, "readyz").await
    }

    /// Waits until the cluster has `count` members, all of them live voters.
    pub(super) async fn wait_for_voters(&self, through: usize, count: usize) -> anyhow::Result<()> {
        let is_complete = async || {
            let peers = self.client.json(&[through], &["cluster", "peers"]).await?;
            let all = peers.as_array().context("no peers")?;
            let voters =
                all.iter().filter(|peer| peer["raft"] == "voter" && peer["state"] == "alive");
            ensure!(all.len() == count && voters.count() == count, "members: {peers}");
            Ok(())
        };
        until(TIMEOUT, is_complete).await.map(drop)
    }

    /// Signals a daemon and waits for it to exit.
    pub(super) async fn stop(&mut self, peer: usize, signal: Signal) -> anyhow::Result<()> {
        let pid = self.daemons[peer].as_ref().and_then(Child::id);
        if let Some(pid) = pid.and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?)) {
            kill_process(pid, signal)?;
        }
        self.exit_status(peer).await.map(drop)
    }

    /// Waits for a daemon to exit.
    pub(super) async fn exit_status(&mut self, peer: usize) -> anyhow::Result<Option<i32>> {
        let mut daemon = self.daemons[peer].take().context("the peer is not running")?;
        Ok(within(TIMEOUT, "the daemon's exit", daemon.wait()).await??.code())
    }

    /// Runs `shoald recover` on a stopped peer.
    pub(super) async fn recover(
        &self,
        peer: usize,
        flags: &[&str],
    ) -> anyhow::Result<CommandOutput> {
        let dir = self.data_dir(peer);
        shoald(self.files(), &[&["recover", "--data-dir", &dir.to_string_lossy()], flags].concat())
            .await
    }
}
