//! Makes reduced copies of images, videos and PDFs on demand. The caller checks the right to read them.
//!
//! The daemon decodes ordinary images itself, and passes other files to the sandbox.
//!
//! Concurrent requests for one thumbnail share the work, which stops when the last of them is
//! dropped. Thumbnails are kept on disk, but the reasons why files have none only in memory.

mod cache;
mod source;
mod stored;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use node_parsers::media::{SNIFF_BYTES, sniff};
use node_runtime::env::{Env, MemoryBudget, StoredFile};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::Content;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::ObjectContext;
use cache::Cache;
use source::SourceFile;
use stored::StoredThumbnails;
pub(crate) use stored::sweep_thumbnails;

/// The largest file that the daemon decodes itself, and the total of those in memory. It fits a 50-megapixel photo.
const FILE_BYTES_MAX: u32 = 32 << 20;

/// Images that are read or decoded in the daemon at once.
const RUNNING_MAX: usize = 4;

/// Files that are passed to the sandbox at once. With two, one slow file does not hold up the rest, if memory allows.
const SANDBOXED_MAX: usize = 2;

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

/// Decodes ordinary images inside the daemon. Its methods block, and must not panic.
pub trait ImageDecoder: Copy + Send + Sync + 'static {
    /// Returns the memory that [`Self::render`] needs, or `None` if the file needs the sandbox.
    fn working_bytes(&self, file: &[u8], edge: usize) -> Result<Option<u32>, String>;

    /// Returns a WebP image whose sides have at most `edge` pixels.
    fn render(
        &self,
        file: &[u8],
        edge: usize,
        cancelled: &CancellationToken,
    ) -> Result<Vec<u8>, String>;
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
    stored: StoredThumbnails,
    pending: Mutex<BTreeMap<ThumbnailKey, Weak<ThumbnailJob>>>,
    // A job acquires these semaphores in order, so jobs cannot deadlock.
    running: Arc<Semaphore>,
    file_bytes: Arc<Semaphore>,
    working_bytes: Arc<Semaphore>,
    working_bytes_max: u32,
    /// A job that waits for this holds none of the others, so videos do not delay ordinary images.
    sandboxed: Arc<Semaphore>,
}

