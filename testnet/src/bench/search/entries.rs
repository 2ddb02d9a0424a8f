//! Generates realistic object metadata and search queries from a seed.

use std::collections::BTreeMap;

use node_services::index::Document;
use protocol_base::Prng;

use protocol_samples::words::{WORDS, rank, with_errors, word};

/// Media types, from most to least common.
const TYPES: [&str; 6] =
    ["image/jpeg", "application/pdf", "text/plain", "video/mp4", "audio/flac", "application/zip"];

/// The newest modification time, in Unix milliseconds.
pub(super) const NOW_MS: u64 = 1_700_000_000_000;
const YEAR_MS: u64 = 365 * 24 * 3600 * 1000;

/// Generates the object with this number.
pub(in crate::bench) fn entry(number: u64) -> Document {
    let mut prng = Prng::new(number ^ 0x5ea7_c4e5);
    let mut words =
        |count: u64| -> Vec<String> { (0..count).map(|_| word(rank(&mut prng))).collect() };
    let folder = words(1).join(" ");
    let name = words(3).join(" ");
    let place = words(1).join("");
    let kind = usize::try_from(prng.below(36)).unwrap_or(0);
    let mut tags = BTreeMap::from([("place".to_owned(), place)]);
    if prng.chance(1, 4) {
        tags.insert("project".to_owned(), word(prng.below(100)));
    }
    Document {
        listed: None,
        bucket: format!("bucket-{}", prng.below(20)),
        key: format!("{folder}/{name} {number}"),
        owner: format!("user{}", prng.below(50)),
        cid: format!("bafkrei{number:052}"),
        size: 1 << prng.below(32),
        // Skew towards the first types.
        content_type: TYPES[kind % TYPES.len().min(kind + 1)].to_owned(),
        tags,
        modified_ms: NOW_MS - prng.below(3 * YEAR_MS),
        version: number,
        public: false,
    }
}

/// One query in Shoal's syntax, and its SQLite equivalent as a match expression and an extra
/// condition.
pub(in crate::bench) struct QueryPair {
    pub(in crate::bench) ours: String,
    /// `None` if FTS5 cannot express the query.
    pub(super) matches: Option<String>,
    pub(super) condition: String,
}

/// Labels for the kinds of query.
pub(in crate::bench) const KINDS: [&str; 10] = [
    "a frequent word",
    "a rare word",
    "two words",
    "three words",
    "a three-letter prefix",
    "a phrase of two words",
    "a word with one typo",
    "a long word with two typos",
    "a word, a tag",
    "a word, type and size",
];

/// Generates a query of the given kind for a random object numbered below `names`.
pub(in crate::bench) fn generate_query(kind: usize, names: u64, prng: &mut Prng) -> QueryPair {
    let asked = entry(prng.below(names));
    let (_, name) = asked.key.split_once('/').unwrap_or_default();
    let words: Vec<&str> = name.split(' ').take(3).collect();
    let just = |ours: String, matches: String| QueryPair {
        ours,
        matches: Some(matches),
        condition: String::new(),
    };
    let alike = |ours: String| QueryPair { ours, matches: None, condition: String::new() };
    match kind {
        0 => {
            let word = word(prng.below(20));
            just(word.clone(), word)
        }
        1 => {
            let word = word(WORDS / 2 + prng.below(WORDS / 2));
            just(word.clone(), word)
        }
        2 => just(words[..2].join(" "), words[..2].join(" ")),
        3 => just(words.join(" "), words.join(" ")),
        4 => {
            let begins: String = words[0].chars().take(3).collect();
            just(format!("{begins}*"), format!("{begins}*"))
        }
        5 => {
            let phrase = format!("\"{}\"", words[..2].join(" "));
            just(phrase.clone(), phrase)
        }
        6 => alike(with_errors(words[0], 1, prng)),
        7 => alike(with_errors(
            words.iter().max_by_key(|word| word.len()).unwrap_or(&words[0]),
            2,
            prng,
        )),
        8 => {
            let place = &asked.tags["place"];
            QueryPair {
                ours: format!("{} tag:place={place}", words[0]),
                matches: Some(words[0].to_owned()),
                condition: format!(
                    "AND objects.id IN (SELECT id FROM tags WHERE name = 'place' AND value = '{place}')"
                ),
            }
        }
        _ => QueryPair {
            ours: format!("{} type:{} size:>=1MiB", words[0], asked.content_type),
            matches: Some(words[0].to_owned()),
            condition: format!(
                "AND objects.type = '{}' AND objects.size >= 1048576",
                asked.content_type
            ),
        },
    }
}

#[cfg(test)]
mod tests {
    use node_services::index::{Index, IndexChange, Page};
    use protocol_base::{Prng, WallTime};
    use protocol_federation::search::Query;

    use super::{KINDS, NOW_MS, entry, generate_query};

    #[test]
    fn generated_queries_agree_between_both_indexes() {
        let index = Index::in_memory().expect("an in-memory index opens");
        let names = 2_000;
        let put = |number| IndexChange::Put(Box::new(entry(number)));
        index.change((0..names).map(put).collect()).expect("the documents are indexed");
        index.commit(1).expect("the commit succeeds");
        let sqlite = super::super::fts5::Fts5::in_memory().expect("an in-memory index opens");
        sqlite.put((0..names).map(entry)).expect("the documents are indexed");
        let mut prng = Prng::new(3);
        for kind in 2..KINDS.len() {
            for _ in 0..20 {
                let asked = generate_query(kind, names, &mut prng);
                let query = Query::parse(&asked.ours).expect("the query parses");
                let page = Page { after: 0, limit: 20 };
                let now = WallTime::from_unix_millis(NOW_MS);
                let found = index.search(&query, page, now).expect("the search succeeds");
                if let Some(matches) = &asked.matches {
                    let theirs =
                        sqlite.count(matches, &asked.condition).expect("the search succeeds");
                    // Only Shoal tolerates typos, so it may find more.
                    let is_just_so = matches.contains(['*', '"']);
                    assert!(found.total >= theirs, "{}: {found:?} and {theirs}", asked.ours);
                    assert!(!is_just_so || found.total == theirs, "{}: {theirs}", asked.ours);
                    assert!(theirs > 0 || kind == 9, "{}", asked.ours);
                }
            }
        }
    }
}
