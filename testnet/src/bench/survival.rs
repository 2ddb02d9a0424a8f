//! Checks that a large file survives the loss of two of five peers, including its gateway.
//!
//! Also verifies range reads, and checks the peak memory of the daemons and the client.

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use protocol_base::Prng;
use serde::Serialize;

use super::client;
use super::report::Table;
use super::scratch::{Scratch, compare};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::process;

pub(super) const SIZE_DEFAULT: u64 = 2 << 30;

const DAEMON_PEAK_BYTES_MAX: u64 = 300 << 20;

const CLIENT_PEAK_BYTES_MAX: u64 = 100 << 20;

const GATEWAY: &str = "a0";

/// The pairs to kill, each with the peer to download from.
const PAIRS: [([&str; 2], &str); 4] = [
    ([GATEWAY, "a1"], "a2"),
    ([GATEWAY, "a2"], "a3"),
    ([GATEWAY, "a4"], "a1"),
    // The gateway has no special role, so also try a pair without it.
    (["a2", "a3"], "a4"),
];

/// Number of random range reads.
const RANGES: usize = 50;

/// Spans several chunks.
const RANGE_BYTES_MAX: u64 = 5 << 20;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Survival {
    size_bytes: u64,
    cid: String,
    survived: Vec<Survived>,
    ranges_equal: usize,
    /// By node name, as the maximum across restarts.
    daemons_peak_bytes: BTreeMap<String, u64>,
    client_peak_bytes: BTreeMap<&'static str, u64>,
    holds: bool,
}

#[derive(Clone, Debug, Serialize)]
struct Survived {
    killed: [&'static str; 2],
    asked: &'static str,
    mb_per_s: f64,
}

/// Runs the benchmark. Exceeding a memory limit is not an error; see [`Survival::holds`].
pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Survival> {
    let content = Content { seed: 2, size };
    let source = scratch.write("source", content)?;
    let options = UpOptions::peers(5).replicas(3);
    let mut net = Testnet::up(&scratch.path().join("net"), &options).await?;
    let mut found = Survival { size_bytes: size, ..Survival::default() };
    let survived = async {
        let (cid, run) = client::upload(url_of(&net, GATEWAY)?, &source).await?;
        found.note_client("upload", run.peak_bytes);
        found.cid = cid;
        for (killed, asked) in PAIRS {
            found.lose(scratch, &mut net, content, killed, asked).await?;
        }
        found.read_ranges(&net, content).await?;
        found.note_daemons(&net);
        anyhow::Ok(())
    }
    .await;
    // Stop the daemons even if the measurement failed.
    net.down()?;
    std::fs::remove_file(&source)?;
    survived?;
    found.holds = found.is_within_bounds();
    Ok(found)
}

fn url_of<'a>(net: &'a Testnet, name: &str) -> anyhow::Result<&'a str> {
    Ok(&net.state().node(name)?.http)
}

impl Survival {
    /// Returns whether every process stayed within its memory limit.
    pub(super) fn holds(&self) -> bool {
        self.holds
    }

