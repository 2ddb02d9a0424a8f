//! Content search agrees with a naive matcher, and hidden documents do not affect it.

use std::collections::{BTreeMap, BTreeSet};

use node_runtime::env::MemoryBudget;
use protocol_base::{Prng, WallTime};
use protocol_federation::search::{Clause, Condition, Query};
use protocol_federation::text::Tools;
use protocol_metadata::metadata::BucketName;

use super::{ContentChange, ContentDocument, ContentIndex, Progress, Stamp, snippet};
use crate::index::index_test::{document, sorted};
use crate::index::paged_test::cipher;
use crate::index::{Id, Page, SearchResults, Visible};

const ALL: Page = Page { after: 0, limit: 1_000 };
/// Too short for typo tolerance in names, and no prefix of a bucket or a content type.
const WORDS: [&str; 8] = ["ab", "abc", "abd", "ka", "kaz", "zu", "写", "真"];

fn now() -> WallTime {
    WallTime::from_unix_millis(1_700_000_100_000)
}

pub(in crate::index) fn content(key: &str, body: &str) -> ContentDocument {
    let document = document(key, &[("year", "2024")]);
    ContentDocument {
        document,
        progress: Progress::Indexed,
        is_truncated: false,
        lacked: Tools::NONE,
        body: Some(body.to_owned()),
    }
}

pub(super) fn put(content: ContentDocument) -> ContentChange {
    ContentChange::Put(Box::new(content))
}

pub(in crate::index) fn add(
    index: &ContentIndex,
    contents: impl IntoIterator<Item = ContentDocument>,
) {
    index.change(contents.into_iter().map(put).collect()).unwrap();
    index.commit(1).unwrap();
}

/// Returns the keys that a query finds, best first.
pub(super) fn keys(index: &ContentIndex, query: &str) -> Vec<String> {
    let found = index.search(None, &Query::parse(query).unwrap(), ALL, now()).unwrap();
    found.hits.into_iter().map(|hit| hit.document.key).collect()
}

pub(in crate::index) fn pick<T: Copy>(prng: &mut Prng, items: &[T]) -> T {
    items[prng.index(items.len()).unwrap()]
}

fn random_words(prng: &mut Prng, count_max: u64) -> String {
    let count = 1 + prng.below(count_max);
    (0..count).map(|_| pick(prng, &WORDS)).collect::<Vec<_>>().join("-")
}

fn random_content(prng: &mut Prng) -> ContentDocument {
    let key = format!("{}-{}", random_words(prng, 2), prng.below(4));
    let mut content = content(&key, &random_words(prng, 30));
    content.body = content.body.filter(|_| prng.chance(9, 10));
    content.progress = pick(prng, &[Progress::Pending, Progress::Indexed, Progress::Skipped]);
    content.lacked = pick(prng, &[Tools::NONE, Tools::OCR]);
    content.is_truncated = prng.chance(1, 4);
    content.document.bucket = pick(prng, &["photos", "secret"]).to_owned();
    content.document.public = prng.chance(1, 2);
    content.document.version = prng.next_u64();
    content
}

fn random_query(prng: &mut Prng) -> Query {
    let mut text = String::new();
    for _ in 0..=prng.below(4) {
        text += pick(prng, &[" ", " ", " ", " -"]);
        let clause = match prng.below(8) {
            0 => "bucket:photos".to_owned(),
            1 | 2 => format!("\"{}\"", random_words(prng, 4)),
            3 | 4 => format!("{}*", random_words(prng, 3)),
            _ => random_words(prng, 1),
        };
        text.push_str(&clause);
    }
    Query::parse(&text).unwrap()
}

fn occurs(clause: &Clause, text: &str) -> bool {
    let (Condition::Word(words) | Condition::Phrase(words) | Condition::Prefix(words)) =
        &clause.wanted
    else {
        return false;
    };
    let end = if matches!(clause.wanted, Condition::Prefix(_)) { "" } else { "-" };
    format!("-{text}-").contains(&format!("-{words}{end}"))
}

fn is_hit(query: &Query, content: &ContentDocument) -> bool {
    let matches = |body: &str| {
        query.clauses.iter().all(|clause| {
            let is_bucket = clause.wanted == Condition::Bucket(content.document.bucket.clone());
            (is_bucket || occurs(clause, &content.document.key) || occurs(clause, body))
                != clause.excludes
        })
    };
    content.body.as_deref().is_some_and(matches) && !matches("")
}

