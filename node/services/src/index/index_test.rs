//! Tests matching, ranking, paging, persistence and the limits on other clusters' entries.

use std::collections::BTreeMap;
use std::path::Path;

use protocol_base::{Cid, ClusterId, Codec, Prng, WallTime};
use protocol_federation::catalog::{Entry, EntryId};
use protocol_federation::search::Query;
use protocol_metadata::metadata::Tags;

use super::{Document, Id, Index, IndexChange, Page};

/// The current time in every search.
const NOW_MS: u64 = 1_700_000_000_000;
const DAY_MS: u64 = 24 * 3600 * 1000;

pub(super) fn document(key: &str, tags: &[(&str, &str)]) -> Document {
    let tags: BTreeMap<String, String> =
        tags.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Document {
        listed: None,
        bucket: "photos".to_owned(),
        key: key.to_owned(),
        owner: "ann".to_owned(),
        cid: "bafy".to_owned(),
        size: 1_000,
        content_type: "image/jpeg".to_owned(),
        tags,
        modified_ms: NOW_MS,
        version: 1,
        public: false,
    }
}

pub(super) fn put(document: Document) -> IndexChange {
    IndexChange::Put(Box::new(document))
}

pub(super) fn index_of(documents: impl IntoIterator<Item = Document>) -> Index {
    let index = Index::in_memory().expect("index opens");
    index.change(documents.into_iter().map(put).collect()).expect("change succeeds");
    index.commit(1).expect("commit succeeds");
    index
}

/// Returns the keys that a query finds, best first.
pub(super) fn keys(index: &Index, query: &str) -> Vec<String> {
    let query = Query::parse(query).expect("valid query");
    let page = Page { after: 0, limit: 100 };
    let found =
        index.search(&query, page, WallTime::from_unix_millis(NOW_MS)).expect("read succeeds");
    assert_eq!(found.total, found.hits.len() as u64);
    found.hits.into_iter().map(|hit| hit.document.key).collect()
}

pub(super) fn sorted(mut keys: Vec<String>) -> Vec<String> {
    keys.sort();
    keys
}

#[test]
fn words_of_names_and_tags_are_found_in_any_case_and_without_accents() {
    let index = index_of([
        document("2024/Holiday-Oslo.JPG", &[("place", "Ålesund")]),
        document("2023/work/Report_final.pdf", &[("project", "big blue")]),
        document("日本/写真.jpg", &[]),
        document("Re\u{301}sume\u{301}.doc", &[]),
    ]);
    for (query, key) in [
        ("oslo", "2024/Holiday-Oslo.JPG"),
        ("HOLIDAY jpg", "2024/Holiday-Oslo.JPG"),
        ("alesund", "2024/Holiday-Oslo.JPG"),
        ("Ålesund 2024", "2024/Holiday-Oslo.JPG"),
        ("final blue", "2023/work/Report_final.pdf"),
        ("report_final", "2023/work/Report_final.pdf"),
        ("写真", "日本/写真.jpg"),
        // Decomposed accents, as some file systems store them.
        ("résumé", "Re\u{301}sume\u{301}.doc"),
        ("resume", "Re\u{301}sume\u{301}.doc"),
    ] {
        assert_eq!(keys(&index, query), [key], "{query}");
    }
    assert_eq!(keys(&index, "oslo report"), Vec::<String>::new(), "every word must match");
    assert_eq!(keys(&index, "photos").len(), 4, "the bucket is part of the name");
    assert_eq!(keys(&index, "").len(), 4);
}

#[test]
fn allows_one_typo_and_two_in_long_words() {
    let index = index_of([document("holiday oslo.jpg", &[]), document("international.txt", &[])]);
    for query in
        ["holyday", "hoilday", "holidays", "oslp", "international", "internatoinal", "intrnatinal"]
    {
        assert_eq!(keys(&index, query).len(), 1, "{query}");
    }
    // Short words, too many typos, quoted words and exclusions.
    for query in ["txg", "hlydyy", "itrntinl", "\"holyday\"", "oslo -holiday"] {
        assert_eq!(keys(&index, query), Vec::<String>::new(), "{query}");
    }
    // Exclusions match exactly.
    assert_eq!(keys(&index, "-holyday").len(), 2);
}

