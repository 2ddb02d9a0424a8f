//! Benchmarks the metadata commit rate of three peers, and operations on a bucket of a million
//! objects.
//!
//! Each write copies an object to a new key, which commits one Raft command and moves no data. Only
//! acknowledged writes count. The same run measures two baselines: synced 4 KiB appends on the same
//! file system, and requests that need no consensus, which bound the write rate.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

pub(super) mod baseline;

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use futures::future::try_join_all;
use protocol_api::{Listing, ObjectOp, Source};
use protocol_base::Prng;
use reqwest::Method;
use serde::Serialize;

use super::report::{Table, median};
use super::scratch::Scratch;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

/// Default size of the large bucket.
pub(super) const OBJECTS_DEFAULT: u64 = 1_000_000;

const PEERS: usize = 3;
/// Duration of each rate measurement.
const MEASURE_TIME: Duration = Duration::from_secs(5);
/// Concurrent clients for the loaded measurement and for filling the bucket.
const CLIENTS: u64 = 64;
const APPEND_BYTES: usize = 4 << 10;
/// Bucket size at which the first creation rate is measured.
const FEW: u64 = 10_000;
/// Creations per rate measurement.
const COUNTED: u64 = 10_000;
/// Keys per listing page.
const PAGE: u64 = 1_000;
/// Pages to read.
const PAGES: usize = 300;

/// The results of the metadata benchmark. Rates are per second.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Metadata {
    repetitions: u32,
    appends_per_s: f64,
    /// Per writer, with [`PEERS`] concurrent writers.
    shared_appends_per_s: f64,
    one_client_per_s: f64,
    one_client_ratio: f64,
    many_clients_per_s: f64,
    many_clients_ratio: f64,
    one_client_answers_per_s: f64,
    many_clients_answers_per_s: f64,
    /// CPU time per write, summed over all daemons.
    one_client_cpu_us: f64,
    many_clients_cpu_us: f64,
    large: Large,
}

/// The results for the large bucket.
#[derive(Clone, Debug, Serialize)]
struct Large {
    objects: u64,
    creates_per_s_few: f64,
    creates_per_s_all: f64,
    create_ratio: f64,
    page_p50_ms: f64,
    page_p99_ms: f64,
    /// Time from restarting a killed daemon until it is ready and has rejoined.
    restart_s: f64,
    daemon_peak_bytes: Vec<u64>,
}

/// Measures the rates `repetitions` times, then fills a bucket with `objects` objects.
pub(super) async fn run(
    scratch: &Scratch,
    objects: u64,
    repetitions: u32,
) -> anyhow::Result<Metadata> {
    let options = UpOptions::peers(PEERS);
    scratch
        .with_network(&options, async |net| measure(scratch, net, objects, repetitions).await)
        .await
}

async fn measure(
    scratch: &Scratch,
    net: &mut Testnet,
    objects: u64,
    repetitions: u32,
) -> anyhow::Result<Metadata> {
    let writer = Writer::new(net).await?;
    let (mut raw, mut shared) = (Vec::new(), Vec::new());
    let (mut one, mut many) = (Load::default(), Load::default());
    for repetition in 0..repetitions {
        raw.push(appends(scratch.path(), 1)?);
        shared.push(appends(scratch.path(), PEERS)?);
        for (clients, load) in [(1, &mut one), (CLIENTS, &mut many)] {
            let create = async |client: u64, count: u64| {
                writer.create(client, &format!("{clients}/{repetition}/{client}/{count}")).await
            };
            let (cpu_before, begin) = (cpu_s(net), Instant::now());
            let writes_per_s = measure_for(clients, create).await?;
            let writes = writes_per_s * begin.elapsed().as_secs_f64();
            load.cpu_us.push((cpu_s(net) - cpu_before) * 1e6 / writes);
            load.writes_per_s.push(writes_per_s);
            let answers = measure_for(clients, async |client, _| writer.ping(client).await).await?;
            load.answers_per_s.push(answers);
        }
    }
    let raw = median(raw);
    let [one_per_s, many_per_s] = [one.writes_per_s, many.writes_per_s].map(median);
    Ok(Metadata {
        repetitions,
        appends_per_s: raw,
        shared_appends_per_s: median(shared),
        one_client_per_s: one_per_s,
        one_client_ratio: one_per_s / raw,
        many_clients_per_s: many_per_s,
        many_clients_ratio: many_per_s / raw,
        one_client_answers_per_s: median(one.answers_per_s),
        many_clients_answers_per_s: median(many.answers_per_s),
        one_client_cpu_us: median(one.cpu_us),
        many_clients_cpu_us: median(many.cpu_us),
        large: large(net, &writer, objects).await?,
    })
}

/// The results for one number of clients, with one value per repetition.
#[derive(Debug, Default)]
struct Load {
    writes_per_s: Vec<f64>,
    answers_per_s: Vec<f64>,
    cpu_us: Vec<f64>,
}

