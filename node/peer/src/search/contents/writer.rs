//! Writes the current state of objects to the content index.
//!
//! Each commit records the buckets of which the index has documents. A bucket that was removed while
//! the peer was offline is therefore known at once, even if its name has been reused.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use node_runtime::env::Env;
use node_services::index::{ContentChange, ContentDocument, ContentIndex, Progress, Stamp};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Kind, WallTime};
use protocol_federation::text::Tools;
use protocol_metadata::metadata::{BucketName, ObjectName};

use super::object::{CurrentObject, load};
use super::on_index;
use super::state::IndexedBuckets;
use crate::search::SearchContext;
use crate::search::updater::{document_of, id_of};

/// A slice of a queue ends after this many objects, or with the text that exceeds this many bytes.
/// Other work waits for one slice at most.
const SLICE_OBJECTS_MAX: usize = 32;
const SLICE_BYTES: usize = 256 << 10;

/// The stamps that are remembered, so that a text that is reported twice is indexed once.
const WRITTEN_MAX: usize = 8_192;

pub(super) struct ContentWriter<'a, E: Env> {
    context: &'a SearchContext<E>,
    index: &'a ContentIndex,
    /// Objects in other buckets are ignored.
    pub(super) buckets: IndexedBuckets,
    pub(super) tools: Tools,
    /// Whether there is anything to commit.
    pub(super) is_dirty: bool,
    written: BTreeMap<ObjectName, Stamp>,
    changes: Vec<ContentChange>,
}

impl<'a, E: Env> ContentWriter<'a, E> {
    /// Continues from the last commit.
    pub(super) async fn open(
        context: &'a SearchContext<E>,
        index: &'a ContentIndex,
    ) -> Result<Self, Fault> {
        let read = on_index(&context.env, index, |index| {
            index.close();
            index.sealed_state()
        });
        let buckets = decode_buckets(&read.await?.unwrap_or_default())?;
        Ok(Self {
            context,
            index,
            buckets,
            tools: Tools::NONE,
            is_dirty: false,
            written: BTreeMap::new(),
            changes: Vec::new(),
        })
    }

    /// Removes the documents of all other buckets.
    pub(super) async fn set_buckets(&mut self, buckets: IndexedBuckets) -> Result<(), Fault> {
        self.is_dirty |= buckets != self.buckets;
        self.written.clear();
        for (name, created) in mem::replace(&mut self.buckets, buckets) {
            if self.buckets.get(&name) != Some(&created) {
                self.changes.push(ContentChange::RemoveBucket(name.to_string()));
            }
        }
        self.flush().await
    }

    /// Writes all of these objects, and returns those whose texts must be requested. Once
    /// `body_bytes` of text are written, the others become pending and are left to the backfill.
    pub(super) async fn write(
        &mut self,
        names: &[ObjectName],
        mut body_bytes: usize,
    ) -> Result<Vec<ObjectName>, Fault> {
        let mut missing = Vec::new();
        for page in names.chunks(LIST_ROWS_MAX) {
            let mut objects = load(self.context, page.to_vec()).await?;
            for name in page {
                let Some(mut object) = objects.remove(name) else {
                    self.remove(name);
                    continue;
                };
                let bytes = self.put(&mut object, body_bytes > 0).await?;
                body_bytes = body_bytes.saturating_sub(bytes);
                if object.stamp(self.tools).progress == Progress::Pending {
                    missing.push(object.name);
                }
            }
            self.flush().await?;
        }
        Ok(missing)
    }

    /// Writes the first objects of a queue with their texts. Returns the bytes of text.
    pub(super) async fn write_slice(
        &mut self,
        queue: &mut VecDeque<ObjectName>,
    ) -> Result<usize, Fault> {
        if queue.is_empty() {
            return Ok(0);
        }
        let names: Vec<ObjectName> = queue.iter().take(SLICE_OBJECTS_MAX).cloned().collect();
        let mut objects = load(self.context, names.clone()).await?;
        let mut bytes = 0;
        for name in names {
            queue.pop_front();
            // The backlog or a comparison removes the document of a deleted object.
            let Some(mut object) = objects.remove(&name) else { continue };
            if self.written.get(&name) != Some(&object.stamp(self.tools)) {
                bytes += self.put(&mut object, true).await?;
            }
            if bytes >= SLICE_BYTES {
                break;
            }
        }
        self.flush().await?;
        Ok(bytes)
    }

