//! Restarts and replaces peers, and times how long they take to catch up.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::{SearchPage, SearchState};
use reqwest::Method;

use super::fill::Population;
use super::keys;
use super::load::Load;
use super::results::{Join, Startup};
use crate::bench::dataset;
use crate::bench::quiet::until_quiet;
use crate::bench::report::progress;
use crate::bench::s3::{Request, Target};
use crate::bench::sampler::with_peak;
use crate::chaos::wait::{self, Stopwatch, pause, until};
use crate::harness::{NodeState, Testnet};
use crate::http::Http;

const TIMEOUT: Duration = Duration::from_secs(3_600);
const QUIET_TIMEOUT: Duration = Duration::from_secs(300);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Peers<'a> {
    pub(super) net: &'a mut Testnet,
    /// The network's directory.
    pub(super) dir: &'a Path,
    pub(super) http: Http,
    /// Its endpoints are in the order of the nodes.
    pub(super) target: &'a Target,
}

impl<'a> Peers<'a> {
    fn nodes(&self) -> impl Iterator<Item = (&NodeState, &'a String)> {
        self.net.nodes().zip(&self.target.endpoints)
    }

    async fn leader_id(&self) -> anyhow::Result<String> {
        let (node, _) = self.nodes().next().context("the cluster has no peer")?;
        let leader = async || self.net.cluster_at(node).await?.leader.context("no leader");
        until(wait::TIMEOUT, async || leader().await.map(drop)).await?;
        leader().await
    }

    /// Returns the leader and its S3 endpoint. Writing through it saves forwarding each commit.
    pub(super) async fn leader(&self) -> anyhow::Result<(&NodeState, &'a String)> {
        let leader = self.leader_id().await?;
        let found = self.nodes().find(|(node, _)| node.peer_id == leader);
        found.context("the leader is not one of the peers")
    }

    /// Returns the name of a follower, so that stopping it causes no election.
    pub(super) async fn follower(&self) -> anyhow::Result<String> {
        let leader = self.leader_id().await?;
        let found = self.nodes().filter(|(node, _)| node.peer_id != leader).last();
        Ok(found.context("the cluster has no follower")?.0.name.clone())
    }

    /// Returns the block cache hits and misses of all peers.
    pub(super) async fn cache_lookups(&self) -> anyhow::Result<(u64, u64)> {
        let urls = dataset::urls(self.net);
        let hits = dataset::sum(&self.http, &urls, "shoal_cache_hits_total").await?;
        Ok((hits, dataset::sum(&self.http, &urls, "shoal_cache_misses_total").await?))
    }

    /// Waits until every peer has stored and indexed all objects, and is quiet.
    pub(super) async fn settle(&self, stored: Population) -> anyhow::Result<()> {
        for (node, _) in self.nodes() {
            let probe = self.probe(&node.name, stored)?;
            probe.blocks().await?;
            probe.search().await?;
        }
        until_quiet(self.net, QUIET_TIMEOUT).await
    }

    /// Stops a peer gracefully, and times it from its next start.
    pub(super) async fn restart(
        &mut self,
        name: &str,
        stored: Population,
    ) -> anyhow::Result<Startup> {
        self.net.stop(name)?;
        let probe = self.probe(name, stored)?;
        let ((), startup) = tokio::try_join!(start(self.net, name), probe.startup())?;
        Ok(startup)
    }

    /// Destroys and removes a peer, and times an empty one that joins in its place and so needs every block.
    /// Clients add objects until the new peer serves reads.
    pub(super) async fn replace(
        &mut self,
        name: &str,
        load: &mut Load<'_>,
        stored: &mut Population,
    ) -> anyhow::Result<Join> {
        let id = self.net.state().node(name)?.peer_id.clone();
        self.net.wipe(name)?;
        let survivor = dataset::urls(self.net).pop().context("no peer is running")?;
        let url = format!("{survivor}/api/v1/cluster/peers/{id}?force=true");
        let response = self.http.request(Method::DELETE, &url).send().await?;
        let status = response.status();
        ensure!(status.is_success(), "cannot remove {name}: {}", response.text().await?);

        let (_, endpoint) = self.leader().await?;
        let mut probe = self.probe(name, *stored)?;
        let net = &mut *self.net;
        let catch_up = async {
            let stop = Arc::new(AtomicBool::new(false));
            let reads =
                async { probe.reads().await.inspect(|_| stop.store(true, Ordering::Relaxed)) };
            let writes = load.put_until(endpoint, stored.objects, &stop);
            let (reads_s, (written, put)) = tokio::try_join!(reads, writes)?;
            stored.add_uploads(written);
            probe.stored = *stored;
            let (search_s, blocks_s) = tokio::try_join!(probe.search(), probe.blocks())?;
            anyhow::Ok(Join {
                startup: Startup { reads_s, search_s },
                blocks_s,
                put,
                peak_bytes: 0,
            })
        };
        let catch_up = Box::pin(catch_up);
        let joining = async { tokio::try_join!(start(net, name), catch_up) };
        let (((), join), peak_bytes) = with_peak(self.dir, joining).await?;
        Ok(Join { peak_bytes, ..join })
    }

