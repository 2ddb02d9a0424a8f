//! Starts one cluster on a shaped network, and measures its transfers and their traffic.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::Method;
use serde_json::json;

use super::clients::{BUCKET, Transfer};
use super::copies::{self, ensure_converted, set_class};
use super::plan::{
    ClientKind, DISTANT, GATEWAY, Layout, LinksArgs, MIB, Part, SLOWDOWN, Setup, Storage,
};
use super::results::{Direction, LatencyRow, TransferRow};
use super::tcp::TcpRates;
use super::throttle::Throttle;
use crate::bench::compare::{Cluster, SeaweedHost, retry, start_seaweedfs};
use crate::bench::report::median;
use crate::bench::s3::{Object, Payloads, Request, Target};
use crate::chaos::dataset;
use crate::chaos::wait::{Stopwatch, pause};
use crate::harness::cables::{ShapedNetwork, Traffic};
use crate::harness::{Testnet, UpOptions, find_on_path, program};
use crate::http::Http;

const REPLICAS: u8 = 3;
const CLASS: &str = "2+1";

/// Writes that open the connections between servers, and make SeaweedFS allocate its volumes.
const WARM_UP_WRITES: usize = 8;
const SMALL_BYTES: usize = 4 << 10;

pub(super) const LATENCY_SIZES: [usize; 2] = [SMALL_BYTES, 256 << 10];
const LATENCY_WRITES: usize = 31;

/// The links are quiet when no host receives `QUIET_BYTES` during `QUIET_WINDOW`. Heartbeats stay below that.
const QUIET_WINDOW: Duration = Duration::from_millis(500);
const QUIET_BYTES: u64 = 64 << 10;

/// Status requests count as traffic, so a cluster that has work left is asked rarely.
const STATUS_PAUSE: Duration = Duration::from_secs(3);

/// Longer than the interval between anti-entropy rounds, which deliver the replicas that an upload gave up.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(1_200);

/// A running cluster. Dropping it stops the servers.
#[derive(Debug)]
pub(super) struct Deployment<'a> {
    args: &'a LinksArgs,
    setup: Setup,
    network: &'a ShapedNetwork,
    cluster: Cluster,
    s3: Target,
    http: Http,
    /// The HTTP API of each Shoal peer. Empty for SeaweedFS.
    urls: Vec<String>,
    next_id: usize,
    /// The total size of the objects above `SMALL_BYTES`.
    written_bytes: u64,
}

impl<'a> Deployment<'a> {
    /// Starts the servers in a new directory under `parent`. `flags` go to every Shoal daemon.
    pub(super) async fn start(
        args: &'a LinksArgs,
        setup: Setup,
        network: &'a ShapedNetwork,
        parent: &Path,
        flags: &[String],
    ) -> anyhow::Result<Self> {
        let has_sites = setup.layout == Layout::Sites;
        let mut cluster = Cluster::new(parent)?;
        let mut urls = Vec::new();
        if setup.storage == Storage::Seaweedfs {
            let weed = std::path::absolute(find_on_path("weed").context("weed is not on PATH")?)?;
            let hosts = network.hosts.iter().enumerate().map(|(index, cable)| SeaweedHost {
                cable: Some(*cable),
                is_distant: has_sites && index == DISTANT,
            });
            start_seaweedfs(&mut cluster, &weed, &hosts.collect::<Vec<_>>(), false).await?;
        } else {
            let mut flags = flags.to_vec();
            // The manual recommends this preset for slow links.
            if has_sites && !flags.iter().any(|flag| flag.starts_with("--timeouts")) {
                flags.extend(["--timeouts", "wan"].map(str::to_owned));
            }
            let zones = if has_sites { 2 } else { 1 };
            let options = UpOptions { zones, flags, ..UpOptions::peers(setup.peers.into()) };
            let net = Testnet::up_on(&cluster.dir().join("net"), &options, network).await?;
            urls = dataset::urls(&net);
            cluster.adopt_shoal(net).await?;
        }
        let s3 = Target {
            credentials: cluster.credentials.clone(),
            endpoints: vec![cluster.endpoints[GATEWAY].clone()],
            payloads: Payloads::new().checking_every_byte(),
        };
        let http = Http::new()?;
        Ok(Self { args, setup, network, cluster, s3, http, urls, next_id: 0, written_bytes: 0 })
    }