    /// Queues an object's document, and returns the length of its body.
    async fn put(&mut self, object: &mut CurrentObject, with_body: bool) -> Result<usize, Fault> {
        if !self.buckets.contains_key(&object.name.bucket) {
            return Ok(0);
        }
        let mut body = None;
        if with_body && object.has_cached_text() {
            body = object.text(self.context).await?.map(|text| text.body);
        }
        let mut stamp = object.stamp(self.tools);
        if !with_body && object.has_cached_text() {
            stamp.progress = Progress::Pending;
        }
        if self.written.len() >= WRITTEN_MAX {
            self.written.clear();
        }
        self.written.insert(object.name.clone(), stamp);
        let bytes = body.as_ref().map_or(0, String::len);
        self.changes.push(ContentChange::Put(Box::new(ContentDocument {
            document: document_of(&object.name, &object.version),
            progress: stamp.progress,
            lacked: stamp.lacked,
            is_truncated: stamp.is_truncated,
            body,
        })));
        Ok(bytes)
    }

    /// Queues the removal of an object's document for the next [`Self::flush`].
    pub(super) fn remove(&mut self, name: &ObjectName) {
        self.written.remove(name);
        self.changes.push(ContentChange::Remove(id_of(name)));
    }

    pub(super) async fn flush(&mut self) -> Result<(), Fault> {
        let changes = mem::take(&mut self.changes);
        if changes.is_empty() {
            return Ok(());
        }
        self.is_dirty = true;
        on_index(&self.context.env, self.index, move |index| index.change(changes)).await
    }

    pub(super) async fn commit(&mut self) -> Result<(), Fault> {
        if !mem::take(&mut self.is_dirty) {
            return Ok(());
        }
        let buckets = encode_buckets(&self.buckets)?;
        // No log position is recorded, because every start compares the index with the metadata.
        on_index(&self.context.env, self.index, move |index| index.seal(0, &buckets)).await
    }

    /// Frees the memory and the threads for writing. Everything must have been committed.
    pub(super) async fn close(&mut self) -> Result<(), Fault> {
        self.written.clear();
        let close = on_index(&self.context.env, self.index, |index| {
            index.close();
            Ok(())
        });
        close.await
    }
}

/// Changing this format requires a new layout version of the content index.
fn encode_buckets(buckets: &IndexedBuckets) -> Result<String, Fault> {
    serde_json::to_string(&Vec::from_iter(buckets)).map_err(invalid_buckets)
}

fn decode_buckets(text: &str) -> Result<IndexedBuckets, Fault> {
    if text.is_empty() {
        return Ok(IndexedBuckets::new());
    }
    let buckets: Vec<(BucketName, WallTime)> =
        serde_json::from_str(text).map_err(invalid_buckets)?;
    Ok(buckets.into_iter().collect())
}

fn invalid_buckets(error: serde_json::Error) -> Fault {
    let detail = format!(
        "invalid list of buckets in the content index: {error}; stop the peer and delete the index"
    );
    Fault::new(Kind::Corrupt, detail)
}

#[cfg(test)]
mod tests {
    use protocol_base::WallTime;
    use protocol_metadata::metadata::BucketName;

    use super::{IndexedBuckets, decode_buckets, encode_buckets};

    #[test]
    fn the_bucket_list_matches_its_golden_vector() {
        let golden = r#"[["docs",7]]"#;
        let bucket = (BucketName::new("docs").unwrap(), WallTime::from_unix_millis(7));
        let buckets = IndexedBuckets::from([bucket]);
        assert_eq!(encode_buckets(&buckets).unwrap(), golden);
        assert_eq!(decode_buckets(golden).unwrap(), buckets);
        assert!(decode_buckets("").unwrap().is_empty());
        assert!(decode_buckets("[").is_err());
    }
}