    fn probe(&self, name: &str, stored: Population) -> anyhow::Result<Probe> {
        let found = self.nodes().find(|(node, _)| node.name == name);
        let (node, endpoint) = found.with_context(|| format!("node {name} does not exist"))?;
        Ok(Probe {
            name: name.to_owned(),
            url: node.http.clone(),
            http: self.http.clone(),
            target: self.target.through(endpoint),
            stored,
            watch: Stopwatch::start(),
        })
    }
}

/// Starts a stopped peer. The harness waits only a minute for it, which is too short for a large cluster.
async fn start(net: &mut Testnet, name: &str) -> anyhow::Result<()> {
    let watch = Stopwatch::start();
    let mut started = net.restart(name).await;
    while started.is_err() && net.is_running(net.state().node(name)?) && watch.elapsed() < TIMEOUT {
        pause(POLL_MAX).await;
        started = net.finish_add(name).await;
    }
    started
}

/// Polls one peer. Its methods return the seconds since its creation.
#[derive(Debug)]
struct Probe {
    name: String,
    url: String,
    http: Http,
    target: Target,
    stored: Population,
    watch: Stopwatch,
}

impl Probe {
    async fn startup(&self) -> anyhow::Result<Startup> {
        Ok(Startup { reads_s: self.reads().await?, search_s: self.search().await? })
    }

    async fn reads(&self) -> anyhow::Result<f64> {
        // Reads are linearizable, so the peer responds only when its metadata is current.
        let read = Request::Get(keys::object(self.stored.objects - 1));
        let endpoint = &self.target.endpoints[0];
        self.wait("serve reads", async || self.target.client()?.perform(endpoint, read).await).await
    }

    async fn blocks(&self) -> anyhow::Result<f64> {
        let has_all = async || {
            let held = self.http.metric(&self.url, "shoal_store_blocks").await?;
            let wanted = self.stored.uploads as u64;
            ensure!(held >= wanted, "it has {held} of {wanted}");
            anyhow::Ok(())
        };
        self.wait("store every block", has_all).await
    }

    async fn search(&self) -> anyhow::Result<f64> {
        let finds = async |query: &str, wanted: usize| {
            let url = format!("{}/api/v1/search?limit=1&q={query}", self.url);
            let found: SearchPage = serde_json::from_str(&self.http.get(&url).await?)?;
            let is_built = found.clusters.iter().all(|one| one.state == SearchState::Searched);
            ensure!(is_built, "its index is catching up");
            ensure!(found.total >= wanted as u64, "it finds {} of {wanted}", found.total);
            anyhow::Ok(())
        };
        // Counting every object is slow, so it only confirms the result of a cheap query.
        let newest = keys::object(self.stored.objects - 1).id.to_string();
        let seconds =
            self.wait("update its search index", async || finds(&newest, 1).await).await?;
        if finds("", self.stored.objects).await.is_ok() {
            return Ok(seconds);
        }
        self.wait("index every object", async || finds("", self.stored.objects).await).await
    }

    /// Polls less often as time passes, so that it takes little CPU from the peers and errs by about 2%.
    async fn wait(
        &self,
        what: &str,
        condition: impl AsyncFn() -> anyhow::Result<()>,
    ) -> anyhow::Result<f64> {
        let mut reported = Stopwatch::start();
        loop {
            let outcome = condition().await;
            let (name, elapsed) = (&self.name, self.watch.elapsed());
            let Err(error) = outcome else { return Ok(elapsed.as_secs_f64()) };
            let line = format!("{name} did not {what} within {} s: {error:#}", elapsed.as_secs());
            ensure!(elapsed < TIMEOUT, "{line}");
            if reported.elapsed() > PROGRESS_INTERVAL {
                progress(&format!("still waiting: {line}"));
                reported = Stopwatch::start();
            }
            pause((elapsed / 50).clamp(POLL_MIN, POLL_MAX)).await;
        }
    }
}
