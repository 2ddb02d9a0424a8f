//! A test cluster whose daemons a drill starts individually, with its own choice of build, flags
//! and order.

use std::fs::{self};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::chaos::client::{CommandOutput, shoal, shoald};
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::chaos::wait::{TIMEOUT, eventually, until};
use crate::content::Content;
use crate::harness::{program, tokens};
use crate::http::Http;

/// Peers named `p0`, `p1` and so on. Dropping the site kills them.
pub(super) struct Site {
    pub(super) daemons: Vec<Peer>,
    http: Http,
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
        self.run(peers, &["upload", &file, "--to", &format!("shoal://{name}")])
            .await?
            .expect(0)
            .context(name)?;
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

    /// Starts a cluster with `program`.
    pub(super) async fn start_with(
        ctx: &Ctx,
        program: PathBuf,
        peers: usize,
        flags: &[&str],
    ) -> anyhow::Result<Self> {
        let mut site = Self::new(ctx, program, peers)?;
        site.form_cluster(flags).await?;
        Ok(site)
    }

    /// Describes the peers without starting them.
    pub(super) fn new(ctx: &Ctx, program: PathBuf, peers: usize) -> anyhow::Result<Self> {
        let dir = ctx.folder()?;
        let daemons = (0..peers).map(|peer| Peer::new(dir.path().join(format!("p{peer}"))));
        let daemons = daemons.collect::<anyhow::Result<Vec<_>>>()?;
        let urls = daemons.iter().map(Peer::url).collect();
        let client =
            Client { dir: dir.path().join("files"), urls, bucket: "drill", token: String::new() };
        fs::create_dir(&client.dir)?;
        let http = ctx.http.clone();
        Ok(Self { daemons, http, program, common_flags: Vec::new(), client, dir })
    }

    /// Starts `p0` with `flags`, joins the others, and waits until all are voters.
    pub(super) async fn form_cluster(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        self.boot(0, flags).await?;
        self.read_token(0)?;
        self.join_others(0, "--join").await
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
        self.daemons[peer].log()
    }

    /// Uses the token in a peer's `admin-token` file from now on.
    pub(super) fn read_token(&mut self, peer: usize) -> anyhow::Result<()> {
        let token = fs::read_to_string(self.data_dir(peer).join("admin-token"))?;
        self.use_token(token.trim());
        Ok(())
    }

    pub(super) fn use_token(&mut self, token: &str) {
        token.clone_into(&mut self.client.token);
        self.client.urls.iter().for_each(|url| tokens::register(url.clone(), token));
    }

    /// Starts a daemon without waiting for it.
    pub(super) fn launch(&mut self, peer: usize, flags: &[&str]) -> anyhow::Result<()> {
        let blocks_dir = self.blocks_dir(peer).display().to_string();
        let mut flags = [&["--capacity", "1GB"], flags].concat();
        flags.extend(self.common_flags.iter().map(String::as_str));
        if Path::new(&blocks_dir).exists() {
            flags.extend(["--blocks-dir", &blocks_dir]);
        }
        let daemon = &mut self.daemons[peer];
        daemon.name = format!("p{peer}");
        daemon.program.clone_from(&self.program);
        // The drills search the log for what the latest start wrote.
        daemon.log.as_file().set_len(0)?;
        daemon.launch(&flags)
    }

    /// Starts a peer with a new ticket from `through`, given to `flag`.
    pub(super) async fn join(
        &mut self,
        peer: usize,
        through: usize,
        flag: &str,
    ) -> anyhow::Result<()> {
        let ticket = self.client.run(&[through], &["cluster", "invite"]).await?.expect(0)?.out;
        self.boot(peer, &[flag, ticket.trim()]).await
    }

    pub(super) async fn wait_for(&self, peer: usize, route: &str) -> anyhow::Result<()> {
        let url = format!("{}/{route}", self.url(peer));
        let waited = until(TIMEOUT, async || Ok(self.http.get(&url).await.map(drop)?)).await;
        waited.map(drop).with_context(|| self.log(peer))
    }

    pub(super) async fn wait_until_ready(&self, peer: usize) -> anyhow::Result<()> {
        self.wait_for(peer, "readyz").await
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
        eventually(is_complete).await
    }

    /// Signals a daemon and waits for it to exit.
    pub(super) async fn stop(&mut self, peer: usize, signal: Signal) -> anyhow::Result<()> {
        self.daemons[peer].signal(signal)?;
        self.exit_status(peer).await.map(drop)
    }

    /// Waits for a daemon to exit.
    pub(super) async fn exit_status(&mut self, peer: usize) -> anyhow::Result<Option<i32>> {
        self.daemons[peer].wait_for_exit().await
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

    /// Starts a daemon and waits until it is ready.
    pub(super) async fn boot(&mut self, peer: usize, flags: &[&str]) -> anyhow::Result<()> {
        self.launch(peer, flags)?;
        self.wait_until_ready(peer).await
    }

    /// Joins every other peer through one, and waits until all are voters.
    pub(super) async fn join_others(&mut self, through: usize, flag: &str) -> anyhow::Result<()> {
        for peer in (0..self.daemons.len()).filter(|peer| *peer != through) {
            self.join(peer, through, flag).await?;
        }
        self.wait_for_voters(through, self.daemons.len()).await
    }

    /// Kills every peer and deletes its metadata.
    pub(super) async fn lose_metadata(&mut self) -> anyhow::Result<()> {
        for daemon in &mut self.daemons {
            daemon.kill().await?;
            fs::remove_dir_all(daemon.data_dir.join("metadata"))?;
        }
        Ok(())
    }

    /// Loses two of three peers for good, recovers `p0`, and joins two empty peers.
    pub(super) async fn replace_majority(&mut self) -> anyhow::Result<()> {
        for peer in [1, 2, 0] {
            self.stop(peer, Signal::KILL).await?;
        }
        self.recover(0, &["--yes"]).await?.expect(0)?;
        self.boot(0, &[]).await?;
        for peer in [1, 2] {
            fs::remove_dir_all(self.data_dir(peer))?;
        }
        self.join_others(0, "--join").await
    }
}
