//! Measures upload and download speed of one file through the CLI, relative to the machine's
//! limits.
//!
//! Each byte of the file is sent, hashed and written a known number of times. Dividing each
//! baseline rate by that count gives a bound, and the transfer is compared with the lowest one.
//!
//! Source files are always in the page cache, and dirty pages are flushed before timing starts.
//! Every run uses new daemons and a new file, because existing blocks would not be sent again.

use std::time::Duration;

use anyhow::Context;
use serde::Serialize;

use super::client::{self, Run};
use super::raw::{self, Raw};
use super::report::{Table, median};
use super::scratch::{Scratch, compare};
use crate::content::Content;
use crate::harness::{NodeState, Testnet, UpOptions};
use crate::process;

pub(super) const SIZE_DEFAULT: u64 = 1 << 30;

/// Time for daemons to finish deferred work before their CPU time is read.
const SETTLE: Duration = Duration::from_millis(300);

const GIB: f64 = (1_u64 << 30) as f64;
const MB: f64 = 1e6;

const SETUPS: [Setup; 2] = [Setup { peers: 1, replicas: 1 }, Setup { peers: 3, replicas: 3 }];

/// A cluster with as many replicas as peers, so that every peer holds every block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct Setup {
    peers: u8,
    replicas: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Direction {
    Upload,
    Download,
}

/// How often each byte of the file is processed, over all processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct Moved {
    /// Sent over HTTP or between peers.
    network: u8,
    /// Hashed with SHA-256.
    hashed: u8,
    /// Written to a file.
    written: u8,
}

/// The measurements of one transfer.
#[derive(Clone, Debug)]
struct Sample {
    bytes_per_s: f64,
    client_cpu_s: f64,
    client_peak_bytes: u64,
    daemons_cpu_s: Vec<f64>,
}

/// Medians over all repetitions.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Throughput {
    size_bytes: u64,
    repetitions: u32,
    raw: RawRow,
    transfers: Vec<Transfer>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct RawRow {
    loopback_mb_per_s: f64,
    sha256_mb_per_s: f64,
    disk_mb_per_s: f64,
}

#[derive(Clone, Debug, Serialize)]
struct Transfer {
    direction: Direction,
    #[serde(flatten)]
    setup: Setup,
    mb_per_s: f64,
    moved: Moved,
    /// The resource with the lowest bound.
    slowest: &'static str,
    bound_mb_per_s: f64,
    ratio: f64,
    client_cpu_s_per_gib: f64,
    client_peak_bytes: u64,
    /// The gateway comes first.
    daemons_cpu_s_per_gib: Vec<f64>,
}

/// Measures the baselines and every setup `repetitions` times.
pub(super) async fn run(
    scratch: &Scratch,
    size: u64,
    repetitions: u32,
) -> anyhow::Result<Throughput> {
    let mut raws = Vec::new();
    let mut samples: Vec<(Setup, [Sample; 2])> = Vec::new();
    for repetition in 0..repetitions {
        raws.push(raw::measure(scratch.path(), size).await?);
        for setup in SETUPS {
            let content = Content { seed: repetition, size };
            samples.push((setup, measure(scratch, setup, content).await?));
        }
    }
    let of_raw = |figure: fn(&Raw) -> f64| median(raws.iter().map(figure)) / MB;
    let raw = RawRow {
        loopback_mb_per_s: of_raw(|raw| raw.loopback),
        sha256_mb_per_s: of_raw(|raw| raw.sha256),
        disk_mb_per_s: of_raw(|raw| raw.disk),
    };
    let mut transfers = Vec::new();
    for (direction, position) in [(Direction::Upload, 0), (Direction::Download, 1)] {
        for setup in SETUPS {
            let of_setup = samples.iter().filter(|(other, _)| *other == setup);
            let samples: Vec<&Sample> = of_setup.map(|(_, both)| &both[position]).collect();
            transfers.push(Transfer::of(direction, setup, size, &samples, raw));
        }
    }
    Ok(Throughput { size_bytes: size, repetitions, raw, transfers })
}

/// Uploads and downloads once, on a new cluster.
async fn measure(scratch: &Scratch, setup: Setup, content: Content) -> anyhow::Result<[Sample; 2]> {
    let source = scratch.write("source", content)?;
    let options = UpOptions::peers(setup.peers.into()).replicas(setup.replicas);
    let net = Testnet::up(&scratch.path().join("net"), &options).await?;
    let target = scratch.path().join("target");
    let both = async {
        let nodes = &net.state().clusters.first().context("no cluster")?.nodes;
        let url = &nodes.first().context("there is no node")?.http;
        let (cid, upload) = timed(nodes, content.size, async {
            client::upload(url, &source).await.map(|(cid, run)| (Some(cid), run))
        })
        .await?;
        let cid = cid.context("there is no CID")?;
        let (_, download) = timed(nodes, content.size, async {
            client::download(url, &cid, &target).await.map(|run| (None::<String>, run))
        })
        .await?;
        compare(&target, content)?;
        Ok([upload, download])
    }
    .await;
    // Stop the daemons even if the measurement failed.
    net.down()?;
    std::fs::remove_file(&source)?;
    drop(std::fs::remove_file(&target));
    both
}

/// Measures a transfer's speed and the CPU time of every process involved.
async fn timed<T>(
    nodes: &[NodeState],
    size: u64,
    transfer: impl Future<Output = anyhow::Result<(T, Run)>>,
) -> anyhow::Result<(T, Sample)> {
    // Flush earlier writes, so that they do not count towards this transfer.
    rustix::fs::sync();
    let cpu_s = || nodes.iter().map(|node| process::cpu_s(node.pid).unwrap_or(0.0));
    let before: Vec<f64> = cpu_s().collect();
    let (result, run) = transfer.await?;
    settle().await;
    let sample = Sample {
        bytes_per_s: size as f64 / run.elapsed_s,
        client_cpu_s: run.cpu_s,
        client_peak_bytes: run.peak_bytes,
        daemons_cpu_s: cpu_s().zip(before).map(|(after, before)| after - before).collect(),
    };
    Ok((result, sample))
}

