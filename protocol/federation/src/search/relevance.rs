//! Scoring constants and typo limits, shared by the index and by estimates from summaries.

/// Score multiplier for a match in the object's name.
pub const NAME_BOOST: f32 = 2.0;

/// Score of a prefix match. It is meant to rank below exact matches.
pub const PREFIX_SCORE: f32 = 0.5;
/// Score of a match with a typo, which ranks below a prefix match.
pub const ALIKE_SCORE: f32 = 0.2;

/// Score of a match on part of a word, such as `budget` in `BudgetDraft`: above a typo, and below
/// all but the most common whole words.
pub const PART_SCORE: f32 = 0.3;
/// Score of a match on part of a word with a typo.
pub const PART_ALIKE_SCORE: f32 = 0.1;

/// Minimum length of a word that may have one typo. Shorter words resemble too many others.
const ONE_ERROR_CHARS: usize = 4;
/// Minimum length of a word that may have two typos.
const TWO_ERRORS_CHARS: usize = 8;

/// From this word length only one typo is allowed. Fuzzy matching gets expensive for long words, and users usually
/// paste them.
const LONG_CHARS: usize = 17;
/// From this word length no typo is allowed.
const LONGEST_CHARS: usize = 25;

/// Returns how many typos are allowed in a word.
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
    fn allowed_typos_depend_on_word_length() {
        let forgiven = [3, 4, 7, 8, 16, 17, 24, 25, 1_000];
        let forgiven = forgiven.map(|letters| errors_forgiven(&"ä".repeat(letters)));
        assert_eq!(forgiven, [0, 1, 1, 2, 2, 1, 1, 0, 0]);
    }
}
