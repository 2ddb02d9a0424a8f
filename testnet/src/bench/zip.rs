//! A daemon's memory while it streams a large ZIP archive to a client that pauses halfway.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Serialize;
use tokio::process::Command;

use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{Stopwatch, pause};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions, tokens};
use crate::process;

pub(super) const SIZE_DEFAULT: u64 = 5 << 30;

/// They share a tenth of the size. One file has the rest, which by default needs ZIP64.
const SMALL_FILES: u32 = 2_000;

/// Without backpressure, the daemon would buffer for this long.
const PAUSE: Duration = Duration::from_secs(5);

const SAMPLE_BYTES: u64 = 8 << 20;

/// How much the memory may exceed its peak in the first tenth, in which the caches fill.
const GROWTH_BYTES_MAX: u64 = 32 << 20;

/// Verifies every checksum with an independent reader, and prints the number of entries.
const VERIFY: &str = "import sys, zipfile
archive = zipfile.ZipFile(sys.argv[1])
assert archive.testzip() is None
print(len(archive.namelist()))";

/// The results.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Zip {
    size_bytes: u64,
    /// Without the pause.
    seconds: f64,
    /// The peak of the daemon's anonymous memory during each tenth of the archive.
    peak_bytes: [u64; 10],
}

impl Zip {
    fn growth_bytes(&self) -> u64 {
        self.peak_bytes.into_iter().max().unwrap_or(0) - self.peak_bytes[0]
    }

    pub(super) fn holds(&self) -> bool {
        self.growth_bytes() <= GROWTH_BYTES_MAX
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let title =
            format!("zip: {} MiB in {} files, one peer", self.size_bytes >> 20, SMALL_FILES + 1);
        let mut table = Table::new(title, &["sent", "peak MiB"]);
        for (tenth, peak) in (1..).zip(self.peak_bytes) {
            table.row([format!("{tenth}0%"), (peak >> 20).to_string()]);
        }
        let verdict = if self.holds() { "met" } else { "MISSED" };
        table.remark(format!("{:.0} MB/s", self.size_bytes as f64 / self.seconds / 1e6));
        table.remark(format!(
            "growth of {} MiB, target of {} MiB: {verdict}",
            self.growth_bytes() >> 20,
            GROWTH_BYTES_MAX >> 20
        ));
        vec![table]
    }
}

pub(super) async fn run(scratch: &Scratch, size: u64) -> anyhow::Result<Zip> {
    let options = UpOptions::peers(1).replicas(1);
    let net = Testnet::up(&scratch.path().join("zip"), &options).await?;
    let archive = scratch.path().join("archive.zip");
    let measured = Box::pin(measure(&net, size, &archive)).await;
    net.down()?;
    let measured = measured?;
    let verified = Command::new("python3").args(["-c", VERIFY]).arg(&archive).output().await;
    let verified = verified.context("cannot run python3")?;
    std::fs::remove_file(&archive)?;
    ensure!(
        String::from_utf8_lossy(&verified.stdout).trim() == (SMALL_FILES + 1).to_string(),
        "the archive is damaged or incomplete: {}",
        String::from_utf8_lossy(&verified.stderr)
    );
    Ok(measured)
}

async fn measure(net: &Testnet, size: u64, archive: &Path) -> anyhow::Result<Zip> {
    let node = net.state().node("a0")?;
    let (url, client) = (&node.http, reqwest::Client::builder().no_proxy().build()?);
    let small = size / 10 / u64::from(SMALL_FILES);
    for seed in 0..=SMALL_FILES {
        let size = if seed == 0 { size - small * u64::from(SMALL_FILES) } else { small };
        let body = reqwest::Body::wrap_stream(Content { seed, size }.stream());
        let put = client.put(format!("{url}/api/v1/objects/bench/{seed:04}")).body(body);
        tokens::authorised(put, url).send().await?.error_for_status()?;
    }

    let (mut file, watch) = (File::create(archive)?, Stopwatch::start());
    let get = client.get(format!("{url}/api/v1/zip/bench"));
    let mut response = tokens::authorised(get, url).send().await?.error_for_status()?;
    let size_bytes = response.content_length().context("the archive has no length")?;
    let mut zip = Zip { size_bytes, ..Zip::default() };
    let (mut received, mut next_sample, mut has_paused) = (0, 0, false);
    while let Some(piece) = response.chunk().await? {
        if received >= size_bytes / 2 && !has_paused {
            pause(PAUSE).await;
            (has_paused, next_sample) = (true, received);
        }
        if received >= next_sample {
            let used = process::anonymous_bytes(node.pid).context("the daemon has exited")?;
            let peak = &mut zip.peak_bytes[usize::try_from(received * 10 / size_bytes)?.min(9)];
            (*peak, next_sample) = (used.max(*peak), received + SAMPLE_BYTES);
        }
        file.write_all(&piece)?;
        received += piece.len() as u64;
    }
    let paused = if has_paused { PAUSE } else { Duration::ZERO };
    zip.seconds = watch.elapsed().saturating_sub(paused).as_secs_f64();
    Ok(zip)
}
