//! Requests the texts of pending objects, and tells the indexer which have arrived.
//!
//! New writes and the backfill have separate batches, so that neither waits for the other. A batch can
//! be abandoned at any time: its objects stay pending in the index, and the next pass finds them.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use futures::future::{BoxFuture, select_all};
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::index::{ContentIndex, Id};
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::ObjectName;
use tokio::sync::{Notify, mpsc};
use tracing::{debug, warn};

use super::object::{CurrentObject, TextStatus, check_cache};
use super::on_index;
use crate::search::SearchContext;
use crate::search::updater::name_of;
use crate::texts::{REQUEST_ROOTS_MAX, TextRequest};

/// Objects in one batch.
pub(super) const BATCH_MAX: usize = 64;
const _: () = assert!(BATCH_MAX <= REQUEST_ROOTS_MAX);

/// Concurrent batches of new writes. Another one replaces the oldest.
pub(super) const RECENT_BATCHES_MAX: usize = 8;
/// Concurrent batches of the backfill.
const BACKFILL_BATCHES_MAX: usize = 4;

/// How long a batch of new writes lasts.
const RECENT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a backfill batch waits for each missing text while no coordinator works on any. A few
/// unreadable files therefore hold it only briefly, and slow jobs are not left to the next pass.
const PATIENCE_PER_OBJECT: Duration = Duration::from_millis(100);

/// Bounds of the pause between the requests of a batch. It grows while no text arrives.
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_millis(500);
/// The pause between the requests of a backfill batch while the peer serves clients.
const BUSY_POLL: Duration = Duration::from_millis(1_500);

/// The pause between passes over the pending documents, unless there is a commit.
const PASS_PAUSE: Duration = Duration::from_secs(5);

pub(super) struct TextFetcher<'a, E: Env> {
    pub(super) context: &'a SearchContext<E>,
    /// Takes the objects that are no longer pending. While it is full, no more texts are requested.
    pub(super) ready: mpsc::Sender<Vec<ObjectName>>,
    /// Whether its extraction jobs go ahead of those of a backfill.
    pub(super) is_recent: bool,
}

