//! Queries the dates in the name index, under the same limits as a search.

use std::sync::Arc;

use node_runtime::env::Env;
use node_services::index::{
    Document, Hit, Index, TimelineCounts, TimelineFilter, TimelinePage, TimelinePosition, guarded,
};
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_federation::search::Clause;
use protocol_metadata::metadata::{Source, SourceError, query};

use crate::search::updater::name_of;
use crate::search::{Search, SearchContext, admit, no_index};

impl Search {
    /// Returns whether the name index has been compared with the metadata, so that no file is missing.
    pub(crate) fn is_built(&self) -> bool {
        self.progress.status().is_built
    }

    pub(crate) async fn timeline_counts<E: Env>(
        &self,
        context: &SearchContext<E>,
        filter: TimelineFilter,
    ) -> Result<TimelineCounts, Fault> {
        self.progress.prepare_search(&context.meta).await;
        self.query_dates(&context.env, move |index| index.timeline_counts(&filter)).await
    }

    /// The index lags the metadata, so files that are gone or replaced are dropped from the page.
    pub(crate) async fn timeline_page<E: Env>(
        &self,
        context: &SearchContext<E>,
        filter: TimelineFilter,
        after: Option<TimelinePosition>,
        limit: usize,
    ) -> Result<TimelinePage, Fault> {
        self.progress.prepare_search(&context.meta).await;
        let list = move |index: &Index| index.timeline_page(&filter, after, limit);
        let page = self.query_dates(&context.env, list).await?;
        let current = context.meta.read(Freshness::Local, move |state| {
            let mut entries = Vec::new();
            for entry in &page.entries {
                if is_current(state, &entry.document)? {
                    entries.push(entry.clone());
                }
            }
            Ok(TimelinePage { entries, next: page.next })
        });
        current.await
    }

    /// Keeps the hits that satisfy every `taken:` filter among `clauses`.
    pub(in crate::search) async fn filter_by_date<E: Env>(
        &self,
        env: &E,
        hits: Vec<Hit>,
        clauses: Vec<Clause>,
    ) -> Result<Vec<Hit>, Fault> {
        let kept = self.query_dates(env, move |index| {
            let mut kept = Vec::new();
            for hit in hits {
                let taken = index.date_taken(&hit.document.id())?;
                let is_satisfied = |clause: &Clause| {
                    clause.wanted.taken_range().is_none_or(|range| {
                        taken.is_some_and(|taken| range.contains(taken)) != clause.excludes
                    })
                };
                if clauses.iter().all(is_satisfied) {
                    kept.push(hit);
                }
            }
            Ok(kept)
        });
        kept.await
    }

    async fn query_dates<E: Env, T: Send + 'static>(
        &self,
        env: &E,
        read: impl FnOnce(&Index) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let index = self.index.clone().ok_or_else(no_index)?;
        let _open = admit(&self.open)?;
        let permit = Arc::clone(&self.running).acquire_owned().await;
        let run = move || {
            let _permit = permit;
            guarded(|| read(&index))
        };
        env.compute(run).await
    }
}

fn is_current(state: &dyn Source, document: &Document) -> Result<bool, SourceError> {
    let Some(name) = name_of(&document.id()) else { return Ok(false) };
    let content = query::object(state, &name.bucket, &name.key)?.and_then(|it| it.content);
    Ok(content.is_some_and(|content| content.root.to_string() == document.cid))
}
