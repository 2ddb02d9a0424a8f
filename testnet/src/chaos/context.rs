//! The context passed to each scenario, and the test cluster that cleans up after itself.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use tempfile::TempDir;

use super::client::{CommandOutput, shoal};
use super::views::ensure_voters;
use super::wait::eventually;
use crate::harness::{NodeState, Testnet, UpOptions, log_tail};
use crate::http::Http;

/// Lines of each log to print when a scenario fails.
const TAIL_LINES: usize = 12;

/// Starts clusters for one scenario and collects its output.
#[derive(Debug)]
pub(super) struct Ctx {
    pub(super) http: Http,
    operations: u64,
    record: Arc<Mutex<Record>>,
}

/// The output that the runner prints with a scenario's result.
#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) notes: Vec<String>,
    pub(super) skips: Vec<String>,
    /// The log tails of all networks that have been shut down.
    pub(super) log_tails: Vec<String>,
    /// The errors from shutting networks down.
    pub(super) leftovers: Vec<String>,
}

impl Ctx {
    pub(super) fn new(operations: u64) -> anyhow::Result<Self> {
        Ok(Self { http: Http::new()?, operations, record: Arc::default() })
    }

    /// Returns the number of client operations for linearizability checks.
    pub(super) fn operations(&self) -> u64 {
        self.operations
    }

    /// Records that all or part of the scenario cannot run here, so it does not count as passed.
    pub(super) fn skip(&self, reason: &str) {
        self.record.lock().skips.push(reason.to_owned());
    }

    /// Adds a line to the scenario's output.
    pub(super) fn note(&self, note: impl Into<String>) {
        self.record.lock().notes.push(note.into());
    }

    /// Creates a temporary directory.
    pub(super) fn folder(&self) -> anyhow::Result<TempDir> {
        let made = tempfile::Builder::new().prefix("shoal-chaos-").tempdir();
        made.context("cannot create a temporary directory")
    }

    /// Starts a network and waits until its nodes have discovered each other.
    pub(super) async fn start_cluster(&self, options: &UpOptions) -> anyhow::Result<TestCluster> {
        let dir = self.folder()?;
        let net = Testnet::up(&dir.path().join("net"), options).await?;
        Ok(self.wrap(net, dir))
    }

    /// Starts a network and returns as soon as every node is ready.
    pub(super) async fn start_ready_cluster(
        &self,
        options: &UpOptions,
    ) -> anyhow::Result<TestCluster> {
        let dir = self.folder()?;
        let net = Testnet::start(&dir.path().join("net"), options).await?;
        Ok(self.wrap(net, dir))
    }

    /// Starts a network in a directory that the caller owns.
    pub(super) async fn start_cluster_in(
        &self,
        dir: &Path,
        options: &UpOptions,
    ) -> anyhow::Result<TestCluster> {
        let net = Testnet::up(&dir.join("net"), options).await?;
        Ok(self.wrap(net, self.folder()?))
    }

    fn wrap(&self, net: Testnet, dir: TempDir) -> TestCluster {
        TestCluster { net: Some(net), dir, record: Arc::clone(&self.record) }
    }

    pub(super) fn record(&self) -> Record {
        self.record.lock().clone()
    }
}

/// A running network. Dropping it shuts the network down.
#[derive(Debug)]
pub(super) struct TestCluster {
    net: Option<Testnet>,
    dir: TempDir,
    record: Arc<Mutex<Record>>,
}

impl TestCluster {
    pub(super) fn net(&mut self) -> &mut Testnet {
        self.net.as_mut().expect("the network exists until the cluster is dropped")
    }

    fn nodes(&self) -> impl Iterator<Item = &NodeState> {
        self.net.iter().flat_map(|net| &net.state().clusters).flat_map(|cluster| &cluster.nodes)
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.nodes().map(|node| node.name.clone()).collect()
    }

    pub(super) fn node(&self, name: &str) -> anyhow::Result<&NodeState> {
        let found = self.nodes().find(|node| node.name == name);
        found.with_context(|| format!("there is no node {name}"))
    }

    /// Returns the base URL of a node's HTTP API.
    pub(super) fn url(&self, name: &str) -> anyhow::Result<String> {
        Ok(self.node(name)?.http.clone())
    }

    /// Returns a node's multiaddress.
    pub(super) fn address(&self, name: &str) -> anyhow::Result<String> {
        self.node(name)?.addrs.first().cloned().with_context(|| format!("{name} has no address"))
    }

    pub(super) fn addresses(&self) -> anyhow::Result<Vec<String>> {
        self.names().iter().map(|name| self.address(name)).collect()
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.nodes().map(|node| node.http.clone()).collect()
    }

    /// Returns a directory for the scenario's own files, creating it if needed.
    pub(super) fn files(&self) -> anyhow::Result<PathBuf> {
        let files = self.dir.path().join("files");
        std::fs::create_dir_all(&files)?;
        Ok(files)
    }

    pub(super) fn ensure_running(&self, name: &str) -> anyhow::Result<()> {
        let net = self.net.as_ref().context("the network has been shut down")?;
        anyhow::ensure!(net.is_running(self.node(name)?), "node {name} died");
        Ok(())
    }

    /// Returns the base URLs of the nodes that are running.
    pub(super) fn running_urls(&self) -> Vec<String> {
        self.net.iter().flat_map(super::dataset::urls).collect()
    }

    /// Waits until every running node reports exactly `count` voters, all of them running.
    pub(super) async fn wait_for_voters(&mut self, count: usize) -> anyhow::Result<()> {
        eventually(async || ensure_voters(self.net(), count).await).await
    }

    /// Runs `shoal` in [`Self::files`] against one peer, and fails unless it succeeds.
    pub(super) async fn shoal(
        &self,
        url: &str,
        arguments: &[&str],
    ) -> anyhow::Result<CommandOutput> {
        shoal(&self.files()?, &[url], arguments).await?.expect(0)
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        let tails: Vec<String> = self
            .nodes()
            .map(|node| {
                let tail = log_tail(&node.log);
                let lines: Vec<&str> = tail.lines().collect();
                let last = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n    ");
                format!("--- log of {}\n    {last}", node.name)
            })
            .collect();
        let ended = self.net.take().map_or(Ok(()), Testnet::down);
        let mut record = self.record.lock();
        record.log_tails.extend(tails);
        record.leftovers.extend(ended.err().map(|error| format!("{error:#}")));
    }
}
