//! Runs extraction jobs, one at a time, and gives each result to its coordinator.
//!
//! A file is read block by block like a repair source, so it passes neither the block cache nor the
//! limits of client transfers. The queue renews a stolen job's lease for as long as the job runs.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use node_runtime::env::{Env, Extractor, LogLimiter};
use node_services::work::Task;
use protocol_base::dag::{ByteRange, Reader};
use protocol_base::format::Blob;
use protocol_base::{Cid, Fault, Instant, Kind};
use protocol_blocks::work::{Job, JobAction, LeaseId, Outcome, Priority};
use protocol_federation::text::{Extraction, SkipReason, StoredText, TextCall, TextRequest, Tools};
use tokio::sync::mpsc;
use tracing::{debug, warn};

use super::cache::satisfies;
use super::queue::TextQueue;
use super::{Texts, format_fault};
use crate::repair::read_block;

/// Timeout for reading one block from any of its sources. A hung disk must not hold a job forever.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(60);

/// The most blocks that [`Texts::read_range`] fetches. A client can build a file from tiny blocks.
const RANGE_BLOCKS_MAX: usize = 64;

/// How long after a client's request a peer counts as serving clients.
const CLIENTS_LINGER: Duration = Duration::from_secs(1);

/// While a peer serves clients, it rests this many times as long as a job of the backlog took.
const REST_FACTOR: u32 = 19;

/// The longest rest, because a recently written file waits for it too.
const REST_MAX: Duration = Duration::from_secs(1);

/// How long a peer whose parser could not run leaves the work to others.
const BROKEN_FOR: Duration = Duration::from_secs(2);

/// The number of client requests at the last check, and until when they count as recent.
#[derive(Debug, Default)]
pub(super) struct ClientActivity {
    requests: u64,
    until: Instant,
}

/// Why the stream of a file's bytes failed.
#[derive(Clone, Copy, Debug)]
enum ReadFailure {
    /// A block is unavailable, which may change.
    Unavailable,
    /// The blocks do not form a file.
    NotAFile,
}

impl<E: Env> Texts<E> {
    /// Returns whether this peer has recently read or written data for a client.
    pub(crate) fn has_clients(&self) -> bool {
        let served = self.context().foreground();
        let own = &self.context().objects.metrics;
        let requests = served.read.requests
            + served.written.requests
            + own.downloads.get()
            + own.uploads.get();
        let now = self.env().now();
        let mut clients = self.shared.clients.lock();
        if requests != clients.requests {
            *clients = ClientActivity { requests, until: now.after(CLIENTS_LINGER) };
        }
        now < clients.until
    }

    pub(super) async fn run_executor(
        &self,
        queue: &TextQueue,
        extractor: &Arc<dyn Extractor>,
        mut tasks: mpsc::Receiver<Vec<Task>>,
    ) {
        let env = self.env();
        let mut limiter = LogLimiter::new();
        while let Some(batch) = tasks.recv().await {
            for Task { job, token } in batch {
                let started = env.now();
                let outcome = match self.run_job(queue, extractor, &job).await {
                    Ok(()) => Outcome::Done,
                    Err(fault) => {
                        self.shared.metrics.failures.inc();
                        if limiter.may_log(job.id.origin, env.now()) {
                            warn!(err = %fault, "cannot extract the text of a file; will retry");
                        }
                        // The coordinator backs off, which frees the job's place in its window.
                        Outcome::Refused { reason: fault.to_string() }
                    }
                };
                // The job keeps its slot during the rest, so that this peer steals no other.
                let now = env.now();
                let mut rest = queue.broken_until.lock().since(now);
                if job.spec.priority == Priority::Idle && self.has_clients() {
                    rest = rest.max(REST_MAX.min(now.since(started) * REST_FACTOR));
                }
                if !rest.is_zero() {
                    env.sleep_until(now.after(rest)).await;
                }
                queue.work.finished(LeaseId { job: job.id, token }, outcome).await;
            }
        }
    }

