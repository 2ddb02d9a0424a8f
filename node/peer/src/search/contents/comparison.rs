//! Compares buckets in the content index with the metadata and the text cache, a page at a time.

use std::collections::BTreeMap;
use std::ops::Bound;

use node_runtime::env::Env;
use node_services::index::{ContentIndex, Id, Progress, Stamp};
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_federation::text::Tools;
use protocol_metadata::metadata::{BucketName, ListQuery, ObjectName, SourceError, query};

use super::object::{CurrentObject, check_cache};
use super::on_index;
use crate::search::SearchContext;
use crate::search::updater::name_of;

/// Objects per page while the peer serves clients, whose metadata reads wait behind a page.
const BUSY_PAGE_OBJECTS: usize = 32;

/// The comparisons in progress. Buckets take turns, so that a large one does not delay the others.
#[derive(Default)]
pub(super) struct Comparison {
    /// The last key compared in each unfinished bucket.
    pub(super) cursors: BTreeMap<BucketName, Option<String>>,
    last_bucket: Option<BucketName>,
}

/// The objects of one page whose documents must be written again.
#[derive(Default)]
pub(super) struct Differences {
    /// Their documents are missing or surplus, or have another version or visibility.
    pub(super) outdated: Vec<ObjectName>,
    /// Only the state of their texts has changed, so their documents may still be found.
    pub(super) texts: Vec<ObjectName>,
}

impl Comparison {
    /// Compares the next page. Only committed documents are seen.
    pub(super) async fn next_page<E: Env>(
        &mut self,
        context: &SearchContext<E>,
        index: &ContentIndex,
        tools: Tools,
    ) -> Result<Differences, Fault> {
        let mut differences = Differences::default();
        let Some((bucket, after)) = self.next_turn() else { return Ok(differences) };
        let limit = if context.texts.has_clients() { BUSY_PAGE_OBJECTS } else { LIST_ROWS_MAX };
        let first = Id::of(bucket.as_str(), after.as_deref().unwrap_or_default());
        let read = move |index: &ContentIndex| index.stamps(Some(&first), None, limit);
        let mut held: BTreeMap<ObjectName, Stamp> = on_index(&context.env, index, read)
            .await?
            .into_iter()
            .filter_map(|(id, stamp)| Some((name_of(&id)?, stamp)))
            .filter(|(name, _)| name.bucket == bucket)
            .collect();
        let listed = ListQuery { after, limit, ..ListQuery::default() };
        let listed_bucket = bucket.clone();
        let read = context.meta.read(Freshness::Local, move |state| {
            let page = query::list(state, &listed_bucket, &listed)?;
            let objects = page.objects.into_iter();
            let objects = objects.map(|named| CurrentObject::new(state, named.name, named.object));
            Ok((objects.collect::<Result<Vec<_>, SourceError>>()?, page.next))
        });
        let (mut objects, listed_end) = read.await?;
        check_cache(context, &mut objects).await?;

        // The page ends where the first of the two lists was cut off.
        let held_end = held.keys().nth(limit - 1).map(|name| name.key.as_str().to_owned());
        let end = held_end.into_iter().chain(listed_end).min();
        let is_in_page =
            |name: &ObjectName| end.as_deref().is_none_or(|end| name.key.as_str() <= end);
        for object in objects.into_iter().filter(|object| is_in_page(&object.name)) {
            let wanted = object.stamp(tools);
            match held.remove(&object.name) {
                Some(stamp) if stamp.version == wanted.version && stamp.public == wanted.public => {
                    // The backfill visits pending documents anyway.
                    if stamp != wanted && stamp.progress != Progress::Pending {
                        differences.texts.push(object.name);
                    }
                }
                Some(_) | None => differences.outdated.push(object.name),
            }
        }
        differences.outdated.extend(held.into_keys().filter(is_in_page));
        if end.is_some() {
            self.cursors.insert(bucket, end);
        }
        Ok(differences)
    }

    /// Takes the cursor of the next bucket.
    fn next_turn(&mut self) -> Option<(BucketName, Option<String>)> {
        let after = self.last_bucket.take().map_or(Bound::Unbounded, Bound::Excluded);
        let (bucket, _) =
            self.cursors.range((after, Bound::Unbounded)).chain(&self.cursors).next()?;
        let bucket = self.last_bucket.insert(bucket.clone());
        self.cursors.remove_entry(&*bucket)
    }
}
