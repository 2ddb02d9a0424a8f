//! CPU time, wake-ups and disk reads of a small and a large idle cluster, measured over the same window.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::Serialize;

use super::dataset;
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::pause;
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;
use crate::process;

const PEERS: usize = 3;

/// Each object has its own block and upload, so it costs a reference on every peer.
const OBJECT_BYTES: u64 = 256;

/// Concurrent uploads while loading, which share syncs and Raft round trips.
const CLIENTS: usize = 128;

/// How long the last replicas may take to arrive after loading.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(1_800);

/// Options of the idle benchmark.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct IdleArgs {
    /// Objects in the small cluster of the idle benchmark.
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..))]
    idle_small: u32,
    /// Objects in the large cluster of the idle benchmark.
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    idle_large: u32,
    /// Pause between loading and measuring. The default includes the anti-entropy round that reads the new objects.
    #[arg(long, value_name = "SECONDS", default_value_t = 660)]
    idle_settle: u32,
    /// Length of the idle measurement, also in the seeks benchmark.
    #[arg(long, value_name = "SECONDS", default_value_t = 900, value_parser = clap::value_parser!(u32).range(1..))]
    idle_window: u32,
}

impl IdleArgs {
    /// Returns the pause before the measurement, and its length.
    pub(super) fn periods(self) -> [Duration; 2] {
        [self.idle_settle, self.idle_window].map(|seconds| Duration::from_secs(seconds.into()))
    }
}

/// Counters summed over a cluster's daemons.
#[derive(Clone, Copy, Debug, Serialize)]
struct Cost {
    cpu_s: f64,
    /// Bytes fetched from the storage device.
    disk_read_bytes: u64,
    /// Bytes returned by read system calls, which includes page cache hits.
    syscall_read_bytes: u64,
    scrubbed_bytes: u64,
    rounds: u64,
    summary_rows: u64,
    gc_owners: u64,
}

impl Cost {
    async fn of(http: &Http, net: &Testnet) -> anyhow::Result<Self> {
        let urls = dataset::urls(net);
        let sum = |metric| dataset::sum(http, &urls, metric);
        let mut cost = Self {
            cpu_s: 0.0,
            disk_read_bytes: 0,
            syscall_read_bytes: 0,
            scrubbed_bytes: sum("shoal_scrub_bytes_total").await?,
            rounds: sum("shoal_repair_rounds_total").await?,
            summary_rows: sum("shoal_repair_summary_rows_total").await?,
            gc_owners: sum("shoal_collect_owners_total").await?,
        };
        for node in net.state().clusters.iter().flat_map(|cluster| &cluster.nodes) {
            let unreadable = || format!("cannot read the process counters of {}", node.name);
            let io = |field| process::io_bytes(node.pid, field).with_context(unreadable);
            cost.cpu_s += process::cpu_s(node.pid).with_context(unreadable)?;
            cost.disk_read_bytes += io("read_bytes:")?;
            cost.syscall_read_bytes += io("rchar:")?;
        }
        Ok(cost)
    }

    fn since(self, before: Self) -> Self {
        Self {
            cpu_s: self.cpu_s - before.cpu_s,
            disk_read_bytes: self.disk_read_bytes - before.disk_read_bytes,
            syscall_read_bytes: self.syscall_read_bytes - before.syscall_read_bytes,
            scrubbed_bytes: self.scrubbed_bytes - before.scrubbed_bytes,
            rounds: self.rounds - before.rounds,
            summary_rows: self.summary_rows - before.summary_rows,
            gc_owners: self.gc_owners - before.gc_owners,
        }
    }

    /// Returns each figure with its label and its decimal places.
    fn figures(self) -> [(&'static str, usize, f64); 7] {
        let kib = |bytes: u64| bytes as f64 / 1024.0;
        [
            ("CPU seconds", 2, self.cpu_s),
            ("KiB read from disk", 0, kib(self.disk_read_bytes)),
            ("KiB read by system calls", 0, kib(self.syscall_read_bytes)),
            ("KiB scrubbed", 0, kib(self.scrubbed_bytes)),
            ("anti-entropy rounds", 0, self.rounds as f64),
            ("references summarised", 0, self.summary_rows as f64),
            ("owners checked by GC", 0, self.gc_owners as f64),
        ]
    }
}

/// The wake-ups of each daemon's threads so far. A total would drop whenever a thread exits.
struct WakeUps(Vec<(u32, BTreeMap<OsString, u64>)>);

impl WakeUps {
    fn of(net: &Testnet) -> Self {
        Self(net.nodes().map(|node| (node.pid, process::wake_ups(node.pid))).collect())
    }