    /// Creates the bucket and waits until the cluster accepts writes.
    pub(super) async fn prepare(&mut self) -> anyhow::Result<()> {
        copies::wait_for_voters(&self.http, &self.urls).await?;
        retry(&self.cluster, || self.s3.create_bucket()).await?;
        if self.setup.storage == Storage::Coded {
            retry(&self.cluster, || set_class(&self.http, &self.urls[GATEWAY], BUCKET, CLASS))
                .await?;
        }
        if self.setup.layout == Layout::Sites
            && let Some(url) = self.urls.get(GATEWAY)
        {
            let request =
                self.http.request(Method::PATCH, &format!("{url}/api/v1/cluster/options"));
            let change = json!({ "wait_for_zones": self.args.links_wait_for_zones });
            request.json(&change).send().await?.error_for_status()?;
        }
        let client = self.s3.client()?;
        for object in self.new_objects(SMALL_BYTES, WARM_UP_WRITES) {
            retry(&self.cluster, || client.perform(&self.s3.endpoints[0], Request::Put(object)))
                .await?;
        }
        self.settle().await
    }

    /// Slows the servers on the gateway's host, if the options ask for that.
    pub(super) fn throttle_gateway(&self) -> Option<Throttle> {
        let percent = self.args.links_gateway_cpu;
        let servers = self.cluster.pids().filter(|pid| self.network.hosts[GATEWAY].hosts(*pid));
        (percent < 100).then(|| Throttle::start(servers, percent))
    }

    /// Times S3 writes of `size` bytes, each on idle links.
    pub(super) async fn latency(&mut self, size: usize) -> anyhow::Result<LatencyRow> {
        // Long enough for two late replicas to cross the slowest link.
        let crossing_us = 2 * 8 * size as u64 / self.args.links_mbit;
        let gap = Duration::from_micros(match self.setup.layout {
            Layout::Equal => crossing_us + 10_000,
            Layout::Sites => crossing_us * SLOWDOWN + self.args.links_rtt_ms * 1_000,
        });
        let client = self.s3.client()?;
        let mut millis = Vec::new();
        for object in self.new_objects(size, LATENCY_WRITES) {
            let watch = Stopwatch::start();
            client.perform(&self.s3.endpoints[0], Request::Put(object)).await?;
            millis.push(watch.elapsed().as_secs_f64() * 1e3);
            pause(gap).await;
        }
        self.settle().await?;
        let max_ms = millis.iter().copied().fold(0.0, f64::max);
        Ok(LatencyRow { setup: self.setup, size_bytes: size, median_ms: median(millis), max_ms })
    }

    /// Uploads at least `total_bytes` in new files, and downloads them once the cluster has settled.
    pub(super) async fn transfer(
        &mut self,
        client: ClientKind,
        file_mib: u16,
        total_bytes: usize,
        tcp: TcpRates,
    ) -> anyhow::Result<TransferRow> {
        let size = usize::from(file_mib) * MIB;
        let files = self.new_objects(size, total_bytes.div_ceil(size));
        let dir = tempfile::tempdir_in(self.cluster.dir())?;
        let cli = self.args.links_shoal.clone().map_or_else(|| program("shoal"), Ok)?;
        let transfer = Transfer {
            client,
            files: &files,
            s3: &self.s3,
            url: self.urls.get(GATEWAY).map(String::as_str),
            cli: &cli,
            dir: dir.path(),
        };
        let bytes = (size * files.len()) as f64;
        let upload = self.observe(Box::pin(transfer.upload()), bytes, tcp.upload).await?;
        let mut download = None;
        if self.args.wants(Part::Download) {
            download =
                Some(self.observe(Box::pin(transfer.download()), bytes, tcp.download).await?);
        }
        Ok(TransferRow {
            setup: self.setup,
            client,
            file_mib,
            files: files.len(),
            upload,
            download,
        })
    }

