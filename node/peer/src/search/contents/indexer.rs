//! The task that keeps the content index in step with the metadata and the text cache.
//!
//! Each step handles changed objects first, then their texts, then one slice of background work: a
//! comparison or the backfill. Every start compares the indexed buckets, because the text cache and
//! the cluster's tools can change while the metadata stays the same.

use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::ContentIndex;
use node_services::meta::walk_pacer::WalkPacer;
use node_services::meta::{Effects, Freshness};
use protocol_base::{Fault, Instant, Kind};
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::{BucketName, Effect, ObjectName};
use tokio::sync::mpsc;
use tracing::warn;

use super::comparison::Comparison;
use super::fetch::{BATCH_MAX, RECENT_BATCHES_MAX, TextFetcher};
use super::on_index;
use super::pacing::pause_after;
use super::state::{ContentStatus, indexed_buckets};
use super::writer::ContentWriter;
use crate::search::{Search, SearchContext};

/// The least time between two batches of changed objects.
const BATCH_DELAY: Duration = Duration::from_millis(250);

/// The cached text that is indexed with one batch of changed objects. The backfill indexes the rest,
/// so that renaming or unpublishing many documents does not delay later changes.
const BATCH_BODY_BYTES: usize = 4 << 20;

/// How long a client's change waits for a commit.
const COMMIT_DELAY: Duration = Duration::from_secs(1);
/// How long background work waits for a commit.
const BACKGROUND_COMMIT_DELAY: Duration = Duration::from_secs(3);

/// How often the cluster's tools and the free space are checked while a bucket is indexed.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The writer is freed this long after the last commit.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// Retry delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Runs the content indexer until the peer stops.
pub(crate) async fn run_content_indexer<E: Env>(context: SearchContext<E>, search: Search) {
    let Some(index) = search.contents() else { return };
    let env = &context.env;
    let stopping = &search.progress.stopping;
    index.monitor(env);
    while let Err(err) = Box::pin(run_until_failure(&context, &search, index)).await {
        if stopping.is_cancelled() {
            break;
        }
        warn!(%err, "cannot update the content index; will retry");
        // Uncommitted changes are lost. Searches report this backlog as a build in progress.
        context.meta.changed_contents().objects.add(Backlog::All);
        search.content_state.status().is_built = false;
        if index.is_corrupt() {
            index.repair(env).await;
        } else if env.within(RETRY_DELAY, stopping.cancelled()).await.is_some() {
            break;
        }
    }
    search.content_state.stopped.cancel();
}

async fn run_until_failure<E: Env>(
    context: &SearchContext<E>,
    search: &Search,
    index: &ContentIndex,
) -> Result<(), Fault> {
    let (missing, written) = mpsc::channel(RECENT_BATCHES_MAX);
    let (recent, ready) = ReadyQueue::new();
    let recent_fetcher = TextFetcher { context, ready, is_recent: true };
    let (background, ready) = ReadyQueue::new();
    let background_fetcher = TextFetcher { context, ready, is_recent: false };
    let writer = ContentWriter::open(context, index).await?;
    let mut indexer = ContentIndexer {
        context,
        search,
        index,
        writer,
        settings: context.meta.effects(|effect| *effect == Effect::SettingsChanged),
        settings_changed: false,
        comparison: Comparison::default(),
        pacer: context.meta.walk_pacer(),
        missing,
        recent,
        background,
        has_room: true,
        batch_at: Instant::default(),
        background_at: Instant::default(),
        check_at: Instant::default(),
        commit_at: None,
        close_at: None,
    };
    tokio::select! {
        biased; // in order of urgency
        outcome = Box::pin(indexer.run()) => outcome,
        never = recent_fetcher.follow_writes(written) => match never {},
        outcome = background_fetcher.backfill(index, &search.content_state.has_pending) => outcome,
    }
}

/// Objects whose texts can be indexed. The next batch is received once `names` is empty.
struct ReadyQueue {
    names: VecDeque<ObjectName>,
    batches: mpsc::Receiver<Vec<ObjectName>>,
}

impl ReadyQueue {
    fn new() -> (Self, mpsc::Sender<Vec<ObjectName>>) {
        let (ready, batches) = mpsc::channel(1);
        (Self { names: VecDeque::new(), batches }, ready)
    }
}

