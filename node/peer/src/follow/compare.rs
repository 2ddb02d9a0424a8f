//! Reads the changed ranges of a followed folder and its copy, page by page, for the planner.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::Env;
use node_services::index::{CatalogSnapshot, Document};
use node_services::meta::Freshness;
use node_services::meta::walk_pacer::WalkPacer;
use protocol_base::{Cid, Fault, Kind, WallTime};
use protocol_federation::follow::{
    ComparisonCache, Coverage, Page, Plan, Planner, RANGE_ROWS, RemoteFile, Terms, local_files,
    local_versions,
};
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::follows::{Adoption, Exactness, Folder, Follow};
use protocol_metadata::metadata::{ContentType, ListQuery, ObjectKey, Source};

use super::Follows;
use crate::federation::FederationContext;

/// What a comparison depends on, apart from the local files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Inputs {
    pub(super) follow: Follow,
    pub(super) publishes: bool,
    pub(super) is_mirror: bool,
    pub(super) adoption: Adoption,
    pub(super) exactness: Option<Exactness>,
    pub(super) expects_publication: bool,
    /// The epoch and sequence of the last complete catalog.
    pub(super) catalog: Option<(u64, u64)>,
}

impl Inputs {
    /// Copies the counters that every import or deletion changes. They alone need no new plan.
    pub(super) fn take_counts_of(&mut self, newer: &Self) {
        self.follow.written_bytes = newer.follow.written_bytes;
        self.exactness = self.exactness.map(|older| newer.exactness.unwrap_or(older));
    }
}

/// The last comparison, from which the next one continues.
pub(super) struct Baseline {
    pub(super) inputs: Inputs,
    pub(super) snapshot: Option<CatalogSnapshot>,
    pub(super) cache: ComparisonCache,
}

impl Baseline {
    /// Returns the cached comparisons that outlasted the local changes and those of the origin's catalog,
    /// or `None` if the whole folder must be compared.
    pub(super) async fn unchanged(
        self,
        env: &impl Env,
        inputs: &Inputs,
        snapshot: Option<CatalogSnapshot>,
        changes: Backlog,
    ) -> Option<ComparisonCache> {
        let Self { inputs: mut before, snapshot: earlier, mut cache } = self;
        let (Backlog::Some(names), Some(old), Some(new)) =
            (changes, before.catalog, inputs.catalog)
        else {
            return None;
        };
        // Every other input can change the outcome for any file.
        before.expects_publication = inputs.expects_publication;
        before.take_counts_of(inputs);
        before.catalog = inputs.catalog;
        if before != *inputs || old.0 != new.0 || old > new {
            return None;
        }
        let Follow { from, to, .. } = before.follow;
        let forget = move || {
            // The full comparison reports an error in the index, unless only the old snapshot has it.
            for (bucket, key) in snapshot?.changes_since(&earlier?).ok()?? {
                if bucket == from.bucket.as_str()
                    && let Some(path) = key.strip_prefix(&from.prefix)
                {
                    cache.forget_path(path);
                }
            }
            for name in &names {
                cache.forget_object(&to, name);
            }
            Some(cache)
        };
        env.compute(forget).await
    }
}

impl<E: Env> Follows<E> {
    /// Compares the gaps in `cache`, and returns the plan for the whole folder.
    pub(super) async fn compare(
        &self,
        (Inputs { follow, publishes, adoption, exactness, catalog, .. }, coverage): (
            Inputs,
            Coverage,
        ),
        snapshot: Option<CatalogSnapshot>,
        mut cache: ComparisonCache,
        postponed: BTreeSet<ObjectKey>,
        unequal: BTreeSet<(Cid, Cid)>,
        pacer: &mut WalkPacer<E>,
    ) -> Result<Plan, Fault> {
        let FederationContext { env, meta, .. } = &self.context;
        let mut gaps = cache.version_gaps();
        while let Some(gap) = gaps.pop() {
            let (to, start) = (follow.to.clone(), gap.clone());
            let read = move |state: &dyn Source| local_versions(state, &to, &start);
            let page = meta.read(Freshness::Local, read).await?;
            gaps.extend(cache.add_versions(gap, &page));
            pacer.rest().await;
        }
        let (used_bytes, used_versions) = cache.usage();
        let terms = Terms {
            follow: follow.clone(),
            own_cluster: self.cluster,
            publishes,
            adopts: adoption.is_on,
            exactness,
            coverage,
            catalog,
            used_bytes,
            used_versions,
            now: env.wall(),
            postponed,
            unequal,
        };
        // Files get the remaining room in the order of their paths.
        let mut gaps: Vec<_> = cache.file_gaps().into_iter().rev().collect();
        let mut planner = Planner::new(terms, cache);
        while let Some(gap) = gaps.pop() {
            let Follow { from, to, .. } = follow.clone();
            let start = gap.after.clone();
            let read = move |state: &dyn Source| local_files(state, &to, start.as_deref());
            let local = meta.read(Freshness::Local, read).await?;
            let snapshot = snapshot.clone();
            let merge = move || {
                let remote = snapshot.map(|it| remote_files(&it, &from, gap.after.clone()));
                let rest = planner.merge(gap, remote.transpose()?.unwrap_or_default(), local);
                Ok::<_, Fault>((planner, rest))
            };
            let rest;
            (planner, rest) = env.compute(merge).await?;
            gaps.extend(rest);
            pacer.rest().await;
        }
        Ok(env.compute(move || planner.finish()).await)
    }
}

fn remote_files(
    snapshot: &CatalogSnapshot,
    Folder { bucket, prefix }: &Folder,
    after: Option<String>,
) -> Result<Page<RemoteFile>, Fault> {
    let path_of = |key: &str| key.strip_prefix(prefix.as_str()).unwrap_or(key).to_owned();
    let after = after.map(|path| format!("{prefix}{path}"));
    let range =
        ListQuery { prefix: prefix.clone(), after, limit: RANGE_ROWS, ..ListQuery::default() };
    let page = snapshot.list(Some(bucket), &range)?;
    let mut files = BTreeMap::new();
    for Document { key, cid, size, content_type, tags, version, modified_ms, .. } in page.entries {
        let Ok(root) = cid.parse() else {
            return Err(Fault::new(Kind::Corrupt, "the catalog index holds an invalid CID"));
        };
        let content_type = ContentType::try_from(content_type).unwrap_or_default();
        let modified = WallTime::from_unix_millis(modified_ms);
        let file = RemoteFile { sequence: version, root, size, content_type, tags, modified };
        files.insert(path_of(&key), file);
    }
    Ok((files, page.next.as_deref().map(path_of)))
}
