//! The [`Env`] trait, through which a peer reaches the clock, randomness, tasks, network and disk.
//!
//! The daemon uses `RealEnv` from `node-drivers`. The simulator supplies a virtual clock, a seeded RNG, a lossy network
//! and a disk that can lose unsynced data. Code above this module uses no other source of
//! nondeterminism, so one seed determines a whole simulation. Implementations contain no policy.
//!
//! The module also holds [`MemoryBudget`] and the log limiter, which drivers and services share.

mod disk;
mod extractor;
mod gossip_config;
mod log_limiter;
mod memory;
mod net;
mod opaque;
mod secret_key;
mod side_table;
mod values;
mod webhook;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol_base::sha256::{self, Digest};
use protocol_base::{Cid, Fault, Instant, Kind, OwnerId, Prng, WallTime};

pub use disk::{
    Batch, Change, Database, Disk, DiskError, DiskFile, DiskSnapshot, Durability, Map, MapReader,
    Space, Volume,
};
pub use extractor::{Extractor, StoredFile, ThumbnailFuture};
pub use gossip_config::{GOSSIP_CONFIG, GossipConfig};
pub use log_limiter::LogLimiter;
pub use memory::MemoryBudget;
pub use net::{
    FriendPeers, Gossip, GossipVerdict, GuestProtocol, GuestRequest, Inbound, Lookup, Membership,
    NamedRelay, Net, NetError, NetEvent, Reach, Route,
};
pub use opaque::Opaque;
pub use secret_key::SecretKey;
pub use side_table::SideTable;
pub use values::ValueCipher;
pub use webhook::WebhookClient;

/// The most bytes that are hashed on an async thread.
pub const INLINE_HASH_BYTES_MAX: usize = 32 << 10;

/// The bytes of a stream to collect before hashing them. TLS delivers pieces of 16 KiB, which
/// [`Env::hash`] would otherwise hash on an async thread.
pub const HASH_BATCH_BYTES: usize = 256 << 10;

/// The real or simulated machine that a peer runs on. Clones share it.
pub trait Env: Clone + Send + Sync + 'static {
    type Net: Net;
    type Disk: Disk;

    /// Returns the monotonic time since the peer started.
    fn now(&self) -> Instant;

    /// Returns wall-clock time. It may jump, so correctness must not depend on it.
    fn wall(&self) -> WallTime;

    /// Sleeps until `at`. Cancel-safe.
    fn sleep_until(&self, at: Instant) -> impl Future<Output = ()> + Send;

    /// Awaits `done`, or returns `None` after a timeout of `time`. Cancel-safe if `done` is.
    fn within<T: Send>(
        &self,
        time: Duration,
        done: impl Future<Output = T> + Send,
    ) -> impl Future<Output = Option<T>> + Send {
        async move {
            tokio::select! {
                biased; // a result beats a deadline that has just passed
                done = done => Some(done),
                () = self.sleep_until(self.now().after(time)) => None,
            }
        }
    }

    /// Like [`Self::within`], for a fallible future.
    ///
    /// # Errors
    /// The future's error, or [`Kind::Unavailable`] on timeout.
    fn in_time<T: Send>(
        &self,
        time: Duration,
        done: impl Future<Output = Result<T, Fault>> + Send,
    ) -> impl Future<Output = Result<T, Fault>> + Send {
        async move {
            self.within(time, done).await.unwrap_or_else(|| {
                let detail = format!("the operation timed out after {} s", time.as_secs());
                Err(Fault::new(Kind::Unavailable, detail))
            })
        }
    }

    /// Returns a new, independently seeded RNG. It is not suitable for secrets.
    fn prng(&self) -> Prng;

    /// Fills `bytes` with cryptographically secure randomness, for secrets and unique ids.
    fn fill_secret(&self, bytes: &mut [u8]);

    /// Runs `task` concurrently until it finishes or the peer stops. A panic in it stops the peer.
    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static);

    /// Runs CPU-bound `work` where it does not block async tasks.
    fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send;

    /// Runs `work`, which hashes `bytes` bytes: in place if that costs less than a thread handoff,
    /// and otherwise like [`Self::compute`].
    fn hash<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send {
        async move { if bytes <= INLINE_HASH_BYTES_MAX { work() } else { self.compute(work).await } }
    }

    /// Returns the SHA-256 of a block. Concurrent calls may share the processor's vector lanes.
    fn sha256(&self, bytes: Bytes) -> impl Future<Output = Digest> + Send {
        self.hash(bytes.len(), move || sha256::digest(&bytes))
    }

    /// Announces that a large block of `upload` is on its way to [`Self::sha256_of_upload`].
    fn announce_block(&self, _upload: OwnerId) {}

    /// Like [`Self::sha256`], but may wait briefly to share lanes with the announced blocks of several uploads.
    fn sha256_of_upload(
        &self,
        _upload: OwnerId,
        bytes: Bytes,
    ) -> impl Future<Output = Digest> + Send {
        self.sha256(bytes)
    }

    /// Like [`Cid::matches`], through [`Self::sha256`].
    fn matches(&self, cid: Cid, bytes: Bytes) -> impl Future<Output = bool> + Send {
        async move {
            if cid.is_fragment() {
                return self.hash(bytes.len(), move || cid.matches(&bytes)).await;
            }
            self.sha256(bytes).await == *cid.digest()
        }
    }

    fn net(&self) -> &Self::Net;

    fn disk(&self) -> &Self::Disk;

    /// Returns the client that posts events to webhooks. Without one, this peer delivers none.
    fn webhooks(&self) -> Option<Arc<dyn WebhookClient>> {
        None
    }

    /// Returns the parser of documents. Without one, this peer takes no extraction jobs.
    fn extractor(&self) -> Option<Arc<dyn Extractor>> {
        None
    }

    /// Returns whether this peer encrypts its data at rest.
    fn is_encrypted(&self) -> bool {
        self.disk().cipher().is_some()
    }
}