    async fn run_job(
        &self,
        queue: &TextQueue,
        extractor: &Arc<dyn Extractor>,
        job: &Job,
    ) -> Result<(), Fault> {
        let Some(JobAction::Extract(action)) = JobAction::of(&job.spec) else {
            return Err(Fault::new(Kind::Invalid, "this version does not support the job"));
        };
        let needs = Tools::from_bits(action.tools);
        let request = TextRequest { root: action.root, size: action.size, needs };
        let cache = &self.shared.cache;
        let coordinator = job.id.origin;
        let is_own = coordinator == self.context().peers.view().own();
        if !extractor.tools().contains(needs) {
            return Err(Fault::new(Kind::Unavailable, "this peer lacks a tool that the job needs"));
        }
        if is_own {
            cache.require_room().await?;
        } else if !self.context().peers.view().is_online(coordinator) {
            // The next coordinator queues the file again.
            return Err(Fault::new(Kind::Unavailable, "the job's coordinator is offline"));
        }
        let cached = cache.read(&[request.root]).await?.pop();
        let text = match cached {
            Some(text) if satisfies(Some(text.header()), &request) => text,
            _ => self.extract(queue, extractor, request.root).await?,
        };
        let blob = Blob(text.bytes().clone());
        // A thief keeps the text too, so that it outlives a coordinator that is full or has died.
        let written = cache.write(&[request], &[text]).await;
        if is_own {
            return written.map(|_| queue.finish(&request));
        }
        if let Err(fault) = written {
            debug!(root = %request.root, err = %fault, "cannot keep the text of a stolen job");
        }
        self.call(coordinator, TextCall::Deliver { request, text: blob }).await.map(drop)
    }

    async fn extract(
        &self,
        queue: &TextQueue,
        extractor: &Arc<dyn Extractor>,
        root: Cid,
    ) -> Result<StoredText, Fault> {
        let failure = Arc::new(OnceLock::new());
        let tools_before = extractor.tools();
        let extracted = extractor.extract(self.content(root, Arc::clone(&failure))).await;
        let mut extraction = match (extracted, failure.get()) {
            (Ok(extraction), _) => extraction,
            (Err(_), Some(ReadFailure::NotAFile)) => {
                Extraction { outcome: Err(SkipReason::Unsupported), lacked: Tools::NONE }
            }
            (Err(fault), Some(ReadFailure::Unavailable)) => return Err(fault),
            (Err(fault), None) => {
                *queue.broken_until.lock() = self.env().now().after(BROKEN_FOR);
                return Err(fault);
            }
        };
        // A result that asked for one of this peer's own tools would be extracted forever. A tool that
        // broke or was repaired meanwhile may not have seen the file.
        extraction.lacked = extraction.lacked.without(tools_before.intersection(extractor.tools()));
        self.shared.metrics.extractions.inc();
        if let Some(reason) = extraction.state().reason() {
            self.shared.metrics.skipped.get_or_create(&[("reason", reason.name())]).inc();
        }
        self.env().compute(move || StoredText::pack(root, &extraction)).await.map_err(format_fault)
    }

    /// Reads a short range of a file, or as much of it as [`RANGE_BLOCKS_MAX`] allows. Returns `None`
    /// if the blocks do not form a file that has the range.
    pub(crate) async fn read_range(
        &self,
        root: Cid,
        range: Range<u64>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let mut reader = Reader::new(root, ByteRange { start: range.start, end: Some(range.end) });
        let mut bytes = Vec::new();
        for _ in 0..RANGE_BLOCKS_MAX {
            let Some(wanted) = reader.next_wanted() else { break };
            let block = self.block(wanted.cid).await?;
            if reader.supply(wanted.cid, block).is_err() {
                return Ok(None);
            }
            while let Some(piece) = reader.next_bytes() {
                bytes.extend_from_slice(&piece);
            }
        }
        Ok(Some(bytes))
    }

    async fn block(&self, cid: Cid) -> Result<Bytes, Fault> {
        let context = self.context();
        let timeout = context.rpc.timeouts().scale(BLOCK_TIMEOUT);
        context.env.in_time(timeout, Box::pin(read_block(context, cid))).await
    }

    /// Streams a file. If that fails, it sets `failure`.
    fn content(
        &self,
        root: Cid,
        failure: Arc<OnceLock<ReadFailure>>,
    ) -> BoxStream<'static, Result<Bytes, Fault>> {
        let reader = Reader::new(root, ByteRange::default());
        let file = FileStream { texts: self.clone(), reader, failure };
        Box::pin(stream::try_unfold(file, FileStream::advance))
    }
}

struct FileStream<E: Env> {
    texts: Texts<E>,
    reader: Reader,
    failure: Arc<OnceLock<ReadFailure>>,
}

impl<E: Env> FileStream<E> {
    /// Returns the next bytes and the rest of the stream, or `None` at the end of the file.
    async fn advance(mut self) -> Result<Option<(Bytes, Self)>, Fault> {
        loop {
            if let Some(bytes) = self.reader.next_bytes() {
                return Ok(Some((bytes, self)));
            }
            let Some(wanted) = self.reader.next_wanted() else { return Ok(None) };
            let block = self.texts.block(wanted.cid).await.inspect_err(|_| {
                self.failure.get_or_init(|| ReadFailure::Unavailable);
            })?;
            if let Err(error) = self.reader.supply(wanted.cid, block) {
                self.failure.get_or_init(|| ReadFailure::NotAFile);
                return Err(Fault::new(Kind::Invalid, error.to_string()));
            }
        }
    }
}
