//! Limits the rate at which all transfers of a client send and receive content.
//!
//! A block waits outside its request, so that the wait counts against no timeout. A streamed body
//! is sent in small slices, so that it never pauses long enough to look stalled.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use protocol_base::Fault;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until};

use super::{BLOCK_REQUESTS_MAX, Endpoints};

/// Transfers take turns by slice, so each of 64 jobs sends a slice about every four seconds.
const SLICES_PER_SECOND: usize = 16;
/// The most idle time that later transfers may make up for. It absorbs late timer wakeups.
const CREDIT_MAX: Duration = Duration::from_millis(100);
/// The download rate, in bytes per second, that allows one more concurrent block request.
const RATE_PER_REQUEST: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Bandwidth {
    up: OnceLock<Arc<RateLimit>>,
    down: OnceLock<RateLimit>,
}

/// The schedule of one direction. Times are relative to the creation of its limit.
#[derive(Debug)]
struct Pacer {
    bytes_per_second: u64,
    reserved_until: Duration,
}

#[derive(Debug)]
struct RateLimit {
    started: Instant,
    slice_bytes: usize,
    pacer: Mutex<Pacer>,
    /// Blocks wait one at a time. If they took turns by slice, all would be released in one burst.
    block_turn: Mutex<()>,
    /// Bounds the downloads that run ahead of the schedule.
    requests: Semaphore,
}

impl Pacer {
    /// Adds `bytes` to the schedule, and returns the time at which they may pass.
    fn reserve(&mut self, now: Duration, bytes: u64) -> Duration {
        let nanos = bytes.saturating_mul(1_000_000_000).div_ceil(self.bytes_per_second);
        let start = self.reserved_until.max(now.saturating_sub(CREDIT_MAX));
        self.reserved_until = start + Duration::from_nanos(nanos);
        self.reserved_until
    }
}

impl RateLimit {
    fn new(bytes_per_second: u64) -> Self {
        let bytes_per_second = bytes_per_second.max(1);
        let rate = usize::try_from(bytes_per_second).unwrap_or(usize::MAX);
        Self {
            started: Instant::now(),
            slice_bytes: rate.div_ceil(SLICES_PER_SECOND),
            pacer: Mutex::new(Pacer { bytes_per_second, reserved_until: Duration::ZERO }),
            block_turn: Mutex::new(()),
            requests: Semaphore::new((rate / RATE_PER_REQUEST).clamp(2, BLOCK_REQUESTS_MAX)),
        }
    }

    /// Waits until the first slice of `bytes` may pass, and returns its length.
    async fn wait_for_slice(&self, bytes: usize) -> usize {
        let length = bytes.min(self.slice_bytes);
        let now = self.started.elapsed();
        let due = self.pacer.lock().await.reserve(now, length as u64);
        if due > now {
            sleep_until(self.started + due).await;
        }
        length
    }

    async fn wait_for_block(&self, mut bytes: usize) {
        let _turn = self.block_turn.lock().await;
        while bytes > 0 {
            bytes -= self.wait_for_slice(bytes).await;
        }
    }
}

impl Endpoints {
    /// Limits the bytes of content per second across all transfers. A limit can be set only once.
    pub fn limit_bandwidth(&self, up: Option<u64>, down: Option<u64>) {
        if let Some(rate) = up {
            self.bandwidth.up.get_or_init(|| Arc::new(RateLimit::new(rate)));
        }
        if let Some(rate) = down {
            self.bandwidth.down.get_or_init(|| RateLimit::new(rate));
        }
    }

    pub fn has_upload_limit(&self) -> bool {
        self.bandwidth.up.get().is_some()
    }

    pub fn has_download_limit(&self) -> bool {
        self.bandwidth.down.get().is_some()
    }

    /// Waits until a block of `bytes` may be sent.
    pub async fn pace_upload(&self, bytes: usize) {
        if let Some(limit) = self.bandwidth.up.get() {
            limit.wait_for_block(bytes).await;
        }
    }

    /// Slows a request body down to the upload limit.
    pub fn pace_body(
        &self,
        body: BoxStream<'static, Result<Bytes, Fault>>,
    ) -> BoxStream<'static, Result<Bytes, Fault>> {
        let Some(limit) = self.bandwidth.up.get().cloned() else { return body };
        body.map_ok(move |piece| slices(Arc::clone(&limit), piece)).try_flatten().boxed()
    }

    /// Fetches a block and then waits, because only the response gives the block's size.
    pub(super) async fn pace_download(
        &self,
        fetch: impl Future<Output = Result<Bytes, Fault>>,
    ) -> Result<Bytes, Fault> {
        let Some(limit) = self.bandwidth.down.get() else { return fetch.await };
        let _permit = limit.requests.acquire().await.expect("the semaphore is never closed");
        let block = fetch.await?;
        limit.wait_for_block(block.len()).await;
        Ok(block)
    }
}

fn slices(limit: Arc<RateLimit>, piece: Bytes) -> BoxStream<'static, Result<Bytes, Fault>> {
    stream::unfold(piece, move |mut rest: Bytes| {
        let limit = Arc::clone(&limit);
        async move {
            if rest.is_empty() {
                return None;
            }
            let length = limit.wait_for_slice(rest.len()).await;
            Some((Ok(rest.split_to(length)), rest))
        }
    })
    .boxed()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use futures::StreamExt;
    use futures::future::join_all;
    use tokio::time::Instant;

    use super::{CREDIT_MAX, Pacer, RateLimit, slices};

    #[test]
    fn reservations_queue_up_and_idle_time_earns_little_credit() {
        let seconds = Duration::from_secs;
        let mut pacer = Pacer { bytes_per_second: 1000, reserved_until: Duration::ZERO };
        assert_eq!(pacer.reserve(seconds(0), 1000), seconds(1));
        assert_eq!(pacer.reserve(seconds(0), 2000), seconds(3));
        assert_eq!(pacer.reserve(seconds(3) + CREDIT_MAX, 1000), seconds(4));
        assert_eq!(pacer.reserve(seconds(100) + CREDIT_MAX, 1000), seconds(101));
    }

    #[tokio::test(start_paused = true)]
    async fn bodies_and_blocks_share_the_lowest_rate_and_no_body_stalls() {
        let limit = &Arc::new(RateLimit::new(16 << 10));
        let bodies = (0..64).map(|_| async move {
            let mut body = slices(Arc::clone(limit), vec![0_u8; 16 << 10].into());
            let mut last = Instant::now();
            while body.next().await.is_some() {
                assert!(last.elapsed() < Duration::from_secs(5));
                last = Instant::now();
            }
        });
        let blocks = (0..3).map(|_| limit.wait_for_block(1 << 20));
        tokio::join!(join_all(bodies), join_all(blocks));
        assert_eq!(limit.started.elapsed().as_secs(), 4 * 64);
    }
}
