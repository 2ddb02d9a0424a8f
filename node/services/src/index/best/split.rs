//! Splits a query into words, also in scripts that are written without spaces.
//!
//! Those scripts are split without a dictionary. A change of script or a particle ends a word.
//! What remains may still be several words, so it is also searched by its *grams*: the shortest runs
//! of characters that are likely to mean something, such as two Han characters or three kana.

use std::ops::Range;

use protocol_federation::search::{BestQuery, Clause, Condition, Query};

use crate::index::contents::WordRanges;
use crate::index::parts::is_unspaced;

/// The terms of one word, whose positions are in memory together. A longer word is split.
const WORD_TERMS_MAX: usize = 30;
/// The same limit for scripts without spaces, whose terms are far more frequent.
const UNSPACED_TERMS_MAX: usize = 8;
/// The [`weight`] of a Han character or a Hangul syllable, which can be a word by itself.
pub(super) const SYLLABLE_WEIGHT: usize = 3;
/// The least weight of a gram.
const GRAM_WEIGHT: usize = 5;
/// The grams of a query that are compared with the summaries of other clusters.
const SUMMARY_GRAMS_MAX: usize = 64;

#[derive(PartialEq, Eq)]
enum Script {
    Spaced,
    Katakana,
    OtherUnspaced,
}

impl Script {
    /// Returns the script of the first character.
    fn of(text: &str) -> Self {
        match text.chars().next() {
            Some('ァ'..='ヴ' | 'ー' | '\u{ff66}'..='\u{ff9d}') => Self::Katakana,
            Some(c) if is_unspaced(c) => Self::OtherUnspaced,
            _ => Self::Spaced,
        }
    }
}

/// Splits a text at spaces, particles, changes of script and punctuation outside a number.
pub(super) fn word_ranges(text: &str) -> Vec<Range<usize>> {
    let mut words: Vec<Range<usize>> = Vec::new();
    let mut terms = 0;
    for term in WordRanges::of(text).filter(|term| !is_particle(text, term)) {
        let rest = &text[term.start..];
        let limit = if rest.starts_with(is_unspaced) { UNSPACED_TERMS_MAX } else { WORD_TERMS_MAX };
        let continues = |word: &Range<usize>| {
            let (typed, gap) = (&text[word.clone()], &text[word.end..term.start]);
            let is_number = typed.ends_with(char::is_numeric) && rest.starts_with(char::is_numeric);
            let is_long_vowel = rest.starts_with('ー') && typed.starts_with(is_unspaced);
            let is_same_script = Script::of(typed) == Script::of(rest) || is_long_vowel;
            (gap.is_empty() && is_same_script) || (is_number && !gap.contains(' '))
        };
        match words.last_mut() {
            Some(word) if terms < limit && continues(word) => word.end = term.end,
            _ => {
                words.push(term);
                terms = 0;
            }
        }
        terms += 1;
    }
    words
}

/// Whether a term only joins the words on both sides, as in `我的照片` and `東京の天気`.
fn is_particle(text: &str, term: &Range<usize>) -> bool {
    let (before, after) = (&text[..term.start], &text[term.end..]);
    let is_joiner = match &text[term.clone()] {
        // `目的` means "purpose".
        "的" => !before.ends_with('目'),
        // Before more hiragana, these are usually part of a word.
        "の" | "を" | "は" | "が" | "に" | "で" | "と" => {
            !after.starts_with(|c| matches!(c, 'ぁ'..='ゖ' | 'ー'))
        }
        _ => false,
    };
    is_joiner && before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric)
}

/// Estimates how distinctive an unspaced text is. A script with more characters weighs more.
pub(super) fn weight(text: &str) -> usize {
    let of_term = |term: Range<usize>| match text[term].chars().next() {
        // Thai, Lao, Burmese and Khmer
        Some('\u{e00}'..='\u{109f}' | '\u{1780}'..='\u{17ff}') => 1,
        // Kana
        Some('\u{3040}'..='\u{30ff}' | '\u{ff66}'..='\u{ff9f}') => 2,
        _ => SYLLABLE_WEIGHT,
    };
    WordRanges::of(text).map(of_term).sum()
}

/// Returns the shortest gram that starts or ends at each of some consecutive characters.
pub(super) fn grams(characters: &[String]) -> Vec<Range<usize>> {
    let weights: Vec<usize> = characters.iter().map(|it| weight(it)).collect();
    let is_enough = |weights: &[usize]| weights.iter().sum::<usize>() >= GRAM_WEIGHT;
    let mut grams = Vec::new();
    for length in 2..=GRAM_WEIGHT {
        for (start, gram) in weights.windows(length).enumerate() {
            if is_enough(gram) && !(is_enough(&gram[1..]) && is_enough(&gram[..length - 1])) {
                grams.push(start..start + length);
            }
        }
    }
    grams
}

/// Returns a query with the parts of its unspaced words as further clauses. A cluster whose summary
/// has one of the clauses may have a partial hit.
#[must_use]
pub fn with_unspaced_parts(query: &BestQuery) -> Query {
    let mut parts = Vec::new();
    for typed in query.words().filter(|typed| typed.contains(is_unspaced)) {
        for word in word_ranges(typed).into_iter().map(|range| &typed[range]) {
            parts.push(word.to_owned());
            if word.starts_with(is_unspaced) {
                let terms: Vec<_> = WordRanges::of(word).map(|it| word[it].to_owned()).collect();
                parts.extend(grams(&terms).into_iter().map(|gram| terms[gram].concat()));
            }
        }
    }
    let clause = |part| Clause { excludes: false, wanted: Condition::Word(part) };
    let mut query = query.to_query();
    query.clauses.extend(parts.into_iter().take(SUMMARY_GRAMS_MAX).map(clause));
    query
}
