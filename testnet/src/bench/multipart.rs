//! The daemons' peak memory during one large S3 multipart upload.

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::Serialize;

use super::report::Table;
use super::s3::{self, Object, Payloads, Target};
use super::scratch::Scratch;
use crate::chaos::wait::Stopwatch;
use crate::harness::{Testnet, UpOptions};
use crate::process;

pub(super) const SIZE_DEFAULT: u64 = 5 << 30;

const PEERS: usize = 3;
const KEY: &str = "large";

/// The defaults of the AWS CLI.
pub(super) const PART_BYTES: usize = 8 << 20;
pub(super) const CONCURRENT_PARTS: usize = 10;

/// S3's limit.
const PARTS_MAX: usize = 10_000;

#[derive(Clone, Debug, Serialize)]
struct Daemon {
    name: String,
    resident_before_bytes: u64,
    peak_bytes: u64,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Multipart {
    size_bytes: u64,
    parts_s: f64,
    completion_s: f64,
    /// The first is the gateway.
    daemons: Vec<Daemon>,
}

impl Multipart {
    pub(super) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "multipart: {} MiB in parts of {} MiB, {CONCURRENT_PARTS} at a time, through the first peer",
            self.size_bytes >> 20,
            PART_BYTES >> 20
        );
        let mut table = Table::new(title, &["daemon", "MiB before", "peak MiB"]);
        for daemon in &self.daemons {
            table.row([
                daemon.name.clone(),
                (daemon.resident_before_bytes >> 20).to_string(),
                (daemon.peak_bytes >> 20).to_string(),
            ]);
        }
        table.remark(format!(
            "the parts took {:.1} s ({:.0} MB/s), and the completion {:.2} s",
            self.parts_s,
            self.size_bytes as f64 / self.parts_s / 1e6,
            self.completion_s
        ));
        vec![table]
    }
}

/// `flags` go to every daemon.
pub(super) async fn run(
    scratch: &Scratch,
    size: u64,
    flags: &[String],
) -> anyhow::Result<Multipart> {
    let size = usize::try_from(size)?;
    let size_max = PARTS_MAX * PART_BYTES;
    ensure!(size <= size_max, "multipart takes a --size of at most {size_max}");
    let options = UpOptions { flags: flags.to_vec(), ..UpOptions::peers(PEERS) };
    scratch.with_network(&options, async |net| measure(net, size).await).await
}

async fn measure(net: &mut Testnet, size: usize) -> anyhow::Result<Multipart> {
    let (credentials, endpoints) = s3::enable(net).await?;
    let target = Target { credentials, endpoints, payloads: Payloads::new() };
    target.create_bucket().await?;
    let gateway = &target.endpoints[0];
    let nodes = || net.state().clusters.iter().flat_map(|cluster| &cluster.nodes);
    let before: Vec<_> = nodes().map(|node| process::resident_bytes(node.pid)).collect();

    let watch = Stopwatch::start();
    let upload = target.client()?.begin_multipart(gateway, KEY).await?;
    // Each part has its own client, so that its signature is fresh however long the upload takes.
    let mut etags: Vec<(usize, String)> = stream::iter(parts(size))
        .map(async |part| {
            anyhow::Ok((part.id, target.client()?.put_part(gateway, &upload, part).await?))
        })
        .buffer_unordered(CONCURRENT_PARTS)
        .try_collect()
        .await?;
    let parts_s = watch.elapsed().as_secs_f64();
    etags.sort_unstable();
    target.client()?.complete_multipart(gateway, &upload, &etags).await?;
    let completion_s = watch.elapsed().as_secs_f64() - parts_s;
    let stored = target.client()?.size_of(gateway, KEY).await?;
    ensure!(stored == size, "the object has {stored} bytes instead of {size}");

    let daemons = nodes().zip(before).map(|(node, before)| {
        let (name, peak_bytes) = (node.name.clone(), process::peak_bytes(node.pid)?);
        Some(Daemon { name, resident_before_bytes: before?, peak_bytes })
    });
    let daemons = daemons.collect::<Option<_>>().context("cannot read a daemon's memory use")?;
    Ok(Multipart { size_bytes: size as u64, parts_s, completion_s, daemons })
}

/// Returns the content of each part. Its id is the part number.
fn parts(size: usize) -> impl Iterator<Item = Object> {
    let starts = (0..size).step_by(PART_BYTES);
    starts.zip(1..).map(move |(start, id)| Object { size: PART_BYTES.min(size - start), id })
}

#[cfg(test)]
mod tests {
    use super::{PART_BYTES, parts};

    #[test]
    fn parts_are_numbered_from_one_and_cover_the_size() {
        let found = |size| parts(size).map(|part| (part.id, part.size)).collect::<Vec<_>>();
        assert_eq!(found(PART_BYTES), [(1, PART_BYTES)]);
        assert_eq!(found(PART_BYTES + 5), [(1, PART_BYTES), (2, 5)]);
    }
}
