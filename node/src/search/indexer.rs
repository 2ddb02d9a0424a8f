//! Keeps the search index in step with the replicated metadata, without ever delaying a write.
//!
//! The indexer rereads changed objects, and compares everything after startup or missed events.
//! Each commit records the log position that the index reflects.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::pin::pin;
use std::time::Duration;

use protocol::Fault;
use protocol::limits::LIST_ROWS_MAX;
use protocol::metadata::{
    BucketName, Effect, ListQuery, NamedObject, ObjectKey, ObjectName, ObjectVersion, query,
};
use protocol::search::Backlog;
use tracing::{debug, warn};

use super::{Search, SearchContext};
use crate::env::Env;
use crate::index::{Document, Id, Index, IndexChange, guarded};
use crate::meta::{EffectEvent, Effects, Freshness};

/// How long changes are batched. An index commit takes about 15 ms and creates several files.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// Retry delay after a failed update.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Changes per commit during a rebuild. This bounds the work lost in a crash and the number of
/// objects not yet searchable.
const COMMIT_EVERY: usize = 50_000;

/// Runs the indexer until the peer stops.
pub(crate) async fn run_indexer<E: Env>(context: SearchContext<E>, search: Search) {
    let Some(index) = search.index.clone() else { return };
    index.monitor(&context.env);
    let is_relevant = |effect: &Effect| matches!(effect, Effect::ObjectChanged { .. });
    let effects = context.meta.effects(is_relevant);
    let backlog = Backlog::All;
    let mut indexer = Indexer { context, index, search, effects, backlog, has_begun: false };
    indexer.search.status().waits_since = Some(indexer.context.env.now());
    while indexer.step().await.is_continue() {}
    let index = indexer.index.clone();
    indexer.context.env.compute(move || index.close()).await;
}

struct Indexer<E: Env> {
    context: SearchContext<E>,
    index: Index,
    search: Search,
    effects: Effects,
    backlog: Backlog,
    /// False until the first update, which skips the batching delay.
    has_begun: bool,
}

impl<E: Env> Indexer<E> {
    /// Waits for changes and indexes them.
    async fn step(&mut self) -> ControlFlow<()> {
        if self.backlog.is_empty() {
            tokio::select! {
                biased; // corruption is checked below in either case
                event = self.effects.next() => self.on_event(event)?,
                () = self.index.corrupted() => {}
            }
        }
        if self.index.is_corrupt() {
            self.search.status().is_built = false;
            self.index.repair(&self.context.env).await;
            self.backlog = Backlog::All;
        }
        if self.has_begun {
            self.debounce(BATCH_DELAY).await?;
        }
        self.has_begun = true;
        // Read the position before draining events, so that all events below it are included.
        let position = self.context.meta.applied();
        while let Some(event) = self.effects.try_next() {
            self.on_event(Some(event))?;
        }
        let taken = self.backlog.take();
        let began = self.context.env.now();
        let outcome = {
            let write = write(self.context.clone(), self.index.clone(), taken.clone(), position);
            let mut write = pin!(write);
            loop {
                tokio::select! {
                    biased; // keep draining events so that their queue does not overflow
                    event = self.effects.next() => self.on_event(event)?,
                    outcome = &mut write => break outcome,
                }
            }
        };
        match outcome {
            Ok(()) => {
                let mut status = self.search.status();
                status.is_built = true;
                status.waits_since = (!self.backlog.is_empty()).then_some(began);
                drop(status);
                ControlFlow::Continue(())
            }
            Err(fault) => {
                warn!(err = %fault, "cannot update the search index; will retry");
                self.backlog.put_back(taken);
                self.debounce(RETRY_DELAY).await
            }
        }
    }

    /// Consumes change events until the batching delay has passed.
    async fn debounce(&mut self, time: Duration) -> ControlFlow<()> {
        let end = self.context.env.now().after(time);
        loop {
            tokio::select! {
                biased; // prefer events to the deadline
                event = self.effects.next() => self.on_event(event)?,
                () = self.context.env.sleep_until(end) => return ControlFlow::Continue(()),
            }
        }
    }

    fn on_event(&mut self, event: Option<EffectEvent>) -> ControlFlow<()> {
        match event {
            Some(EffectEvent::Effect(Effect::ObjectChanged { name })) => self.backlog.note(name),
            Some(EffectEvent::Effect(_)) => {}
            Some(EffectEvent::Missed) => self.backlog = Backlog::All,
            None => return ControlFlow::Break(()),
        }
        let mut status = self.search.status();
        status.waits_since = status.waits_since.or_else(|| Some(self.context.env.now()));
        ControlFlow::Continue(())
    }
}

/// Indexes the backlog and commits at log `position`.
async fn write<E: Env>(
    context: SearchContext<E>,
    index: Index,
    backlog: Backlog,
    position: u64,
) -> Result<(), Fault> {
    let writer = IndexUpdater { context, index };
    match backlog {
        Backlog::Some(names) => {
            let names: Vec<ObjectName> = names.into_iter().collect();
            for names in names.chunks(LIST_ROWS_MAX) {
                writer.reindex(names.to_vec()).await?;
            }
        }
        Backlog::All => writer.reindex_all().await?,
    }
    writer.commit(position).await
}

struct IndexUpdater<E: Env> {
    context: SearchContext<E>,
    index: Index,
}