#[expect(clippy::disallowed_methods, reason = "real processes run in real time")]
async fn settle() {
    tokio::time::sleep(SETTLE).await;
}

impl Moved {
    fn by(direction: Direction, setup: Setup) -> Self {
        let others = setup.replicas - 1;
        match direction {
            // Sent over HTTP and then to every other peer. The client and every peer hash it.
            Direction::Upload => {
                Self { network: 1 + others, hashed: 2 + others, written: setup.replicas }
            }
            // The gateway has every block, so only HTTP is needed. The gateway and the client hash
            // the data, and the client writes the file.
            Direction::Download => Self { network: 1, hashed: 2, written: 1 },
        }
    }

    /// Returns the lowest bound in MB/s, and the name of its resource.
    fn bound(self, raw: RawRow) -> (f64, &'static str) {
        let bounds = [
            (raw.loopback_mb_per_s / f64::from(self.network), "loopback"),
            (raw.sha256_mb_per_s / f64::from(self.hashed), "sha256"),
            (raw.disk_mb_per_s / f64::from(self.written), "disk"),
        ];
        bounds.into_iter().fold(
            (f64::INFINITY, ""),
            |least, bound| {
                if bound.0 < least.0 { bound } else { least }
            },
        )
    }
}

impl Transfer {
    fn of(direction: Direction, setup: Setup, size: u64, samples: &[&Sample], raw: RawRow) -> Self {
        let of = |figure: &dyn Fn(&Sample) -> f64| median(samples.iter().map(|s| figure(s)));
        let gib = size as f64 / GIB;
        let moved = Moved::by(direction, setup);
        let (bound_mb_per_s, slowest) = moved.bound(raw);
        let mb_per_s = of(&|sample| sample.bytes_per_s) / MB;
        let daemon = |index: usize| {
            of(&|sample| sample.daemons_cpu_s.get(index).copied().unwrap_or(0.0)) / gib
        };
        Self {
            direction,
            setup,
            mb_per_s,
            moved,
            slowest,
            bound_mb_per_s,
            ratio: mb_per_s / bound_mb_per_s,
            client_cpu_s_per_gib: of(&|sample| sample.client_cpu_s) / gib,
            client_peak_bytes: samples.iter().map(|s| s.client_peak_bytes).max().unwrap_or(0),
            daemons_cpu_s_per_gib: (0..setup.peers.into()).map(daemon).collect(),
        }
    }
}

impl Throughput {
    pub(super) fn tables(&self) -> Vec<Table> {
        let what = format!("{} bytes, medians of {}", self.size_bytes, self.repetitions);
        let mut raw = Table::new(format!("raw speed of this machine: {what}"), &["", "MB/s"]);
        raw.row(["loopback TCP, one stream".into(), format!("{:.0}", self.raw.loopback_mb_per_s)]);
        raw.row(["SHA-256, one core".into(), format!("{:.0}", self.raw.sha256_mb_per_s)]);
        raw.row(["disk, sequential, synced".into(), format!("{:.0}", self.raw.disk_mb_per_s)]);
        let mut speed = Table::new(
            format!("throughput: {what}"),
            &["", "MB/s", "net", "hash", "disk", "bound", "MB/s", "ratio", "client", "peers"],
        );
        for transfer in &self.transfers {
            let Setup { peers, replicas } = transfer.setup;
            let name = match transfer.direction {
                Direction::Upload => "upload",
                Direction::Download => "download",
            };
            let daemons = transfer.daemons_cpu_s_per_gib.iter().map(|cpu_s| format!("{cpu_s:.2}"));
            speed.row([
                format!("{name}, {peers} peers, R={replicas}"),
                format!("{:.0}", transfer.mb_per_s),
                transfer.moved.network.to_string(),
                transfer.moved.hashed.to_string(),
                transfer.moved.written.to_string(),
                transfer.slowest.to_owned(),
                format!("{:.0}", transfer.bound_mb_per_s),
                format!("{:.2}", transfer.ratio),
                format!("{:.2}", transfer.client_cpu_s_per_gib),
                daemons.collect::<Vec<_>>().join(" + "),
            ]);
        }
        speed.remark(
            "net, hash, disk: bytes through sockets, SHA-256 and files per byte of the file",
        );
        speed.remark("bound: minimum of raw speed / bytes; ratio: MB/s of the transfer / bound");
        speed.remark("client, peers: CPU seconds per GiB of the file");
        vec![raw, speed]
    }
}

#[cfg(test)]
mod tests {
    use super::{Direction, Moved, RawRow, Setup};

    #[test]
    fn the_bound_is_the_slowest_resource_per_byte_moved() {
        let raw =
            RawRow { loopback_mb_per_s: 3000.0, sha256_mb_per_s: 2000.0, disk_mb_per_s: 1800.0 };
        let three = Setup { peers: 3, replicas: 3 };
        let upload = Moved::by(Direction::Upload, three);
        assert_eq!(upload, Moved { network: 3, hashed: 4, written: 3 });
        assert_eq!(upload.bound(raw), (500.0, "sha256"));
        assert_eq!(upload.bound(RawRow { disk_mb_per_s: 300.0, ..raw }), (100.0, "disk"));
        let one = Moved::by(Direction::Upload, Setup { peers: 1, replicas: 1 });
        assert_eq!(one, Moved { network: 1, hashed: 2, written: 1 });
        assert_eq!(Moved::by(Direction::Download, three), one);
    }
}
