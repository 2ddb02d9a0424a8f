//! Tests of content summaries, their cache and the wire format, including invalid remote input.

use core::time::Duration;
use std::collections::BTreeSet;

use proptest::prelude::*;
use protocol_base::format::{Blob, encode};
use protocol_base::limits::{SEARCH_HITS_MAX, SEARCH_QUERY_BYTES_MAX, SNIPPET_CHARS_MAX};
use protocol_base::{Cid, ClusterId, Codec, Instant, WallTime};
use protocol_metadata::metadata::{BucketName, ContentType, DisplayName, ObjectKey, Tags};

use super::routes::{CACHE_BYTES_MAX, DOWNLOADS_MAX, PROBES_MAX};
use super::summary::FILTER_BYTES_MAX;
use super::{
    ContentHit, ContentRequest, ContentResponse, ContentRoutes, ContentSummary,
    ContentSummaryBuilder, ContentTerms, Prospect, RankedHit, Strength,
};
use crate::catalog::{
    ClusterKey, ClusterStatus, Entry, OverlayRequest, OverlayResponse, Reachability, SignedEntry,
};
use crate::search::{BEST_QUERY_BYTES_MAX, Query, Tier};
use crate::text::Snippet;

const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);

fn summary(text: &str) -> ContentSummary {
    let mut builder = ContentSummaryBuilder::default();
    text.split_whitespace().for_each(|term| builder.add(term));
    builder.finish()
}

fn terms(query: &str) -> Option<ContentTerms> {
    ContentTerms::of(&Query::parse(query).unwrap(), |text| {
        text.split(' ').map(str::to_owned).collect()
    })
}

fn entry() -> SignedEntry {
    let entry = Entry {
        epoch: 1,
        sequence: 1,
        bucket: BucketName::new("papers").unwrap(),
        key: ObjectKey::new("report.pdf").unwrap(),
        root: Cid::of(Codec::Raw, b"report"),
        size: 6,
        content_type: ContentType::default(),
        tags: Tags::default(),
        modified: WallTime::from_unix_millis(7),
    };
    entry.signed(&ClusterKey::from_seed([1; 32]))
}

fn clusters(count: u8) -> Vec<ClusterStatus> {
    let key = ClusterKey::from_seed([1; 32]).public();
    let status = |number| ClusterStatus {
        cluster: ClusterId::from_bytes([number; 16]),
        key,
        name: DisplayName::new("reef").unwrap(),
        peers: 1,
        entries: 1,
        held: 1,
        current_at: None,
        reach: Reachability::Reached,
        contacts: Vec::new(),
    };
    (0..count).map(status).collect()
}

/// Returns a snippet as the requester sees it.
fn received(snippet: Snippet) -> Snippet {
    let sent = ContentResponse::Found(vec![ContentHit { entry: entry(), snippet: Some(snippet) }]);
    let received = ContentResponse::from_overlay(&sent.to_overlay().unwrap());
    let Ok(Some(ContentResponse::Found(mut hits))) = received else { panic!("{received:?}") };
    hits.remove(0).snippet.unwrap()
}

#[test]
fn a_summary_has_every_term_and_few_others() {
    for count in [1, 5, 4_096, 5_000] {
        let words: Vec<String> = (0..count).map(|number| format!("word{number}")).collect();
        let summary = summary(&words.join(" "));
        let has = |word: &str| summary.prospect(&terms(word).unwrap()) == Prospect::AllClauses;
        assert!(words.iter().all(|word| has(word)));
        assert!((0..2_000).filter(|number| has(&format!("other{number}"))).count() < 20);
        assert!(!summary.is_empty());
    }
    assert!(summary("").is_empty());
}

#[test]
fn a_vocabulary_beyond_the_size_limit_keeps_its_last_term() {
    let summary = summary(&format!("{} last", "a ".repeat(FILTER_BYTES_MAX / 2)));
    assert_eq!(summary.bytes(), FILTER_BYTES_MAX);
    assert_eq!(summary.prospect(&terms("last").unwrap()), Prospect::AllClauses);
    assert!(ContentResponse::Summary(summary).to_overlay().unwrap().encode().is_ok());
}

