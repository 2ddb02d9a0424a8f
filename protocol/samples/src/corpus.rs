//! Deterministic prose whose word frequencies follow Zipf's law.
//!
//! Unlike in [`crate::words`], every rank has its own word, and frequent words are short.

use std::ops::Range;

use protocol_base::Prng;

/// The number of distinct words.
pub const VOCABULARY: u32 = 500_000;

const CONSONANTS: &[u8] = b"bcdfghjlmnprstvz";
const VOWELS: &[u8] = b"aeiou";
const SYLLABLES: usize = CONSONANTS.len() * VOWELS.len();

/// Returns the word with this frequency rank. Every word ends in `k`, and none contains `q`.
pub fn word(rank: u32) -> String {
    let mut word = String::new();
    push_word(&mut word, rank);
    word
}

/// Appends the rank as a bijective numeral whose digits are syllables.
fn push_word(text: &mut String, rank: u32) {
    let mut rest = rank as usize + 1;
    while rest > 0 {
        let syllable = (rest - 1) % SYLLABLES;
        text.push(char::from(CONSONANTS[syllable / VOWELS.len()]));
        text.push(char::from(VOWELS[syllable % VOWELS.len()]));
        rest = (rest - 1) / SYLLABLES;
    }
    text.push('k');
}

/// Draws a rank from `ranks`, with a probability that is inversely proportional to it.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is in `ranks`")]
pub fn rank(prng: &mut Prng, ranks: Range<u32>) -> u32 {
    let fraction = (prng.next_u64() >> 32) as f64 / (1_u64 << 32) as f64;
    let low = f64::from(ranks.start + 1);
    let high = f64::from(ranks.end + 1);
    (low * (high / low).powf(fraction)) as u32 - 1
}

/// Returns words, each followed by a space, until they fill at least `bytes`.
pub fn text(seed: u32, bytes: usize) -> String {
    let mut prng = Prng::new(seed.into());
    let mut text = String::with_capacity(bytes + 8);
    while text.len() < bytes {
        push_word(&mut text, rank(&mut prng, 0..VOCABULARY));
        text.push(' ');
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{text, word};

    #[test]
    fn ranks_have_distinct_words() {
        assert_eq!((0..10_000).map(word).collect::<BTreeSet<_>>().len(), 10_000);
    }

    #[test]
    fn a_tenfold_rank_has_a_tenth_of_the_frequency() {
        let text = text(1, 2_000_000);
        let count = |wanted: String| text.split(' ').filter(|word| *word == wanted).count();
        let ratio = count(word(9)) / count(word(99));
        assert!((7..=12).contains(&ratio), "{ratio}");
    }
}
