//! `testnet bench links --links-between`: transfers between clusters over limited uplinks.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use clap::ValueEnum;
use futures::future::try_join_all;
use serde::Serialize;

use super::plan::LinksArgs;
use super::sharing::{Peers, System};
use crate::bench::interrupt::Interrupts;
use crate::bench::report::{Table, progress};
use crate::chaos::wait::within;
use crate::harness::Line;
use crate::harness::cables::ShapedNetwork;

/// The rate of every downlink, and of the readers' uplinks.
const FAST_MBIT: u64 = 1_000;
/// A case may take this long, plus three times its transfer at the full rate.
const SETUP_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(in crate::bench) enum Case {
    /// One source, and one or four readers of different files.
    Uplink,
    /// One reader, and sources at 2, 10 and 20 Mbit/s.
    Sources,
    /// Importing 16 MiB again after 4 KiB were appended.
    Append,
    /// A tree of 500 files of 2 KiB.
    Tree,
}

#[derive(Debug, Serialize)]
pub(in crate::bench) struct Row {
    measure: String,
    system: System,
    /// `None` if a rival did not finish in time.
    value: Option<f64>,
}

pub(in crate::bench) async fn run(
    dir: &Path,
    args: &LinksArgs,
) -> anyhow::Result<(Vec<Row>, Table)> {
    let title = format!("Between clusters, with a round trip of {} ms", args.links_rtt_ms);
    let mut table = Table::new(title, &["measure", "system", "result"]);
    let mut rows = Vec::new();
    let mut interrupts = Interrupts::new()?;
    let mut plans = Vec::new();
    for &mbit in &args.links_uplinks {
        plans.extend([1, 4].map(|readers| (Case::Uplink, vec![mbit], readers)));
    }
    plans.push((Case::Sources, vec![2, 10, 20], 1));
    plans.extend([Case::Append, Case::Tree].map(|case| (case, vec![100], 1)));
    plans.retain(|(case, ..)| args.links_between.contains(case));
    let (systems, absent): (Vec<System>, Vec<System>) =
        args.links_systems.iter().partition(|system| system.program().is_some());
    absent.iter().for_each(|system| table.remark(format!("{system:?} is not installed.")));
    for (case, uplinks, readers) in plans {
        for &system in &systems {
            let measure = match case {
                Case::Uplink | Case::Sources => {
                    format!("share of uplinks of {uplinks:?} Mbit/s, readers: {readers}")
                }
                // A torrent cannot be updated, and its source has no local download.
                Case::Append | Case::Tree if system == System::Libtorrent => continue,
                Case::Append => "MiB sent after appending 4 KiB to 16 MiB".to_owned(),
                Case::Tree => "time for 500 small files, over a local download".to_owned(),
            };
            let network = create_network(args, &uplinks, readers)?;
            let mut peers = Box::pin(Peers::start(system, &network, uplinks.len(), dir)).await?;
            let work = Box::pin(async {
                match case {
                    Case::Uplink | Case::Sources => {
                        share(&mut peers, args, &uplinks, readers).await
                    }
                    Case::Append => append(&mut peers, system, &network).await,
                    Case::Tree => tree(&mut peers).await,
                }
            });
            let limit = SETUP_TIME_MAX + 3 * Duration::from_secs(args.links_seconds);
            let value = match interrupts.guard(within(limit, &measure, work)).await? {
                Err(_) if system != System::Shoal => None,
                ended => Some(ended.flatten().with_context(|| format!("{system:?}: {measure}"))?),
            };
            let text = value.map_or("timed out".to_owned(), |value| format!("{value:.3}"));
            progress(&format!("{system:?}: {measure}: {text}"));
            table.row([measure.clone(), format!("{system:?}"), text]);
            rows.push(Row { measure, system, value });
        }
    }
    Ok((rows, table))
}

fn create_network(
    args: &LinksArgs,
    uplinks: &[u64],
    readers: usize,
) -> anyhow::Result<ShapedNetwork> {
    let fast = Line::symmetric(FAST_MBIT * 1_000_000);
    let sources = uplinks.iter().map(|mbit| Line { up_bits_per_second: mbit * 1_000_000, ..fast });
    let lines: Vec<Line> = sources.chain(vec![fast; readers]).collect();
    ShapedNetwork::with_lines(Duration::from_millis(args.links_rtt_ms), &lines)
}

/// Returns the file bytes per second, as a share of the uplinks' raw rate.
async fn share(
    peers: &mut Peers<'_>,
    args: &LinksArgs,
    uplinks: &[u64],
    readers: usize,
) -> anyhow::Result<f64> {
    let bytes = uplinks.iter().sum::<u64>() * 125_000 * args.links_seconds / readers as u64;
    let files: Vec<String> = (0..readers).map(|reader| format!("file{reader}")).collect();
    files.iter().try_for_each(|file| append_random(&peers.dir().join(file), bytes))?;
    let ids = peers.publish(&files).await?;
    let downloads = (0..readers).map(|at| peers.download(uplinks.len() + at, &files[at], &ids[at]));
    let seconds = try_join_all(downloads).await?.into_iter().fold(0.0, f64::max);
    Ok(args.links_seconds as f64 / seconds)
}

async fn append(
    peers: &mut Peers<'_>,
    system: System,
    network: &ShapedNetwork,
) -> anyhow::Result<f64> {
    append_random(&peers.dir().join("before"), 16 << 20)?;
    fs::copy(peers.dir().join("before"), peers.dir().join("after"))?;
    append_random(&peers.dir().join("after"), 4 << 10)?;
    let mut sent = 0;
    for cid in peers.publish(&["before", "after"].map(str::to_owned)).await? {
        let before = network.traffic()?[0].sent;
        let import =
            if system == System::Shoal { "download --import shoal://kept/file" } else { "pin add" };
        peers.run(1, &format!("{import} {cid}")).await?;
        sent = network.traffic()?[0].sent - before;
    }
    Ok(sent as f64 / f64::from(1 << 20))
}

async fn tree(peers: &mut Peers<'_>) -> anyhow::Result<f64> {
    let dir = peers.dir().join("tree");
    fs::create_dir(&dir)?;
    (0..500).try_for_each(|number| append_random(&dir.join(number.to_string()), 2 << 10))?;
    let cid = peers.publish(&["tree".to_owned()]).await?.remove(0);
    let local = peers.download(0, "tree", &cid).await?;
    let remote = peers.download(1, "tree", &cid).await?;
    progress(&format!("500 small files: {local:.2} s locally, {remote:.2} s remotely"));
    Ok(remote / local)
}

fn append_random(path: &Path, bytes: u64) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    io::copy(&mut File::open("/dev/urandom")?.take(bytes), &mut file)?;
    file.sync_all()
}
