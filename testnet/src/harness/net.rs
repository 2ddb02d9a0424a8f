//! [`Testnet`]: starts and stops a local network, and kills, pauses or partitions its nodes.

mod s3;
mod sites;
mod start;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use protocol_api::Cluster;
use protocol_metadata::metadata::voters::voter_count;
use rustix::process::Signal;

use super::cables::{self, Cables};
use super::connections::{self, Connection};
use super::daemon;
use super::ports::Ports;
use super::state::{NodeState, State};
use super::{WanLink, observe, tls, tokens};

/// About as many nodes as one machine can run.
const NODES_MAX: usize = 200;

/// The configuration of a new network.
#[derive(Clone, Debug)]
pub struct UpOptions {
    /// Size of each cluster. The last value applies to all remaining clusters.
    pub nodes: Vec<usize>,
    /// Number of clusters.
    pub clusters: usize,
    /// Number of zones to spread each cluster over. With 1, nodes have no zone.
    pub zones: u16,
    /// Replicas per block.
    pub replicas: u8,
    /// First port to use, or `None` for any free ports.
    pub base_port: Option<u16>,
    /// Extra flags for every daemon.
    pub flags: Vec<String>,
    /// Starts nodes one at a time, each with an invitation from the previous one.
    pub chain: bool,
    /// Gives nodes virtual links, so that they can be partitioned. See [`super::cables`].
    pub cables: bool,
    /// Index of the node in the first cluster that [`Testnet::delay`] can slow down. Requires
    /// `cables`.
    pub lined: Option<u8>,
    /// Makes every node serve HTTPS on loopback. See [`Testnet::ca_cert`].
    pub uses_tls: bool,
    /// Starts the clusters without each other's addresses.
    pub is_unlinked: bool,
    /// Leaves the audience to each cluster's first publication, instead of choosing everyone.
    pub has_no_audience: bool,
}

#[cfg(feature = "fault-tests")]
impl UpOptions {
    /// Returns the options for one cluster with this many peers.
    pub(crate) fn peers(count: usize) -> Self {
        Self { nodes: vec![count], ..Self::default() }
    }

    pub(crate) fn replicas(self, replicas: u8) -> Self {
        Self { replicas, ..self }
    }

    pub(crate) fn flags(self, flags: &[&str]) -> Self {
        Self { flags: flags.iter().map(|flag| (*flag).to_owned()).collect(), ..self }
    }
}

impl Default for UpOptions {
    fn default() -> Self {
        Self {
            nodes: vec![5],
            clusters: 1,
            zones: 1,
            replicas: 3,
            base_port: None,
            flags: Vec::new(),
            chain: false,
            cables: false,
            lined: None,
            uses_tls: false,
            is_unlinked: false,
            has_no_audience: false,
        }
    }
}

/// A network of real daemons, with its state in one directory.
#[derive(Debug)]
pub struct Testnet {
    dir: PathBuf,
    state: State,
    client: reqwest::Client,
    cables: Option<Cables>,
    // Keeps concurrent commands from overwriting each other's changes to the state file.
    _lock: File,
}

fn client(dir: &Path) -> anyhow::Result<reqwest::Client> {
    let mut builder = reqwest::Client::builder();
    if let Some(path) = tls::ca_cert(dir) {
        let pem =
            std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
        builder = builder.add_root_certificate(reqwest::Certificate::from_pem(&pem)?);
    }
    builder
        .connect_timeout(Duration::from_secs(2))
        .timeout(Duration::from_secs(10))
        .no_proxy()
        .build()
        .context("cannot create an HTTP client")
}

impl Testnet {
    /// Starts a network and waits until every node is ready and has discovered its whole cluster.
    /// On failure, stops everything that it started.
    ///
    /// # Errors
    /// The directory already holds a network, a port is taken, or a daemon exits. The error
    /// includes the tail of that daemon's log.
    pub async fn up(dir: &Path, options: &UpOptions) -> anyhow::Result<Self> {
        Self::start(dir, options).await?.complete().await
    }

    /// Like [`Self::up`], with one node on each host of `network`.
    #[cfg(feature = "benchmarks")]
    pub(crate) async fn up_on(
        dir: &Path,
        options: &UpOptions,
        network: &cables::ShapedNetwork,
    ) -> anyhow::Result<Self> {
        Self::create(dir, options, Some(network.cables())).await?.complete().await
    }

    /// Returns the CA certificate that clients must trust, if the nodes serve HTTPS.
    #[must_use]
    pub fn ca_cert(&self) -> Option<PathBuf> {
        tls::ca_cert(&self.dir)
    }