#[test]
fn matches_prefixes_phrases_and_exclusions() {
    let index = index_of([
        document("holiday oslo 2024.jpg", &[]),
        document("oslo holiday 2023.jpg", &[]),
        document("homework.txt", &[]),
    ]);
    assert_eq!(sorted(keys(&index, "ho*")).len(), 3);
    assert_eq!(keys(&index, "hol* -2023"), ["holiday oslo 2024.jpg"]);
    assert_eq!(keys(&index, "\"holiday oslo\""), ["holiday oslo 2024.jpg"]);
    assert_eq!(keys(&index, "\"oslo holiday 2023\""), ["oslo holiday 2023.jpg"]);
    assert_eq!(keys(&index, "holiday-os*"), ["holiday oslo 2024.jpg"]);
    assert_eq!(keys(&index, "oslo-holiday-2*"), ["oslo holiday 2023.jpg"]);
    assert!(keys(&index, "oslo-2*").len() == 1 && keys(&index, "holiday-jp*").is_empty());
    assert_eq!(keys(&index, "-oslo"), ["homework.txt"]);
    assert_eq!(keys(&index, "-\"holiday oslo\" jpg"), ["oslo holiday 2023.jpg"]);
}

#[test]
#[ignore = "long"]
fn phrase_prefix_finds_all_numbered_names() {
    let count = 30_000;
    let numbered = (0..count).map(|number| document(&format!("img-{number:06}.jpg"), &[]));
    let others = (0..100).map(|number| document(&format!("0{number} img.jpg"), &[]));
    let index = index_of(numbered.chain(others));
    let page = Page { after: 0, limit: 1 };
    let total = |text: &str| {
        let query = Query::parse(text).expect("valid query");
        index.search(&query, page, WallTime::from_unix_millis(NOW_MS)).expect("read succeeds").total
    };
    assert_eq!((total("img-0*"), total("img-00*"), total("img-00012*")), (count, 10_000, 10));
    // Each clause costs at most one pass over the names, so this finishes.
    assert_eq!(total(&["img-0*"; 16].join(" ")), count);
}

#[test]
fn filters_match_their_own_field() {
    let large =
        Document { size: 5_000_000, ..document("large", &[("place", "New York"), ("x", "")]) };
    let text = Document {
        content_type: "Text/Plain; charset=utf-8".to_owned(),
        owner: "bob".to_owned(),
        bucket: "notes".to_owned(),
        ..document("text", &[("place", "Oslo")])
    };
    let index = index_of([large, text, document("none", &[])]);
    for (query, expected) in [
        ("tag:place", vec!["large", "text"]),
        ("tag:place=Oslo", vec!["text"]),
        ("tag:place=oslo", vec![]),
        ("tag:\"place=New York\"", vec!["large"]),
        ("tag:x=", vec!["large"]),
        ("-tag:place", vec!["none"]),
        ("type:image", vec!["large", "none"]),
        ("type:text/plain", vec!["text"]),
        ("type:plain", vec!["text"]),
        ("type:text", vec!["text"]),
        ("size:>1MB", vec!["large"]),
        ("size:1000", vec!["none", "text"]),
        ("size:<=999", vec![]),
        ("owner:bob", vec!["text"]),
        ("bucket:notes", vec!["text"]),
        ("place", vec!["large", "text"]),
        ("plain", vec!["text"]),
    ] {
        assert_eq!(sorted(keys(&index, query)), expected, "{query}");
    }
}

#[test]
fn ranks_by_field_age_and_exactness() {
    let aged = |key: &str, days: u64| Document {
        modified_ms: NOW_MS - days * DAY_MS,
        ..document(key, &[])
    };
    let tagged = Document { modified_ms: NOW_MS, ..document("other", &[("about", "oslo")]) };
    let index = index_of([aged("old oslo", 400), aged("new oslo", 0), aged("oslp", 0), tagged]);
    // Names rank above tags, new above old, and exact matches above typos.
    assert_eq!(keys(&index, "oslo"), ["new oslo", "old oslo", "other", "oslp"]);
}

