//! Shows equal content as one hit, with the other objects that hold it.
//!
//! Content takes the position of its best hit. Each page folds the ranking from its start, so no
//! content appears on two pages. Beyond the hits examined, copies are unknown, so the total of a
//! long list is a lower bound.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::Env;
use node_services::index::{Page, guarded};
use node_services::meta::Freshness;
use protocol_base::limits::{SEARCH_DEPTH_MAX, SEARCH_HITS_MAX};
use protocol_base::{Cid, Fault};
use protocol_federation::text::Snippet;
use tokio::sync::SemaphorePermit;

use super::names::without_removed;
use super::run::SearchRun;
use super::{ContentResults, FoundHit, HitMatch, admit};

/// Copies listed per hit.
const COPIES_MAX: usize = 16;

/// A list of up to this many hits is folded to its end, which gives an exact total.
const COUNTED_MAX: usize = 1_000;

/// Hits with equal content, best first.
type Group = Vec<(FoundHit, Option<Snippet>, Option<HitMatch>)>;

impl<E: Env> SearchRun<'_, E> {
    pub(super) async fn find_folded(
        &mut self,
        open: SemaphorePermit<'_>,
    ) -> Result<ContentResults, Fault> {
        let page = self.request.page;
        let end = page.after + page.limit;
        let mut limit = SEARCH_DEPTH_MAX.min(2 * end + SEARCH_HITS_MAX);
        self.request.page = Page { after: 0, limit };
        let mut results = self.find(open).await?;
        let (groups, is_last) = loop {
            let unfolded = usize::try_from(results.searched.total).unwrap_or(usize::MAX);
            let is_last = unfolded <= limit || limit == SEARCH_DEPTH_MAX;
            let groups = take_groups(&mut results);
            if is_last || (groups.len() > end && unfolded > COUNTED_MAX) {
                results.searched.total = groups.len() as u64;
                results.searched.is_lower_bound |= unfolded > limit;
                break (groups, is_last);
            }
            limit = SEARCH_DEPTH_MAX.min(COUNTED_MAX.max(4 * limit));
            self.request.page.limit = limit;
            self.is_continued = true;
            results = self.find(admit(&self.search.open)?).await?;
        };
        for mut group in groups.into_iter().skip(page.after).take(page.limit) {
            let score = group[0].0.score;
            results.matches.extend(group[0].2.take());
            let is_remote = |(hit, ..): &(FoundHit, _, _)| hit.document.listed.is_some();
            if !is_last && group.iter().all(is_remote) {
                let local = self.local_copy(&group[0].0).await?;
                group.extend(local.map(|hit| (hit, None, None)));
            }
            // A stranger can list any CID under any name, so it must not hide a trusted holder.
            group.sort_by_key(|(hit, ..)| self.distance(hit));
            let (hit, snippet, _) = group.remove(0);
            results.searched.hits.push(FoundHit { score, ..hit });
            results.snippets.push(snippet);
            results.copies.push(group.into_iter().map(|(copy, ..)| copy).collect());
        }
        self.add_holders(&mut results).await?;
        Ok(results)
    }

    /// Returns a local match with the content of `hit`, however low it ranks.
    async fn local_copy(&self, hit: &FoundHit) -> Result<Option<FoundHit>, Fault> {
        if !self.wanted.own || hit.document.size == 0 {
            return Ok(None);
        }
        let _permit = self.search.running.acquire().await;
        let own = self.own.clone();
        let visible = self.visible.clone();
        // A ranked list does not require every word.
        let strict = self.ranking.as_ref().map(|ranking| ranking.query.strict());
        let query = strict.unwrap_or_else(|| self.request.query.clone());
        let cid = hit.document.cid.clone();
        let search = move || guarded(|| own.search_root(visible.as_ref(), &query, &cid));
        let found = self.context.env.compute(search).await?;
        let current =
            self.context.meta.read(Freshness::Local, move |state| without_removed(state, &found));
        let document = current.await?.hits.pop().map(|hit| hit.document);
        Ok(document.map(|document| FoundHit { document, score: 0.0, part: 0, marks: Vec::new() }))
    }

    /// Returns a key that sorts this cluster first, then friends, then strangers.
    fn distance(&self, hit: &FoundHit) -> Option<bool> {
        hit.document.listed.map(|(cluster, _)| !self.catalogs.links.is_friend(cluster))
    }

    /// Adds the searched clusters that list a hit's content, whatever its name or rank there.
    async fn add_holders(&self, results: &mut ContentResults) -> Result<(), Fault> {
        let _permit = self.search.running.acquire().await;
        let clusters = &results.searched.clusters;
        for (hit, copies) in results.searched.hits.iter().zip(&mut results.copies) {
            if let Some(index) = self.catalogs.index().cloned()
                && let Ok(root) = hit.document.cid.parse::<Cid>()
                && hit.document.size > 0
            {
                let listed = move || guarded(|| index.listed(&root, COPIES_MAX));
                for document in self.context.env.compute(listed).await? {
                    let holder = document.listed.map(|(cluster, _)| cluster);
                    if let Some(part) = clusters.iter().position(|it| Some(it.cluster) == holder)
                        && copies.iter().chain([hit]).all(|known| known.part != part)
                    {
                        copies.push(FoundHit { document, score: 0.0, part, marks: Vec::new() });
                    }
                }
            }
            // Name every cluster before a second copy in any of them.
            let mut seen = BTreeSet::from([hit.part]);
            let (mut first, further): (Vec<_>, Vec<_>) =
                copies.drain(..).partition(|copy| seen.insert(copy.part));
            first.sort_by_key(|copy| self.distance(copy));
            copies.extend(first.into_iter().chain(further).take(COPIES_MAX));
        }
        Ok(())
    }
}

/// Removes the hits from `results` and groups them. Empty files and folder markers stay apart.
fn take_groups(results: &mut ContentResults) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    let mut positions = BTreeMap::new();
    let mut matches = results.matches.drain(..);
    for (hit, snippet) in results.searched.hits.drain(..).zip(results.snippets.drain(..)) {
        let position = *positions.entry(hit.document.cid.clone()).or_insert(groups.len());
        if position < groups.len() && hit.document.size > 0 {
            groups[position].push((hit, snippet, matches.next()));
        } else {
            groups.push(vec![(hit, snippet, matches.next())]);
        }
    }
    groups
}
