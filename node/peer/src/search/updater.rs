//! Writes the current state of objects to the search index, by name or by comparing all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_runtime::env::Env;
use node_services::index::{Document, EmbeddedDate, Id, Index, IndexChange, guarded};
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_federation::media::MediaKind;
use protocol_metadata::metadata::{
    BucketName, ListQuery, NamedObject, ObjectKey, ObjectName, ObjectVersion, query,
};
use tracing::debug;

use super::SearchContext;
use super::photos::{DateQueue, MediaFile};

/// Changes per commit during a rebuild. This bounds the work lost in a crash and the number of
/// objects not yet searchable.
const COMMIT_EVERY: usize = 50_000;

#[derive(Clone)]
pub(super) struct IndexUpdater<E: Env> {
    pub(super) context: SearchContext<E>,
    pub(super) index: Index,
    pub(super) dates: Arc<DateQueue>,
}

/// The current state of some objects, ready to be written.
#[derive(Default)]
struct IndexBatch {
    media: Vec<MediaChange>,
    others: Vec<IndexChange>,
    has_public: bool,
}

struct MediaChange {
    name: ObjectName,
    document: Document,
    file: MediaFile,
}

impl<E: Env> IndexUpdater<E> {
    pub(super) async fn on_index<T: Send + 'static>(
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

    /// Writes photos and videos, and requests the dates that are not known yet.
    async fn put_media(&self, changes: Vec<MediaChange>) -> Result<(), Fault> {
        if changes.is_empty() {
            return Ok(());
        }
        self.context.metrics.indexed.inc_by(changes.len() as u64);
        let dates = Arc::clone(&self.dates);
        let write = self.on_index(move |index| {
            let mut pending = Vec::new();
            for MediaChange { name, document, file } in changes {
                let embedded = match dates.result(&file.root) {
                    Some(date) => date,
                    None => index.embedded_date(&document.cid)?,
                };
                index.put_media(&document, file.date(index, &document, embedded)?)?;
                if embedded == EmbeddedDate::Pending {
                    pending.push(name);
                }
            }
            Ok(pending)
        });
        for name in write.await? {
            self.dates.request(name);
        }
        Ok(())
    }

    pub(super) async fn commit(&self, position: u64) -> Result<(), Fault> {
        self.context.indexer_metrics.commits.inc();
        self.on_index(move |index| index.commit(position)).await
    }

    /// Indexes the current state of these objects. Returns whether any of them is public.
    pub(super) async fn reindex(&self, names: BTreeSet<ObjectName>) -> Result<bool, Fault> {
        let mut names = names.into_iter();
        let mut has_public = false;
        while names.len() > 0 {
            has_public |= self.reindex_page(names.by_ref().take(LIST_ROWS_MAX).collect()).await?;
        }
        Ok(has_public)
    }

    async fn reindex_page(&self, names: Vec<ObjectName>) -> Result<bool, Fault> {
        let read = self.context.meta.read(Freshness::Local, move |state| {
            let mut batch = IndexBatch::default();
            for name in &names {
                let Some(mut version) = query::object(state, &name.bucket, &name.key)? else {
                    batch.others.push(IndexChange::Remove(id_of(name)));
                    continue;
                };
                version.public = query::is_object_public(state, name, &version)?;
                version.modified = query::saved_at(state, name, &version)?;
                batch.has_public |= version.public;
                let document = document_of(name, &version);
                match MediaFile::of(state, name, &version)? {
                    Some(file) => {
                        batch.media.push(MediaChange { name: name.clone(), document, file })
                    }
                    None => batch.others.push(IndexChange::Put(Box::new(document))),
                }
            }
            Ok(batch)
        });
        let IndexBatch { media, others, has_public } = read.await?;
        self.put_media(media).await?;
        self.change(others).await?;
        Ok(has_public)
    }

