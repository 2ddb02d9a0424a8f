//! Makes reduced copies of stored images on demand. The caller checks the right to read them.
//!
//! Concurrent requests for one thumbnail share the work, which stops when the last of them is
//! dropped. Nothing is written to disk.

mod cache;
mod decode;
#[cfg(test)]
mod decode_test;
mod headers;
mod picture;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use super::{ObjectContext, Root, download};
use cache::Cache;

/// The largest source file, and the total of those in memory. It fits a 50-megapixel photo.
const FILE_BYTES_MAX: u32 = 32 << 20;

/// Images that are read or decoded at once.
const RUNNING_MAX: usize = 4;

/// Thumbnails that are being made or waited for. A browser requests a few at a time.
const PENDING_MAX: usize = 256;

/// The sizes of thumbnail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ThumbnailSize {
    Small,
    Large,
}

impl ThumbnailSize {
    /// The longer side in pixels. A 12-megapixel JPEG reaches these at 1/8 and 3/8 scale.
    const fn edge(self) -> usize {
        match self {
            Self::Small => 400,
            Self::Large => 1500,
        }
    }
}

type ThumbnailKey = (Cid, ThumbnailSize);

/// A WebP image, or why a file has no thumbnail.
type Rendered = Result<Bytes, String>;

/// The result that concurrent requests wait for.
type ThumbnailJob = OnceCell<Result<Rendered, Fault>>;

/// The cache and the limits that all thumbnail requests on a peer share.
#[derive(Debug)]
pub(super) struct Thumbnails {
    cache: Mutex<Cache>,
    pending: Mutex<BTreeMap<ThumbnailKey, Weak<ThumbnailJob>>>,
    // A job acquires these semaphores in order, so jobs cannot deadlock.
    running: Arc<Semaphore>,
    file_bytes: Arc<Semaphore>,
    working_bytes: Arc<Semaphore>,
}

impl Thumbnails {
    /// `transfer_bytes` is the transfers' share of memory, from which the cache borrows.
    pub(super) fn new(transfer_bytes: u32) -> Self {
        Self {
            cache: Mutex::new(Cache::new(transfer_bytes)),
            pending: Mutex::default(),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
            file_bytes: Arc::new(Semaphore::new(FILE_BYTES_MAX as usize)),
            working_bytes: Arc::new(Semaphore::new(decode::WORKING_BYTES_MAX as usize)),
        }
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the job that other requests for `key` wait for, or else a new one.
    fn job(&self, key: ThumbnailKey) -> Result<Arc<ThumbnailJob>, Fault> {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending.retain(|_, job| job.strong_count() > 0);
        if let Some(job) = pending.get(&key).and_then(Weak::upgrade) {
            return Ok(job);
        }
        if pending.len() >= PENDING_MAX {
            let detail = format!("this peer has {PENDING_MAX} thumbnails queued; retry later");
            return Err(Fault::busy(detail, Duration::from_secs(1)));
        }
        let job = Arc::new(ThumbnailJob::new());
        pending.insert(key, Arc::downgrade(&job));
        Ok(job)
    }
}

/// Returns a WebP thumbnail of the committed file `root`, which has `file_bytes` bytes.
///
/// # Errors
/// [`Kind::Invalid`] if the file is not a supported image or exceeds a limit, [`Kind::Busy`] if too
/// many are queued, or the error from reading it.
pub async fn thumbnail<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
    file_bytes: u64,
    size: ThumbnailSize,
) -> Result<Bytes, Fault> {
    let refuse =
        |reason: String| Fault::new(Kind::Invalid, format!("cannot make a thumbnail: {reason}"));
    let file_bytes = u32::try_from(file_bytes).ok().filter(|bytes| *bytes <= FILE_BYTES_MAX);
    let file_bytes = file_bytes
        .ok_or_else(|| refuse(format!("the file is larger than {} MiB", FILE_BYTES_MAX >> 20)))?;
    let state = &context.state.thumbnails;
    let key = (root, size);
    let cached = state.cache().get(&key);
    if let Some(rendered) = cached {
        return rendered.map_err(refuse);
    }
    let job = state.job(key)?;
    // If the request that runs this is dropped, the next one that waits takes over.
    let rendered = job.get_or_init(|| Box::pin(make(context, key, file_bytes))).await.clone()?;
    rendered.map_err(refuse)
}

