//! The production [`Env`]: the operating system's clock and entropy, Tokio, libp2p and RocksDB.
#![expect(clippy::disallowed_methods, reason = "this module provides the real clock and tasks")]

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use node_runtime::env::{Env, Extractor, INLINE_HASH_BYTES_MAX, Opaque, WebhookClient};
use parking_lot::Mutex;
use protocol_base::sha256::{self, Digest};
use protocol_base::{Instant, OwnerId, Prng, WallTime};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tracing::error;

use super::erased;
use super::hash_queue::HashQueue;
use super::http_webhooks::HttpWebhooks;
use super::timers;
use crate::disk::RealDisk;
use crate::net::RealNet;

/// Concurrent CPU-bound tasks, such as hashing. This covers the cores of a typical machine.
const COMPUTE_MAX: usize = 16;

/// The environment of the daemon.
#[derive(Clone, Debug)]
pub struct RealEnv {
    shared: Opaque<EnvShared>,
    net: RealNet,
    disk: RealDisk,
}

#[derive(Debug)]
struct EnvShared {
    origin: std::time::Instant,
    runtime: Handle,
    compute: Semaphore,
    hash_queue: Option<HashQueue>,
    seeds: Mutex<Prng>,
    failed: CancellationToken,
    webhooks: Arc<dyn WebhookClient>,
    extractor: OnceLock<Arc<dyn Extractor>>,
}

impl RealEnv {
    /// Tasks run on `runtime`, and a panic in one cancels `failed`.
    #[must_use]
    pub fn new(runtime: Handle, net: RealNet, disk: RealDisk, failed: CancellationToken) -> Self {
        let mut seed = [0; 8];
        fill(&mut seed);
        let shared = EnvShared {
            origin: std::time::Instant::now(),
            runtime,
            compute: Semaphore::new(COMPUTE_MAX),
            hash_queue: (sha256::lanes() > 1).then(HashQueue::start).flatten(),
            seeds: Mutex::new(Prng::new(u64::from_le_bytes(seed))),
            failed,
            webhooks: Arc::new(HttpWebhooks::default()),
            extractor: OnceLock::new(),
        };
        Self { shared: Opaque::new(shared), net, disk }
    }

    /// Lets this peer extract the text of documents.
    ///
    /// # Panics
    /// If it already has an extractor.
    pub fn set_extractor(&self, extractor: Arc<dyn Extractor>) {
        self.shared.extractor.set(extractor).expect("the extractor is set once");
    }

    /// Boxing lets all tasks share one instantiation of tokio's task.
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let failed = self.shared.failed.clone();
        self.shared.runtime.spawn(async move {
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                error!(task = name, "task panicked");
                failed.cancel();
            }
        });
    }

    async fn digest(&self, upload: Option<OwnerId>, bytes: Bytes) -> Digest {
        match &self.shared.hash_queue {
            Some(queue) if bytes.len() > INLINE_HASH_BYTES_MAX => queue.digest(upload, bytes).await,
            Some(_) | None => self.hash(bytes.len(), move || sha256::digest(&bytes)).await,
        }
    }

    async fn compute_erased(&self, work: erased::Call) -> erased::Output {
        let _slot = self.shared.compute.acquire().await.expect("the semaphore is never closed");
        match self.shared.runtime.spawn_blocking(work).await {
            Ok(result) => result,
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                // The runtime is shutting down, so the result is not needed.
                Err(_) => std::future::pending().await,
            },
        }
    }
}

/// Fills `bytes` from the operating system's RNG.
///
/// # Panics
/// If the operating system provides no entropy, which does not happen on supported systems.
pub fn fill(mut bytes: &mut [u8]) {
    while !bytes.is_empty() {
        let got = rustix::rand::getrandom(&mut *bytes, rustix::rand::GetRandomFlags::empty())
            .expect("the operating system provides entropy");
        bytes = &mut bytes[got..];
    }
}

impl Env for RealEnv {
    type Net = RealNet;
    type Disk = RealDisk;

    fn now(&self) -> Instant {
        let nanos = self.shared.origin.elapsed().as_nanos();
        Instant::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    fn wall(&self) -> WallTime {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        WallTime::from_unix_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    async fn sleep_until(&self, at: Instant) {
        let at = self.shared.origin.checked_add(Duration::from_nanos(at.as_nanos()));
        match at {
            Some(at) => timers::sleep_until(at.into()).await,
            // The deadline is beyond the clock's range.
            None => std::future::pending().await,
        }
    }

    fn prng(&self) -> Prng {
        self.shared.seeds.lock().fork()
    }

    fn fill_secret(&self, bytes: &mut [u8]) {
        fill(bytes);
    }

    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, Box::pin(task));
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        erased::output(self.compute_erased(erased::call(work)).await)
    }

    fn sha256(&self, bytes: Bytes) -> impl Future<Output = Digest> + Send {
        self.digest(None, bytes)
    }

    fn announce_block(&self, upload: OwnerId) {
        if let Some(queue) = &self.shared.hash_queue {
            queue.announce(upload);
        }
    }

    fn sha256_of_upload(
        &self,
        upload: OwnerId,
        bytes: Bytes,
    ) -> impl Future<Output = Digest> + Send {
        self.digest(Some(upload), bytes)
    }

    fn net(&self) -> &RealNet {
        &self.net
    }

    fn disk(&self) -> &RealDisk {
        &self.disk
    }

    fn webhooks(&self) -> Option<Arc<dyn WebhookClient>> {
        Some(Arc::clone(&self.shared.webhooks))
    }

    fn extractor(&self) -> Option<Arc<dyn Extractor>> {
        self.shared.extractor.get().cloned()
    }
}
