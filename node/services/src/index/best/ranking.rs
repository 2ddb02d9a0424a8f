//! Scores the documents of a segment, and keeps the best ones of an index.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use protocol_federation::search::Tier;
use tantivy::fieldnorm::FieldNormReader;
use tantivy::postings::Postings;
use tantivy::schema::IndexRecordOption::WithFreqsAndPositions;
use tantivy::{BitSet, DocAddress};

use super::filters::{members, stored};
use super::scoring::{Band, Scorer};
use super::segment::Pass;
use super::word::Quality;
use crate::index::contents::{BodyPattern, TIE_BREAK, reaches};
use crate::index::document::{MODIFIED, VERSION};

/// The leading words of a query whose positions affect the score.
const PLACED_WORDS_MAX: usize = 64;
/// The leading positions of a term in a text that affect the score.
const POSITIONS_MAX: usize = 256;
/// The missing words that a hit lists.
const MISSING_MAX: usize = 16;

#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) address: DocAddress,
    pub(super) tier: Tier,
    pub(super) band: Band,
    pub(super) relevance: f32,
    /// The modification time and the version.
    age: (u64, u64),
    pub(super) in_body: bool,
    pub(super) missing: Vec<usize>,
}

/// Greater is better. The bits of a positive float sort like its value.
type Rank = (u64, (u64, u64));

impl Candidate {
    pub(super) fn rank(&self) -> Rank {
        (self.band.score(self.relevance).to_bits(), self.age)
    }
}

/// The best candidates. It keeps all that tie for the last place, because only their names can order
/// them. They share a version, so one command wrote them all.
pub(super) struct Best {
    candidates: Vec<Candidate>,
    limit: usize,
    floor: Rank,
}

impl Best {
    pub(super) fn new(limit: usize) -> Self {
        Self { candidates: Vec::new(), limit, floor: Rank::default() }
    }

    /// Calls `make` only if a candidate with this score may be kept.
    fn offer(&mut self, band: Band, relevance: f32, make: impl FnOnce(Band, f32) -> Candidate) {
        if band.score(relevance).to_bits() >= self.floor.0 {
            if self.candidates.len() == self.candidates.capacity() {
                self.prune();
                self.candidates.reserve(self.candidates.len());
            }
            self.candidates.push(make(band, relevance));
        }
    }

    fn prune(&mut self) {
        self.candidates.sort_by_key(|candidate| Reverse(candidate.rank()));
        self.floor = self.candidates.get(self.limit - 1).map_or(self.floor, Candidate::rank);
        self.candidates.retain(|candidate| candidate.rank() >= self.floor);
    }

    pub(super) fn into_sorted(mut self) -> Vec<Candidate> {
        self.prune();
        self.candidates
    }
}

/// The hits of one index.
pub(super) struct Ranking<'a> {
    pub(super) scorer: &'a Scorer,
    pub(super) hits: Best,
    /// The shortest paths that have every word, and so may rank by their name.
    pub(super) names: Best,
    pub(super) total: u64,
    pub(super) one_per_folder: bool,
    /// Whether the index of names reports the documents that match without their body.
    pub(super) leaves_names: bool,
    /// The version and id hash of each object whose name matches, but whose body is excluded.
    pub(super) excluded: &'a mut BTreeSet<(u64, u64)>,
}

/// What the words of a query add up to in one document.
#[derive(Clone, Copy, Default)]
struct Sum {
    relevance: f32,
    /// The optional words that occur, and the worst quality among them.
    words: u16,
    worst: Option<Quality>,
    media_type_words: u16,
    /// The words that the path has without a typo.
    path_words: u16,
    in_name: bool,
    in_body: bool,
}

