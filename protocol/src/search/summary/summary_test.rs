//! What a summary says of its names, and what becomes of bytes that are none.

use proptest::prelude::*;

use super::{Outline, Statistics, Summary};
use crate::search::{Estimate, Query, Wish};

fn words(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

/// Returns the bytes of the summary of names, each with what else it is found by.
fn bytes_of(names: &[(&str, &str)]) -> bytes::Bytes {
    let mut outline = Outline::default();
    names.iter().for_each(|(name, rest)| outline.add(words(name), words(rest)));
    outline.encode().unwrap()
}

fn summary_of(names: &[(&str, &str)]) -> Summary {
    Summary::decode(bytes_of(names)).unwrap()
}

fn estimate(summary: &Summary, query: &str) -> Estimate {
    let wish = Wish::of(&Query::parse(query).unwrap(), words);
    let mut statistics = Statistics::default();
    statistics.add(summary, &wish);
    summary.estimate(&wish, &statistics)
}

const NAMES: [(&str, &str); 6] = [
    ("photos holiday oslo 2024.jpg", "place Norway image jpeg"),
    ("photos oslo holiday 2023.jpg", "place Norway image jpeg"),
    ("photos international 001.jpg", "image jpeg"),
    ("notes homework.txt", "text plain"),
    ("notes oslo oslo.txt", "text plain"),
    ("notes 0123456789abcdef0123456789abcdef", "application pdf"),
];

#[test]
fn a_summary_knows_what_an_index_would_find() {
    let summary = summary_of(&NAMES);
    assert_eq!(summary.names(), 6);
    for (query, found) in [
        ("oslo", 3),
        ("OSLO 2023", 2),
        ("holyday", 2),
        ("hoilday oslo", 2),
        ("intrnatinal", 1),
        ("hlydyy", 0),
        ("20", 0),
        ("20*", 2),
        ("ho*", 3),
        ("ho* -2023", 2),
        ("oslo -norway", 1),
        ("\"holiday oslo\"", 2),
        ("holiday-20*", 2),
        ("norway", 2),
        ("tag:place=Norway", 2),
        ("type:image", 3),
        ("type:image/jpeg oslo", 2),
        ("bucket:notes", 3),
        ("bucket:norway", 0),
        ("size:>1MB text", 2),
        ("owner:ann oslo", 0),
        ("0123456789abcdef0123456789abcdef", 1),
        ("-oslo", 3),
        ("", 6),
    ] {
        assert_eq!(estimate(&summary, query).found, found, "{query:?}");
    }
}

#[test]
fn what_fits_better_counts_more() {
    let summary = summary_of(&NAMES);
    let best = |query: &str| estimate(&summary, query).best[0];
    assert_eq!(estimate(&summary, "oslo").best.len(), 3);
    // Twice there, in a name, just so, and in a short one.
    assert!(best("oslo") > best("oslo 2023") - best("2023"));
    assert!(best("holiday") > best("norway"));
    assert!(best("holiday") > best("holidey") && best("holidey") > 0.0);
    assert!(best("homework") > best("international"));
    assert!(best("type:image").abs() < f32::EPSILON, "that says nothing of relevance");
}

#[test]
fn an_empty_summary_is_one() {
    let empty = summary_of(&[]);
    assert_eq!((empty.names(), estimate(&empty, "oslo")), (0, Estimate::default()));
}

#[test]
fn the_bytes_are_as_they_were() {
    let bytes = bytes_of(&NAMES[..2]);
    let text: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    // Made by another program, after the description in `docs/protocol.md`.
    let expected = concat!(
        "010200000006000000bf0cb45b74b19aae19704f089bcb1349eba627966bda693d1100000034080a79a23693",
        "f2c470d20ddc13cf17843c01",
    );
    assert_eq!(text, expected);
}

proptest! {
    #[test]
    fn as_many_names_fit_as_there_are(
        names in prop::collection::vec(prop::collection::vec(0_u8..12, 1..6), 1..60),
        wanted in prop::collection::vec(0_u8..12, 1..4),
    ) {
        // No two of these words are alike.
        let word = |number: &u8| format!("{0}{0}{0}{0}", char::from(b'a' + number));
        let mut outline = Outline::default();
        names.iter().for_each(|name| outline.add(name.iter().map(word), []));
        let summary = Summary::decode(outline.encode().unwrap()).unwrap();
        let fit = names.iter().filter(|name| wanted.iter().all(|word| name.contains(word)));
        let query: Vec<String> = wanted.iter().map(word).collect();
        prop_assert_eq!(estimate(&summary, &query.join(" ")).found as usize, fit.count());
    }

    #[test]
    fn any_bytes_are_a_summary_or_an_error(
        mut noise in prop::collection::vec(any::<u8>(), 0..200),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut changed = bytes_of(&NAMES).to_vec();
        for (at, byte) in changes {
            let at = at.index(changed.len());
            changed[at] = byte;
        }
        if let Some(first) = noise.first_mut() {
            *first = 1;
        }
        // Few names, so that more of what follows is looked at.
        noise.iter_mut().skip(2).take(3).for_each(|byte| *byte = 0);
        for bytes in [noise, changed] {
            if let Ok(summary) = Summary::decode(bytes.into()) {
                for query in ["oslo holyday", "o* -holiday", "type:image"] {
                    prop_assert!(estimate(&summary, query).found <= summary.names());
                }
            }
        }
    }
}

#[test]
fn names_that_take_next_to_nothing_count_as_others_do() {
    let alike: Vec<_> = (0..100).map(|_| ("word", "")).collect();
    let (bytes, summary) = (bytes_of(&alike), summary_of(&alike));
    assert!(bytes.len() < 100, "{}", bytes.len());
    assert!(summary.memory() >= 24 * 100);
}

#[test]
fn words_that_stand_in_every_name_count_with_each() {
    let words = "one two three four five six seven eight nine ten eleven twelve";
    let alike: Vec<_> = (0..400).map(|_| (words, "")).collect();
    let (bytes, summary) = (bytes_of(&alike), summary_of(&alike));
    assert!(bytes.len() < 200, "{}", bytes.len());
    assert!(summary.memory() >= 3 * 12 * 400);
}
