//! Compares the commit rates of two builds of the daemon.
//!
//! Each turn starts an empty cluster, so neither build pays for the other's background work. The builds take turns to
//! go first.

use std::path::{Path, PathBuf};

use serde::Serialize;

use super::{CLIENTS, PEERS, Writer, cpu_s, measure_for, whole};
use crate::bench::dataset;
use crate::bench::report::{Table, median, progress};
use crate::bench::scratch::Scratch;
use crate::chaos::wait::Stopwatch;
use crate::harness::{Testnet, UpOptions, program, use_daemon};

const LOADS: [u64; 2] = [1, CLIENTS];
const WARM_UP_WRITES: u64 = 1_000;

#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Commits {
    per_s: f64,
    /// CPU time per commit, summed over all daemons.
    cpu_us: f64,
}

/// Medians over all rounds, for one number of clients.
#[derive(Clone, Debug, Serialize)]
struct CommitRow {
    clients: u64,
    current: Commits,
    baseline: Commits,
    /// The current build's rate divided by the baseline's in the same round.
    ratio: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(in crate::bench) struct CommitRates {
    baseline: PathBuf,
    rounds: u32,
    rows: Vec<CommitRow>,
}

pub(in crate::bench) async fn run(
    scratch: &Scratch,
    baseline: &Path,
    rounds: u32,
) -> anyhow::Result<CommitRates> {
    let daemons = [baseline.to_owned(), program("shoald")?];
    // For each round, the results of each daemon under each load.
    let mut results = Vec::new();
    for round in 0..usize::try_from(rounds)? {
        let mut turns = [[Commits::default(); 2]; 2];
        for at in [round % 2, 1 - round % 2] {
            progress(&format!("meta: round {}, {}", round + 1, daemons[at].display()));
            let options = UpOptions::peers(PEERS);
            use_daemon(&daemons[at])?;
            let started = Testnet::up(&scratch.path().join("net"), &options).await;
            use_daemon(&daemons[1])?;
            let net = started?;
            let measured = measure(&net).await;
            net.down()?;
            turns[at] = measured?;
        }
        results.push(turns);
    }
    let medians = |daemon: usize, load: usize| Commits {
        per_s: median(results.iter().map(|turns| turns[daemon][load].per_s)),
        cpu_us: median(results.iter().map(|turns| turns[daemon][load].cpu_us)),
    };
    let rows = LOADS.into_iter().enumerate().map(|(load, clients)| CommitRow {
        clients,
        current: medians(1, load),
        baseline: medians(0, load),
        ratio: median(results.iter().map(|turns| turns[1][load].per_s / turns[0][load].per_s)),
    });
    Ok(CommitRates { baseline: baseline.to_owned(), rounds, rows: rows.collect() })
}

async fn measure(net: &Testnet) -> anyhow::Result<[Commits; 2]> {
    let writer = Writer::new(net).await?;
    dataset::wait_for_voters(&writer.http, &writer.urls).await?;
    writer.fill(WARM_UP_WRITES, 0, WARM_UP_WRITES).await?;
    let mut results = [Commits::default(); 2];
    for (clients, commits) in LOADS.into_iter().zip(&mut results) {
        let create = async |client: u64, count: u64| {
            writer.create(client, &format!("{clients}/{client}/{count}")).await
        };
        let cpu_before = cpu_s(net);
        let watch = Stopwatch::start();
        let per_s = measure_for(clients, create).await?;
        let cpu_us = (cpu_s(net) - cpu_before) * 1e6 / (per_s * watch.elapsed().as_secs_f64());
        progress(&format!("  {clients} at a time: {per_s:.0} per s, {cpu_us:.0} us of CPU each"));
        *commits = Commits { per_s, cpu_us };
    }
    Ok(results)
}

impl CommitRates {
    pub(in crate::bench) fn table(&self) -> Table {
        let title = format!("commits: {PEERS} peers, medians of {}", self.rounds);
        let headings = ["clients", "per s", "baseline", "ratio", "CPU us each", "baseline"];
        let mut table = Table::new(title, &headings);
        for row in &self.rows {
            table.row([
                row.clients.to_string(),
                whole(row.current.per_s),
                whole(row.baseline.per_s),
                format!("{:.2}", row.ratio),
                whole(row.current.cpu_us),
                whole(row.baseline.cpu_us),
            ]);
        }
        table.remark(format!("the baseline is {}", self.baseline.display()));
        table
    }
}