    /// Returns each daemon's wake-ups per second in the `window` that has passed since.
    fn rates(self, window: Duration) -> Vec<f64> {
        let rate = |(pid, before): (u32, BTreeMap<OsString, u64>)| {
            let added = process::wake_ups(pid).into_iter().map(|(thread, count)| {
                count.saturating_sub(before.get(&thread).copied().unwrap_or(0))
            });
            added.sum::<u64>() as f64 / window.as_secs_f64()
        };
        self.0.into_iter().map(rate).collect()
    }
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Idle {
    window_s: u32,
    small_objects: u32,
    large_objects: u32,
    small: Cost,
    large: Cost,
    /// Of each peer, in the small and in the large cluster.
    wake_ups_per_s: [Vec<f64>; 2],
}

impl Idle {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("idle: totals of {PEERS} peers over {} s", self.window_s);
        let [small, large] =
            [self.small_objects, self.large_objects].map(|count| format!("{count} objects"));
        let mut table = Table::new(title, &["measure", &small, &large, "ratio"]);
        let pairs = self.small.figures().into_iter().zip(self.large.figures());
        for ((name, places, small), (_, _, large)) in pairs {
            let ratio = if small > 0.0 { format!("{:.2}", large / small) } else { "-".to_owned() };
            table.row([
                name.to_owned(),
                format!("{small:.places$}"),
                format!("{large:.places$}"),
                ratio,
            ]);
        }
        let list = |rates: &[f64]| {
            rates.iter().map(|it| format!("{it:.0}")).collect::<Vec<_>>().join(", ")
        };
        let [small, large] = &self.wake_ups_per_s;
        table.row(["wake-ups per second of each peer".to_owned(), list(small), list(large)]);
        table.remark("reads by system calls include page cache hits");
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch, args: IdleArgs) -> anyhow::Result<Idle> {
    let options = UpOptions::peers(PEERS);
    let small = Testnet::up(&scratch.path().join("idle-small"), &options).await?;
    let measured = async {
        let large = Testnet::up(&scratch.path().join("idle-large"), &options).await?;
        let measured = measure(&small, &large, args).await;
        large.down()?;
        measured
    };
    let measured = measured.await;
    small.down()?;
    measured
}

async fn measure(small: &Testnet, large: &Testnet, args: IdleArgs) -> anyhow::Result<Idle> {
    let http = Http::new()?;
    // The large cluster goes first, so that its compactions have longer to finish.
    load(&http, large, args.idle_large).await?;
    load(&http, small, args.idle_small).await?;
    let [settle, window] = args.periods();
    pause(settle).await;
    let sample = async || tokio::try_join!(Cost::of(&http, small), Cost::of(&http, large));
    let before = sample().await?;
    let threads = [small, large].map(WakeUps::of);
    pause(window).await;
    let wake_ups_per_s = threads.map(|threads| threads.rates(window));
    let after = sample().await?;
    Ok(Idle {
        window_s: args.idle_window,
        small_objects: args.idle_small,
        large_objects: args.idle_large,
        small: after.0.since(before.0),
        large: after.1.since(before.1),
        wake_ups_per_s,
    })
}

pub(super) fn object_name(seed: u32) -> String {
    format!("idle/{}/{seed}", seed / 1_000)
}

/// Uploads distinct objects and waits until every peer holds all of them.
pub(super) async fn load(http: &Http, net: &Testnet, objects: u32) -> anyhow::Result<()> {
    let urls = dataset::urls(net);
    // The founder normally leads, which saves forwarding each commit.
    let gateway = urls.first().context("no peer is running")?;
    stream::iter(0..objects)
        .map(async |seed| {
            let name = object_name(seed);
            let stored = http.put(gateway, &name, Content { seed, size: OBJECT_BYTES }).await;
            stored.with_context(|| format!("cannot store {name}"))
        })
        .buffer_unordered(CLIENTS)
        .try_collect::<()>()
        .await?;
    dataset::settled(http, &urls, objects.into(), REPLICATION_TIMEOUT).await
}
