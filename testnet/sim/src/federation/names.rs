//! Generates synthetic catalogs: folders of similar object names, on a few topics per cluster.
//!
//! Some folders appear in many clusters. Word frequencies follow a Zipf distribution, both overall
//! and within each topic. A name is a list of word indexes.

use std::collections::BTreeMap;

use protocol_base::Prng;

use protocol_samples::words::{WORDS, rank, word};

/// An index into the vocabulary.
pub(super) type Word = u32;

/// Number of distinct numerals in names, such as counters, years and months.
const NUMERALS: u64 = 10_000;

/// File extensions, with the two parts of their content types.
const FILE_TYPES: [[&str; 3]; 6] = [
    ["jpg", "image", "jpeg"],
    ["pdf", "application", "pdf"],
    ["txt", "text", "plain"],
    ["mp4", "video", "mp4"],
    ["flac", "audio", "flac"],
    ["zip", "application", "zip"],
];

/// Tag keys.
const TAGS: [&str; 3] = ["place", "project", "by"];

/// Total number of topics.
const TOPICS: u64 = 300;
/// Topics per cluster.
const TOPICS_PER_CLUSTER: u64 = 3;

/// Bits in the ID of a folder that several clusters share. One folder in eight is shared, and half
/// of those have one of the first hundred IDs.
const COMMON_BITS: u64 = 15;

/// The smallest catalog. Sizes are log-uniform: as many have 50 to 100 names as 1,000 to 2,000.
const NAMES_MIN: u64 = 50;
/// The largest catalog.
const NAMES_MAX: f64 = 2_000.0;

/// The vocabulary, without duplicates.
pub(super) struct Vocabulary {
    pub(super) texts: Vec<String>,
    indexes: BTreeMap<String, Word>,
    /// The word at each frequency rank. Several ranks can have the same word.
    ranks: Vec<Word>,
}

/// The searchable words of a public object.
#[derive(Clone, Debug, Default)]
pub(super) struct Name {
    pub(super) name: Vec<Word>,
    /// Words of tags and content type.
    pub(super) rest: Vec<Word>,
}

impl Vocabulary {
    pub(super) fn new() -> Self {
        let mut vocabulary =
            Self { texts: Vec::new(), indexes: BTreeMap::new(), ranks: Vec::new() };
        vocabulary.ranks = (0..WORDS).map(|rank| vocabulary.intern(word(rank))).collect();
        for number in 0..NUMERALS {
            vocabulary.intern(format!("{number:04}"));
        }
        for text in FILE_TYPES.iter().flatten().chain(&TAGS) {
            vocabulary.intern((*text).to_owned());
        }
        vocabulary
    }

    fn intern(&mut self, text: String) -> Word {
        let next = Word::try_from(self.texts.len()).unwrap_or(Word::MAX);
        let word = *self.indexes.entry(text.clone()).or_insert(next);
        if word == next {
            self.texts.push(text);
        }
        word
    }

    fn word(&self, text: &str) -> Word {
        self.indexes.get(text).copied().unwrap_or_default()
    }

    pub(super) fn text(&self, word: Word) -> &str {
        &self.texts[word as usize]
    }

    /// Draws a word from the global distribution.
    pub(super) fn draw_word(&self, prng: &mut Prng) -> Word {
        self.ranks[usize::try_from(rank(prng)).unwrap_or_default()]
    }

    /// Draws a word from a topic's distribution, or sometimes from the global one.
    fn draw_topic_word(&self, topic: u64, prng: &mut Prng) -> Word {
        if prng.chance(2, 5) {
            return self.draw_word(prng);
        }
        // Each topic ranks the words differently.
        let mut of_topic = Prng::new(topic << 32 | rank(prng));
        self.ranks[of_topic.index(self.ranks.len()).unwrap_or_default()]
    }

    /// Generates the catalog of a cluster.
    pub(super) fn names_of(&self, cluster: u64) -> Vec<Name> {
        let mut prng = Prng::new(cluster ^ 0xC105_17E5);
        let size = size(&mut prng);
        let topics: Vec<u64> = (0..TOPICS_PER_CLUSTER).map(|_| prng.below(TOPICS)).collect();
        let buckets: Vec<Word> = (0..=prng.below(4)).map(|_| self.draw_word(&mut prng)).collect();
        let mut all = Vec::new();
        while all.len() < size {
            let bucket = buckets[prng.index(buckets.len()).unwrap_or_default()];
            let (topic, mut folder) = if prng.chance(1, 8) {
                let bits = prng.below(COMMON_BITS);
                let common = prng.below(1 << bits);
                (common % TOPICS, Prng::new(common ^ 0x00F0_1DE7))
            } else {
                (topics[prng.index(topics.len()).unwrap_or_default()], prng.fork())
            };
            all.extend(self.folder(bucket, topic, &mut folder));
        }
        all.truncate(size);
        all
    }

    /// Generates the names in one folder.
    fn folder(&self, bucket: Word, topic: u64, prng: &mut Prng) -> Vec<Name> {
        let [extension, types @ ..] = FILE_TYPES[prng.index(FILE_TYPES.len()).unwrap_or_default()];
        let mut prefix = vec![bucket];
        prefix.extend((0..=prng.below(2)).map(|_| self.draw_topic_word(topic, prng)));
        let mut rest: Vec<Word> = types.map(|text| self.word(text)).to_vec();
        if prng.chance(1, 3) {
            rest.push(self.word(TAGS[prng.index(TAGS.len()).unwrap_or_default()]));
            rest.push(self.draw_topic_word(topic, prng));
        }
        let style = prng.below(3);
        let title = self.draw_topic_word(topic, prng);
        let first = prng.below(2_000);
        let count = 1 << prng.below(7);
        let name = |number: u64| {
            let counter = |number: u64| self.word(&format!("{:04}", number % NUMERALS));
            let mut name = prefix.clone();
            match style {
                // Numbered files, as from a camera or scanner.
                0 => name.extend([title, counter(first + number)]),
                // By year and month.
                1 => name.extend([
                    counter(1990 + first % 35),
                    counter(1 + number % 12),
                    self.draw_topic_word(topic, prng),
                ]),
                // Titles.
                _ => name.extend((0..2 + prng.below(3)).map(|_| self.draw_topic_word(topic, prng))),
            }
            name.push(self.word(extension));
            Name { name, rest: rest.clone() }
        };
        (0..count).map(name).collect()
    }
}

/// Returns a random catalog size for one cluster.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the size is positive and bounded"
)]
fn size(prng: &mut Prng) -> usize {
    let unit = prng.below(1 << 32) as f64 / (1_u64 << 32) as f64;
    let min = NAMES_MIN as f64;
    (min * (NAMES_MAX / min).powf(unit)) as usize
}