#[test]
fn pages_cover_every_hit_once() {
    let index = index_of((0..25).map(|number| document(&format!("page {number:02}"), &[])));
    let query = Query::parse("page").expect("valid query");
    let mut seen = Vec::new();
    for after in (0..30).step_by(10) {
        let page = Page { after, limit: 10 };
        let found =
            index.search(&query, page, WallTime::from_unix_millis(NOW_MS)).expect("read succeeds");
        assert_eq!(found.total, 25);
        seen.extend(found.hits.into_iter().map(|hit| hit.document.key));
    }
    assert_eq!(seen.len(), 25);
    assert_eq!(sorted(seen), (0..25).map(|number| format!("page {number:02}")).collect::<Vec<_>>());
}

#[test]
fn changes_become_visible_at_commit() {
    let index = index_of([document("one", &[("a", "old")]), document("two", &[])]);
    let changes = vec![
        put(document("one", &[("a", "new")])),
        IndexChange::Remove(Id::of("photos", "two")),
        IndexChange::Remove(Id::of("photos", "never")),
    ];
    index.change(changes).expect("change succeeds");
    assert_eq!(sorted(keys(&index, "")), ["one", "two"], "not committed yet");
    index.commit(7).expect("commit succeeds");
    assert_eq!(keys(&index, ""), ["one"]);
    assert_eq!((keys(&index, "new").len(), keys(&index, "old").len()), (1, 0));
    assert_eq!((index.documents(), index.position().expect("read succeeds")), (1, 7));
}

#[test]
fn ids_are_sorted_and_skip_deleted_documents() {
    let named =
        |bucket: &str, key: &str| Document { bucket: bucket.to_owned(), ..document(key, &[]) };
    let index = index_of([named("a-b", "x"), named("a", "y"), named("a", "z"), named("a", "gone")]);
    index.change(vec![IndexChange::Remove(Id::of("a", "gone"))]).expect("change succeeds");
    index.change(vec![put(named("b", "late"))]).expect("change succeeds");
    index.commit(2).expect("commit succeeds");
    index.change(vec![put(Document { version: 9, ..named("a", "z") })]).expect("change succeeds");
    index.commit(3).expect("commit succeeds");
    let all = [("a", "y", 1), ("a", "z", 9), ("a-b", "x", 1), ("b", "late", 1)];
    let all = all.map(|(bucket, key, version)| (Id::of(bucket, key), version));
    assert_eq!(index.ids(None, None, 10).expect("read succeeds"), all);
    assert_eq!(index.ids(Some(&all[0].0), Some(&all[2].0), 10).expect("read succeeds"), all[1..=2]);
    assert_eq!(index.ids(None, None, 2).expect("read succeeds"), all[..2]);
    assert_eq!(all[2].0.parts(), ("a-b", "x"));
}

#[test]
fn ids_report_which_documents_are_public() {
    let documents = [("d", true), ("b", false), ("c", true), ("a", false), ("e", false)];
    let index = index_of(documents.map(|(key, public)| Document { public, ..document(key, &[]) }));
    let found = index.ids_with_visibility(None, None, 10).expect("read succeeds");
    let public: Vec<bool> = found.into_iter().map(|(.., public)| public).collect();
    assert_eq!(public, [false, false, true, true, false]);
}

#[test]
fn public_search_reveals_nothing_about_private_objects() {
    let public = |key: &str| Document { public: true, ..document(key, &[]) };
    let search = |index: &Index, query: &str| -> Vec<(String, u64)> {
        let query = Query::parse(query).expect("valid query");
        let page = Page { after: 0, limit: 10 };
        let now = WallTime::from_unix_millis(NOW_MS);
        let found = index.search_public(&query, page, now).expect("read succeeds");
        let scored = |hit: super::Hit| (hit.document.key, hit.score.to_bits());
        found.hits.into_iter().map(scored).collect()
    };
    let few = index_of([public("oslo harbour"), public("oslo"), document("oslo keys", &[])]);
    let found = search(&few, "oslo");
    assert_eq!(found.iter().map(|(key, _)| &key[..]).collect::<Vec<_>>(), ["oslo", "oslo harbour"]);
    assert_eq!((search(&few, "keys"), search(&few, "-harbour").len()), (vec![], 1));
    // Private objects do not affect the scores either.
    let secret = (0..50).map(|number| document(&format!("oslo {number}"), &[]));
    let many = index_of([public("oslo harbour"), public("oslo")].into_iter().chain(secret));
    assert_eq!(search(&many, "oslo"), found);
}

