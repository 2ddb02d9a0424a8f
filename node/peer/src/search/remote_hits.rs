//! Verifies and ranks the content hits that other clusters return.
//!
//! This peer lacks the documents' text, so it cannot confirm a match in a body. It checks the
//! signatures and everything that an entry shows. Clusters take turns in the ranking, so a cluster
//! decides only the order of its own hits.

use std::collections::{BTreeMap, BTreeSet};

use node_services::index::{Document, Hit, Id, Index, IndexChange, Page};
use protocol_base::{ClusterId, Fault, WallTime};
use protocol_federation::catalog::{CatalogError, PublicKey};
use protocol_federation::search::{Clause, Condition, ContentHit, Query};
use protocol_federation::text::Snippet;
use tracing::debug;

use super::QueryOutcome;
use super::remote_contents::RemoteContents;

/// One cluster's unverified response.
#[derive(Debug)]
pub(super) struct ClusterHits {
    pub(super) cluster: ClusterId,
    pub(super) key: PublicKey,
    pub(super) hits: Vec<ContentHit>,
}

impl ClusterHits {
    /// Scores the hits by their position. Fails if any signature is invalid.
    fn checked(self, now: WallTime) -> Result<Vec<(Hit, Option<Snippet>)>, CatalogError> {
        let mut hits = Vec::new();
        for (rank, hit) in (1_u32..).zip(self.hits) {
            let (id, entry) = hit.entry.checked(&self.key)?;
            let document = Document::listed(self.cluster, id, entry.clipped(now));
            hits.push((Hit { document, score: 1.0 / f64::from(rank) }, hit.snippet));
        }
        Ok(hits)
    }
}

/// Returns the acceptable hits, and lists the clusters whose responses were valid. Blocks.
///
/// # Errors
/// Fails if the temporary index of the hits cannot be built or read.
pub(super) fn verify(
    mut responses: Vec<ClusterHits>,
    query: &Query,
    now: WallTime,
) -> Result<RemoteContents, Fault> {
    // A repeated search must give the same order, or its pages would overlap.
    responses.sort_by_key(|response| response.cluster);
    let mut hits = Vec::new();
    let mut parts = BTreeMap::new();
    for response in responses {
        let cluster = response.cluster;
        match response.checked(now) {
            Ok(checked) => {
                hits.extend(checked);
                parts.insert(cluster, QueryOutcome::Answered);
            }
            Err(err) => debug!(%cluster, %err, "remote content search returned an invalid entry"),
        }
    }
    if !hits.is_empty() {
        let mut acceptable = acceptable(&hits, query, now)?;
        // Removing each ID also drops duplicates.
        hits.retain(|(hit, _)| acceptable.remove(&hit.document.id()));
        hits.sort_by(|(a, _), (b, _)| b.score.total_cmp(&a.score));
    }
    Ok(RemoteContents { hits, parts })
}

/// Returns the hits that pass the query's filters and exclusions, and that a search by name does
/// not find.
fn acceptable(
    hits: &[(Hit, Option<Snippet>)],
    query: &Query,
    now: WallTime,
) -> Result<BTreeSet<Id>, Fault> {
    let index = index_of(hits.iter().map(|(hit, _)| hit.document.clone()).collect())?;
    let matching = |query: &Query| -> Result<BTreeSet<Id>, Fault> {
        let found = index.search_others(None, query, Page { after: 0, limit: hits.len() }, now)?;
        Ok(found.hits.iter().map(|hit| hit.document.id()).collect())
    };
    let mut filters = query.clone();
    filters.clauses.retain(|clause| !needs_text(clause));
    let by_name = matching(query)?;
    Ok(matching(&filters)?.difference(&by_name).cloned().collect())
}

/// Returns whether an entry may fail this clause and still be a hit, because of its text.
pub(super) fn needs_text(Clause { excludes, wanted }: &Clause) -> bool {
    !excludes && matches!(wanted, Condition::Word(_) | Condition::Prefix(_) | Condition::Phrase(_))
}

/// Builds a temporary index. Blocks.
pub(super) fn index_of(documents: Vec<Document>) -> Result<Index, Fault> {
    let index = Index::in_memory()?;
    index.change(documents.into_iter().map(|it| IndexChange::Put(Box::new(it))).collect())?;
    index.commit(0)?;
    Ok(index)
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, WallTime};
    use protocol_federation::catalog::{ClusterKey, Entry};
    use protocol_federation::search::{ContentHit, Query};
    use protocol_metadata::metadata::{BucketName, ContentType, ObjectKey, Tags};

    use super::{ClusterHits, RemoteContents, verify};

    /// Returns a response that lists `names`. Each object is as long as its name.
    fn response(seed: u8, names: &[&str]) -> ClusterHits {
        let key = ClusterKey::from_seed([seed; 32]);
        let hit = |name: &&str| {
            let entry = Entry {
                epoch: 1,
                sequence: 1,
                bucket: BucketName::new("papers").unwrap(),
                key: ObjectKey::new(name).unwrap(),
                root: Cid::of(Codec::Raw, name.as_bytes()),
                size: name.len() as u64,
                content_type: ContentType::new("application/pdf").unwrap(),
                tags: Tags::default(),
                modified: WallTime::from_unix_millis(7),
            };
            ContentHit { entry: entry.signed(&key), snippet: None }
        };
        let hits = names.iter().map(hit).collect();
        ClusterHits { cluster: key.public().cluster(), key: key.public(), hits }
    }

    fn verified(responses: Vec<ClusterHits>, query: &str) -> RemoteContents {
        verify(responses, &Query::parse(query).unwrap(), WallTime::from_unix_millis(9)).unwrap()
    }

    fn names(found: &RemoteContents) -> Vec<&str> {
        found.hits.iter().map(|(hit, _)| hit.document.key.as_str()).collect()
    }

    #[test]
    fn applies_filters_and_drops_name_matches_and_duplicates() {
        let cases: [(&str, &[&str]); 7] = [
            ("herring", &["log", "draft"]),
            ("herring quota", &["log", "herring", "draft"]),
            ("herring -draft", &["log"]),
            ("herring size:>4", &["draft"]),
            ("herring type:image", &[]),
            ("herring bucket:other", &[]),
            ("herring tag:place", &[]),
        ];
        for (query, expected) in cases {
            let found = verified(vec![response(1, &["log", "herring", "draft", "log"])], query);
            assert_eq!(names(&found), expected, "{query}");
        }
    }

    #[test]
    fn one_forged_entry_discards_only_that_clusters_response() {
        let mut forged = response(1, &["signed"]);
        forged.hits.extend(response(3, &["forged"]).hits);
        let honest = response(2, &["honest"]);
        let cluster = honest.cluster;
        let found = verified(vec![forged, honest], "herring");
        assert_eq!(names(&found), ["honest"]);
        assert_eq!(found.parts.into_keys().collect::<Vec<_>>(), [cluster]);
    }

    #[test]
    fn clusters_take_turns_in_the_ranking() {
        let found =
            verified(vec![response(1, &["a", "b", "c"]), response(2, &["a", "b"])], "herring");
        assert_eq!(names(&found), ["a", "a", "b", "b", "c"]);
    }
}
