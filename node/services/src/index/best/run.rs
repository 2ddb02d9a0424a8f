//! Runs a search in passes over the segments: it counts words, scores documents, and then refines
//! and loads the best.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use protocol_base::Fault;
use protocol_federation::search::Tier;
use tantivy::query::{AllQuery, BooleanQuery, EnableScoring, Occur, TermQuery};
use tantivy::schema::IndexRecordOption;
use tantivy::{Searcher, SegmentReader, Term};

use super::filters::members;
use super::matcher::{Compiled, WIDE_WORDS_MAX};
use super::ranking::{Best, Candidate, Ranking};
use super::scoring::{Band, Frequency, Scorer, Statistics, name_relevance};
use super::segment::{Buffers, Pass, Segment, View};
use super::vocabulary::Infixes;
use super::word::Quality;
use super::{BestHit, BestResults, BestSearch, Matcher};
use crate::index::document::Fields;
use crate::index::handle::failed;
use crate::index::query::{BoxedQuery, any, exact};
use crate::index::{ContentIndex, Id, Index};

/// A word that this many visible names and texts have is taken to be spelt correctly.
const COMMON_DOCUMENTS: u64 = 10;
/// The hits whose positions are read. Positions only raise a score, so later hits stay behind these.
const REFINED_HITS: usize = if cfg!(test) { 8 } else { 100 };
/// The paths per index that are loaded to see whether they rank by their name.
const COMPARED_NAMES_MAX: usize = 256;
/// The files per index that rank by their name although it only has a related term, such as `timesheet`
/// for `sheet`, or although another cluster chose it. More could bury the user's own texts.
const DOUBTFUL_NAMES_MAX: usize = 5;
/// The postings that a search keeps between passes. It reads the others again.
const KEPT_BYTES_MAX: usize = if cfg!(test) { 256 } else { 8 << 20 };