fn ids(found: &SearchResults) -> BTreeSet<Id> {
    assert_eq!(found.total, found.hits.len() as u64);
    found.hits.iter().map(|hit| hit.document.id()).collect()
}

fn check_listings(index: &ContentIndex, model: &BTreeMap<Id, ContentDocument>) {
    let mut stamps: Vec<(Id, Stamp)> = Vec::new();
    let mut pending: Vec<Id> = Vec::new();
    let mut terms: BTreeMap<String, u32> = BTreeMap::new();
    for (id, ContentDocument { document, progress, lacked, is_truncated, body }) in model {
        let stamp = Stamp {
            version: document.version,
            public: document.public,
            progress: *progress,
            lacked: *lacked,
            is_truncated: *is_truncated,
        };
        assert_eq!(index.stamp(id).unwrap(), Some(stamp));
        stamps.push((id.clone(), stamp));
        pending.extend((*progress == Progress::Pending).then(|| id.clone()));
        if let Some(body) = body.as_ref().filter(|_| document.public) {
            for term in body.split('-').collect::<BTreeSet<_>>() {
                *terms.entry(term.to_owned()).or_default() += 1;
            }
        }
    }
    assert_eq!(index.stamps(None, None, 1_000).unwrap(), stamps);
    assert_eq!(index.stamps(Some(&stamps[2].0), None, 5).unwrap(), stamps[3..8]);
    assert_eq!(index.pending(None, 1_000).unwrap(), pending);
    assert_eq!(index.pending(pending.first(), 2).unwrap(), pending[1..3]);
    let counts = index.counts(None, None).unwrap();
    assert_eq!(counts.pending, pending.len() as u64);
    assert_eq!(counts.pending, index.pending_count(None).unwrap());
    assert_eq!(counts.pending + counts.indexed + counts.skipped, model.len() as u64);
    let mut listed: Vec<(String, u32)> = Vec::new();
    index.published_terms(&mut |term, count| listed.push((term.to_owned(), count))).unwrap();
    assert_eq!(listed, terms.into_iter().collect::<Vec<_>>());
    let published = model.values().filter(|content| content.has_published_body());
    assert_eq!(index.published_documents().unwrap(), published.count() as u64);
}

#[test]
#[ignore = "long"]
fn searches_and_listings_agree_with_a_model() {
    for seed in 0..4 {
        let mut prng = Prng::new(seed);
        let folder = tempfile::tempdir().unwrap();
        let cipher = (seed < 2).then(|| cipher(1));
        let mut index =
            ContentIndex::open(folder.path(), &MemoryBudget::default(), cipher).unwrap();
        if seed % 2 == 1 {
            index.dictionary_bytes_max = 0;
            index.queue_bytes_max = 50_000;
        }
        let mut model: BTreeMap<Id, ContentDocument> = BTreeMap::new();
        for round in 0..5 {
            let mut changes = Vec::new();
            if round == 4 {
                model.retain(|id, _| id.parts().0 != "secret");
                changes.push(ContentChange::RemoveBucket("secret".to_owned()));
            }
            for _ in 0..100 {
                let content = random_content(&mut prng);
                let id = content.document.id();
                if prng.chance(1, 5) {
                    model.remove(&id);
                    changes.push(ContentChange::Remove(id));
                } else {
                    model.insert(id, content.clone());
                    changes.push(put(content));
                }
            }
            index.change(changes).unwrap();
            index.commit(round).unwrap();
            // Merges now finish, and delete files that searches still need.
            index.close();
            check_listings(&index, &model);
            for _ in 0..40 {
                let query = random_query(&mut prng);
                let mut hits: BTreeSet<Id> =
                    model.keys().filter(|id| is_hit(&query, &model[*id])).cloned().collect();
                let found = index.search(None, &query, ALL, now()).unwrap();
                assert_eq!(ids(&found), hits, "seed {seed}: {}", query.text);
                hits.retain(|id| model[id].document.public);
                let found = index.search_public(&query, ALL, now()).unwrap();
                assert_eq!(ids(&found), hits, "seed {seed}: {}", query.text);
            }
        }
    }
}