/// Returns the total CPU time of all daemons, in seconds.
fn cpu_s(net: &Testnet) -> f64 {
    net.nodes().filter_map(|node| process::cpu_s(node.pid)).sum()
}

async fn large(net: &mut Testnet, writer: &Writer, objects: u64) -> anyhow::Result<Large> {
    let fills = [
        (0, FEW.min(objects)),
        (FEW, (FEW + COUNTED).min(objects)),
        (FEW + COUNTED, objects.saturating_sub(COUNTED)),
        (objects.saturating_sub(COUNTED), objects),
    ];
    let mut rates = Vec::new();
    for (from, until) in fills {
        rates.push(if from < until { writer.fill(objects, from, until).await? } else { 0.0 });
    }
    let (few, all) = (rates[1], rates[3]);
    let mut pages = writer.pages(objects).await?;
    pages.sort_by(f64::total_cmp);
    let at = |percent: usize| pages[(pages.len() * percent).div_ceil(100).max(1) - 1];
    let pids = net.state().clusters.iter().flat_map(|cluster| &cluster.nodes);
    let peaks = pids.map(|node| process::peak_bytes(node.pid).unwrap_or(0)).collect();
    let last = net.state().clusters[0].nodes[PEERS - 1].name.clone();
    net.kill(&last)?;
    let begin = Instant::now();
    net.restart(&last).await?;
    Ok(Large {
        objects,
        creates_per_s_few: few,
        creates_per_s_all: all,
        create_ratio: all / few,
        page_p50_ms: at(50),
        page_p99_ms: at(99),
        restart_s: begin.elapsed().as_secs_f64(),
        daemon_peak_bytes: peaks,
    })
}

/// Returns the mean rate of synced appends per writer, with each writer using its own file in
/// `dir`.
fn appends(dir: &Path, writers: usize) -> anyhow::Result<f64> {
    let rates = thread::scope(|scope| {
        let paths = (0..writers).map(|writer| dir.join(format!("appends-{writer}")));
        let started: Vec<_> = paths.map(|path| scope.spawn(move || append_to(&path))).collect();
        let ended = started.into_iter().map(|writer| {
            writer.join().unwrap_or_else(|_| Err(anyhow!("a writer of raw appends panicked")))
        });
        ended.collect::<anyhow::Result<Vec<f64>>>()
    })?;
    Ok(rates.iter().sum::<f64>() / rates.len() as f64)
}

fn append_to(path: &Path) -> anyhow::Result<f64> {
    let piece = [7; APPEND_BYTES];
    let mut file = File::create(path).context("cannot write a file to measure the disk")?;
    let (begin, mut count) = (Instant::now(), 0_u32);
    while begin.elapsed() < MEASURE_TIME {
        file.write_all(&piece)?;
        file.sync_data()?;
        count += 1;
    }
    let rate = f64::from(count) / begin.elapsed().as_secs_f64();
    std::fs::remove_file(path)?;
    Ok(rate)
}

/// Creates objects by copying one source object.
struct Writer {
    http: Http,
    urls: Vec<String>,
}

impl Writer {
    async fn new(net: &Testnet) -> anyhow::Result<Self> {
        let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
        let urls: Vec<String> = nodes.iter().map(|node| node.http.clone()).collect();
        let writer = Self { http: Http::new()?, urls };
        let url = format!("{}/api/v1/objects/meta/source", writer.urls[0]);
        let response = writer.http.request(Method::PUT, &url).body("content").send().await?;
        ensure!(response.status().is_success(), "the source was not stored: {}", response.status());
        Ok(writer)
    }

    async fn create(&self, client: u64, key: &str) -> anyhow::Result<()> {
        let at = usize::try_from(client)? % self.urls.len();
        let url = format!("{}/api/v1/objects/meta/{key}", self.urls[at]);
        let from = Source { bucket: "meta".into(), key: "source".into(), version: None };
        let op = ObjectOp::Copy { from, tags: None, content_type: None };
        let response = self.http.request(Method::POST, &url).json(&op).send().await?;
        let status = response.status();
        let text = response.text().await?;
        ensure!(status.is_success(), "{key} was not created: {status} {text}");
        Ok(())
    }

    /// Requests `/healthz`, the cheapest route.
    async fn ping(&self, client: u64) -> anyhow::Result<()> {
        let at = usize::try_from(client)? % self.urls.len();
        let response =
            self.http.request(Method::GET, &format!("{}/healthz", self.urls[at])).send().await?;
        ensure!(response.status().is_success(), "{} is unhealthy", self.urls[at]);
        Ok(())
    }