    /// Indexes objects from a listing. Photos and videos are looked up again for their attributes.
    async fn put_listed(&self, objects: Vec<NamedObject>) -> Result<(), Fault> {
        if objects.is_empty() {
            return Ok(());
        }
        let read = self.context.meta.read(Freshness::Local, move |state| {
            let (mut media, mut others) = (BTreeSet::new(), Vec::new());
            for NamedObject { name, object } in &objects {
                let mut document = document_of(name, object);
                if MediaKind::of(&document.key, &document.content_type, document.size).is_some() {
                    media.insert(name.clone());
                } else {
                    document.modified_ms = query::saved_at(state, name, object)?.as_unix_millis();
                    others.push(IndexChange::Put(Box::new(document)));
                }
            }
            Ok((media, others))
        });
        let (media, others) = read.await?;
        self.change(others).await?;
        self.reindex(media).await.map(drop)
    }

    /// Compares the whole index with the metadata. Missing and outdated documents are written, and
    /// surplus ones are rechecked. This reads every key and every committed index ID, so the
    /// index must have no uncommitted changes. `position` is that of its last commit.
    pub(super) async fn reindex_all(&self, position: u64) -> Result<(), Fault> {
        self.context.indexer_metrics.comparisons.inc();
        // New files are not searchable until this ends.
        let mut pacer = self.context.meta.walk_pacer().urgent();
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
                    for named in &mut page.objects {
                        named.object.public =
                            query::is_object_public(state, &named.name, &named.object)?;
                    }
                    Ok(page)
                });
                let page = page.await?;
                let current: BTreeMap<Id, NamedObject> =
                    page.objects.into_iter().map(|named| (id_of(&named.name), named)).collect();
                if let Some(last) = current.keys().next_back().cloned() {
                    let touched = self.compare(before.take(), Some(last.clone()), current).await?;
                    // Only the search for differences is paced, so that a rebuild runs at full speed.
                    if touched == 0 {
                        pacer.rest().await;
                    }
                    written += touched;
                    before = Some(last);
                }
                if written >= COMMIT_EVERY {
                    written = 0;
                    self.commit(position).await?;
                }
                pacer.begin_step();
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
            let from = after.clone();
            let until = last.clone();
            let held = self.on_index(move |index| {
                index.ids_with_visibility(from.as_ref(), until.as_ref(), LIST_ROWS_MAX)
            });
            let held = held.await?;
            let is_last = held.len() < LIST_ROWS_MAX;
            after = held.last().map(|(id, ..)| id.clone());
            let mut outdated = Vec::new();
            let mut changes = Vec::new();
            let mut names = BTreeSet::new();
            for (id, version, public) in held {
                match current.remove(&id) {
                    // A bucket changes the visibility of its objects without renumbering them.
                    Some(NamedObject { object, .. })
                        if (object.version, object.public) == (version, public) => {}
                    Some(named) => outdated.push(named),
                    None => match name_of(&id) {
                        Some(name) => {
                            names.insert(name);
                        }
                        None => changes.push(IndexChange::Remove(id)),
                    },
                }
            }
            touched += outdated.len() + changes.len() + names.len();
            self.put_listed(outdated).await?;
            self.change(changes).await?;
            self.reindex(names).await?;
            if is_last {
                break;
            }
        }
        let missing: Vec<NamedObject> = current.into_values().collect();
        touched += missing.len();
        debug!(objects = touched, "reindexing outdated objects");
        self.put_listed(missing).await?;
        Ok(touched)
    }
}

pub(super) fn id_of(name: &ObjectName) -> Id {
    Id::of(name.bucket.as_str(), name.key.as_str())
}

/// Returns `None` if the id is not a valid object name.
pub(super) fn name_of(id: &Id) -> Option<ObjectName> {
    let (bucket, key) = id.parts();
    Some(ObjectName { bucket: BucketName::new(bucket).ok()?, key: ObjectKey::new(key).ok()? })
}

pub(super) fn document_of(name: &ObjectName, version: &ObjectVersion) -> Document {
    let content = version.content.as_ref();
    Document {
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
    }
}
