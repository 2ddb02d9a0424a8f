//! Splits compound words into the parts that people search for.
//!
//! A word is split between letters and digits, at camelCase boundaries, and after every character
//! of a script that does not separate words with spaces. A query in such a script is a phrase of
//! characters, so it finds any substring without a dictionary.

use std::ops::Range;

use unicode_normalization::char::is_combining_mark;

/// An ASCII word that switches between letters and digits more often than this is a hash or a
/// random ID. Its fragments would enlarge the index and match short queries by accident.
const DIGIT_BOUNDARIES_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CharClass {
    Upper,
    /// A lower-case letter, or a letter of a script without case.
    Lower,
    Digit,
    /// A character of a script written without spaces.
    Unspaced,
}

impl CharClass {
    fn of(c: char) -> Self {
        match c {
            _ if c.is_numeric() && c != '〇' => Self::Digit,
            '\u{e00}'..='\u{eff}' // Thai, Lao
            | '\u{1000}'..='\u{109f}' // Myanmar
            | '\u{1100}'..='\u{11ff}' // Hangul jamo
            | '\u{1780}'..='\u{17ff}' // Khmer
            | '\u{3000}'..='\u{9fff}' // kana, bopomofo, Han
            | '\u{ac00}'..='\u{d7ff}' // Hangul syllables
            | '\u{f900}'..='\u{faff}' // Han compatibility forms
            | '\u{ff66}'..='\u{ffdc}' // half-width kana and Hangul
            | '\u{20000}'..='\u{3ffff}' => Self::Unspaced, // Han extensions
            _ if c.is_uppercase() => Self::Upper,
            _ => Self::Lower,
        }
    }
}

/// Whether `c` belongs to the previous character: a combining mark, the vowel or final consonant
/// of a decomposed Hangul syllable, or a half-width voicing mark.
pub(super) fn is_continuation(c: char) -> bool {
    !c.is_ascii()
        && (is_combining_mark(c) || matches!(c, '\u{1160}'..='\u{11ff}' | '\u{ff9e}' | '\u{ff9f}'))
}

/// Whether a letter or digit belongs to a script that is written without spaces.
pub(super) fn is_unspaced(c: char) -> bool {
    c >= '\u{e00}' && CharClass::of(c) == CharClass::Unspaced
}

/// Whether a part consists of letters of a script that is written with spaces.
pub(super) fn is_letters(part: &str) -> bool {
    part.starts_with(|c| matches!(CharClass::of(c), CharClass::Upper | CharClass::Lower))
}

/// Returns the byte offsets inside a word at which a new part starts.
pub(super) fn boundaries(word: &str) -> Vec<usize> {
    use CharClass::{Digit, Lower, Unspaced, Upper};

    let mut rest = word.char_indices().filter(|(_, c)| !is_continuation(*c));
    let Some((_, first)) = rest.next() else { return Vec::new() };
    let mut previous = CharClass::of(first);
    let mut found = Vec::new();
    let mut digit_boundaries = 0;
    while let Some((at, c)) = rest.next() {
        let class = CharClass::of(c);
        let is_boundary = match (previous, class) {
            (Unspaced, _) | (_, Unspaced) | (Lower, Upper) => true,
            (Digit, Digit) | (Upper | Lower, Lower) => false,
            (Digit, _) | (_, Digit) => {
                digit_boundaries += 1;
                true
            }
            // The last capital starts a new part in `HTTPServer`, but not in the plural `PDFs`.
            (Upper, Upper) => {
                let ahead = rest.clone().map(|(_, c)| c);
                let mut lower = ahead.take_while(|c| CharClass::of(*c) == Lower);
                lower.next().is_some_and(|c| c != 's' || lower.next().is_some())
            }
        };
        if is_boundary {
            found.push(at);
        }
        previous = class;
    }
    if digit_boundaries > DIGIT_BOUNDARIES_MAX && word.is_ascii() {
        found.clear();
    }
    found
}

/// Returns the byte ranges of the parts of the word `text[word]`.
pub(super) fn split(text: &str, word: Range<usize>) -> Vec<Range<usize>> {
    let mut start = word.start;
    let ends = boundaries(&text[word.clone()]).into_iter().map(|at| word.start + at);
    ends.chain([word.end]).map(|end| std::mem::replace(&mut start, end)..end).collect()
}
