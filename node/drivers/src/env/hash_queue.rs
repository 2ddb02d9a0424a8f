//! Hashes the blocks of all transfers from one queue, so that those that wait share vector lanes.
//!
//! [`LaneQueue`] decides when to wait for more blocks. The threads also run at a lower priority, so that on a busy
//! processor the queue grows while other threads receive further blocks.
#![expect(clippy::disallowed_methods, reason = "the hashing threads wait in real time")]

use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, thread};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use protocol_base::lane_queue::{LaneQueue, LaneStep};
use protocol_base::sha256::{self, Digest};
use protocol_base::{Instant, OwnerId};
use tokio::sync::oneshot;

/// Added to the nice value of the hashing threads.
const NICENESS: i32 = 5;

/// The longest that a block waits for others. A longer wait did not fill the lanes better for uploads of 1 MiB.
const WAIT_MAX: Duration = Duration::from_millis(40);

type Request = (Bytes, oneshot::Sender<Digest>);
/// `None` once the threads must end.
type Queue = Option<LaneQueue<OwnerId, Request>>;

/// Dropping the queue ends its threads.
#[derive(Debug)]
pub(super) struct HashQueue(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    origin: std::time::Instant,
    queue: Mutex<Queue>,
    has_changed: Condvar,
}

impl HashQueue {
    /// Returns `None` if the threads cannot start.
    pub(super) fn start() -> Option<Self> {
        let queue = Self(Arc::new(Shared {
            origin: std::time::Instant::now(),
            queue: Mutex::new(Some(LaneQueue::new(sha256::lanes(), WAIT_MAX))),
            has_changed: Condvar::new(),
        }));
        // More threads would leave their lanes empty.
        let threads = (thread::available_parallelism().map_or(1, NonZero::get) / 2).max(1);
        for number in 0..threads {
            let shared = Arc::clone(&queue.0);
            thread::Builder::new()
                .name(format!("hash-{number}"))
                .spawn(move || shared.run())
                .ok()?;
        }
        Some(queue)
    }

    pub(super) fn announce(&self, upload: OwnerId) {
        if let Some(queue) = &mut *self.0.lock() {
            queue.announce(self.0.now(), upload);
        }
    }

    pub(super) async fn digest(&self, upload: Option<OwnerId>, bytes: Bytes) -> Digest {
        let (sender, digest) = oneshot::channel();
        if let Some(queue) = &mut *self.0.lock() {
            queue.push(self.0.now(), upload, bytes.len(), (bytes, sender));
        }
        self.0.has_changed.notify_one();
        digest.await.expect("a hashing thread panicked")
    }
}

impl Drop for HashQueue {
    fn drop(&mut self) {
        self.0.lock().take();
        self.0.has_changed.notify_all();
    }
}

impl Shared {
    fn run(&self) {
        // Linux changes only the calling thread. A refusal costs only speed.
        rustix::process::nice(NICENESS).ok();
        while let Some(batch) = self.next_batch() {
            let messages: Vec<&[u8]> = batch.iter().map(|(bytes, _)| bytes.as_ref()).collect();
            let digests = sha256::digest_each(&messages);
            for ((_, sender), digest) in batch.into_iter().zip(digests) {
                sender.send(digest).ok();
            }
        }
    }

    fn next_batch(&self) -> Option<Vec<Request>> {
        let mut guard = self.lock();
        loop {
            let (queue, now) = (guard.as_mut()?, self.now());
            queue.retain(|(_, sender)| !sender.is_closed());
            let timeout = match queue.step(now) {
                LaneStep::Hash(batch) => {
                    // Another thread can hash the blocks that did not fit.
                    self.has_changed.notify_one();
                    return Some(batch);
                }
                LaneStep::Wait(until) => until.map_or(Duration::MAX, |until| until.since(now)),
            };
            self.has_changed.wait_for(&mut guard, timeout);
        }
    }

    fn now(&self) -> Instant {
        Instant::ZERO.after(self.origin.elapsed())
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }
}

/// Exports how many bytes this process has hashed.
#[derive(Debug)]
pub struct HashedBytes;

impl Collector for HashedBytes {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, bytes) in [
            ("hashed_bytes", "Bytes hashed with SHA-256", sha256::hashed_bytes()),
            ("hashed_lane_bytes", "Bytes hashed in shared vector lanes", sha256::lane_bytes()),
        ] {
            let counter = ConstCounter::new(bytes);
            counter.encode(encoder.encode_descriptor(
                name,
                help,
                None,
                counter.metric_type(),
            )?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::FutureExt as _;
    use futures::future::join_all;

    use super::{HashQueue, OwnerId, sha256};

    #[tokio::test]
    async fn each_caller_gets_its_own_digest_beside_cancelled_ones() {
        let queue = HashQueue::start().unwrap();
        let check = async |number: u8| {
            let upload = Some(OwnerId::from_bytes([number; 16]));
            // This block never arrives.
            queue.announce(OwnerId::REPAIR);
            let block = Bytes::from(vec![number; 40_000 + usize::from(number % 3)]);
            queue.digest(None, block.slice(1..)).now_or_never();
            assert_eq!(queue.digest(upload, block.clone()).await, sha256::digest(&block));
        };
        for count in [1, 2, 50] {
            join_all((0..count).map(check)).await;
        }
    }
}