    /// Kills a pair, verifies a download through `asked`, and restarts the pair.
    async fn lose(
        &mut self,
        scratch: &Scratch,
        net: &mut Testnet,
        content: Content,
        killed: [&'static str; 2],
        asked: &'static str,
    ) -> anyhow::Result<()> {
        // Record the peaks now, because the kernel discards them when a process exits.
        self.note_daemons(net);
        for name in killed {
            net.kill(name)?;
        }
        let target = scratch.path().join("target");
        let run = client::download(url_of(net, asked)?, &self.cid, &target)
            .await
            .with_context(|| format!("reading from {asked} after killing {killed:?}"))?;
        compare(&target, content)?;
        std::fs::remove_file(&target)?;
        self.note_client("download", run.peak_bytes);
        let mb_per_s = content.size as f64 / run.elapsed_s / 1e6;
        self.survived.push(Survived { killed, asked, mb_per_s });
        net.restart_all(&killed).await
    }

    async fn read_ranges(&mut self, net: &Testnet, content: Content) -> anyhow::Result<()> {
        let mut prng = Prng::new(content.size);
        let names = ["a0", "a1", "a2", "a3", "a4"];
        for name in names.iter().cycle().take(RANGES) {
            let first = prng.below(content.size);
            let end = content.size.min(first + 1 + prng.below(RANGE_BYTES_MAX));
            let run = client::range(url_of(net, name)?, &self.cid, first, end - 1).await?;
            if run.stdout != content.slice(first, end) {
                bail!("bytes {first} to {} from {name} are wrong", end - 1);
            }
            self.note_client("range", run.peak_bytes);
            self.ranges_equal += 1;
        }
        Ok(())
    }

    fn note_daemons(&mut self, net: &Testnet) {
        for node in net.state().clusters.iter().flat_map(|cluster| &cluster.nodes) {
            let peak = self.daemons_peak_bytes.entry(node.name.clone()).or_insert(0);
            *peak = process::peak_bytes(node.pid).unwrap_or(0).max(*peak);
        }
    }

    fn note_client(&mut self, what: &'static str, peak_bytes: u64) {
        let peak = self.client_peak_bytes.entry(what).or_insert(0);
        *peak = peak_bytes.max(*peak);
    }

    fn is_within_bounds(&self) -> bool {
        let within = |peak: &u64, max| (1..max).contains(peak);
        self.daemons_peak_bytes.values().all(|peak| within(peak, DAEMON_PEAK_BYTES_MAX))
            && self.client_peak_bytes.values().all(|peak| within(peak, CLIENT_PEAK_BYTES_MAX))
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!("survival: {} bytes through {GATEWAY}, 5 peers, R=3", self.size_bytes);
        let mut lost = Table::new(title, &["killed", "downloaded from", "MB/s", "bytes"]);
        for Survived { killed, asked, mb_per_s } in &self.survived {
            let [one, other] = killed;
            lost.row([
                format!("{one}, {other}"),
                (*asked).to_owned(),
                format!("{mb_per_s:.0}"),
                "identical".to_owned(),
            ]);
        }
        lost.remark(format!(
            "{} random ranges equal the same slices of the file",
            self.ranges_equal
        ));
        let mut memory = Table::new("peak resident memory", &["", "MiB", "bound", ""]);
        let mut add = |name: String, peak: u64, max: u64| {
            let verdict = if (1..max).contains(&peak) { "pass" } else { "FAIL" };
            let mib = |bytes: u64| format!("{:.0}", bytes as f64 / f64::from(1 << 20));
            memory.row([name, mib(peak), mib(max), verdict.to_owned()]);
        };
        for (name, peak) in &self.daemons_peak_bytes {
            add(format!("daemon {name}"), *peak, DAEMON_PEAK_BYTES_MAX);
        }
        for (what, peak) in &self.client_peak_bytes {
            add(format!("client, {what}"), *peak, CLIENT_PEAK_BYTES_MAX);
        }
        vec![lost, memory]
    }
}

#[cfg(test)]
mod tests {
    use super::{CLIENT_PEAK_BYTES_MAX, DAEMON_PEAK_BYTES_MAX, Survival};

    #[test]
    fn memory_beyond_a_bound_or_not_measured_fails() {
        let found = |daemon: u64, client: u64| Survival {
            daemons_peak_bytes: [("a0".to_owned(), daemon)].into(),
            client_peak_bytes: [("upload", client)].into(),
            ..Survival::default()
        };
        assert!(found(1, 1).is_within_bounds());
        for wrong in [
            found(DAEMON_PEAK_BYTES_MAX, 1),
            found(1, CLIENT_PEAK_BYTES_MAX),
            found(0, 1),
            found(1, 0),
        ] {
            assert!(!wrong.is_within_bounds(), "{wrong:?}");
            assert!(wrong.tables().iter().any(|table| table.to_string().contains("FAIL")));
        }
    }
}
