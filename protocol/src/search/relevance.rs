//! What makes a hit relevant: shared by the index that ranks hits, and by who estimates them from a summary.
//!
//! Never: ranks; that is an index's.

/// How much more a word counts that is in the name.
pub const NAME_BOOST: f32 = 2.0;

/// What a word counts that begins as it should, or that is much alike: less than the rarest one that is just so.
pub const PREFIX_SCORE: f32 = 0.5;
/// See [`PREFIX_SCORE`].
pub const ALIKE_SCORE: f32 = 0.2;

/// Score of a match on part of a word, such as `budget` in `BudgetDraft`: above a typo, and below
/// all but the most common whole words.
pub const PART_SCORE: f32 = 0.3;
/// Score of a match on part of a word with a typo.
pub const PART_ALIKE_SCORE: f32 = 0.1;

/// Letters that a word has in which one error is forgiven, and two: shorter ones are like too many others.
const ONE_ERROR_CHARS: usize = 4;
/// See [`ONE_ERROR_CHARS`].
const TWO_ERRORS_CHARS: usize = 8;

/// Letters from which on one error is forgiven at most, and none: what looks for words that are alike grows with them, so that a query of
/// long ones would keep a processor busy, and who types so many copies them.
const LONG_CHARS: usize = 17;
/// See [`LONG_CHARS`].
const LONGEST_CHARS: usize = 25;

/// Returns how many typing errors are forgiven in a word.
#[must_use]
pub fn errors_forgiven(word: &str) -> u8 {
    match word.chars().count() {
        0..ONE_ERROR_CHARS => 0,
        ONE_ERROR_CHARS..TWO_ERRORS_CHARS => 1,
        TWO_ERRORS_CHARS..LONG_CHARS => 2,
        LONG_CHARS..LONGEST_CHARS => 1,
        LONGEST_CHARS.. => 0,
    }
}

/// Returns how many typos are allowed in a word part. Numbers must match exactly: `2031` should
/// not find `invoice2032`.
#[must_use]
pub fn part_errors_forgiven(part: &str) -> u8 {
    if part.starts_with(char::is_numeric) { 0 } else { errors_forgiven(part) }
}

#[cfg(test)]
mod tests {
    use super::errors_forgiven;

    #[test]
    fn words_of_a_usual_length_may_have_errors() {
        let forgiven = [3, 4, 7, 8, 16, 17, 24, 25, 1_000];
        let forgiven = forgiven.map(|letters| errors_forgiven(&"ä".repeat(letters)));
        assert_eq!(forgiven, [0, 1, 1, 2, 2, 1, 1, 0, 0]);
    }
}