#[test]
fn remote_hits_are_checked_and_ranked_without_being_indexed() {
    let index = index_of([document("oslo 1", &[]), document("oslo 2", &[]), document("rare", &[])]);
    let query = Query::parse("oslo").expect("valid query");
    let now = WallTime::from_unix_millis(NOW_MS);
    let remote_hits =
        vec![document("harbour", &[]), document("oslo 3", &[]), document("oslp", &[])];
    let found = index.search_beside(remote_hits, &query, now).expect("read succeeds");
    let keys: Vec<&str> = found.hits.iter().map(|hit| &hit.document.key[..]).collect();
    assert_eq!((keys, found.total), (vec!["oslo 3", "oslp"], 2));
    let results = index.search(&query, Page { after: 0, limit: 1 }, now).expect("read succeeds");
    assert!((found.hits[0].score / results.hits[0].score - 1.0).abs() < 0.5);
    assert_eq!(index.documents(), 3, "the remote hits are not indexed");
}

#[test]
fn local_and_remote_scores_share_statistics() {
    let own = index_of([document("mine/invoice.txt", &[]), document("mine/letter.txt", &[])]);
    let theirs = |number: u32| {
        let key = if number < 40 { format!("invoice {number}.txt") } else { number.to_string() };
        Document { modified_ms: NOW_MS - DAY_MS, ..document(&key, &[]) }
    };
    let others = index_of((0..1_000).map(theirs));
    let query = Query::parse("invoice").expect("valid query");
    let page = Page { after: 0, limit: 5 };
    let now = WallTime::from_unix_millis(NOW_MS);
    let found = own.search_both((&others, None), &query, page, now).expect("read succeeds");
    let [own, others] = found.map(|found| (found.total, found.hits[0].score));
    assert_eq!((own.0, others.0), (1, 40));
    assert!(own.1 >= others.1, "{own:?}, {others:?}");
}

#[test]
fn reopens_a_committed_index_and_resets_a_corrupt_one() {
    let folder = tempfile::tempdir().expect("temporary directory");
    {
        let index = Index::open(folder.path(), &Default::default()).expect("index opens");
        assert_eq!((index.position().expect("read succeeds"), index.documents()), (0, 0));
        index.change(vec![put(document("kept", &[]))]).expect("change succeeds");
        index.commit(42).expect("commit succeeds");
        index.change(vec![put(document("lost", &[]))]).expect("change succeeds");
        index.close();
    }
    {
        let index = Index::open(folder.path(), &Default::default()).expect("index opens");
        assert_eq!(index.position().expect("read succeeds"), 42);
        assert_eq!(keys(&index, ""), ["kept"]);
    }
    let layout = std::fs::read_dir(folder.path())
        .expect("readable directory")
        .next()
        .expect("one layout directory");
    let meta = layout.expect("read succeeds").path().join("meta.json");
    std::fs::write(&meta, b"{").expect("writable file");
    let index = Index::open(folder.path(), &Default::default()).expect("index opens");
    assert_eq!((index.position().expect("read succeeds"), index.documents()), (0, 0));
}

#[test]
#[ignore = "long"]
fn remote_entry_size_is_bounded() {
    assert_entry_size(|_, letter| letter, 4 << 10);
}

#[test]
#[ignore = "long"]
fn compound_word_entry_size_is_bounded() {
    assert_entry_size(
        |at, letter| if at % 3 == 0 { letter.to_ascii_uppercase() } else { letter },
        9 << 10,
    );
}