async fn make<E: Env>(
    context: &ObjectContext<E>,
    key: ThumbnailKey,
    file_bytes: u32,
) -> Result<Rendered, Fault> {
    let (state, (root, size)) = (&context.state.thumbnails, key);
    let permits = [acquire(&state.running, 1).await, acquire(&state.file_bytes, file_bytes).await];
    let source = SourceFile { bytes: read(context, root, file_bytes).await?, _permits: permits };
    let rendered = render(&context.env, state, source, size.edge()).await;
    // A few large thumbnails would evict a whole folder's small ones.
    if size == ThumbnailSize::Small || rendered.is_err() {
        state.cache().insert(key, rendered.clone(), &context.state.memory);
    }
    Ok(rendered)
}

/// A file in memory. It holds its permits, because a decoder can outlive its request.
struct SourceFile {
    bytes: Vec<u8>,
    _permits: [OwnedSemaphorePermit; 2],
}

async fn read<E: Env>(context: &ObjectContext<E>, root: Cid, size: u32) -> Result<Vec<u8>, Fault> {
    let mut bytes = Vec::with_capacity(size as usize);
    let range = ByteRange { start: 0, end: Some(u64::from(size)) };
    if size > 0 {
        let mut pieces = download(context, Root::Named(root), range).await?;
        while let Some(piece) = pieces.next().await {
            bytes.extend_from_slice(&piece?);
        }
    }
    if bytes.len() != size as usize {
        // The result would be cached as a corrupt image.
        return Err(Fault::new(Kind::Unavailable, format!("the read of {root} ended early")));
    }
    Ok(bytes)
}

/// Reads the header, waits for the memory that the image needs, and then decodes it.
async fn render<E: Env>(env: &E, state: &Thumbnails, source: SourceFile, edge: usize) -> Rendered {
    let source = Arc::new(source);
    let inspected = Arc::clone(&source);
    let inspect = move || isolated(|| decode::working_bytes(&inspected.bytes, edge));
    let working_bytes = env.compute(inspect).await?;
    let permit = acquire(&state.working_bytes, working_bytes).await;
    let cancelled = CancellationToken::new();
    let _cancel_on_drop = cancelled.clone().drop_guard();
    let work = move || {
        let _permit = permit;
        isolated(|| decode::render(&source.bytes, edge, &cancelled))
    };
    // A copy, because the cache does not count a vector's spare capacity.
    env.compute(work).await.map(|webp| Bytes::copy_from_slice(&webp))
}

/// Turns a panic in a codec into an error.
fn isolated<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err("the decoder failed on this image".to_owned()))
}

async fn acquire(semaphore: &Arc<Semaphore>, permits: u32) -> OwnedSemaphorePermit {
    let permit = Arc::clone(semaphore).acquire_many_owned(permits).await;
    permit.expect("the semaphore is never closed")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol_base::{Cid, Codec, Kind};

    use super::{PENDING_MAX, ThumbnailKey, ThumbnailSize, Thumbnails, isolated};

    fn key(number: usize) -> ThumbnailKey {
        (Cid::of(Codec::Raw, &number.to_le_bytes()), ThumbnailSize::Small)
    }

    #[test]
    fn requests_share_a_job_and_the_queue_is_bounded() {
        let state = Thumbnails::new(64 << 20);
        let mut jobs: Vec<_> = (0..PENDING_MAX).map(|at| state.job(key(at)).unwrap()).collect();
        assert!(Arc::ptr_eq(&jobs[0], &state.job(key(0)).unwrap()));
        assert_eq!(state.job(key(PENDING_MAX)).unwrap_err().kind, Kind::Busy);
        jobs.pop();
        assert!(state.job(key(PENDING_MAX)).is_ok(), "a dropped request frees its place");
    }

    #[test]
    fn a_panic_becomes_an_error() {
        assert!(isolated::<()>(|| panic!("a decoder bug")).is_err());
    }
}
