//! Counts the syncs and the CPU time with which three peers delete small objects and free their blocks.

use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use reqwest::Method;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use serde::Serialize;

use crate::bench::interrupt::Interrupts;
use crate::bench::quiet::until_quiet;
use crate::bench::report::progress;
use crate::bench::scratch::Scratch;
use crate::bench::{dataset, idle};
use crate::chaos::wait::{pause, until};
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

const PEERS: usize = 3;
const CLIENTS: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(1_800);

/// The kernel queues 16,384 events, and each sync causes two.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// Reading the metrics costs the peers CPU time.
const METRICS_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Serialize)]
pub(super) struct Freeing {
    /// Of each peer.
    pub(super) index_syncs: Vec<u64>,
    /// Of all peers, from the first DELETE until they are quiet.
    pub(super) cpu_s: f64,
}

pub(super) async fn measure(
    scratch: &Scratch,
    interrupts: &mut Interrupts,
    objects: u32,
) -> anyhow::Result<Freeing> {
    let work = async |net: &mut Testnet| interrupts.guard(load_and_free(net, objects)).await?;
    scratch.with_network(&UpOptions::peers(PEERS).flags(&["--grace", "1s"]), work).await
}

async fn load_and_free(net: &Testnet, objects: u32) -> anyhow::Result<Freeing> {
    let http = Http::new()?;
    progress(&format!("deferred: storing {objects} objects to delete"));
    dataset::wait_for_voters(&http, &dataset::urls(net)).await?;
    idle::load(&http, net, objects).await?;
    let bucket = format!("{}/api/v1/buckets/idle", dataset::urls(net)[0]);
    let short_trash = serde_json::json!({ "keep_deleted_ms": 0 });
    http.request(Method::PATCH, &bucket).json(&short_trash).send().await?.error_for_status()?;
    until_quiet(net, TIMEOUT).await?;

    let cpu_s = || -> anyhow::Result<f64> {
        net.nodes().map(|node| process::cpu_s(node.pid).context("a daemon has exited")).sum()
    };
    let counters = net.nodes().map(|node| SyncCounter::new(&node.data_dir.join("index")));
    let mut counters = counters.collect::<anyhow::Result<Vec<_>>>()?;
    let before = cpu_s()?;
    let drain = async {
        loop {
            pause(DRAIN_INTERVAL).await;
            if let Err(error) = counters.iter_mut().try_for_each(SyncCounter::drain) {
                return error;
            }
        }
    };
    tokio::select! {
        biased;
        error = drain => return Err(error),
        freed = free(&http, net, objects) => freed?,
    }
    counters.iter_mut().try_for_each(SyncCounter::drain)?;
    let index_syncs: Vec<u64> = counters.iter().map(|counter| counter.syncs).collect();
    ensure!(!index_syncs.contains(&0), "a daemon did not record its syncs in index/wal-synced");
    Ok(Freeing { index_syncs, cpu_s: cpu_s()? - before })
}

/// Deletes the objects, and waits until no peer holds a block.
async fn free(http: &Http, net: &Testnet, objects: u32) -> anyhow::Result<()> {
    let urls = dataset::urls(net);
    stream::iter((0..objects).zip(urls.iter().cycle()))
        .map(async |(seed, url)| {
            let url = format!("{url}/api/v1/objects/{}", idle::object_name(seed));
            http.request(Method::DELETE, &url).send().await?.error_for_status().map(drop)
        })
        .buffer_unordered(CLIENTS)
        .try_collect::<()>()
        .await?;
    let is_freed = async || {
        pause(METRICS_INTERVAL).await;
        let held = dataset::copies(http, &urls).await?;
        ensure!(held == 0, "the peers still hold {held} blocks");
        Ok(())
    };
    until(TIMEOUT, is_freed).await?;
    until_quiet(net, TIMEOUT).await
}

/// Counts a database's syncs by the writes to its `wal-synced` file, of which each sync makes one.
struct SyncCounter {
    events: OwnedFd,
    syncs: u64,
}

impl SyncCounter {
    fn new(database: &Path) -> anyhow::Result<Self> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        // The kernel merges equal events in a row. In the whole directory, writes to the log separate them.
        inotify::add_watch(&events, database, WatchFlags::MODIFY)?;
        Ok(Self { events, syncs: 0 })
    }

    fn drain(&mut self) -> anyhow::Result<()> {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(&self.events, &mut buffer);
        loop {
            let event = match reader.next() {
                Err(Errno::AGAIN) => return Ok(()),
                event => event?,
            };
            ensure!(!event.events().contains(ReadFlags::QUEUE_OVERFLOW), "missed some syncs");
            self.syncs += u64::from(event.file_name() == Some(c"wal-synced"));
        }
    }
}