#[test]
fn one_matching_clause_is_enough_to_route_a_query() {
    let summary = summary("herring quota");
    for (query, expected) in [
        ("\"herring quota\" type:pdf", Some(Prospect::AllClauses)),
        ("herring -quota", Some(Prospect::AllClauses)),
        ("her*", Some(Prospect::AllClauses)),
        ("herring report", Some(Prospect::SomeClauses(1))),
        ("\"herring report\"", Some(Prospect::NoMatch)),
        ("-herring type:pdf", None),
    ] {
        assert_eq!(terms(query).map(|terms| summary.prospect(&terms)), expected, "{query}");
    }
}

#[test]
fn requests_match_their_golden_vectors() {
    for (request, marker_and_length, body) in [
        (ContentRequest::Probe, "3112", "00"),
        (ContentRequest::Summary, "3112", "01"),
        (ContentRequest::Search { query: "cod".to_owned() }, "3116", "0203636f64"),
        (ContentRequest::Rank { query: "cod".to_owned() }, "3216", "0303636f64"),
    ] {
        let bytes = request.to_overlay(CLUSTER).unwrap().encode().unwrap();
        assert_eq!(
            hex::encode(&bytes),
            format!("010173686f616c2f636f6e74656e74732f{marker_and_length}01{CLUSTER}{body}")
        );
        // An older peer decodes the request, and takes it to be for another cluster's catalog.
        let carrier = OverlayRequest::decode(&bytes).unwrap();
        assert!(carrier.catalog().is_some_and(|cluster| cluster != CLUSTER));
        assert_eq!(ContentRequest::from_overlay(&carrier), Ok(Some((CLUSTER, request))));
    }
}

#[test]
fn responses_match_their_golden_vectors() {
    let summary = summary("herring quota");
    let digest = "ae545ba0eb9599a856e981b0d394e3d16577b87aeb19ace5afe4d9d0fcee4236";
    let snippet = Snippet { text: "a b".to_owned(), marks: vec![0..1, 2..3], page: Some(9) };
    let hit = ContentHit { entry: entry(), snippet: Some(snippet) };
    // The catalog's tests cover the encoding of entries.
    let signed = hex::encode(&encode("an entry", &hit.entry, usize::MAX).unwrap()[1..]);
    let bare = ContentHit { snippet: None, ..hit.clone() };
    let ranked =
        RankedHit::new(bare, Tier::Partial, Strength::of(2.5, &(2.0..4.0)), &["cod".into()]);
    for (response, expected) in [
        (ContentResponse::Ranked(vec![ranked]), format!("010301{signed}000480800103636f64")),
        (ContentResponse::Ready(None), "010000".to_owned()),
        (ContentResponse::Ready(Some(summary.digest())), format!("010001{digest}")),
        (ContentResponse::Summary(summary), "010108410a010000011100".to_owned()),
        (ContentResponse::Found(vec![hit]), format!("010201{signed}010361206202000102030109")),
    ] {
        let carrier = response.to_overlay().unwrap();
        let OverlayResponse::Compared(body) = &carrier else { panic!("{carrier:?}") };
        assert_eq!(hex::encode(body), expected);
        assert_eq!(ContentResponse::from_overlay(&carrier), Ok(Some(response)));
    }
}

#[test]
fn enforces_the_limits_of_messages() {
    let search = |bytes| ContentRequest::Search { query: "a".repeat(bytes) }.to_overlay(CLUSTER);
    assert!(search(SEARCH_QUERY_BYTES_MAX).is_ok());
    assert!(search(2 * SEARCH_QUERY_BYTES_MAX).is_err());
    let hits = vec![ContentHit { entry: entry(), snippet: None }; SEARCH_HITS_MAX + 1];
    assert!(
        ContentResponse::from_overlay(&ContentResponse::Found(hits).to_overlay().unwrap()).is_err()
    );
    let rank = |bytes| ContentRequest::Rank { query: "a".repeat(bytes) }.to_overlay(CLUSTER);
    assert!(ContentRequest::from_overlay(&rank(BEST_QUERY_BYTES_MAX).unwrap()).is_ok());
    assert!(rank(2 * BEST_QUERY_BYTES_MAX).is_err());
    let hit = ContentHit { entry: entry(), snippet: None };
    let hit = RankedHit::new(hit, Tier::Partial, Strength(0), &vec!["cod".to_owned(); 1_000]);
    let receive =
        |hits| ContentResponse::from_overlay(&ContentResponse::Ranked(hits).to_overlay()?);
    assert!(receive(vec![hit.clone(); SEARCH_HITS_MAX]).is_ok());
    assert!(receive(vec![hit.clone(); SEARCH_HITS_MAX + 1]).is_err());
    assert!(receive(vec![RankedHit { missing: "cod ".repeat(1_000), ..hit }]).is_err());
    for bytes in [0, 4, 9, 2 * FILTER_BYTES_MAX] {
        assert!(ContentSummary::try_from(Blob(vec![0_u8; bytes].into())).is_err(), "{bytes}");
    }
}

