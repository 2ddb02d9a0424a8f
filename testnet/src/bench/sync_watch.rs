//! Measures `sync --watch`: its cost on many idle files, and how soon a change among them reaches a
//! second cluster.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use serde::Serialize;

use super::dataset;
use super::report::{Table, median, p99, progress};
use super::scratch::Scratch;
use crate::chaos::sync_watch::client::Client;
use crate::chaos::wait::{Stopwatch, TIMEOUT, eventually, pause};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

const PEERS: usize = 3;
const FILE_BYTES: u64 = 1 << 10;
const FILES_PER_FOLDER: u32 = 100;
const LOAD_TIMEOUT: Duration = Duration::from_secs(3600);
const IDLE_WINDOW: Duration = Duration::from_secs(120);
const CHANGES: u32 = 500;
const CHANGE_INTERVAL: Duration = Duration::from_millis(100);

const LATENCY_TARGET_S: f64 = 3.0;
const CPU_TARGET_PERCENT: f64 = 1.0;
const MEMORY_TARGET_BYTES: u64 = 150 << 20;

const PUSH: &str = "in shoal://files --to-profile first --delete";
const MIRROR: &str =
    "shoal://files/live shoal://files/live --from-profile first --to-profile second --delete";
/// The line that ends a pass.
const SUMMARY: &str = " unchanged, ";

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SyncWatch {
    files: u32,
    /// The first pass of a restarted watch, which has its index.
    rescan_s: f64,
    rescan_cpu_s: f64,
    /// Includes a share of the hourly full pass.
    idle_cpu_percent: f64,
    idle_resident_bytes: u64,
    peak_bytes: u64,
    latency_median_s: f64,
    latency_p99_s: f64,
}

impl SyncWatch {
    pub(super) fn holds(&self) -> bool {
        self.latency_p99_s <= LATENCY_TARGET_S
            && self.idle_cpu_percent < CPU_TARGET_PERCENT
            && self.peak_bytes < MEMORY_TARGET_BYTES
    }

    pub(super) fn table(&self) -> Table {
        let title = format!("sync --watch: {} files, two clusters of {PEERS} peers", self.files);
        let mut table = Table::new(title, &["measure", "result", "target"]);
        let mib = |bytes: u64| format!("{} MiB", bytes >> 20);
        let none = || "-".to_owned();
        for (name, result, target) in [
            (
                "full pass",
                format!("{:.1} s, {:.1} CPU s", self.rescan_s, self.rescan_cpu_s),
                none(),
            ),
            (
                "idle CPU",
                format!("{:.2}%", self.idle_cpu_percent),
                format!("{CPU_TARGET_PERCENT}%"),
            ),
            ("idle memory", mib(self.idle_resident_bytes), none()),
            ("peak memory", mib(self.peak_bytes), mib(MEMORY_TARGET_BYTES)),
            ("latency, median", format!("{:.2} s", self.latency_median_s), none()),
            (
                "latency, p99",
                format!("{:.2} s", self.latency_p99_s),
                format!("{LATENCY_TARGET_S} s"),
            ),
        ] {
            table.row([name.to_owned(), result, target]);
        }
        table.remark("idle CPU includes one full pass per hour");
        table.remark(format!(
            "latency is from a local write to the second cluster, over {CHANGES} files"
        ));
        table
    }
}

pub(super) async fn run(scratch: &Scratch, files: u32) -> anyhow::Result<SyncWatch> {
    let dir = tempfile::tempdir_in(scratch.path())?;
    let options = UpOptions::peers(PEERS);
    let first = Testnet::up(&dir.path().join("first"), &options).await?;
    let measured = async {
        let second = Testnet::up(&dir.path().join("second"), &options).await?;
        let measured = Box::pin(measure(&first, &second, dir.path(), files)).await;
        second.down()?;
        measured
    };
    let measured = measured.await;
    first.down()?;
    measured
}

async fn measure(
    first: &Testnet,
    second: &Testnet,
    home: &Path,
    files: u32,
) -> anyhow::Result<SyncWatch> {
    let mut client = Client::new(home)?;
    let second_urls = dataset::urls(second);
    client.login("first", &dataset::urls(first))?;
    client.login("second", &second_urls)?;
    let content = |seed: u32| Content { seed, size: FILE_BYTES }.slice(0, FILE_BYTES);
    client.write("in/live/first", "first")?;
    for number in 1..files {
        let path = format!("in/folder-{}/file-{number}", number / FILES_PER_FOLDER);
        client.write(&path, content(number))?;
    }
    let loader = client.watch("load", &format!("{PUSH} --jobs 64"))?;
    let loaded = loader.wait_for(SUMMARY, LOAD_TIMEOUT).await?;
    progress(&format!("{files} files uploaded in {:.1} s", loaded.as_secs_f64()));
    loader.terminate().await?;

    let push = client.watch("push", PUSH)?;
    let pid = push.pid()?;
    let rescan = push.wait_for(SUMMARY, LOAD_TIMEOUT).await?;
    let log = push.log();
    ensure!(log.contains(&format!(" {files} unchanged")), "the upload was incomplete: {log}");
    let cpu_s = || process::cpu_s(pid).context("cannot read the watch's CPU time");
    let rescan_cpu_s = cpu_s()?;
    pause(IDLE_WINDOW).await;
    let idle_share = (cpu_s()? - rescan_cpu_s) / IDLE_WINDOW.as_secs_f64();
    let memory = process::resident_bytes(pid).zip(process::peak_bytes(pid));
    let (idle_resident_bytes, peak_bytes) = memory.context("cannot read the watch's memory")?;

    let mirror = client.watch("mirror", MIRROR)?;
    mirror.wait_for(SUMMARY, TIMEOUT).await?;
    let (http, url) = (Http::new()?, second_urls.first().context("no peer is running")?);
    let change = async |number: u32| {
        pause(CHANGE_INTERVAL * number).await;
        let object = format!("{url}/api/v1/objects/files/live/{number}?meta");
        let since_write = Stopwatch::start();
        client.write(&format!("in/live/{number}"), content(files + number))?;
        eventually(async || Ok(http.get(&object).await.map(drop)?)).await?;
        anyhow::Ok(since_write.elapsed())
    };
    let latencies = try_join_all((0..CHANGES).map(change)).await?;
    mirror.terminate().await?;
    push.terminate().await?;
    Ok(SyncWatch {
        files,
        rescan_s: rescan.as_secs_f64(),
        rescan_cpu_s,
        idle_cpu_percent: (idle_share + rescan_cpu_s / 3600.0) * 100.0,
        idle_resident_bytes,
        peak_bytes,
        latency_median_s: median(latencies.iter().map(Duration::as_secs_f64)),
        latency_p99_s: p99(latencies).as_secs_f64(),
    })
}