    /// Starts the `prometheus` on `PATH` and returns its URL. It scrapes every node, including those added later.
    pub async fn start_prometheus(&self) -> anyhow::Result<String> {
        observe::start_prometheus(&self.dir, &self.state, &self.client).await
    }

    /// Starts Grafana with Shoal's dashboard and returns its URL, or `None` if Grafana is not installed.
    pub async fn start_grafana(&self, prometheus_url: &str) -> anyhow::Result<Option<String>> {
        observe::start_grafana(&self.dir, prometheus_url, &self.client).await
    }

    /// Returns the names and URLs of the running monitoring services.
    #[must_use]
    pub fn monitoring_urls(&self) -> Vec<(&'static str, String)> {
        observe::urls(&self.dir)
    }

    async fn complete(self) -> anyhow::Result<Self> {
        self.wait_until_complete().await.inspect_err(|_| self.clear())?;
        self.wait_for_voters().await.inspect_err(|_| self.clear())?;
        Ok(self)
    }

    /// The leader promotes new members one at a time. Until it has, the cluster may not survive its loss.
    async fn wait_for_voters(&self) -> anyhow::Result<()> {
        for node in self.nodes() {
            let has_all_voters = |seen: Cluster| {
                let voters = seen.peers.iter().filter(|peer| peer.raft == "voter");
                voters.count() >= voter_count(seen.peers.len())
            };
            let check = || async { self.cluster_at(node).await.is_ok_and(has_all_voters) };
            daemon::wait_until(node, "see all voters", check).await?;
        }
        Ok(())
    }

    /// Like [`Self::up`], but does not wait for nodes to discover each other.
    pub async fn start(dir: &Path, options: &UpOptions) -> anyhow::Result<Self> {
        Self::create(dir, options, None).await
    }

    async fn create(
        dir: &Path,
        options: &UpOptions,
        prepared: Option<Cables>,
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let dir = dir.canonicalize()?;
        let lock = State::lock(&dir)?;
        if State::load(&dir).is_ok() {
            bail!("a network already exists in {}; remove it with `testnet down`", dir.display());
        }
        let state = State { clusters: Vec::new() };
        let cables = if options.cables { Some(Cables::new(options.lined)?) } else { prepared };
        if options.uses_tls {
            tls::create(&dir).context("cannot create TLS certificates")?;
        }
        let mut net = Self { client: client(&dir)?, dir, state, cables, _lock: lock };
        match net.start_all(options).await {
            Ok(()) => Ok(net),
            Err(fault) => {
                net.clear();
                Err(fault)
            }
        }
    }

    /// Cleans up after a failed start. Ignores errors, so that the original one is reported.
    fn clear(&self) {
        drop(self.stop_all());
        drop(self.remove_files());
    }

    /// Opens the network in `dir`, waiting for its lock.
    pub fn load(dir: &Path) -> anyhow::Result<Self> {
        // Check first, to avoid creating a lock file in an unrelated directory.
        State::load(dir)?;
        let lock = State::lock(dir)?;
        let state = State::load(dir)?;
        state.clusters.iter().for_each(tokens::remember);
        Ok(Self {
            dir: dir.canonicalize()?,
            state,
            client: client(dir)?,
            cables: None,
            _lock: lock,
        })
    }

    /// Returns the network's clusters and nodes.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    fn cable(&self, name: &str) -> anyhow::Result<cables::Cable> {
        self.state.node(name)?.cable.with_context(|| format!("node {name} has no virtual link"))
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeState> {
        self.state.clusters.iter().flat_map(|cluster| &cluster.nodes)
    }

    /// Returns a node's view of its cluster.
    pub async fn cluster_at(&self, node: &NodeState) -> anyhow::Result<Cluster> {
        let url = format!("{}/api/v1/cluster", node.http);
        let request = tokens::authorised(self.client.get(&url), &url);
        let response = request.send().await?.error_for_status()?;
        let text = response.text().await?;
        serde_json::from_str(&text)
            .with_context(|| format!("node {} did not return its cluster status", node.name))
    }

