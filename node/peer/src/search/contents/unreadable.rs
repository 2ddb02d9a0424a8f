//! Lists the documents whose text could not be read.
//!
//! Only objects that the caller may find count towards a page's bounds or become its cursor, so
//! paging reveals nothing about the others.

use node_runtime::env::Env;
use node_services::index::{ContentIndex, Id, Progress, Visible};
use node_services::meta::Freshness;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, Fault};
use protocol_federation::text::{SkipReason, Tools};
use protocol_metadata::metadata::{BucketName, ObjectName};

use super::coverage::{BucketSelection, IndexView};
use super::object::{CurrentObject, TextStatus, load};
use crate::search::updater::{id_of, name_of};
use crate::search::{Search, SearchContext, admit, no_index};

/// The caller's objects that one page examines.
const EXAMINED_MAX: usize = 10_000;

/// Objects per read of the metadata.
const LOAD_MAX: usize = 256;

/// Selects one page of unreadable files.
#[derive(Clone, Debug, Default)]
pub struct UnreadableQuery {
    pub visible: Option<Visible>,
    pub bucket: Option<BucketName>,
    /// One object of `bucket` to examine instead of all. The caller checks the right to read it.
    pub only: Option<ObjectName>,
    pub after: Option<ObjectName>,
    pub limit: usize,
}

#[derive(Clone, Debug)]
pub struct UnreadableFile {
    pub name: ObjectName,
    pub reason: SkipReason,
    /// The file's root, if another attempt could succeed.
    pub retry_root: Option<Cid>,
}

#[derive(Clone, Debug, Default)]
pub struct UnreadablePage {
    pub files: Vec<UnreadableFile>,
    /// The last object examined, if more may follow.
    pub next: Option<ObjectName>,
    /// Whether the index may lack some objects.
    pub building: bool,
}

impl Search {
    pub(crate) async fn unreadable<E: Env>(
        &self,
        context: &SearchContext<E>,
        query: UnreadableQuery,
    ) -> Result<UnreadablePage, Fault> {
        let selection = BucketSelection::of_bucket(query.visible.clone(), query.bucket.as_ref());
        let buckets =
            context.meta.read(Freshness::Local, move |state| selection.read(state)).await?;
        if buckets.indexed.is_empty() {
            return Ok(UnreadablePage::default());
        }
        let index = self.contents.clone().ok_or_else(no_index)?;
        if index.is_corrupt() {
            return Ok(UnreadablePage { building: true, ..UnreadablePage::default() });
        }
        let _open = admit(&self.content_state.open)?;
        let view = IndexView::new(self, context, query.visible.clone(), buckets.indexed);
        let limit = query.limit;
        let scan = move || Ok((view.pending(&index)?.building, skipped(&index, &view, &query)?));
        let (building, (names, next)) = self.content_state.compute(&context.env, scan).await?;
        let tools = context.texts.cluster_tools();
        let mut files = Vec::new();
        for names in names.chunks(LOAD_MAX) {
            let objects = load(context, names.to_vec()).await?;
            files.extend(objects.into_values().filter_map(|object| unreadable(object, tools)));
            if files.len() > limit {
                files.truncate(limit);
                let next = files.last().map(|file| file.name.clone());
                return Ok(UnreadablePage { files, next, building });
            }
        }
        Ok(UnreadablePage { files, next, building })
    }
}

/// Returns the page's objects that the index holds as skipped, and where the scan was cut off.
fn skipped(
    index: &ContentIndex,
    view: &IndexView,
    query: &UnreadableQuery,
) -> Result<(Vec<ObjectName>, Option<ObjectName>), Fault> {
    let UnreadableQuery { visible, only, after, .. } = query;
    if only.is_some() {
        return Ok((only.iter().filter(|_| only > after).cloned().collect(), None));
    }
    let mut names = Vec::new();
    let mut examined = 0;
    for bucket in view.searchable_buckets() {
        let mut cursor = match after {
            Some(after) if after.bucket > *bucket => None,
            Some(after) if after.bucket == *bucket => Some(id_of(after)),
            Some(_) | None => Some(Id::of(bucket.as_str(), "")),
        };
        while let Some(from) = cursor {
            let mut stamps = index.stamps(Some(&from), None, LIST_ROWS_MAX)?;
            stamps.retain(|(id, _)| id.parts().0 == bucket.as_str());
            cursor = stamps.get(LIST_ROWS_MAX - 1).map(|(id, _)| id.clone());
            for (id, stamp) in stamps {
                if visible.as_ref().is_some_and(|it| !it.allows(bucket.as_str(), id.parts().1)) {
                    continue;
                }
                if stamp.progress == Progress::Skipped {
                    names.extend(name_of(&id));
                }
                examined += 1;
                if examined == EXAMINED_MAX {
                    return Ok((names, name_of(&id)));
                }
            }
        }
    }
    Ok((names, None))
}

/// Returns a skipped object, unless nobody expects text in it, as in a video or an ordinary photo.
fn unreadable(object: CurrentObject, tools: Tools) -> Option<UnreadableFile> {
    let TextStatus::Skipped(reason) = object.status(tools) else { return None };
    let is_document = object.source.is_ok_and(|request| request.needs == Tools::NONE);
    let is_ordinary =
        matches!(reason, SkipReason::Unsupported | SkipReason::NoText | SkipReason::NeedsOcr);
    let retry_root = object.root().filter(|_| reason.can_retry());
    (is_document || !is_ordinary).then_some(UnreadableFile {
        name: object.name,
        reason,
        retry_root,
    })
}
