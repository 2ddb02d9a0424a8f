//! A deterministic synthetic vocabulary for search workloads.
//!
//! Words are built from a few syllables, so many are similar. Their frequencies are heavily skewed.

use protocol_base::Prng;

/// Size of the vocabulary.
pub const WORDS: u64 = 50_000;

const SYLLABLES: [&str; 32] = [
    "ba", "co", "di", "fen", "gor", "hal", "is", "jun", "ka", "lo", "mir", "ne", "or", "pas",
    "qui", "ral", "sa", "tor", "um", "ve", "wan", "xi", "yor", "zel", "bri", "cha", "dro", "flo",
    "gra", "kli", "ste", "tre",
];

/// Returns the word with this frequency rank.
pub fn word(rank: u64) -> String {
    let mut prng = Prng::new(rank + 1);
    let count = 2 + prng.below(3);
    let mut word = String::new();
    for _ in 0..count {
        word += SYLLABLES[usize::try_from(prng.below(32)).unwrap_or(0)];
    }
    word
}

/// Draws a random rank. Half of all draws fall in the first 224 of 50,000.
pub fn rank(prng: &mut Prng) -> u64 {
    let bits = prng.below(17);
    prng.below((1 << bits).min(WORDS))
}

/// Introduces typos by replacing `errors` letters.
pub fn with_errors(word: &str, errors: usize, prng: &mut Prng) -> String {
    let mut letters: Vec<char> = word.chars().collect();
    for number in 0..errors {
        // Space the typos out, and keep the first letter.
        let at = 1 + number * 3 % letters.len().max(2).saturating_sub(1);
        if let Some(letter) = letters.get_mut(at) {
            *letter = char::from(b'a' + u8::try_from(prng.below(26)).unwrap_or(0));
        }
    }
    letters.into_iter().collect()
}
