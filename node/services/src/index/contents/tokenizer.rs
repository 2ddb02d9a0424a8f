//! Splits bodies and queries into terms.
//!
//! A term is a word in lower case and without accents. In a script that is written without spaces,
//! each character is a term, so a query is a phrase of characters, as it is for names. A run
//! of digits is a term of its own, so `2031` finds `INV2031`. Unlike names, bodies are not split at
//! capitals.

use std::ops::Range;

use protocol_federation::search::Condition;
use tantivy::tokenizer::{
    AsciiFoldingFilter, RawTokenizer, Token, TokenFilter, TokenStream, Tokenizer, TokenizerManager,
};
use unicode_normalization::UnicodeNormalization as _;

use crate::index::parts::{is_continuation, is_unspaced};

/// The name is in the schema, so raising its number rebuilds existing indexes.
pub(super) const BODY_TOKENIZER: &str = "shoal_body_1";

/// A longer word is indexed and searched by its start.
const TERM_CHARS_MAX: usize = 64;
/// The most code points into which one character decomposes.
const DECOMPOSITION_MAX: usize = 4;

pub(in crate::index) fn register_tokenizer(tokenizers: &TokenizerManager) {
    let tokenizer = BodyTokenizer { normalizer: Normalizer::new(), token: Token::default() };
    tokenizers.register(BODY_TOKENIZER, tokenizer);
}

/// Returns the terms of a word or phrase in order. A body that matches it has all of them.
#[must_use]
pub fn body_terms(text: &str) -> Vec<String> {
    let mut normalizer = Normalizer::new();
    let terms = WordRanges::of(text).map(|word| {
        let mut term = String::new();
        normalizer.normalize(&text[word], &mut term);
        term
    });
    terms.collect()
}

/// The consecutive terms that a word, prefix or phrase of a query must find in a body.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::index) struct BodyPattern {
    pub(super) leading: Vec<String>,
    pub(super) last: String,
    /// Whether `last` matches every term that starts with it.
    pub(super) is_prefix: bool,
}

impl BodyPattern {
    pub(in crate::index) fn phrase(terms: &[String]) -> Option<Self> {
        let (last, leading) = terms.split_last()?;
        Some(Self { leading: leading.to_vec(), last: last.clone(), is_prefix: false })
    }

    /// Returns `None` for a filter.
    pub(in crate::index) fn of(condition: &Condition) -> Option<Self> {
        let (Condition::Word(text) | Condition::Phrase(text) | Condition::Prefix(text)) = condition
        else {
            return None;
        };
        let mut leading = body_terms(text);
        let last = leading.pop()?;
        Some(Self { leading, last, is_prefix: matches!(condition, Condition::Prefix(_)) })
    }
}

/// Iterates over the byte ranges of a text's terms.
pub(in crate::index) struct WordRanges<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> WordRanges<'a> {
    pub(in crate::index) fn of(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    /// Skips the ASCII characters that `ascii` accepts and the others that `other` accepts.
    #[inline]
    fn skip_chars(&mut self, ascii: impl Fn(u8) -> bool, other: impl Fn(char) -> bool) {
        let mut at = self.at;
        while let Some(&byte) = self.text.as_bytes().get(at) {
            if byte.is_ascii() {
                if !ascii(byte) {
                    break;
                }
                at += 1;
            } else {
                let Some(c) = self.text[at..].chars().next().filter(|c| other(*c)) else { break };
                at += c.len_utf8();
            }
        }
        self.at = at;
    }
}

impl Iterator for WordRanges<'_> {
    type Item = Range<usize>;

    #[inline]
    fn next(&mut self) -> Option<Range<usize>> {
        let is_alphanumeric = |c: char| is_plain(c) || c.is_alphanumeric();
        self.skip_chars(|byte| !byte.is_ascii_alphanumeric(), |c| !is_alphanumeric(c));
        let start = self.at;
        let first = self.text[start..].chars().next()?;
        self.at += first.len_utf8();
        if is_unspaced(first) {
            self.skip_chars(|_| false, is_continuation);
        } else if first.is_ascii_digit() {
            self.skip_chars(|byte| byte.is_ascii_digit(), |_| false);
        } else {
            self.skip_chars(
                |byte| byte.is_ascii_alphabetic(),
                |c| (is_alphanumeric(c) && !is_unspaced(c)) || is_continuation(c),
            );
        }
        Some(start..self.at)
    }
}

/// Whether `c` is a common letter that needs no normalization other than lower-casing.
fn is_plain(c: char) -> bool {
    matches!(c,
        '\u{410}'..='\u{44f}' // Cyrillic
        | '\u{5d0}'..='\u{5ea}' // Hebrew
        | '\u{627}'..='\u{63a}' | '\u{641}'..='\u{64a}' // Arabic
        | '\u{e01}'..='\u{e30}' // Thai
        | '\u{3041}'..='\u{3096}' // hiragana
        | '\u{30a1}'..='\u{30fa}' // katakana
        | '\u{4e00}'..='\u{9fff}' // Han
        | '\u{ac00}'..='\u{d7a3}' // Hangul
    )
}

