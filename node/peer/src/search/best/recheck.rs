//! Compares ranked hits with the current metadata, which the indexes lag.

use std::collections::BTreeSet;

use node_runtime::env::Env;
use node_services::index::{BestHit, Document, Hit, Matcher};
use node_services::meta::Freshness;
use protocol_api::dav::Properties;
use protocol_base::{Fault, WallTime};
use protocol_federation::search::{Clause, Tier};
use protocol_metadata::metadata::{ListQuery, ObjectName, Source, SourceError, query, s3};

use crate::search::ContentResults;
use crate::search::run::SearchRun;
use crate::search::updater::name_of;

impl<E: Env> SearchRun<'_, E> {
    /// Drops the local hits that were removed, or whose matching text is no longer searchable.
    pub(super) async fn without_outdated(
        &self,
        matcher: &Matcher,
        hits: Vec<BestHit>,
    ) -> Result<Vec<BestHit>, Fault> {
        let matcher = matcher.clone();
        let read = self.context.meta.read(Freshness::Local, move |state| {
            let mut current = Vec::new();
            for hit in &hits {
                if is_current(state, &matcher, hit)? {
                    current.push(hit.clone());
                }
            }
            Ok(current)
        });
        read.await
    }

    /// Keeps the hits that satisfy the `taken:` filters in `dates`.
    pub(super) async fn within_dates(
        &self,
        mut hits: Vec<BestHit>,
        dates: Vec<Clause>,
    ) -> Result<Vec<BestHit>, Fault> {
        let plain = hits.iter().map(|hit| Hit { document: hit.document.clone(), score: hit.score });
        let plain = plain.collect();
        let kept = self.search.filter_by_date(&self.context.env, plain, dates).await?;
        let kept: BTreeSet<_> = kept.iter().map(|hit| hit.document.id()).collect();
        hits.retain(|hit| kept.contains(&hit.document.id()));
        Ok(hits)
    }

    /// Adds the dates of the local files on a finished page.
    pub(in crate::search) async fn add_file_times(
        &self,
        page: &mut ContentResults,
    ) -> Result<(), Fault> {
        let documents: Vec<_> = page.searched.hits.iter().map(|hit| hit.document.clone()).collect();
        let read = self.context.meta.read(Freshness::Local, move |state| {
            documents.iter().map(|document| file_time(state, document)).collect()
        });
        let times: Vec<_> = read.await?;
        page.matches.iter_mut().zip(times).for_each(|(found, time)| found.file_time = time);
        Ok(())
    }
}

fn is_current(state: &dyn Source, matcher: &Matcher, hit: &BestHit) -> Result<bool, SourceError> {
    let document = &hit.document;
    let Some(ObjectName { bucket, key }) = local_name(document) else { return Ok(true) };
    if document.cid.is_empty() {
        let inside = ListQuery { prefix: document.key.clone(), limit: 1, ..ListQuery::default() };
        return Ok(!query::list(state, &bucket, &inside)?.objects.is_empty());
    }
    let Some(current) = query::object(state, &bucket, &key)? else { return Ok(false) };
    let is_name_match =
        || !hit.in_body || matcher.tier_of_name(&document.key).is_some_and(|it| it < Tier::Partial);
    if current.version == document.version {
        return Ok(query::indexes_contents(state, &bucket)? || is_name_match());
    }
    // The version proves that the hit is not from a removed bucket of the same name.
    Ok(is_name_match() && query::version(state, &bucket, &key, document.version)?.is_some())
}

fn file_time(state: &dyn Source, document: &Document) -> Result<Option<WallTime>, SourceError> {
    let Some(name) = local_name(document).filter(|_| !document.cid.is_empty()) else {
        return Ok(None);
    };
    let attributes = s3::query::attributes(state, &name.bucket, &name.key, document.version)?;
    let recorded = Properties::from(attributes.metadata).modified();
    Ok(recorded.or(Some(WallTime::from_unix_millis(document.modified_ms))))
}

fn local_name(document: &Document) -> Option<ObjectName> {
    name_of(&document.id()).filter(|_| document.listed.is_none())
}