struct ContentIndexer<'a, E: Env> {
    context: &'a SearchContext<E>,
    search: &'a Search,
    index: &'a ContentIndex,
    writer: ContentWriter<'a, E>,
    settings: Effects,
    settings_changed: bool,
    comparison: Comparison,
    /// Paces the pages of a comparison that find no difference.
    pacer: WalkPacer<E>,
    /// Takes newly written objects whose texts must be requested.
    missing: mpsc::Sender<Vec<ObjectName>>,
    recent: ReadyQueue,
    background: ReadyQueue,
    /// Whether the disk has space for more documents. Without it, documents are only removed.
    has_room: bool,
    batch_at: Instant,
    background_at: Instant,
    check_at: Instant,
    commit_at: Option<Instant>,
    close_at: Option<Instant>,
}

impl<E: Env> ContentIndexer<'_, E> {
    async fn run(&mut self) -> Result<(), Fault> {
        self.restart_comparison();
        self.follow_settings().await?;
        self.commit().await?;
        while !self.search.progress.stopping.is_cancelled() {
            self.step().await?;
            self.wait().await;
        }
        self.writer.commit().await
    }

    fn now(&self) -> Instant {
        self.context.env.now()
    }

    async fn step(&mut self) -> Result<(), Fault> {
        if self.index.is_corrupt() {
            return Err(Fault::new(Kind::Corrupt, "the index is corrupt and will be rebuilt"));
        }
        if mem::take(&mut self.settings_changed) && self.follow_settings().await? {
            self.commit().await?;
        }
        if !self.writer.buckets.is_empty() && self.now() >= self.check_at {
            self.check_space_and_tools().await?;
        }
        if self.has_changes() && self.now() >= self.batch_at {
            self.index_changes().await?;
        }
        if self.has_recent_work() {
            self.writer.write_slice(&mut self.recent.names).await?;
            self.commit_within(COMMIT_DELAY);
        }
        if self.has_background_work() && self.now() >= self.background_at {
            self.work_in_background().await?;
        }
        if self.commit_at.is_some_and(|at| self.now() >= at) {
            self.commit().await?;
        }
        if self.close_at.is_some_and(|at| self.now() >= at) {
            self.close_at = None;
            if !self.writer.is_dirty {
                self.writer.close().await?;
            }
        }
        Ok(())
    }

    fn has_changes(&self) -> bool {
        !self.context.meta.changed_contents().objects.is_empty()
    }

    fn has_recent_work(&self) -> bool {
        self.has_room && !self.recent.names.is_empty()
    }

    fn has_background_work(&self) -> bool {
        self.has_room && !(self.background.names.is_empty() && self.comparison.cursors.is_empty())
    }

    /// Waits until there is work. With no indexed bucket, it sets no timer.
    async fn wait(&mut self) {
        let context = self.context;
        let has_changes = self.has_changes();
        let deadlines = [
            has_changes.then_some(self.batch_at),
            self.has_recent_work().then_some(self.now()),
            self.has_background_work().then_some(self.background_at),
            (!self.writer.buckets.is_empty()).then_some(self.check_at),
            self.commit_at,
            self.close_at,
        ];
        let deadline = deadlines.into_iter().flatten().min();
        let timer = async move {
            match deadline {
                Some(at) if at <= context.env.now() => {}
                Some(at) => context.env.sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let Self { search, index, settings, settings_changed, recent, background, .. } = self;
        tokio::select! {
            biased; // the timer is last, because it is always due during a backfill
            () = search.progress.stopping.cancelled() => {}
            () = index.corrupted() => {}
            Some(_) = settings.next() => *settings_changed = true,
            Some(names) = recent.batches.recv(), if recent.names.is_empty() => {
                recent.names.extend(names);
            }
            Some(names) = background.batches.recv(), if background.names.is_empty() => {
                background.names.extend(names);
            }
            () = context.meta.changed_contents().objects.wait(), if !has_changes => {}
            () = timer => {}
        }
    }

    /// Rereads the indexed buckets, and returns whether they have changed.
    async fn follow_settings(&mut self) -> Result<bool, Fault> {
        while self.settings.try_next().is_some() {}
        let meta = &self.context.meta;
        let buckets = meta.read(Freshness::Local, |state| indexed_buckets(state, |_| true)).await?;
        let (kept, added): (BTreeSet<BucketName>, _) = buckets
            .keys()
            .cloned()
            .partition(|name| self.writer.buckets.get(name) == buckets.get(name));
        self.comparison.cursors.retain(|name, _| kept.contains(name));
        self.comparison.cursors.extend(added.into_iter().map(|name| (name, None)));
        // The first call forgets the changes in a removed bucket whose name was reused.
        meta.changed_contents().follow(kept);
        meta.changed_contents().follow(buckets.keys().cloned().collect());
        if buckets == self.writer.buckets {
            return Ok(false);
        }
        self.writer.set_buckets(buckets).await?;
        Ok(true)
    }

    async fn check_space_and_tools(&mut self) -> Result<(), Fault> {
        self.check_at = self.now().after(CHECK_INTERVAL);
        let has_room = self.context.texts.has_room().await;
        let regained_room = !mem::replace(&mut self.has_room, has_room) && has_room;
        let tools = self.context.texts.cluster_tools();
        // Retries wait for a running comparison, so that repeating them cannot keep it from ending.
        let is_revised = self.comparison.cursors.is_empty() && self.context.texts.take_revised();
        if mem::replace(&mut self.writer.tools, tools) != tools || regained_room || is_revised {
            self.restart_comparison();
            self.commit().await?;
        }
        Ok(())
    }

    /// A commit must follow, because a comparison sees only committed documents.
    fn restart_comparison(&mut self) {
        self.comparison.cursors =
            self.writer.buckets.keys().map(|name| (name.clone(), None)).collect();
    }

    /// Takes the backlog under the status lock, so that a search sees each change in one of the two.
    fn take_changes(&self) -> Backlog {
        let mut status = self.search.content_state.status();
        let taken = self.context.meta.changed_contents().objects.take();
        match &taken {
            Backlog::All => status.building = Arc::new(status.buckets.keys().cloned().collect()),
            Backlog::Some(names) => Arc::make_mut(&mut status.uncommitted).extend(names.clone()),
        }
        taken
    }

    async fn index_changes(&mut self) -> Result<(), Fault> {
        self.batch_at = self.now().after(BATCH_DELAY);
        let Backlog::Some(names) = self.take_changes() else {
            self.restart_comparison();
            return self.commit().await;
        };
        self.commit_within(COMMIT_DELAY);
        if !self.has_room {
            // Deleting and unpublishing must still take effect. A comparison restores the rest.
            for name in names {
                self.writer.remove(&name);
                self.comparison.cursors.insert(name.bucket, None);
            }
            return self.writer.flush().await;
        }
        let missing = self.writer.write(&Vec::from_iter(names), BATCH_BODY_BYTES).await?;
        for batch in missing.chunks(BATCH_MAX) {
            if self.missing.try_send(batch.to_vec()).is_err() {
                // The backfill finds the others in the index.
                break;
            }
        }
        Ok(())
    }

    async fn work_in_background(&mut self) -> Result<(), Fault> {
        let began = self.now();
        let was_comparing = !self.comparison.cursors.is_empty();
        // A page can add to the queue, so a long queue is written first.
        if self.background.names.len() <= BATCH_MAX {
            self.pacer.begin_step();
            let found =
                self.comparison.next_page(self.context, self.index, self.writer.tools).await?;
            if was_comparing && found.outdated.is_empty() && found.texts.is_empty() {
                self.background_at = self.pacer.end_step().unwrap_or(began);
            }
            self.writer.write(&found.outdated, 0).await?;
            self.background.names.extend(found.texts);
        }
        let bytes = self.writer.write_slice(&mut self.background.names).await?;
        if self.context.texts.has_clients() {
            let pause = pause_after(self.now().since(began), bytes);
            self.background_at = self.background_at.max(self.now().after(pause));
        }
        // The backfill starts from the documents that a comparison has committed as pending.
        let has_ended = was_comparing && self.comparison.cursors.is_empty();
        self.commit_within(if has_ended { Duration::ZERO } else { BACKGROUND_COMMIT_DELAY });
        Ok(())
    }

    fn commit_within(&mut self, delay: Duration) {
        let at = self.now().after(delay);
        self.commit_at = Some(self.commit_at.map_or(at, |planned| planned.min(at)));
    }

    /// Commits any changes, and tells searches and the backfill what the index now holds.
    async fn commit(&mut self) -> Result<(), Fault> {
        self.commit_at = None;
        if self.writer.is_dirty {
            self.close_at = Some(self.now().after(IDLE_AFTER));
        }
        self.writer.commit().await?;
        let counts =
            on_index(&self.context.env, self.index, |index| index.counts(None, None)).await?;
        self.context.content_metrics.set(counts);
        let state = &self.search.content_state;
        if counts.pending > 0 {
            state.has_pending.notify_one();
        }
        let mut status = state.status();
        *status = ContentStatus {
            buckets: Arc::new(self.writer.buckets.clone()),
            building: Arc::new(self.comparison.cursors.keys().cloned().collect()),
            uncommitted: Arc::default(),
            is_built: status.is_built || self.comparison.cursors.is_empty(),
        };
        Ok(())
    }
}