impl<E: Env> TextFetcher<'_, E> {
    /// Fetches the texts of each batch of newly written objects.
    pub(super) async fn follow_writes(
        &self,
        mut written: mpsc::Receiver<Vec<ObjectName>>,
    ) -> Infallible {
        let mut batches: Vec<BoxFuture<'_, Option<()>>> = Vec::new();
        loop {
            tokio::select! {
                biased; // a finished batch makes room for the next
                finished = first_finished(&mut batches) => drop(batches.remove(finished)),
                Some(names) = written.recv() => {
                    if batches.len() == RECENT_BATCHES_MAX {
                        drop(batches.remove(0));
                    }
                    let batch = self.fetch(names, RECENT_TIMEOUT);
                    batches.push(Box::pin(self.context.env.within(RECENT_TIMEOUT, batch)));
                }
            }
        }
    }

    /// Fetches the texts of all pending documents. It ends only if the index cannot be read.
    pub(super) async fn backfill(
        &self,
        index: &ContentIndex,
        has_pending: &Notify,
    ) -> Result<(), Fault> {
        loop {
            has_pending.notified().await;
            while self.backfill_pass(index).await? {
                self.context.env.within(PASS_PAUSE, has_pending.notified()).await;
            }
        }
    }

    /// Returns whether any document was pending.
    async fn backfill_pass(&self, index: &ContentIndex) -> Result<bool, Fault> {
        let mut batches = FuturesUnordered::new();
        let mut cursor: Option<Id> = None;
        loop {
            let after = cursor.clone();
            let read = move |index: &ContentIndex| index.pending(after.as_ref(), BATCH_MAX);
            let mut ids = on_index(&self.context.env, index, read).await?;
            if ids.is_empty() {
                while batches.next().await.is_some() {}
                return Ok(cursor.is_some());
            }
            batches.push(self.fetch(ids.iter().filter_map(name_of).collect(), PATIENCE_PER_OBJECT));
            cursor = ids.pop();
            if batches.len() == BACKFILL_BATCHES_MAX {
                batches.next().await;
            }
        }
    }

    async fn fetch(&self, names: Vec<ObjectName>, patience_per_object: Duration) {
        if let Err(err) = Box::pin(self.try_fetch(names, patience_per_object)).await {
            warn!(%err, "cannot look up the texts of documents; will retry");
            self.sleep(PASS_PAUSE).await;
        }
    }

    async fn try_fetch(
        &self,
        mut names: Vec<ObjectName>,
        patience_per_object: Duration,
    ) -> Result<(), Fault> {
        let env = &self.context.env;
        let mut progress_at = env.now();
        let mut expected_at = env.now();
        loop {
            // Reread the objects, so that a deletion or a change of the setting stops the requests.
            let read = self.context.meta.read(Freshness::Local, move |state| {
                let read = |name: &ObjectName| CurrentObject::read_indexed(state, name).transpose();
                names.iter().filter_map(read).collect()
            });
            let mut objects: Vec<CurrentObject> = read.await?;
            let before = objects.len();
            self.report_ready(&mut objects).await?;
            if !objects.is_empty() && self.request(&mut objects).await? {
                expected_at = env.now();
            }
            if objects.len() < before {
                progress_at = env.now();
            }
            let stalled = env.now().since(progress_at.max(expected_at));
            if stalled >= patience_per_object * u32::try_from(objects.len()).unwrap_or(u32::MAX) {
                return Ok(());
            }
            names = objects.into_iter().map(|object| object.name).collect();
            let pause = env.now().since(progress_at).clamp(POLL_MIN, POLL_MAX);
            let yields = !self.is_recent && self.context.texts.has_clients();
            self.sleep(if yields { BUSY_POLL } else { pause }).await;
        }
    }

    /// Makes one round of requests, and reports the texts that arrive. Returns whether more are on
    /// their way.
    async fn request(&self, objects: &mut Vec<CurrentObject>) -> Result<bool, Fault> {
        let wanted = requests_of(objects);
        let is_in_progress = tokio::select! {
            biased; // the cache is checked once more below
            is_in_progress = self.send(wanted) => is_in_progress,
            outcome = self.bypass_slow_peer(objects) => outcome.map(|()| false)?,
        };
        self.report_ready(objects).await?;
        Ok(is_in_progress)
    }

    /// Collects the texts of other peers while a round waits for a slow one.
    async fn bypass_slow_peer(&self, objects: &mut Vec<CurrentObject>) -> Result<(), Fault> {
        while !objects.is_empty() {
            self.sleep(POLL_MAX).await;
            // A backfill is not worth transferring a text twice.
            if self.is_recent {
                self.context.env.within(POLL_MAX, self.send(requests_of(objects))).await;
            }
            self.report_ready(objects).await?;
        }
        Ok(())
    }

    async fn send(&self, wanted: Vec<TextRequest>) -> bool {
        let round = Box::pin(self.context.texts.request_round(&wanted, self.is_recent)).await;
        round
            .inspect_err(|err| debug!(%err, "cannot request the texts of documents; will retry"))
            .is_ok_and(|round| round.is_in_progress)
    }

    /// Moves the objects that are no longer pending to the indexer. Cancel-safe.
    async fn report_ready(&self, objects: &mut Vec<CurrentObject>) -> Result<(), Fault> {
        check_cache(self.context, objects).await?;
        let tools = self.context.texts.cluster_tools();
        let is_ready = |object: &CurrentObject| object.status(tools) != TextStatus::Pending;
        if !objects.iter().any(is_ready) {
            return Ok(());
        }
        // The channel closes only when the indexer ends, which also drops this future.
        if let Ok(permit) = self.ready.reserve().await {
            let ready = objects.extract_if(.., |object| is_ready(object));
            permit.send(ready.map(|object| object.name).collect());
        }
        Ok(())
    }

    async fn sleep(&self, time: Duration) {
        self.context.env.sleep_until(self.context.env.now().after(time)).await;
    }
}

fn requests_of(objects: &[CurrentObject]) -> Vec<TextRequest> {
    objects.iter().filter_map(|object| object.source.ok()).collect()
}

/// Waits until one of the futures finishes, and returns its position. Cancel-safe.
async fn first_finished<F: Future + Unpin>(futures: &mut [F]) -> usize {
    if futures.is_empty() { pending().await } else { select_all(futures).await.1 }
}
