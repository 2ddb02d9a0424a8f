//! Hashes the blocks of all transfers from one queue, so that those that wait share vector lanes.
//!
//! A thread never waits for its lanes to fill. It runs at a lower priority instead. On an idle processor it starts at
//! once, and on a busy one the queue grows while other threads receive further blocks.

use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, thread};

use bytes::Bytes;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use protocol_base::sha256::{self, Digest};
use tokio::sync::oneshot;

/// Added to the nice value of the hashing threads.
const NICENESS: i32 = 5;

type Request = (Bytes, oneshot::Sender<Digest>);

/// Dropping the queue ends its threads.
#[derive(Debug)]
pub(super) struct HashQueue {
    waiting: Arc<Waiting>,
    /// Wakes one idle thread.
    doorbell: async_channel::Sender<()>,
}

/// The memory limits of the transfers bound the queue, because each waits for its own blocks.
#[derive(Debug, Default)]
struct Waiting(Mutex<VecDeque<Request>>);

impl HashQueue {
    /// Returns `None` if the threads cannot start.
    pub(super) fn start() -> Option<Self> {
        // More threads would leave their lanes empty.
        let threads = (thread::available_parallelism().map_or(1, NonZero::get) / 2).max(1);
        let (doorbell, rings) = async_channel::bounded(threads);
        let waiting = Arc::<Waiting>::default();
        for number in 0..threads {
            let (waiting, rings) = (Arc::clone(&waiting), rings.clone());
            let run = move || {
                // Linux changes only the calling thread. A refusal costs only speed.
                rustix::process::nice(NICENESS).ok();
                while rings.recv_blocking().is_ok() {
                    waiting.drain();
                }
            };
            thread::Builder::new().name(format!("hash-{number}")).spawn(run).ok()?;
        }
        Some(Self { waiting, doorbell })
    }

    pub(super) async fn digest(&self, bytes: Bytes) -> Digest {
        let (sender, digest) = oneshot::channel();
        self.waiting.lock().push_back((bytes, sender));
        // If the doorbell is full, the threads will read the queue again anyway.
        self.doorbell.try_send(()).ok();
        digest.await.expect("a hashing thread panicked")
    }
}

impl Waiting {
    fn drain(&self) {
        while let Some(batch) = self.next_batch() {
            let messages: Vec<&[u8]> = batch.iter().map(|(bytes, _)| bytes.as_ref()).collect();
            let digests = sha256::digest_each(&messages);
            for ((_, sender), digest) in batch.into_iter().zip(digests) {
                sender.send(digest).ok();
            }
        }
    }

    fn next_batch(&self) -> Option<Vec<Request>> {
        let mut waiting = self.lock();
        waiting.retain(|(_, sender)| !sender.is_closed());
        if waiting.is_empty() {
            return None;
        }
        let most = waiting.len().min(sha256::lanes());
        let lengths = waiting.iter().take(most).map(|(bytes, _)| bytes.len());
        // More blocks may arrive while a single one is hashed.
        let count = if sha256::fills_lanes(lengths) { most } else { 1 };
        Some(waiting.drain(..count).collect())
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Request>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Exports how many bytes this process has hashed.
#[derive(Debug)]
pub struct HashedBytes;

impl Collector for HashedBytes {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let counter = ConstCounter::new(sha256::hashed_bytes());
        let help = "Bytes hashed with SHA-256";
        let kind = counter.metric_type();
        counter.encode(encoder.encode_descriptor("hashed_bytes", help, None, kind)?)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::FutureExt as _;
    use futures::future::join_all;

    use super::{HashQueue, sha256};

    #[tokio::test]
    async fn each_caller_gets_its_own_digest_beside_cancelled_ones() {
        let queue = HashQueue::start().unwrap();
        let check = async |number: u8| {
            let block = Bytes::from(vec![number; 40_000 + usize::from(number % 3)]);
            queue.digest(block.slice(1..)).now_or_never();
            assert_eq!(queue.digest(block.clone()).await, sha256::digest(&block));
        };
        for count in [1, 2, 50] {
            join_all((0..count).map(check)).await;
        }
    }
}