#[test]
fn a_body_has_a_snippet_exactly_if_it_matches_a_required_clause() {
    let mut prng = Prng::new(1);
    for _ in 0..2_000 {
        let query = random_query(&mut prng);
        let body = random_words(&mut prng, 200);
        let expected = query.clauses.iter().any(|clause| !clause.excludes && occurs(clause, &body));
        assert_eq!(snippet(&query, &body).is_some(), expected, "{} in {body}", query.text);
    }
}

#[test]
fn hidden_documents_change_no_hit_total_score_or_order() {
    let visible = Visible::of_buckets(vec![BucketName::new("photos").unwrap()]);
    assert!(visible.allows("photos", "a") && !visible.allows("secret", "a"));
    assert!(visible.has_bucket("photos") && !visible.has_bucket("secret"));
    for seed in 0..3 {
        let mut prng = Prng::new(seed);
        let mut contents: Vec<_> = (0..400).map(|_| random_content(&mut prng)).collect();
        contents.sort_by_key(|content| content.document.id());
        contents.dedup_by_key(|content| content.document.id());
        let [all, readable, public] = [(); 3].map(|()| ContentIndex::in_memory().unwrap());
        add(&readable, contents.iter().filter(|it| it.document.bucket == "photos").cloned());
        add(&public, contents.iter().filter(|it| it.document.public).cloned());
        prng.shuffle(&mut contents);
        contents.chunks(70).for_each(|chunk| add(&all, chunk.to_vec()));
        let counts = readable.counts(None, None).unwrap();
        assert_eq!(all.counts(Some(&visible), None).unwrap(), counts);
        assert_eq!(all.counts(None, Some("photos")).unwrap(), counts);
        assert_eq!(all.counts(Some(&visible), Some("secret")).unwrap().indexed, 0);
        assert_eq!(all.pending_count(Some(&visible)).unwrap(), counts.pending);
        for _ in 0..100 {
            let query = random_query(&mut prng);
            let page = Page { after: prng.index(5).unwrap(), limit: 20 };
            let expected = readable.search(None, &query, page, now()).unwrap();
            assert_eq!(all.search(Some(&visible), &query, page, now()).unwrap(), expected);
            let expected = public.search(None, &query, page, now()).unwrap();
            assert_eq!(all.search_public(&query, page, now()).unwrap(), expected);
        }
    }
}

#[test]
fn matches_every_script_with_filters_and_without_typos() {
    let index = ContentIndex::in_memory().unwrap();
    add(&index, [content("report", "The RÉSUMÉ of\nÅlesund. 東京の写\n真です ภาษาไทยง่าย Москва")]);
    for query in [
        "resume",
        "\"résumé of alesund\"",
        "åles*",
        "写真",
        "ไทย",
        "МОСКВА",
        "report resume",
        "resume -oslo",
        "resume tag:year=2024 type:image size:<2kB owner:ann bucket:photos cluster:home",
    ] {
        assert_eq!(keys(&index, query), ["report"], "{query}");
    }
    for query in [
        "",
        "-oslo",
        "type:image",
        "report",
        "alesunt",
        "真写",
        "\"report the\"",
        "resume -report",
        "resume -alesund",
        "resume tag:place",
        "resume type:text",
        "resume size:>2kB",
        "resume -owner:ann",
    ] {
        assert!(keys(&index, query).is_empty(), "{query}");
    }
}

#[test]
fn frequent_words_and_short_bodies_rank_first() {
    let index = ContentIndex::in_memory().unwrap();
    let long = format!("cod {}", "water ".repeat(5_000));
    add(&index, [content("long", &long), content("twice", "cod cod"), content("once", "a cod")]);
    assert_eq!(keys(&index, "cod"), ["twice", "once", "long"]);
    assert_eq!(sorted(keys(&index, "cod -\"water water water\"")), ["once", "twice"]);
}

#[test]
fn only_public_changes_advance_the_published_generation() {
    let index = ContentIndex::in_memory().unwrap();
    let advances = |body: &str, is_public: bool| {
        let before = index.published_generation();
        let mut content = content("a", body);
        content.document.public = is_public;
        add(&index, [content]);
        index.published_generation() != before
    };
    assert!(!advances("cod", false));
    assert!(advances("cod", true));
    assert!(advances("eel", true));
    assert!(advances("eel", false));
    assert!(!advances("ray", false));
}