    /// Creates the objects `from..until` in scattered key order, and returns the rate per second.
    async fn fill(&self, objects: u64, from: u64, until: u64) -> anyhow::Result<f64> {
        let next = Arc::new(AtomicU64::new(from));
        let begin = Instant::now();
        let client = async |client: u64| loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= until {
                return anyhow::Ok(());
            }
            self.create(client, &format!("large/{:08}", scattered(number, objects))).await?;
        };
        try_join_all((0..CLIENTS).map(client)).await?;
        Ok((until - from) as f64 / begin.elapsed().as_secs_f64())
    }

    /// Lists random pages through random peers, and returns each latency in milliseconds.
    async fn pages(&self, objects: u64) -> anyhow::Result<Vec<f64>> {
        let mut prng = Prng::new(1);
        let mut took = Vec::new();
        for _ in 0..PAGES {
            let url = &self.urls[prng.index(self.urls.len()).unwrap_or(0)];
            let after = prng.below(objects.saturating_sub(PAGE).max(1));
            let url = format!(
                "{url}/api/v1/objects/meta?prefix=large/&after=large/{after:08}&limit={PAGE}"
            );
            let begin = Instant::now();
            let text = self.http.get(&url).await?;
            took.push(begin.elapsed().as_secs_f64() * 1e3);
            let page: Listing = serde_json::from_str(&text)?;
            let expected = PAGE.min(objects - after - 1);
            ensure!(page.objects.len() as u64 == expected, "{} names", page.objects.len());
        }
        Ok(took)
    }
}

/// Returns the total request rate of `clients` clients that each keep one request in flight.
async fn measure_for(
    clients: u64,
    request: impl AsyncFn(u64, u64) -> anyhow::Result<()>,
) -> anyhow::Result<f64> {
    let begin = Instant::now();
    let client = async |client: u64| {
        let mut count = 0_u64;
        while begin.elapsed() < MEASURE_TIME {
            request(client, count).await?;
            count += 1;
        }
        anyhow::Ok(count)
    };
    let counts = try_join_all((0..clients).map(client)).await?;
    Ok(counts.iter().sum::<u64>() as f64 / begin.elapsed().as_secs_f64())
}

/// Permutes `0..objects`, so that consecutive creations have distant keys.
const fn scattered(number: u64, objects: u64) -> u64 {
    // A prime that does not divide any realistic object count.
    number * 611_953 % objects
}

impl Metadata {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("metadata: {PEERS} peers, medians of {}", self.repetitions);
        let mut rates = Table::new(title, &["", "per s", "ratio"]);
        for (what, per_s) in [
            ("raw: appends of 4 KiB, synced".into(), self.appends_per_s),
            (format!("raw: each of {PEERS} writers at once"), self.shared_appends_per_s),
            ("writes, 1 client".into(), self.one_client_per_s),
            (format!("writes, {CLIENTS} clients"), self.many_clients_per_s),
            ("requests without a write, 1 client".into(), self.one_client_answers_per_s),
            (
                format!("requests without a write, {CLIENTS} clients"),
                self.many_clients_answers_per_s,
            ),
        ] {
            rates.row([what, whole(per_s), format!("{:.2}", per_s / self.appends_per_s)]);
        }
        for (what, cpu_us) in [
            ("CPU time per write, 1 client, us".into(), self.one_client_cpu_us),
            (format!("CPU time per write, {CLIENTS} clients, us"), self.many_clients_cpu_us),
        ] {
            rates.row([what, whole(cpu_us), String::new()]);
        }
        let large = &self.large;
        let title = format!("a bucket of {} objects", large.objects);
        let mut table = Table::new(title, &["", ""]);
        let peaks = large.daemon_peak_bytes.iter().map(|bytes| (bytes >> 20).to_string());
        for (what, figure) in [
            (format!("creates/s at {FEW} objects"), whole(large.creates_per_s_few)),
            (format!("creates/s at {} objects", large.objects), whole(large.creates_per_s_all)),
            ("ratio of the two".into(), format!("{:.2}", large.create_ratio)),
            (format!("list {PAGE} names, p50, ms"), format!("{:.1}", large.page_p50_ms)),
            (format!("list {PAGE} names, p99, ms"), format!("{:.1}", large.page_p99_ms)),
            ("restart after SIGKILL, s".into(), format!("{:.2}", large.restart_s)),
            ("peak memory of daemons, MiB".into(), peaks.collect::<Vec<_>>().join(" + ")),
        ] {
            table.row([what, figure]);
        }
        vec![rates, table]
    }
}

fn whole(figure: f64) -> String {
    format!("{figure:.0}")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::scattered;

    #[test]
    fn every_key_is_created_once() {
        for objects in [1, 10, 30_000, 1_000_000] {
            let keys: BTreeSet<u64> =
                (0..objects).map(|number| scattered(number, objects)).collect();
            assert_eq!(keys.len() as u64, objects);
        }
    }
}