impl<E: Env> IndexUpdater<E> {
    async fn on_index<T: Send + 'static>(
        &self,
        what: impl FnOnce(&Index) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let index = self.index.clone();
        self.context.env.compute(move || guarded(|| what(&index))).await
    }

    async fn change(&self, changes: Vec<IndexChange>) -> Result<(), Fault> {
        if changes.is_empty() {
            return Ok(());
        }
        self.context.metrics.indexed.inc_by(changes.len() as u64);
        self.on_index(move |index| index.change(changes)).await
    }

    async fn commit(&self, position: u64) -> Result<(), Fault> {
        self.on_index(move |index| index.commit(position)).await
    }

    /// Indexes the current state of these objects.
    async fn reindex(&self, names: Vec<ObjectName>) -> Result<(), Fault> {
        if names.is_empty() {
            return Ok(());
        }
        let read = self.context.meta.read(Freshness::Local, move |state| {
            let change = |name: &ObjectName| {
                let now = query::object(state, &name.bucket, &name.key)?;
                let id = Id::of(name.bucket.as_str(), name.key.as_str());
                let Some(mut version) = now else { return Ok(IndexChange::Remove(id)) };
                version.public = query::is_object_public(state, &name.bucket, &version)?;
                Ok(put(name, &version))
            };
            names.iter().map(change).collect::<Result<Vec<IndexChange>, _>>()
        });
        let changes = read.await?;
        self.change(changes).await
    }

    /// Compares the whole index with the metadata. Missing and outdated documents are written, and
    /// surplus ones are rechecked. This reads every key and every index ID.
    async fn reindex_all(&self) -> Result<(), Fault> {
        let position = self.on_index(Index::position).await?;
        let mut written = 0;
        let (mut bucket, mut before): (Option<BucketName>, Option<Id>) = (None, None);
        loop {
            let after = bucket.clone();
            let next = self
                .context
                .meta
                .read(Freshness::Local, move |state| query::buckets(state, after.as_ref(), 1));
            let Some(next) = next.await?.pop() else { break };
            let name = next.name;
            let mut after = None;
            loop {
                let listed = ListQuery { after, limit: LIST_ROWS_MAX, ..ListQuery::default() };
                let of = name.clone();
                let page = self.context.meta.read(Freshness::Local, move |state| {
                    let mut page = query::list(state, &of, &listed)?;
                    if query::is_bucket_public(state, &of)? {
                        page.objects.iter_mut().for_each(|named| named.object.public = true);
                    }
                    Ok(page)
                });
                let page = page.await?;
                let id = |name: &ObjectName| Id::of(name.bucket.as_str(), name.key.as_str());
                let current: BTreeMap<Id, NamedObject> =
                    page.objects.into_iter().map(|named| (id(&named.name), named)).collect();
                if let Some(last) = current.keys().next_back().cloned() {
                    written += self.compare(before.take(), Some(last.clone()), current).await?;
                    before = Some(last);
                }
                if written >= COMMIT_EVERY {
                    written = 0;
                    self.commit(position).await?;
                }
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
            bucket = Some(name);
        }
        self.compare(before, None, BTreeMap::new()).await.map(drop)
    }

    /// Synchronises the IDs after `after`, up to and including `last`. Returns the number of
    /// documents touched.
    async fn compare(
        &self,
        mut after: Option<Id>,
        last: Option<Id>,
        mut current: BTreeMap<Id, NamedObject>,
    ) -> Result<usize, Fault> {
        let mut touched = 0;
        loop {
            let (from, until) = (after.clone(), last.clone());
            let held = self.on_index(move |index| {
                index.ids_with_visibility(from.as_ref(), until.as_ref(), LIST_ROWS_MAX)
            });
            let held = held.await?;
            let is_last = held.len() < LIST_ROWS_MAX;
            after = held.last().map(|(id, ..)| id.clone());
            let (mut changes, mut names) = (Vec::new(), Vec::new());
            for (id, version, public) in held {
                match current.remove(&id) {
                    // A bucket changes the visibility of its objects without renumbering them.
                    Some(NamedObject { object, .. })
                        if (object.version, object.public) == (version, public) => {}
                    Some(NamedObject { name, object }) => changes.push(put(&name, &object)),
                    None => {
                        let (bucket, key) = id.parts();
                        match (BucketName::new(bucket), ObjectKey::new(key)) {
                            (Ok(bucket), Ok(key)) => names.push(ObjectName { bucket, key }),
                            // Not a valid object name.
                            (Err(_), _) | (_, Err(_)) => changes.push(IndexChange::Remove(id)),
                        }
                    }
                }
            }
            touched += changes.len() + names.len();
            self.change(changes).await?;
            self.reindex(names).await?;
            if is_last {
                break;
            }
        }
        let missing: Vec<IndexChange> =
            current.into_values().map(|NamedObject { name, object }| put(&name, &object)).collect();
        touched += missing.len();
        debug!(objects = touched, "reindexing outdated objects");
        self.change(missing).await?;
        Ok(touched)
    }
}

fn put(name: &ObjectName, version: &ObjectVersion) -> IndexChange {
    let content = version.content.as_ref();
    IndexChange::Put(Box::new(Document {
        listed: None,
        bucket: name.bucket.as_str().to_owned(),
        key: name.key.as_str().to_owned(),
        owner: version.owner.to_string(),
        cid: content.map(|content| content.root.to_string()).unwrap_or_default(),
        size: version.size(),
        content_type: content.map(|content| content.content_type.to_string()).unwrap_or_default(),
        tags: version.tags.as_map().clone(),
        modified_ms: version.modified.as_unix_millis(),
        version: version.version,
        public: version.public,
    }))
}