#[test]
fn a_remote_snippet_cannot_control_a_terminal() {
    let text = "é\x1b[2J\n\u{202e}\u{9b}x".to_owned();
    let sent = Snippet { text, marks: vec![0..1, 0..2, 8..99, 99..100], page: Some(0) };
    let expected = Snippet { text: "é [2J   x".to_owned(), marks: vec![0..1, 8..9], page: None };
    assert_eq!(received(sent), expected);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn remote_snippets_keep_their_invariants(
        chars in prop::collection::vec(any::<char>(), 0..400),
        marks in prop::collection::vec((0_usize..400, 0_usize..400), 0..20),
    ) {
        let marks = marks.into_iter().map(|(start, end)| start..end).collect();
        let snippet = received(Snippet { text: chars.into_iter().collect(), marks, page: None });
        let length = snippet.text.chars().count();
        prop_assert!(length <= SNIPPET_CHARS_MAX && !snippet.text.contains(char::is_control));
        prop_assert!(snippet.marks.iter().all(|mark| mark.start < mark.end && mark.end <= length));
        prop_assert!(snippet.marks.windows(2).all(|pair| pair[0].end <= pair[1].start));
    }
}

#[test]
fn the_cache_evicts_old_summaries_and_never_returns_a_stale_one() {
    let large = ContentSummary::try_from(Blob(vec![1_u8; FILTER_BYTES_MAX].into())).unwrap();
    let all = clusters(40);
    let mut routes = ContentRoutes::default();
    for (millis, known) in (0..).zip(&all) {
        routes.begin_probe(known, Instant::from_millis(millis));
        assert!(routes.begin_download(known.cluster, large.digest()));
        routes.end_download(known.cluster, Some(large.clone()));
        assert!(!routes.begin_download(known.cluster, large.digest()));
        assert!(routes.memory() <= CACHE_BYTES_MAX);
    }
    assert_eq!(routes.summary(all[0].cluster, large.digest()), None);
    assert_eq!(routes.summary(all[39].cluster, large.digest()), Some(large));
    let newer = summary("herring").digest();
    assert_eq!(routes.summary(all[39].cluster, newer), None);
    let started = all.iter().filter(|known| routes.begin_download(known.cluster, newer));
    assert_eq!(started.count(), DOWNLOADS_MAX);
}

#[test]
fn probes_reach_every_cluster_in_turn_and_prefer_matches_and_changes() {
    let mut all = clusters(150);
    let terms = terms("herring").unwrap();
    let mut routes = ContentRoutes::default();
    let mut probed = BTreeSet::new();
    for round in 0..3 {
        let chosen = routes.to_probe(all.clone(), &terms);
        assert_eq!(chosen.len(), PROBES_MAX);
        for known in chosen {
            routes.begin_probe(&known, Instant::from_millis(round));
            probed.insert(known.cluster);
        }
    }
    assert_eq!(probed.len(), all.len());
    routes.end_download(all[149].cluster, Some(summary("herring")));
    all[148].entries += 1;
    let chosen = routes.to_probe(all.clone(), &terms);
    assert_eq!(chosen[0], all[149]);
    assert_eq!(chosen[1], all[148]);
}

#[test]
fn silent_clusters_and_those_without_text_are_skipped_only_for_a_while() {
    let known = clusters(1).remove(0);
    let now = Instant::from_millis(5_000);
    let mut routes = ContentRoutes::default();
    routes.begin_probe(&known, now);
    routes.note_no_text(known.cluster, now);
    assert!(routes.has_no_text(known.cluster, now) && !routes.is_late(known.cluster, now));
    assert!(!routes.has_no_text(known.cluster, now.after(Duration::from_secs(1))));
    routes.waited(known.cluster, Duration::from_secs(1), now);
    assert!(routes.is_late(known.cluster, now));
    assert!(!routes.is_late(known.cluster, now.after(Duration::from_secs(20))));
}
