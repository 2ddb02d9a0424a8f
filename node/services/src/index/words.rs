//! Tokenizers. A word is a run of letters, digits and combining marks. Words are indexed whole
//! and, in separate fields, as their [`parts`].
//!
//! Tokens are normalized to NFC, lower-cased and stripped of accents.

use std::fmt;
use std::ops::Range;

use protocol_federation::search::SplitWord;
use tantivy::tokenizer::{
    AsciiFoldingFilter, LowerCaser, RemoveLongFilter, TextAnalyzer, Token, TokenStream, Tokenizer,
    TokenizerManager,
};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use super::parts;

/// Tokens of this length or more are not indexed.
const WORD_BYTES_MAX: usize = 255;

/// Name of the tokenizer for whole words.
pub(super) const WORDS_TOKENIZER: &str = "shoal_words";
/// Name of the tokenizer for word parts.
pub(super) const PARTS_TOKENIZER: &str = "shoal_parts";

/// Tokenizes text the way the index does.
#[derive(Clone)]
pub struct Words {
    whole: TextAnalyzer,
    parts: TextAnalyzer,
}

impl fmt::Debug for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Words").finish_non_exhaustive()
    }
}

impl Default for Words {
    fn default() -> Self {
        Self { whole: analyzer(word_spans), parts: analyzer(part_spans) }
    }
}

impl Words {
    /// Returns the whole words of a text.
    #[must_use]
    pub fn of(&mut self, text: &str) -> Vec<String> {
        self.tokens(text).into_iter().map(|token| token.text).collect()
    }

    /// Returns the words of a query, each with its parts.
    pub fn split(&mut self, text: &str) -> Vec<SplitWord> {
        let words = self.tokens(text).into_iter();
        let split = |word: Token| SplitWord {
            parts: self.parts(&text[word.offset_from..word.offset_to]),
            whole: word.text,
        };
        words.map(split).collect()
    }

    /// Returns the parts of a query in order, without joined pairs.
    pub(super) fn parts(&mut self, text: &str) -> Vec<String> {
        let mut tokens = self.part_tokens(text);
        tokens.dedup_by_key(|token| token.position);
        tokens.into_iter().map(|token| token.text).collect()
    }

    /// Returns the tokens that a whole-word field holds for a text.
    pub(super) fn tokens(&mut self, text: &str) -> Vec<Token> {
        collect(&mut self.whole, text)
    }

    /// Returns the tokens that a parts field holds for a text.
    pub(super) fn part_tokens(&mut self, text: &str) -> Vec<Token> {
        collect(&mut self.parts, text)
    }
}

/// Whether a text contains a word with several parts.
pub(super) fn has_compound(text: &str) -> bool {
    word_ranges(text).any(|word| !parts::boundaries(&text[word]).is_empty())
}

pub(super) fn register(tokenizers: &TokenizerManager) {
    let Words { whole, parts } = Words::default();
    tokenizers.register(WORDS_TOKENIZER, whole);
    tokenizers.register(PARTS_TOKENIZER, parts);
}

fn collect(analyzer: &mut TextAnalyzer, text: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    analyzer.token_stream(text).process(&mut |token| tokens.push(token.clone()));
    tokens
}

fn analyzer(spans: fn(&str) -> Vec<Span>) -> TextAnalyzer {
    TextAnalyzer::builder(SpanTokenizer { spans, token: Token::default() })
        .filter(RemoveLongFilter::limit(WORD_BYTES_MAX))
        .filter(LowerCaser)
        .filter(AsciiFoldingFilter)
        .build()
}

/// The position of a token, and its bytes in the text.
type Span = (usize, Range<usize>);

fn word_ranges(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end + text[end..].find(char::is_alphanumeric)?;
        let length = text[start..].find(|c: char| !c.is_alphanumeric() && !is_combining_mark(c));
        end = length.map_or(text.len(), |length| start + length);
        Some(start..end)
    })
}

fn word_spans(text: &str) -> Vec<Span> {
    word_ranges(text).enumerate().collect()
}

/// Returns every part. Two adjacent camelCase parts are also joined, at the position of the first,
/// so that `youtube` finds `MyYouTubeClip`.
fn part_spans(text: &str) -> Vec<Span> {
    let is_letters = |part: &Range<usize>| parts::is_letters(&text[part.clone()]);
    let mut spans = Vec::new();
    let mut position = 0;
    for word in word_ranges(text) {
        let parts = parts::split(text, word);
        for (at, part) in parts.iter().enumerate() {
            spans.push((position, part.clone()));
            if let Some(next) = parts.get(at + 1)
                && parts.len() > 2
                && is_letters(part)
                && is_letters(next)
            {
                spans.push((position, part.start..next.end));
            }
            position += 1;
        }
    }
    spans
}

#[derive(Clone, Debug)]
struct SpanTokenizer {
    spans: fn(&str) -> Vec<Span>,
    token: Token,
}

struct SpanStream<'a> {
    text: &'a str,
    spans: std::vec::IntoIter<Span>,
    token: &'a mut Token,
}

impl Tokenizer for SpanTokenizer {
    type TokenStream<'a> = SpanStream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> SpanStream<'a> {
        self.token.reset();
        SpanStream { text, spans: (self.spans)(text).into_iter(), token: &mut self.token }
    }
}

impl TokenStream for SpanStream<'_> {
    fn advance(&mut self) -> bool {
        let Some((position, bytes)) = self.spans.next() else { return false };
        self.token.position = position;
        (self.token.offset_from, self.token.offset_to) = (bytes.start, bytes.end);
        self.token.text.clear();
        let text = &self.text[bytes];
        if text.is_ascii() {
            self.token.text.push_str(text);
        } else {
            self.token.text.extend(text.nfc());
        }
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
    use super::Words;

    #[test]
    fn composed_and_decomposed_forms_give_the_same_word() {
        let mut words = Words::default();
        for (composed, apart) in [
            ("Résumé", "Re\u{301}sume\u{301}"),
            ("Müller", "Mu\u{308}ller"),
            ("한글", "\u{1112}\u{1161}\u{11ab}\u{1100}\u{1173}\u{11af}"),
            ("ガス", "カ\u{3099}ス"),
        ] {
            assert_eq!(words.of(apart), words.of(composed), "{composed}");
            assert_eq!(words.of(apart).len(), 1, "{composed}");
        }
        assert_eq!(words.of("Re\u{301}sume\u{301}.pdf"), ["resume", "pdf"]);
        assert_eq!(words.of("हिन्दी"), ["हिन्दी"]);
        assert_eq!(words.of(" \u{301} a-b_c.1 \u{301}"), ["a", "b", "c", "1"]);
        let positions: Vec<_> =
            words.tokens("x e\u{301}").iter().map(|one| (one.offset_from, one.offset_to)).collect();
        assert_eq!(positions, [(0, 1), (2, 5)]);
    }
}