/// One index, as of one commit.
struct Source<'a> {
    query: &'a Compiled,
    view: View<'a>,
    contents: Option<&'a ContentIndex>,
    searcher: Searcher,
    /// Matches the documents that the caller may find.
    scope: BoxedQuery,
    segments: BTreeMap<u32, Segment>,
    misspelt: Vec<usize>,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl<'a> BestSearch<'a> {
    /// Searches the last commits. Cost: a few passes over the document numbers and the postings of the
    /// matching terms. The largest segment takes about 50 bytes of memory per document.
    pub fn run(
        &self,
        matcher: &Matcher,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<BestResults, Fault> {
        let query: &Compiled = &matcher.0;
        let mut sources = self.sources(query, is_cancelled);
        let scorer = Scorer::new(&query.words, &count(query, &mut sources)?);
        let mut excluded = BTreeSet::new();
        let mut candidates = Vec::new();
        let mut total = 0;
        for (number, source) in sources.iter_mut().enumerate() {
            let mut ranking = Ranking {
                scorer: &scorer,
                hits: Best::new(self.limit.max(REFINED_HITS)),
                names: Best::new(COMPARED_NAMES_MAX),
                total: 0,
                one_per_folder: self.one_per_folder,
                leaves_names: source.contents.is_some() && self.names.is_some(),
                excluded: &mut excluded,
            };
            source.pass(|ordinal, pass| pass.rank(ordinal, &mut ranking))?;
            total += ranking.total;
            let mut hits = source.refine(&scorer, ranking.hits.into_sorted())?;
            hits.extend(source.by_name(ranking.names.into_sorted())?);
            candidates.extend(hits.into_iter().map(|hit| (number, hit)));
        }
        let hits = self.load(&sources, candidates)?;
        Ok(BestResults { total: total.max(hits.len() as u64), hits })
    }

    /// The content index is first, because a body can exclude a hit of the index of names.
    fn sources(&self, query: &'a Compiled, is_cancelled: &'a dyn Fn() -> bool) -> Vec<Source<'a>> {
        let source =
            |index: &'a Index, contents: Option<&'a ContentIndex>, is_catalog: bool, scope| {
                let fields = &index.0.fields;
                let names =
                    if self.is_public && !is_catalog { &fields.published } else { &fields.all };
                let bodies = contents.map(|it| it.bodies(self.is_public)).unwrap_or_default();
                let searcher = index.searcher();
                index.0.vocabularies.retain(&searcher);
                let view = View { index, names, bodies, is_catalog };
                let (segments, misspelt) = Default::default();
                Source { query, view, contents, searcher, scope, segments, misspelt, is_cancelled }
            };
        let contents = self.contents.map(|it| {
            source(&it.index, Some(it), false, self.scope(&it.index, self.excluded_buckets))
        });
        let names = self.names.map(|index| source(index, None, false, self.scope(index, &[])));
        let catalogs = self.catalogs.map(|(index, among)| {
            let field = index.0.fields.cluster;
            let among = among.map(|ids| any(ids.iter().map(|id| exact(field, &id.to_string()))));
            source(index, None, true, among.unwrap_or_else(|| Box::new(AllQuery)))
        });
        [contents, names, catalogs].into_iter().flatten().collect()
    }

    fn scope(&self, index: &Index, excluded_buckets: &[String]) -> BoxedQuery {
        let fields = &index.0.fields;
        let visible = self.visible.map(|visible| visible.query(fields));
        let mut clauses = vec![(Occur::Must, visible.unwrap_or_else(|| Box::new(AllQuery)))];
        if self.is_public {
            let public = Term::from_field_bool(fields.public, true);
            clauses.push((Occur::Must, Box::new(TermQuery::new(public, IndexRecordOption::Basic))));
        }
        let excluded = excluded_buckets.iter().map(|bucket| exact(fields.all.bucket, bucket));
        clauses.extend(excluded.map(|bucket| (Occur::MustNot, bucket)));
        Box::new(BooleanQuery::new(clauses))
    }

    /// Loads the best distinct documents. Each candidate comes with the number of its source.
    fn load(
        &self,
        sources: &[Source<'_>],
        mut candidates: Vec<(usize, Candidate)>,
    ) -> Result<Vec<BestHit>, Fault> {
        candidates.sort_by_key(|(_, candidate)| Reverse(candidate.rank()));
        let mut hits: BTreeMap<Id, BestHit> = BTreeMap::new();
        for tied in candidates.chunk_by(|a, b| a.1.rank() == b.1.rank()) {
            if hits.len() >= self.limit {
                break;
            }
            for (source, candidate) in tied {
                let hit = sources[*source].hit(candidate)?;
                let id = hit.document.id();
                // One index may still hold an earlier version.
                if hits.get(&id).is_none_or(|it| it.document.version < hit.document.version) {
                    hits.insert(id, hit);
                }
            }
        }
        let mut hits: Vec<BestHit> = hits.into_values().collect();
        hits.sort_by(BestHit::order);
        hits.truncate(self.limit);
        Ok(hits)
    }
}

/// Counts the visible documents and their words. The rarest words are counted again with typos.
fn count(query: &Compiled, sources: &mut [Source<'_>]) -> Result<Statistics, Fault> {
    let mut words: Vec<usize> = (0..query.words.len()).collect();
    let mut frequencies = vec![Frequency::default(); words.len()];
    let mut room = KEPT_BYTES_MAX;
    for source in sources.iter_mut() {
        source.count(&words, &mut frequencies, &mut room)?;
    }
    let documents = |word: &usize| frequencies[*word].at_least(Quality::Form).iter().sum::<u64>();
    words.retain(|word| !query.words[*word].is_required && !query.is_character(*word));
    words.retain(|word| documents(word) < COMMON_DOCUMENTS);
    words.sort_by_key(documents);
    words.truncate(WIDE_WORDS_MAX);
    for (number, word) in query.words.iter().enumerate() {
        word.marks_typos.store(words.contains(&number), Relaxed);
    }
    words.iter().for_each(|word| frequencies[*word] = Frequency::default());
    let mut statistics = Statistics { words: frequencies, ..Statistics::default() };
    for source in sources {
        source.misspelt.clone_from(&words);
        if !words.is_empty() {
            source.count(&words, &mut statistics.words, &mut room)?;
        }
        for segment in source.segments.values() {
            if source.contents.is_none() {
                statistics.names += segment.visible.len() as u64;
                continue;
            }
            for length in members(&segment.visible).map(|doc| segment.body_length(doc)) {
                statistics.bodies += u64::from(length > 0);
                statistics.body_terms += u64::from(length);
            }
        }
    }
    Ok(statistics)
}

impl Source<'_> {
    /// Visits the segments that have a visible document.
    fn pass(
        &mut self,
        mut visit: impl FnMut(u32, &mut Pass<'_>) -> tantivy::Result<()>,
    ) -> Result<(), Fault> {
        let Self { query, is_cancelled, ref view, ref searcher, ref misspelt, .. } = *self;
        let scope = self.scope.weight(EnableScoring::disabled_from_searcher(searcher));
        let scope = scope.map_err(|error| failed(&error))?;
        let wanted = query.words.iter().flat_map(|word| &word.infixes).map(String::as_str);
        let mut infixes = Infixes { wanted: wanted.collect(), found: BTreeMap::new() };
        let mut each = |ordinal, reader: &SegmentReader| {
            if is_cancelled() {
                return Ok(());
            }
            let segment = match self.segments.entry(ordinal) {
                Entry::Occupied(open) => open.into_mut(),
                Entry::Vacant(new) => {
                    new.insert(Segment::open(query, view, reader, &*scope, &mut infixes)?)
                }
            };
            if segment.visible.len() == 0 {
                return Ok(());
            }
            let buffers = Buffers::default();
            let mut pass = Pass { query, view, reader, segment, misspelt, is_cancelled, buffers };
            visit(ordinal, &mut pass)
        };
        view.index.checked(|| {
            let visited = match self.contents {
                Some(contents) => contents.for_each_segment(searcher, each),
                None => (0..).zip(searcher.segment_readers()).try_for_each(|(at, it)| each(at, it)),
            };
            visited.map_err(|error| failed(&error))
        })?;
        match is_cancelled() {
            true => Err(Fault::busy("the search was stopped; try fewer words", Duration::ZERO)),
            false => Ok(()),
        }
    }

    /// Adds to the frequencies of `words`, and keeps as many postings as fit in `room` bytes.
    fn count(
        &mut self,
        words: &[usize],
        frequencies: &mut [Frequency],
        room: &mut usize,
    ) -> Result<(), Fault> {
        self.pass(|_, pass| {
            for &word in words {
                *room += pass.segment.kept.remove(&word).map_or(0, |old| size_of_val(&*old));
                let postings = pass.postings(word)?;
                frequencies[word].add(&postings, !pass.view.bodies.is_empty());
                if let Some(rest) = room.checked_sub(size_of_val(&*postings)) {
                    *room = rest;
                    pass.segment.kept.insert(word, postings);
                }
            }
            Ok(())
        })
    }

    fn refine(
        &mut self,
        scorer: &Scorer,
        mut hits: Vec<Candidate>,
    ) -> Result<Vec<Candidate>, Fault> {
        let floor = hits.get(REFINED_HITS - 1).map(Candidate::rank).unwrap_or_default();
        hits.sort_by_key(|hit| hit.address);
        self.pass(|ordinal, pass| {
            let own = hits.iter_mut().filter(|hit| hit.address.segment_ord == ordinal);
            let mut own: Vec<&mut Candidate> = own.collect();
            pass.list_missing(&mut own)?;
            own.retain(|hit| hit.rank() >= floor);
            pass.place(scorer, &mut own)
        })?;
        Ok(hits)
    }

    /// Returns the candidates that rank ahead of all texts, because their name is or has the query.
    fn by_name(&self, mut candidates: Vec<Candidate>) -> Result<Vec<Candidate>, Fault> {
        candidates.sort_by_key(|candidate| candidate.address);
        let mut named = Vec::new();
        let mut doubtful = Vec::new();
        for mut candidate in candidates {
            let document = self.hit(&candidate)?.document;
            let path = format!("{}/{}", document.bucket, document.key);
            if let Some(score) = self.query.name_score(&path) {
                candidate.tier = Tier::Name;
                candidate.band = Band::Name;
                candidate.relevance = score;
                named.push(candidate);
            } else if let Some((worst, share)) = self.query.match_in_name(&path) {
                candidate.band = Band::Named;
                candidate.relevance = name_relevance(worst, share);
                if worst >= Quality::Form && !self.view.is_catalog {
                    named.push(candidate);
                } else {
                    doubtful.push((candidate, document.id()));
                }
            }
        }
        doubtful.sort_by_cached_key(|(candidate, id)| (Reverse(candidate.rank()), id.clone()));
        named.extend(doubtful.into_iter().take(DOUBTFUL_NAMES_MAX).map(|(candidate, _)| candidate));
        Ok(named)
    }

    fn hit(&self, candidate: &Candidate) -> Result<BestHit, Fault> {
        let Candidate { address, tier, band, relevance, in_body, ref missing, .. } = *candidate;
        let document = self.view.index.checked(|| {
            Fields::stored_document(&self.searcher.doc(address).map_err(|error| failed(&error))?)
        })?;
        let missing = self.query.texts_of(missing);
        Ok(BestHit { document, tier, score: band.score(relevance), missing, in_body })
    }
}