/// Whether `c` is an accent to remove. The breve stays, because `й` is a letter of its own.
fn is_accent(c: char) -> bool {
    matches!(c,
        '\u{300}'..='\u{305}' | '\u{307}'..='\u{344}'
        | '\u{591}'..='\u{5c7}' // Hebrew points
        | '\u{640}' | '\u{64b}'..='\u{65f}' | '\u{670}' // Arabic tatweel, vowels and hamza
    )
}

/// Turns words into terms.
#[derive(Clone)]
pub(in crate::index) struct Normalizer {
    /// Replaces letters such as `ß` and `ø`, and ligatures.
    folding: <AsciiFoldingFilter as TokenFilter>::Tokenizer<RawTokenizer>,
    composed: String,
}

impl Normalizer {
    pub(in crate::index) fn new() -> Self {
        Self {
            folding: AsciiFoldingFilter.transform(RawTokenizer::default()),
            composed: String::new(),
        }
    }

    /// Replaces `term` with the term of `word`, reusing its buffer.
    #[inline]
    pub(in crate::index) fn normalize(&mut self, word: &str, term: &mut String) {
        term.clear();
        if word.is_ascii() {
            term.push_str(&word[..word.len().min(TERM_CHARS_MAX)]);
            term.make_ascii_lowercase();
        } else if word.chars().all(is_plain) {
            term.extend(word.chars().take(TERM_CHARS_MAX).flat_map(char::to_lowercase));
        } else {
            self.append_folded(word, term);
        }
    }

    fn append_folded(&mut self, word: &str, term: &mut String) {
        let decomposed = word.chars().take(TERM_CHARS_MAX * DECOMPOSITION_MAX).nfd();
        let lower = decomposed.filter(|c| !is_accent(*c)).flat_map(char::to_lowercase);
        self.composed.clear();
        // Both forms of sigma have the same capital.
        self.composed.extend(lower.map(|c| if c == 'ς' { 'σ' } else { c }).nfc());
        // An empty term would be a prefix of every term.
        if self.composed.is_empty() {
            self.composed.extend(word.chars().next());
        }
        let mut folded = self.folding.token_stream(&self.composed);
        if folded.advance() {
            term.extend(folded.token().text.chars().take(TERM_CHARS_MAX));
            term.make_ascii_lowercase();
        }
    }
}

#[derive(Clone)]
struct BodyTokenizer {
    normalizer: Normalizer,
    token: Token,
}

struct BodyStream<'a> {
    words: WordRanges<'a>,
    normalizer: &'a mut Normalizer,
    token: &'a mut Token,
}

impl Tokenizer for BodyTokenizer {
    type TokenStream<'a> = BodyStream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> BodyStream<'a> {
        self.token.reset();
        BodyStream {
            words: WordRanges::of(text),
            normalizer: &mut self.normalizer,
            token: &mut self.token,
        }
    }
}

impl TokenStream for BodyStream<'_> {
    fn advance(&mut self) -> bool {
        let Some(word) = self.words.next() else { return false };
        // The position of a reset token is `usize::MAX`.
        self.token.position = self.token.position.wrapping_add(1);
        self.normalizer.normalize(&self.words.text[word], &mut self.token.text);
        true
    }

    fn token(&self) -> &Token {
        self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        self.token
    }
}

#[cfg(test)]
mod tests {
    use super::{Normalizer, body_terms, is_plain};

    #[test]
    fn terms_are_stable() {
        for (text, terms) in [
            ("YouTube h2o, a-b_c", "youtube h 2 o a b c"),
            ("RE20310077 99EUR", "re 20310077 99 eur"),
            ("العَقْد أحمد שָׁלוֹם ــ", "العقد احمد שלום ـ"),
            ("RÉSUMÉ Re\u{301}sume\u{301} \u{301}", "resume resume"),
            ("Straße \u{fb01}nal İstanbul dağ", "strasse final istanbul dag"),
            ("ΟΔΟΣ οδός Ёлка МОЙ", "οδοσ οδοσ елка мой"),
            ("PDF写真2024年", "pdf 写 真 2024 年"),
            ("カ\u{3099}ス \u{1112}\u{1161}\u{11ab}글", "ガ ス 한 글"),
            ("ที่ไทย हिन्दी", "ที่ ไ ท ย हिन्दी"),
        ] {
            assert_eq!(body_terms(text).join(" "), terms);
        }
        for letter in ["E", "é", "e\u{301}"] {
            assert_eq!(body_terms(&letter.repeat(1_000)), ["e".repeat(64)]);
        }
    }

    #[test]
    fn the_fast_paths_agree_with_full_normalization() {
        let mut normalizer = Normalizer::new();
        for c in ('0'..='\u{ffff}').filter(|c| c.is_ascii_alphanumeric() || is_plain(*c)) {
            let word = c.to_string();
            let mut term = String::new();
            normalizer.append_folded(&word, &mut term);
            assert!(c.is_alphanumeric());
            assert_eq!(body_terms(&word), [term]);
        }
    }
}