impl Thumbnails {
    /// The cache borrows from the transfers' share of memory.
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            cache: Mutex::new(Cache::new(budget.transfer_bytes)),
            stored: StoredThumbnails::default(),
            pending: Mutex::default(),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
            file_bytes: Arc::new(Semaphore::new(FILE_BYTES_MAX as usize)),
            working_bytes: Arc::new(Semaphore::new(budget.image_bytes as usize)),
            working_bytes_max: budget.image_bytes,
            sandboxed: Arc::new(Semaphore::new(SANDBOXED_MAX)),
        }
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }

    /// Returns the job that other requests for `key` wait for, or else a new one.
    fn job(&self, key: ThumbnailKey) -> Result<Arc<ThumbnailJob>, Fault> {
        let mut pending = self.pending.lock();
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

/// Returns a WebP thumbnail of a committed file.
///
/// # Errors
/// [`Kind::Invalid`] if the file is unsupported, exceeds a limit or needs a missing program,
/// [`Kind::Busy`] if too many are queued, [`Kind::Unavailable`] if this peer lacks the memory, or the error from reading it.
pub async fn thumbnail<E: Env>(
    context: &ObjectContext<E>,
    decoder: impl ImageDecoder,
    content: &Content,
    size: ThumbnailSize,
) -> Result<Bytes, Fault> {
    let refuse =
        |reason: String| Fault::new(Kind::Invalid, format!("cannot make a thumbnail: {reason}"));
    let state = &context.state.thumbnails;
    let key = (content.root, size);
    let cached = state.cache().get(&key);
    if let Some(rendered) = cached {
        return rendered.map_err(refuse);
    }
    let job = state.job(key)?;
    // If the request that runs this is dropped, the next one that waits takes over.
    let rendered =
        job.get_or_init(|| Box::pin(make(context, decoder, key, content))).await.clone()?;
    rendered.map_err(refuse)
}

async fn make<E: Env>(
    context: &ObjectContext<E>,
    decoder: impl ImageDecoder,
    key: ThumbnailKey,
    content: &Content,
) -> Result<Rendered, Fault> {
    let state = &context.state.thumbnails;
    let disk = context.env.disk();
    if let Some(webp) = stored::read(disk, key).await {
        return Ok(Ok(webp));
    }
    let (root, size) = key;
    let file = SourceFile { context, root, size: content.size };
    let in_daemon = match load(state, &file).await? {
        Some(loaded) => render(&context.env, decoder, state, loaded, size.edge()).await.transpose(),
        None => None,
    };
    let webp = match (in_daemon, context.env.extractor()) {
        (Some(webp), _) => webp,
        (None, Some(sandbox)) => {
            let _permit = acquire(&state.sandboxed, 1).await;
            sandbox.thumbnail(&file, size.edge()).await?
        }
        (None, None) => Err("this peer has no sandbox for the file; ask a storage peer".to_owned()),
    };
    // A copy, because the cache does not count a vector's spare capacity.
    let rendered = webp.map(|webp| Bytes::copy_from_slice(&webp));
    if let Ok(webp) = &rendered
        && let Err(err) = state.stored.write(disk, key, content.upload, webp).await
    {
        debug!(%err, %root, "cannot store a thumbnail");
    }
    // A few large thumbnails would evict a whole folder's small ones.
    if size == ThumbnailSize::Small || rendered.is_err() {
        state.cache().insert(key, rendered.clone(), &context.state.memory);
    }
    Ok(rendered)
}

/// A file in memory. It holds its permits, because a decoder can outlive its request.
struct LoadedFile {
    bytes: Vec<u8>,
    _permits: [OwnedSemaphorePermit; 2],
}

/// Reads a file, unless it is too large for the daemon. It stops after the first bytes if they
/// show that the daemon cannot decode the format.
async fn load(state: &Thumbnails, file: &dyn StoredFile) -> Result<Option<LoadedFile>, Fault> {
    let Ok(size @ ..=FILE_BYTES_MAX) = u32::try_from(file.size()) else { return Ok(None) };
    let permits = [acquire(&state.running, 1).await, acquire(&state.file_bytes, size).await];
    let mut bytes: Vec<u8> = Vec::with_capacity(size as usize);
    let mut pieces = file.read(0..file.size());
    while let Some(piece) = pieces.next().await {
        bytes.extend_from_slice(&piece?);
        let is_decodable = sniff(&bytes).is_ok_and(|format| !format.needs_sandbox());
        if bytes.len() >= SNIFF_BYTES && !is_decodable {
            break;
        }
    }
    Ok(Some(LoadedFile { bytes, _permits: permits }))
}

/// Reads the header, waits for the memory that the image needs, and then decodes it. Returns `None`
/// if the file needs the sandbox.
async fn render<E: Env>(
    env: &E,
    decoder: impl ImageDecoder,
    state: &Thumbnails,
    source: LoadedFile,
    edge: usize,
) -> Result<Option<Vec<u8>>, String> {
    let source = Arc::new(source);
    let inspected = Arc::clone(&source);
    let inspect = move || decoder.working_bytes(&inspected.bytes, edge);
    let working_bytes = env.compute(inspect).await?.filter(|it| *it <= state.working_bytes_max);
    let Some(working_bytes) = working_bytes else { return Ok(None) };
    let permit = acquire(&state.working_bytes, working_bytes).await;
    let cancelled = CancellationToken::new();
    let _cancel_on_drop = cancelled.clone().drop_guard();
    let work = move || {
        let _permit = permit;
        decoder.render(&source.bytes, edge, &cancelled)
    };
    env.compute(work).await.map(Some)
}

async fn acquire(semaphore: &Arc<Semaphore>, permits: u32) -> OwnedSemaphorePermit {
    let permit = Arc::clone(semaphore).acquire_many_owned(permits).await;
    permit.expect("the semaphore is never closed")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_runtime::env::MemoryBudget;
    use protocol_base::{Cid, Codec, Kind};

    use super::{PENDING_MAX, ThumbnailKey, ThumbnailSize, Thumbnails};

    fn key(number: usize) -> ThumbnailKey {
        (Cid::of(Codec::Raw, &number.to_le_bytes()), ThumbnailSize::Small)
    }

    #[test]
    fn requests_share_a_job_and_the_queue_is_bounded() {
        let state = Thumbnails::new(&MemoryBudget::default());
        let mut jobs: Vec<_> = (0..PENDING_MAX).map(|at| state.job(key(at)).unwrap()).collect();
        assert!(Arc::ptr_eq(&jobs[0], &state.job(key(0)).unwrap()));
        assert_eq!(state.job(key(PENDING_MAX)).unwrap_err().kind, Kind::Busy);
        jobs.pop();
        assert!(state.job(key(PENDING_MAX)).is_ok(), "a dropped request frees its place");
    }
}
