//! Adds the objects between two sizes as fast as the leader accepts them.
//!
//! The first objects are uploads with distinct contents. The rest are server-side copies of those,
//! which are faster. A copy has its own metadata and search entry, but shares its
//! source's block and upload record.

use std::ops::Range;

use anyhow::ensure;
use futures::{StreamExt, stream};
use protocol_api::{ObjectOp, Source};
use reqwest::Method;

use super::footprint::free_bytes;
use super::keys;
use super::load::{FILL_CLIENTS, Load, RETRIES_MAX, RETRY_DELAY};
use super::peers::Peers;
use crate::bench::report::progress;
use crate::chaos::wait::{Stopwatch, pause};
use crate::http::Http;

/// The bucket that the S3 client uses.
pub(in crate::bench) const BUCKET: &str = "bench";

/// Objects between two progress lines and checks of the free space. Each batch has fresh signatures.
const UPLOAD_BATCH: usize = 20_000;
/// Copies are sorted within a batch, so a larger one is faster.
const COPY_BATCH: usize = 500_000;

/// The space that a fill leaves for the measurements: a backup, its restored copy, the daemons'
/// snapshots and compactions.
const SPARE_BYTES: u64 = 2 << 30;
const SPARE_BYTES_PER_OBJECT: u64 = 1 << 10;

/// What the cluster holds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Population {
    pub(super) objects: usize,
    /// The objects that have a block of their own.
    pub(super) uploads: usize,
}

impl Population {
    pub(super) const fn add_uploads(&mut self, count: usize) {
        self.objects += count;
        self.uploads += count;
    }
}

/// Grows the cluster to `objects`, or until the disk has just room to measure it. The objects after
/// the first `uploads_max` are copies. Returns the objects added per second.
pub(super) async fn fill(
    peers: &Peers<'_>,
    load: &mut Load<'_>,
    stored: &mut Population,
    objects: usize,
    uploads_max: usize,
) -> anyhow::Result<f64> {
    let first = stored.objects;
    let watch = Stopwatch::start();
    while stored.objects < objects {
        let start = stored.objects;
        let spare_bytes = SPARE_BYTES + start as u64 * SPARE_BYTES_PER_OBJECT;
        if start > 0 && free_bytes(peers.dir)? < spare_bytes {
            break;
        }
        let end = objects.min(start + if start < uploads_max { UPLOAD_BATCH } else { COPY_BATCH });
        let (leader, endpoint) = peers.leader().await?;
        let batch = Stopwatch::start();
        let method = if start < uploads_max {
            let numbers = start..end.min(uploads_max);
            stored.add_uploads(numbers.len());
            load.upload(endpoint, numbers).await?;
            "uploads"
        } else {
            stored.objects = end;
            load.fill_retries +=
                copy_all(&peers.http, &leader.http, start..end, uploads_max).await?;
            "copies"
        };
        let rate = (stored.objects - start) as f64 / batch.elapsed().as_secs_f64();
        progress(&format!("filled {} of {objects}: {rate:.0} {method}/s", stored.objects));
    }
    Ok((stored.objects - first) as f64 / watch.elapsed().as_secs_f64())
}

/// Creates these objects as copies of the first `uploads`. Returns the number of retries.
async fn copy_all(
    http: &Http,
    url: &str,
    numbers: Range<usize>,
    uploads: usize,
) -> anyhow::Result<usize> {
    let sources = numbers.clone().map(|position| keys::copy_source(position, uploads).key());
    let copies = sources.zip(keys::sorted(numbers)).map(|(from, to)| copy(http, url, from, to));
    let mut copies = stream::iter(copies).buffer_unordered(FILL_CLIENTS.into());
    let mut retries = 0;
    while let Some(retried) = copies.next().await {
        retries += retried?;
    }
    Ok(retries)
}

/// Copies an object within [`BUCKET`]. Returns the number of retries.
pub(in crate::bench) async fn copy(
    http: &Http,
    url: &str,
    from: String,
    to: String,
) -> anyhow::Result<usize> {
    let url = format!("{url}/api/v1/objects/{BUCKET}/{to}");
    let from = Source { bucket: BUCKET.into(), key: from, version: None };
    let op = ObjectOp::Copy { from, tags: None, content_type: None };
    for retries in 0..RETRIES_MAX {
        if post(http, &url, &op).await.is_ok() {
            return Ok(retries);
        }
        pause(RETRY_DELAY).await;
    }
    post(http, &url, &op).await.map(|()| RETRIES_MAX)
}

async fn post(http: &Http, url: &str, op: &ObjectOp) -> anyhow::Result<()> {
    let response = http.request(Method::POST, url).json(op).send().await?;
    let status = response.status();
    let body = response.text().await?;
    ensure!(status.is_success(), "cannot copy to {url}: status {status}: {body:.300}");
    Ok(())
}