impl Pass<'_> {
    pub(super) fn rank(&mut self, ordinal: u32, ranking: &mut Ranking<'_>) -> tantivy::Result<()> {
        let Self { query, view, reader, .. } = *self;
        let paths = reader.get_fieldnorms_reader(view.names.name)?;
        let sums = self.sums(ranking.scorer, &paths)?;
        let allowed = self.allowed()?;
        let optional = query.words.iter().filter(|word| !word.is_required).count();
        let worst = |sum: &Sum| match usize::from(sum.words) == optional {
            true => sum.worst.unwrap_or(Quality::Exact),
            false => Quality::Absent,
        };
        let mut exact = BitSet::with_max_value(reader.max_doc());
        for doc in members(&allowed.with_body) {
            if worst(&sums[doc as usize]) == Quality::Exact {
                exact.insert(doc);
            }
        }
        let in_text = match query.body_terms.len() {
            0 | 1 => exact,
            _ => self.with_phrase(&view.bodies, BodyPattern::phrase(&query.body_terms), &exact)?,
        };
        let named = self.possible_names()?;
        let phrase = BodyPattern::phrase(&query.name_terms);
        let in_path = self.with_phrase(&[view.names.name], phrase, &named)?;

        let modified = reader.fast_fields().u64(MODIFIED)?;
        let versions = reader.fast_fields().u64(VERSION)?;
        let hashes = reader.fast_fields().column_opt::<u64>(TIE_BREAK)?;
        let read = stored(reader)?;
        let needs_no_word = query.text.is_empty() || optional < query.words.len();
        let has_exclusions = !ranking.excluded.is_empty() && hashes.is_none() && !view.is_catalog;
        let firsts = ranking.one_per_folder.then(|| self.first_in_folders(&allowed.by_name));
        for doc in members(firsts.transpose()?.as_ref().unwrap_or(&self.segment.visible)) {
            let sum = &sums[doc as usize];
            let version = || versions.first(doc).unwrap_or(0);
            let is_type = usize::from(sum.media_type_words) == query.words.len().max(1);
            let has_name = sum.in_name || is_type || needs_no_word || named.contains(doc);
            let is_name_hit = has_name && allowed.by_name.contains(doc);
            if !allowed.with_body.contains(doc) || !(has_name || sum.in_body) {
                let hash = hashes.as_ref().filter(|_| is_name_hit).and_then(|it| it.first(doc));
                ranking.excluded.extend(hash.map(|hash| (version(), hash)));
                continue;
            }
            if has_exclusions
                && ranking.excluded.range((version(), 0)..=(version(), u64::MAX)).next().is_some()
                && ranking.excluded.contains(&(version(), read(doc)?.id().stable_hash()))
            {
                continue;
            }
            let is_reported = ranking.leaves_names && is_name_hit;
            ranking.total += u64::from(!is_reported);
            let band = if is_type && !sum.in_name && !sum.in_body {
                Band::Type
            } else if in_text.contains(doc) || in_path.contains(doc) {
                Band::Phrase
            } else {
                Band::of(if named.contains(doc) { Quality::Exact } else { worst(sum) })
            };
            let tier = band.tier();
            let candidate = |band, relevance| Candidate {
                address: DocAddress::new(ordinal, doc),
                tier,
                band,
                relevance,
                age: (modified.first(doc).unwrap_or(0), version()),
                in_body: sum.in_body,
                missing: Vec::new(),
            };
            if is_reported && !sum.in_body {
                continue;
            }
            ranking.hits.offer(band, sum.relevance, candidate);
            if named.contains(doc) || usize::from(sum.path_words) == query.words.len().max(1) {
                // Other paths must not displace those that may be the exact name.
                let band = if named.contains(doc) { band } else { band.min(Band::Forms) };
                ranking.names.offer(band, 1.0 / (2.0 + paths.fieldnorm(doc) as f32), candidate);
            }
        }
        Ok(())
    }

    fn sums(&mut self, scorer: &Scorer, paths: &FieldNormReader) -> tantivy::Result<Vec<Sum>> {
        let mut sums = vec![Sum::default(); self.reader.max_doc() as usize];
        for (number, word) in self.query.words.iter().enumerate() {
            for posting in self.postings(number)?.iter() {
                let sum = &mut sums[posting.doc as usize];
                let body = self.segment.body_length(posting.doc);
                sum.relevance += scorer.word(number, posting, paths.fieldnorm(posting.doc), body);
                sum.media_type_words += u16::from(posting.in_media_type);
                sum.path_words += u16::from(posting.name >= Quality::Related);
                sum.in_name |= posting.name.max(posting.tags) != Quality::Absent;
                sum.in_body |= posting.body != Quality::Absent;
                let quality = posting.quality();
                if quality != Quality::Absent && !word.is_required {
                    sum.words += 1;
                    sum.worst = Some(sum.worst.map_or(quality, |worst| worst.min(quality)));
                }
            }
        }
        Ok(sums)
    }

    /// Adds the gains for the positions of words to hits in ascending order of address.
    pub(super) fn place(
        &self,
        scorer: &Scorer,
        hits: &mut [&mut Candidate],
    ) -> tantivy::Result<()> {
        let mut previous = vec![Vec::new(); hits.len()];
        let mut buffer = Vec::new();
        for (number, terms) in self.segment.close_terms.iter().enumerate().take(PLACED_WORDS_MAX) {
            let mut positions: Vec<Vec<u32>> = vec![Vec::new(); hits.len()];
            for (field, term) in terms.iter().filter(|_| !hits.is_empty()) {
                let index = self.reader.inverted_index(*field)?;
                let mut postings =
                    index.read_postings_from_terminfo(term, WithFreqsAndPositions)?;
                for (hit, positions) in hits.iter().zip(&mut positions) {
                    if reaches(&mut postings, hit.address.doc_id) {
                        postings.positions(&mut buffer);
                        positions.extend(buffer.iter().take(POSITIONS_MAX));
                    }
                }
            }
            for ((hit, positions), previous) in hits.iter_mut().zip(&mut positions).zip(&previous) {
                positions.sort_unstable();
                let length = self.segment.body_length(hit.address.doc_id);
                hit.relevance += scorer.placement(number, positions, previous, length);
            }
            previous = positions;
        }
        Ok(())
    }

    /// Lists the words that partial hits lack.
    pub(super) fn list_missing(&mut self, hits: &mut [&mut Candidate]) -> tantivy::Result<()> {
        let has_room =
            |hit: &Candidate| hit.band == Band::Partial && hit.missing.len() < MISSING_MAX;
        for (number, word) in self.query.words.iter().enumerate() {
            if word.is_required || !hits.iter().any(|hit| has_room(hit)) {
                continue;
            }
            let mut found = BitSet::with_max_value(self.reader.max_doc());
            for posting in self.postings(number)?.iter() {
                if posting.quality() != Quality::Absent {
                    found.insert(posting.doc);
                }
            }
            for hit in hits.iter_mut().filter(|hit| has_room(hit)) {
                hit.missing.extend((!found.contains(hit.address.doc_id)).then_some(number));
            }
        }
        Ok(())
    }
}
