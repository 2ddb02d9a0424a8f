//! Keeps the search index in step with the replicated metadata, without ever delaying a write.
//!
//! The indexer rereads changed objects in batches. At a clean shutdown it seals the index with the
//! id of the final metadata state. If the peer restarts from any other state, or if changes were
//! missed, it compares every object.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::Index;
use node_services::meta::{ChangedObjects, StateId};
use protocol_base::{Fault, Kind};
use protocol_federation::search::Backlog;
use tracing::{debug, warn};

use super::photos::run_date_reader;
use super::progress::IndexProgress;
use super::updater::IndexUpdater;
use super::{Search, SearchContext};

/// How long changes are batched. An index commit takes about 15 ms and creates several files.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// Retry delay after a failed update.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The state machine may still be applying its last entries when Raft has stopped. Sealing is
/// attempted this many times, with a pause in between.
const SEAL_ATTEMPTS: usize = 5;
const SEAL_PAUSE: Duration = Duration::from_millis(50);

/// Runs the indexer until the peer stops. `opened_at` is the metadata's state before Raft started.
pub(crate) async fn run_indexer<E: Env>(
    context: SearchContext<E>,
    search: Search,
    opened_at: Option<StateId>,
) {
    let changes = context.meta.changed_objects();
    let Some(index) = search.index else {
        // A backlog of all objects stores no names.
        return changes.add(Backlog::All);
    };
    index.monitor(&context.env);
    let updater = IndexUpdater { context: context.clone(), index, dates: Arc::default() };
    let sealed_at = updater.on_index(Index::sealed_state).await.ok().flatten();
    let is_outdated = updater.on_index(Index::has_outdated_media).await.unwrap_or(true);
    if is_outdated || opened_at.is_none_or(|state| sealed_at != Some(state.to_string())) {
        changes.add(Backlog::All);
    }
    let env = &context.env;
    let progress = &*search.progress;
    env.spawn("search.dates", run_date_reader(updater.clone(), progress.stopping.clone()));
    let mut indexer = Indexer { env, changes, progress, updater, uncommitted: Backlog::empty() };
    indexer.run().await;
    if let Err(err) = indexer.seal().await {
        debug!(%err, "cannot seal the search index; the next start compares it with the metadata");
    }
    progress.stopped.cancel();
}

struct Indexer<'a, E: Env> {
    env: &'a E,
    changes: &'a ChangedObjects,
    progress: &'a IndexProgress,
    updater: IndexUpdater<E>,
    /// The changes taken since the last commit. A failure discards them from the index.
    uncommitted: Backlog,
}

impl<E: Env> Indexer<'_, E> {
    async fn run(&mut self) {
        self.progress.status().waits_since = Some(self.env.now());
        loop {
            let mut delay = BATCH_DELAY;
            if let Err(err) = self.update().await {
                self.changes.add(self.uncommitted.take());
                self.progress.set_committed(None);
                if !self.progress.stopping.is_cancelled() {
                    warn!(%err, "cannot update the search index; will retry");
                }
                delay = RETRY_DELAY;
            }
            tokio::select! {
                biased; // sealing indexes the remaining changes
                () = self.progress.stopping.cancelled() => return,
                () = self.wait(delay) => {}
            }
        }
    }

    /// Waits until there is work and `delay` has passed, then repairs the index if it is corrupt.
    async fn wait(&self, delay: Duration) {
        let index = &self.updater.index;
        if self.uncommitted.is_empty() {
            tokio::select! {
                biased; // corruption is checked below in either case
                () = self.changes.wait() => {}
                () = index.corrupted() => {}
            }
        }
        self.progress.status().waits_since.get_or_insert(self.env.now());
        self.env.within(delay, self.progress.commit_wanted.notified()).await;
        if index.is_corrupt() {
            self.progress.status().is_built = false;
            self.progress.set_committed(None);
            self.changes.add(Backlog::All);
            index.repair(self.env).await;
        }
    }

    /// Indexes the changes so far, and commits them unless that can be deferred.
    async fn update(&mut self) -> Result<(), Fault> {
        // Read the position first, so that the changes include everything below it.
        let began = self.env.now();
        let position = self.updater.context.meta.applied();
        let taken = self.changes.take();
        self.uncommitted.put_back(taken.clone());
        match taken {
            Backlog::All => self.compare().await?,
            Backlog::Some(names) => {
                let is_busy = !names.is_empty();
                // A non-member's search must not wait for a commit, because the delay would reveal
                // private writes. Public objects are therefore committed at once.
                let has_public = self.updater.reindex(names).await?;
                if is_busy && !has_public && self.progress.may_defer(self.env.now()) {
                    self.updater.dates.note_indexed(false);
                    return Ok(());
                }
            }
        }
        if !self.uncommitted.is_empty() {
            self.updater.commit(position).await?;
            self.uncommitted = Backlog::empty();
        }
        self.updater.dates.note_indexed(true);
        let waits_since = (!self.changes.is_empty()).then_some(began);
        let mut status = self.progress.status();
        (status.is_built, status.waits_since) = (true, waits_since);
        drop(status);
        self.progress.set_committed(Some(position));
        Ok(())
    }

    /// Compares every object with the index. Fails if the peer stops meanwhile.
    async fn compare(&self) -> Result<(), Fault> {
        // A comparison leaves a pending file as it is, even if its date has been read.
        self.updater.dates.scan_after_commit();
        let position = self.updater.on_index(Index::position).await?;
        // The comparison would miss an uncommitted document whose object has since been deleted.
        self.updater.commit(position).await?;
        self.progress.set_committed(None);
        tokio::select! {
            biased; // a comparison is too long to delay a shutdown
            () = self.progress.stopping.cancelled() => {
                Err(Fault::new(Kind::Unavailable, "this peer is stopping"))
            }
            compared = self.updater.reindex_all(position) => compared,
        }
    }

    /// Indexes the last changes, and records the metadata state that the index then equals.
    async fn seal(&self) -> Result<(), Fault> {
        for _ in 0..SEAL_ATTEMPTS {
            let Some(state) = StateId::read(self.env).await else { break };
            // The state machine reports its changes only after it has written them.
            let is_reported = self.updater.context.meta.applied() >= state.applied;
            let Backlog::Some(names) = self.changes.take() else { break };
            self.updater.reindex(names).await?;
            if is_reported && StateId::read(self.env).await == Some(state) {
                let seal = move |index: &Index| index.seal(state.applied, &state.to_string());
                return self.updater.on_index(seal).await;
            }
            self.env.sleep_until(self.env.now().after(SEAL_PAUSE)).await;
        }
        Err(Fault::new(Kind::Unavailable, "the index has not caught up with the metadata"))
    }
}