    /// Waits until every running node sees every running node of its cluster as alive or draining.
    pub async fn wait_until_complete(&self) -> anyhow::Result<()> {
        for cluster in &self.state.clusters {
            let running: Vec<&NodeState> =
                cluster.nodes.iter().filter(|node| daemon::is_running(node)).collect();
            for node in &running {
                daemon::wait_until(node, "discover all other peers", || async {
                    self.cluster_at(node).await.is_ok_and(|seen| {
                        running.iter().all(|other| {
                            seen.peers.iter().any(|peer| {
                                peer.peer_id == other.peer_id
                                    && ["alive", "draining"].contains(&peer.state.as_str())
                            })
                        })
                    })
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Kills a node (SIGKILL) and waits for it to exit.
    pub fn kill(&self, name: &str) -> anyhow::Result<()> {
        daemon::kill(self.state.node(name)?)
    }

    /// Kills several nodes at once (SIGKILL) and waits for all to exit.
    pub fn kill_all(&self, names: &[&str]) -> anyhow::Result<()> {
        for name in names {
            daemon::signal(self.state.node(name)?, Signal::KILL)?;
        }
        names.iter().try_for_each(|name| daemon::wait_for_exit(self.state.node(name)?))
    }

    /// Stops a node gracefully (SIGTERM) and waits for it to exit.
    pub fn stop(&self, name: &str) -> anyhow::Result<()> {
        daemon::stop(self.state.node(name)?)
    }

    /// Removes a node's `--bootstrap` flags, so that it must restart from the addresses it stored.
    pub fn forget_bootstrap(&mut self, name: &str) -> anyhow::Result<()> {
        self.remove_flag(name, "--bootstrap")
    }

    /// Removes a flag and its values from a node, effective from its next start.
    pub(crate) fn remove_flag(&mut self, name: &str, removed: &str) -> anyhow::Result<()> {
        let node = self.state.node_mut(name)?;
        let mut flags = Vec::new();
        let mut given = std::mem::take(&mut node.flags).into_iter();
        while let Some(flag) = given.next() {
            if flag == removed {
                given.next();
            } else {
                flags.push(flag);
            }
        }
        node.flags = flags;
        self.state.save(&self.dir)
    }

    /// Sets a flag of a node, effective from its next start.
    pub fn set_flag(&mut self, name: &str, flag: &str, value: &str) -> anyhow::Result<()> {
        let node = self.state.node_mut(name)?;
        match node.flags.iter().position(|given| given == flag) {
            Some(at) => {
                node.flags.splice(at..=at + 1, [flag.to_owned(), value.to_owned()]).for_each(drop)
            }
            None => node.flags.extend([flag.to_owned(), value.to_owned()]),
        }
        self.state.save(&self.dir)
    }

    /// Changes a node's peer port from its next start, which invalidates its known addresses.
    pub fn move_peer_port(&mut self, name: &str) -> anyhow::Result<()> {
        let node = self.state.node_mut(name)?;
        let address = node.addrs.first().with_context(|| format!("node {name} has no address"))?;
        let port = address.split('/').nth(4).context("the address has no port")?.to_owned();
        let free = Ports::new(None).take()?;
        let moved = |text: &str| {
            let parts = text
                .split('/')
                .map(|part| if part == port { free.to_string() } else { part.to_owned() });
            parts.collect::<Vec<_>>().join("/")
        };
        let mut is_listen = false;
        for flag in &mut node.flags {
            if std::mem::replace(&mut is_listen, flag == "--listen") {
                *flag = moved(flag);
            }
        }
        node.addrs = node.addrs.iter().map(|address| moved(address)).collect();
        self.state.save(&self.dir)
    }

    /// Partitions nodes from the rest, or reconnects them. Partitioned nodes still reach each
    /// other, and clients still reach them.
    pub fn cut_off(&self, names: &[&str], is_cut: bool) -> anyhow::Result<()> {
        names.iter().try_for_each(|name| cables::plug(self.cable(name)?, is_cut))
    }

    /// Delays everything that a node sends to its peers from now on.
    pub fn delay(&self, name: &str, delay: Duration) -> anyhow::Result<()> {
        let cables = self.cables.as_ref().context("the network has no virtual links")?;
        cables.delay(self.cable(name)?, delay)
    }

    /// Limits a node's outgoing peer traffic, or removes the limit if given `None`.
    pub fn limit(&self, name: &str, bytes_per_s: Option<u64>) -> anyhow::Result<()> {
        cables::limit(self.cable(name)?, bytes_per_s)
    }

    /// Puts every node, including those added later, behind its own slow and distant link. Call this
    /// before peers connect to each other.
    pub fn emulate_wan(&mut self, link: WanLink) -> anyhow::Result<()> {
        let laid: Vec<_> = self.nodes().filter_map(|node| node.cable).collect();
        self.cables.as_mut().context("the network has no virtual links")?.emulate_wan(link, &laid)
    }

    /// Runs `work` in a node's network namespace, giving it the node's peer address.
    pub fn in_namespace_of<T: Send>(
        &self,
        name: &str,
        work: impl FnOnce(std::net::Ipv4Addr) -> std::io::Result<T> + Send,
    ) -> anyhow::Result<T> {
        self.cable(name)?.within(work)
    }

    /// Returns a node's open connections and their byte counters.
    pub fn connections(&self, name: &str) -> anyhow::Result<Vec<Connection>> {
        connections::of(self.cable(name)?)
    }

    /// Pauses a node (SIGSTOP).
    pub fn pause(&self, name: &str) -> anyhow::Result<()> {
        daemon::signal(self.state.node(name)?, Signal::STOP)
    }

    /// Resumes a paused node (SIGCONT).
    pub fn resume(&self, name: &str) -> anyhow::Result<()> {
        daemon::signal(self.state.node(name)?, Signal::CONT)
    }

    /// Restarts a node, stopping it gracefully if needed, and waits until it has rejoined.
    ///
    /// # Errors
    /// The node exits or times out. The error includes the tail of its log.
    pub async fn restart(&mut self, name: &str) -> anyhow::Result<()> {
        daemon::stop(self.state.node(name)?)?;
        self.launch(name).await?;
        self.state.save(&self.dir)?;
        self.register(name).await?;
        self.state.save(&self.dir)?;
        self.wait_until_complete().await
    }

    /// Restarts several nodes together.
    pub async fn restart_all(&mut self, names: &[&str]) -> anyhow::Result<()> {
        for name in names {
            daemon::stop(self.state.node(name)?)?;
            self.launch(name).await?;
        }
        self.state.save(&self.dir)?;
        for name in names {
            self.register(name).await?;
        }
        self.wait_until_complete().await
    }

    /// Kills a node if it is running, and deletes its data. It restarts as a new peer.
    pub fn wipe(&self, name: &str) -> anyhow::Result<()> {
        let node = self.state.node(name)?;
        if daemon::is_running(node) {
            daemon::kill(node)?;
        }
        match std::fs::remove_dir_all(&node.data_dir) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot remove {}", node.data_dir.display()))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Adds a node to a cluster (by default the first), waits until it has joined, and returns its
    /// name.
    pub async fn add(&mut self, cluster: Option<&str>, flags: &[String]) -> anyhow::Result<String> {
        let name = self.begin_add(cluster, flags).await?;
        self.finish_add(&name).await?;
        Ok(name)
    }

    /// Like [`Self::add`], but returns as soon as the process has started.
    pub async fn begin_add(
        &mut self,
        cluster: Option<&str>,
        flags: &[String],
    ) -> anyhow::Result<String> {
        let position = match cluster {
            Some(name) => self.state.clusters.iter().position(|cluster| cluster.name == name),
            None => (!self.state.clusters.is_empty()).then_some(0),
        };
        let position = position.context("the cluster does not exist")?;
        let found =
            self.state.clusters.get(position).context("the cluster does not exist")?.clone();
        if !found.nodes.iter().any(daemon::is_running) {
            bail!("no node of the cluster is running");
        }
        let mut ports = Ports::new(None);
        let mut node = self.plan(&found, found.nodes.len(), None, &mut ports, flags)?;
        s3::assign_port(&mut node, &mut ports)?;
        drop(ports);
        let name = node.name.clone();
        if let Some(cluster) = self.state.clusters.get_mut(position) {
            cluster.nodes.push(node);
            tokens::remember(cluster);
        }
        self.launch(&name).await?;
        self.state.save(&self.dir)?;
        observe::update_targets(&self.dir, &self.state)?;
        Ok(name)
    }

    /// Waits until a node from [`Self::begin_add`] has joined.
    pub async fn finish_add(&mut self, name: &str) -> anyhow::Result<()> {
        self.register(name).await?;
        self.state.save(&self.dir)?;
        self.wait_until_complete().await
    }

    /// Returns whether a node's process is running.
    #[must_use]
    pub fn is_running(&self, node: &NodeState) -> bool {
        daemon::is_running(node)
    }

    /// Stops every daemon and removes everything that `up` created.
    pub fn down(self) -> anyhow::Result<()> {
        self.stop_all()?;
        self.remove_files().context("cannot remove the remaining network files")
    }

    fn remove_files(&self) -> std::io::Result<()> {
        let missing_is_fine = |outcome: std::io::Result<()>| match outcome {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        };
        for node in self.nodes() {
            missing_is_fine(std::fs::remove_dir_all(&node.data_dir))?;
            missing_is_fine(std::fs::remove_file(&node.log))?;
        }
        missing_is_fine(std::fs::remove_dir_all(self.dir.join(tls::DIRECTORY)))?;
        missing_is_fine(State::remove(&self.dir))?;
        // This fails harmlessly if the directory also contains the user's files.
        drop(std::fs::remove_dir(&self.dir));
        Ok(())
    }

    fn stop_all(&self) -> anyhow::Result<()> {
        // Signal all nodes first, so that they shut down in parallel.
        self.nodes().try_for_each(daemon::request_stop)?;
        let observers = observe::stop(&self.dir);
        self.nodes().try_for_each(daemon::stop).and(observers)
    }
}