    /// Returns objects with new content. The caller must write all of them before the cluster can settle.
    fn new_objects(&mut self, size: usize, count: usize) -> Vec<Object> {
        let first = self.next_id;
        self.next_id += count;
        if size > SMALL_BYTES {
            self.written_bytes += (size * count) as u64;
        }
        (first..self.next_id).map(|id| Object { size, id }).collect()
    }

    /// Runs a transfer, which returns its duration in seconds, and counts traffic until the cluster has settled.
    async fn observe(
        &self,
        transfer: impl Future<Output = anyhow::Result<f64>>,
        bytes: f64,
        tcp_mb_per_s: f64,
    ) -> anyhow::Result<Direction> {
        let before = self.network.traffic()?;
        let cpu_before = self.cluster.cpu_s();
        let seconds = transfer.await?;
        let server_cores = (self.cluster.cpu_s() - cpu_before) / seconds;
        let watch = Stopwatch::start();
        self.settle().await?;
        let traffic = self.traffic_since(&before)?;
        let mb_per_s = bytes / 1e6 / seconds;
        let crossed = traffic[DISTANT].sent + traffic[DISTANT].received;
        Ok(Direction {
            mb_per_s,
            share_of_tcp: mb_per_s / tcp_mb_per_s,
            sent_per_byte: traffic.iter().map(|host| host.sent as f64 / bytes).collect(),
            slow_link_per_byte: (self.setup.layout == Layout::Sites)
                .then_some(crossed as f64 / bytes),
            settle_s: watch.elapsed().as_secs_f64(),
            server_cores,
        })
    }

    fn traffic_since(&self, before: &[Traffic]) -> anyhow::Result<Vec<Traffic>> {
        let hosts = self.network.traffic()?.into_iter().zip(before);
        let differences = hosts.map(|(now, before)| Traffic {
            sent: now.sent - before.sent,
            received: now.received - before.received,
        });
        Ok(differences.collect())
    }

    /// Waits until the links are quiet and everything is stored in its final form.
    async fn settle(&self) -> anyhow::Result<()> {
        let watch = Stopwatch::start();
        loop {
            self.cluster.check_running()?;
            let before = self.network.traffic()?;
            pause(QUIET_WINDOW).await;
            let has_time = watch.elapsed() < SETTLE_TIMEOUT;
            if self.traffic_since(&before)?.iter().any(|host| host.received >= QUIET_BYTES) {
                ensure!(has_time, "the links did not become quiet");
                continue;
            }
            match self.ensure_stored().await {
                Err(_) if has_time => pause(STATUS_PAUSE).await,
                outcome => return outcome.context("the cluster did not settle"),
            }
        }
    }

    async fn ensure_stored(&self) -> anyhow::Result<()> {
        let expected = match self.setup.storage {
            // SeaweedFS writes every replica before it responds.
            Storage::Seaweedfs => return Ok(()),
            Storage::Replicated => self.written_bytes * u64::from(REPLICAS),
            Storage::Coded => {
                ensure_converted(&self.http, &self.urls[GATEWAY], BUCKET).await?;
                self.written_bytes * 3 / 2
            }
        };
        let missing = copies::status(&self.http, &self.urls).await?.blocks_missing_copies;
        ensure!(missing == 0, "{missing} blocks are under-replicated");
        // Repair reports a missing replica only after it has compared inventories.
        let used = dataset::sum(&self.http, &self.urls, "shoal_store_used_bytes").await?;
        ensure!(used >= expected, "the peers store {used} of {expected} bytes");
        Ok(())
    }
}
