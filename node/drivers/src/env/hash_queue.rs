//! Hashes the blocks of all transfers from one queue, so that those that wait share vector lanes.
//!
//! A thread never waits for its lanes to fill. The queue grows by itself when the processor is the limit.

use std::collections::VecDeque;
use std::fmt;
use std::num::NonZero;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use protocol_base::sha256::{self, Digest};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

type Request = (Bytes, oneshot::Sender<Digest>);

/// The memory limits of the transfers bound the queue, because each waits for its own blocks.
#[derive(Debug)]
pub(super) struct HashQueue {
    state: Mutex<QueueState>,
    /// More threads would leave their lanes empty.
    threads_max: usize,
}

#[derive(Debug, Default)]
struct QueueState {
    waiting: VecDeque<Request>,
    threads: usize,
}

impl HashQueue {
    /// Returns `None` if this processor gains nothing from lanes.
    pub(super) fn new() -> Option<Arc<Self>> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let queue = Self { state: Mutex::default(), threads_max: (cores / 2).max(1) };
        (sha256::lanes() > 1).then(|| Arc::new(queue))
    }

    pub(super) async fn digest(self: &Arc<Self>, runtime: &Handle, bytes: Bytes) -> Digest {
        let (sender, digest) = oneshot::channel();
        {
            let mut state = self.lock();
            state.waiting.push_back((bytes, sender));
            if state.threads < self.threads_max {
                state.threads += 1;
                let queue = Arc::clone(self);
                runtime.spawn_blocking(move || queue.drain());
            }
        }
        match digest.await {
            Ok(digest) => digest,
            // The runtime is shutting down, so the result is not needed.
            Err(_) => std::future::pending().await,
        }
    }

    fn drain(&self) {
        while let Some(batch) = self.next_batch() {
            let messages: Vec<&[u8]> = batch.iter().map(|(bytes, _)| bytes.as_ref()).collect();
            let digests = sha256::digest_each(&messages);
            for ((_, sender), digest) in batch.into_iter().zip(digests) {
                sender.send(digest).ok();
            }
        }
    }

    /// Takes the next blocks, or retires the calling thread if there are none.
    fn next_batch(&self) -> Option<Vec<Request>> {
        let mut state = self.lock();
        state.waiting.retain(|(_, sender)| !sender.is_closed());
        if state.waiting.is_empty() {
            state.threads -= 1;
            return None;
        }
        let most = state.waiting.len().min(sha256::lanes());
        let lengths = state.waiting.iter().take(most).map(|(bytes, _)| bytes.len());
        // More blocks may arrive while a single one is hashed.
        let count = if sha256::fills_lanes(lengths) { most } else { 1 };
        Some(state.waiting.drain(..count).collect())
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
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