/// Indexes the largest entries allowed, made of random letters whose case `recase` chooses.
fn assert_entry_size(recase: fn(usize, char) -> char, bytes_max: u64) {
    const ENTRIES: u64 = 2_000;
    let mut prng = Prng::new(1);
    // Unique, incompressible words.
    let mut text = |bytes: usize| -> String {
        let letter = |at| {
            if at % 9 == 8 { ' ' } else { char::from(b'a' + prng.next_u64().to_le_bytes()[0] % 26) }
        };
        (0..bytes).map(letter).enumerate().map(|(at, letter)| recase(at, letter)).collect()
    };
    for (key_bytes, tags) in [(1_024, 16), (200, 16), (1, 16), (1, 2)] {
        let folder = tempfile::tempdir().expect("temporary directory");
        let index = Index::open(folder.path(), &Default::default()).expect("index opens");
        for sequence in 0..ENTRIES {
            let name = |_| (text(500 / tags / 2), text(500 / tags / 2));
            let tags = (0..tags).map(name).collect();
            let entry = Entry {
                epoch: 1,
                sequence,
                bucket: "open".parse().unwrap(),
                key: text(key_bytes).parse().unwrap(),
                root: Cid::of(Codec::Raw, &sequence.to_be_bytes()),
                size: sequence,
                content_type: format!("text/{}", text(122).replace(' ', "x")).parse().unwrap(),
                tags: Tags::new(tags).unwrap(),
                modified: WallTime::from_unix_millis(NOW_MS),
            };
            let cluster = ClusterId::from_bytes([1; 16]);
            let id = EntryId([7; 32]);
            let now = WallTime::from_unix_millis(NOW_MS);
            let document = Document::listed(cluster, id, entry.clipped(now));
            index.change(vec![put(document)]).expect("change succeeds");
        }
        index.commit(0).expect("commit succeeds");
        index.close();
        let each = bytes_of(folder.path()) / ENTRIES;
        assert!(each <= bytes_max, "{each} bytes with {key_bytes} of the key and {tags} tags");
    }
}

fn bytes_of(folder: &Path) -> u64 {
    let entries =
        std::fs::read_dir(folder).expect("readable directory").map(|entry| entry.unwrap());
    let bytes = entries.map(|entry| match entry.metadata().unwrap() {
        about if about.is_dir() => bytes_of(&entry.path()),
        about => about.len(),
    });
    bytes.sum()
}

#[test]
fn cluster_with_many_entries_does_not_hide_others() {
    let root = Cid::of(Codec::Raw, b"content");
    let listed = |cluster: u8, entry: u8, of: Cid| Document {
        listed: Some((ClusterId::from_bytes([cluster; 16]), EntryId([entry; 32]))),
        cid: of.to_string(),
        // The cluster with the most entries ranks first.
        modified_ms: NOW_MS + u64::from(cluster),
        ..document(&format!("{entry}"), &[])
    };
    let other = Cid::of(Codec::Raw, b"other content");
    let often = (0..200).map(|entry| listed(9, entry, root));
    let index =
        index_of(often.chain([listed(1, 1, root), listed(2, 2, root), listed(3, 3, other)]));
    let clusters = |found: Vec<Document>| {
        let ids = found.iter().filter_map(|document| Some(document.listed?.0.as_bytes()[0]));
        ids.collect::<Vec<_>>()
    };
    assert_eq!(clusters(index.listed(&root, 64).unwrap()), [1, 2, 9]);
    assert_eq!(clusters(index.listed(&other, 64).unwrap()), [3]);
    assert!(index.listed(&Cid::of(Codec::Raw, b"none"), 64).unwrap().is_empty());
}

#[test]
#[ignore = "long"]
fn limits_expansion_only_for_remote_entries() {
    // Each variant differs from the word in two letters.
    let word = "photographs";
    let letters = |at: usize| {
        let is_other = move |letter: &char| word.chars().nth(at) != Some(*letter);
        ('a'..='z').chain('0'..='9').filter(is_other)
    };
    let positions = (0..word.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
    let variants: Vec<String> = positions
        .flat_map(|(one, other)| letters(one).map(move |letter| (one, letter, other)))
        .flat_map(|(one, letter, other)| {
            letters(other).map(move |second| {
                let at = |(at, before)| match at {
                    _ if at == one => letter,
                    _ if at == other => second,
                    _ => before,
                };
                word.chars().enumerate().map(at).collect()
            })
        })
        .collect();
    let count = variants.len() as u64;
    let index = index_of(variants.iter().map(|word| document(word, &[])));
    let page = Page { after: 0, limit: 1 };
    let now = WallTime::from_unix_millis(NOW_MS);
    for query in [word.to_owned(), "p*".to_owned()] {
        let query = Query::parse(&query).expect("valid query");
        let own = index.search(&query, page, now).expect("read succeeds").total;
        let others = index.search_others(None, &query, page, now).expect("read succeeds").total;
        // Some variants change the first letter, and so do not match the prefix.
        assert!(own >= count * 3 / 4, "local names are all found: {own} of {count}");
        assert!((1..own * 9 / 10).contains(&others), "{others} of {own}");
    }
}
