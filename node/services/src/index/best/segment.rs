//! Finds the words of a query in the visible documents of one segment.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::rc::Rc;

use node_parsers::groupings::pattern::Cursor;
use tantivy::fieldnorm::FieldNormReader;
use tantivy::postings::TermInfo;
use tantivy::query::Weight;
use tantivy::schema::Field;
use tantivy::tokenizer::Token;
use tantivy::{BitSet, DocId, SegmentReader};

use super::filters::matching;
use super::language::default_sheet_names;
use super::matcher::Compiled;
use super::postings::{Counts, count_pattern, count_term, for_each_candidate, subtract};
use super::vocabulary::Infixes;
use super::word::Quality;
use crate::index::document::SearchFields;
use crate::index::query::EXPANSIONS_MAX;
use crate::index::words::has_compound;
use crate::index::{Index, Words};

/// The fields of one index that a search may read.
pub(super) struct View<'a> {
    pub(super) index: &'a Index,
    pub(super) names: &'a SearchFields,
    /// Empty for an index of names. A document's body is in at most one of these fields.
    pub(super) bodies: Vec<Field>,
    pub(super) is_catalog: bool,
}

impl View<'_> {
    fn text_fields(&self) -> impl Iterator<Item = Field> {
        let SearchFields { name, name_parts, words, word_parts, .. } = *self.names;
        [name, name_parts, words, word_parts].into_iter().chain(self.bodies.iter().copied())
    }
}

/// The occurrences of one word in one document.
#[derive(Clone, Copy, Default)]
pub(super) struct Posting {
    pub(super) doc: DocId,
    /// How often the body has the word or one of its forms.
    pub(super) close: u16,
    /// How often the body has a related term or a typo.
    pub(super) distant: u16,
    pub(super) body: Quality,
    pub(super) name: Quality,
    pub(super) tags: Quality,
    pub(super) in_media_type: bool,
}

impl Posting {
    pub(super) fn quality(&self) -> Quality {
        self.body.max(self.name).max(self.tags)
    }
}

/// What a search keeps of a segment between its passes.
pub(super) struct Segment {
    pub(super) visible: BitSet,
    /// The postings of the words for which there was room.
    pub(super) kept: BTreeMap<usize, Rc<[Posting]>>,
    /// The body terms that match each word closely.
    pub(super) close_terms: Vec<Vec<(Field, TermInfo)>>,
    compounds: BTreeMap<Field, Rc<str>>,
    body_lengths: Vec<FieldNormReader>,
}

impl Segment {
    pub(super) fn open(
        query: &Compiled,
        view: &View<'_>,
        reader: &SegmentReader,
        scope: &dyn Weight,
        infixes: &mut Infixes<'_>,
    ) -> tantivy::Result<Self> {
        let visible = matching(reader, scope)?;
        let mut compounds = BTreeMap::new();
        for field in view.text_fields().filter(|_| visible.len() > 0) {
            if reader.inverted_index(field)?.terms().num_terms() > 0 {
                let terms = view.index.0.vocabularies.containing(reader, field, infixes)?;
                compounds.insert(field, terms);
            }
        }
        let mut body_lengths = Vec::new();
        for body in &view.bodies {
            body_lengths.extend(reader.fieldnorms_readers().get_field(*body)?);
        }
        let close_terms = vec![Vec::new(); query.words.len()];
        Ok(Self { visible, kept: BTreeMap::new(), close_terms, compounds, body_lengths })
    }

    pub(super) fn body_length(&self, doc: DocId) -> u32 {
        self.body_lengths.iter().map(|lengths| lengths.fieldnorm(doc)).sum()
    }
}

/// One pass over a segment.
pub(super) struct Pass<'a> {
    pub(super) query: &'a Compiled,
    pub(super) view: &'a View<'a>,
    pub(super) reader: &'a SegmentReader,
    pub(super) segment: &'a mut Segment,
    /// The words that also match with typos.
    pub(super) misspelt: &'a [usize],
    pub(super) is_cancelled: &'a dyn Fn() -> bool,
    pub(super) buffers: Buffers,
}

#[derive(Default)]
pub(super) struct Buffers {
    postings: Vec<Posting>,
    /// Each document's index in `postings`. It is valid only if that posting has the document.
    slots: Vec<usize>,
    /// The counts of the spellings that stand for several words.
    shared: BTreeMap<(usize, Field), Counts>,
    /// Each document's media type, as an ordinal in that field. Filled on first use.
    media_types: Vec<u64>,
}

/// Counts the occurrences of a term or pattern in the tokens of a media type.
type CountIn<'a> = &'a dyn Fn(&[Token]) -> usize;

impl Pass<'_> {
    /// Returns the documents that have a word, in no order. A cancelled search finds none.
    pub(super) fn postings(&mut self, number: usize) -> tantivy::Result<Rc<[Posting]>> {
        if let Some(kept) = self.segment.kept.get(&number) {
            return Ok(Rc::clone(kept));
        }
        self.buffers.slots.resize(self.reader.max_doc() as usize, 0);
        self.segment.close_terms[number].clear();
        for (field, compounds) in &self.segment.compounds.clone() {
            if !(self.is_cancelled)() {
                self.add_terms(number, *field, compounds)?;
                self.add_spellings(number, *field)?;
                self.add_lone_character(number, *field)?;
            }
        }
        Ok(self.buffers.postings.drain(..).collect())
    }

    fn add_terms(&mut self, number: usize, field: Field, compounds: &str) -> tantivy::Result<()> {
        let index = self.reader.inverted_index(field)?;
        let word = &self.query.words[number];
        let has_typos = self.misspelt.contains(&number);
        let limit = if self.view.is_catalog { EXPANSIONS_MAX as usize } else { usize::MAX };
        let is_body = self.view.bodies.contains(&field);
        let has_positions = is_body && !word.is_prefix && !word.is_suffix;
        for_each_candidate(&index, word, has_typos, compounds, limit, |term, info| {
            let quality = match is_body {
                true => word.quality(term, has_typos),
                false => word.quality_in_name(term, has_typos),
            };
            if quality == Quality::Absent {
                return Ok(());
            }
            let mut counts = count_term(&index, info, &self.segment.visible)?;
            // `Sheet1` tells the type of a file and not its subject, unless the query has a number.
            if is_body
                && let Some(names) = default_sheet_names(term)
                && !self.query.text.contains(char::is_numeric)
            {
                let names = count_pattern(&index, &names, &self.segment.visible)?;
                subtract(&mut counts, &names);
                self.add(field, quality.min(Quality::Related), &names, &|_| 0)?;
            }
            if has_positions && quality >= Quality::Form && !counts.is_empty() {
                self.segment.close_terms[number].push((field, info.clone()));
            }
            let count_in = |tokens: &[Token]| tokens.iter().filter(|it| it.text == term).count();
            self.add(field, quality, &counts, &count_in)
        })
    }

    fn add_spellings(&mut self, number: usize, field: Field) -> tantivy::Result<()> {
        let index = self.reader.inverted_index(field)?;
        let spellings = self.query.spellings.iter().enumerate();
        for (at, spelling) in spellings.filter(|(_, it)| it.words.contains(&number)) {
            let counts = match self.buffers.shared.remove(&(at, field)) {
                Some(counts) => counts,
                None => count_pattern(&index, &spelling.pattern, &self.segment.visible)?,
            };
            let count_in = |tokens: &[Token]| {
                let mut cursor = Cursor::default();
                let edges = &spelling.pattern.edges;
                let step = |it: &Token| cursor.step(edges.get(&it.text)?, it.position, 0);
                tokens.iter().filter_map(step).count()
            };
            self.add(field, spelling.quality, &counts, &count_in)?;
            if spelling.words.last() != Some(&number) {
                self.buffers.shared.insert((at, field), counts);
            }
        }
        Ok(())
    }

    /// Finds a character that is a word by itself, such as the first of `猫照片`. Most texts have a
    /// common character, so it counts only in those that have its neighbours.
    fn add_lone_character(&mut self, number: usize, field: Field) -> tantivy::Result<()> {
        let word = &self.query.words[number];
        if word.neighbours.is_empty() {
            return Ok(());
        }
        let index = self.reader.inverted_index(field)?;
        let Some(term) = index.terms().get(&word.term)? else { return Ok(()) };
        let mut counts = count_term(&index, &term, &self.segment.visible)?;
        for neighbour in word.neighbours.iter().map(|at| &self.query.spellings[*at].pattern) {
            let found = count_pattern(&index, neighbour, &self.segment.visible)?;
            counts.retain(|(doc, _)| found.binary_search_by_key(doc, |(doc, _)| *doc).is_ok());
        }
        self.add(field, Quality::Related, &counts, &|_| 0)
    }

    fn add(
        &mut self,
        field: Field,
        quality: Quality,
        counts: &Counts,
        count_in: CountIn<'_>,
    ) -> tantivy::Result<()> {
        let is_body = self.view.bodies.contains(&field);
        let is_name = field == self.view.names.name || field == self.view.names.name_parts;
        let mut by_type = BTreeMap::new();
        for &(doc, count) in counts {
            if is_body {
                let posting = self.buffers.posting(doc);
                let is_close = quality >= Quality::Form;
                let sum = if is_close { &mut posting.close } else { &mut posting.distant };
                *sum = sum.saturating_add(u16::try_from(count).unwrap_or(u16::MAX));
                posting.body = posting.body.max(quality);
            } else if is_name {
                let posting = self.buffers.posting(doc);
                posting.name = posting.name.max(quality);
            } else {
                // Tags share their fields with the media type, so they have whatever it lacks.
                let media_type = self.media_type(doc)?;
                let in_type = match by_type.entry(media_type) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(new) => *new.insert(count_in(&self.tokens(media_type, field)?)),
                };
                if count as usize > in_type {
                    let posting = self.buffers.posting(doc);
                    posting.tags = posting.tags.max(quality);
                } else if quality == Quality::Exact {
                    self.buffers.posting(doc).in_media_type = true;
                }
            }
        }
        Ok(())
    }

    fn media_type(&mut self, doc: DocId) -> tantivy::Result<u64> {
        let types = &mut self.buffers.media_types;
        if types.is_empty() {
            types.resize(self.reader.max_doc() as usize, 0);
            let index = self.reader.inverted_index(self.view.names.content_type)?;
            let mut terms = index.terms().stream()?;
            // A whole type sorts after its main type, and so replaces it.
            while terms.advance() {
                for (doc, _) in count_term(&index, terms.value(), &self.segment.visible)? {
                    types[doc as usize] = terms.term_ord();
                }
            }
        }
        Ok(types[doc as usize])
    }

    /// Returns the tokens that a media type adds to a field.
    fn tokens(&self, media_type: u64, field: Field) -> tantivy::Result<Vec<Token>> {
        let mut text = Vec::new();
        let index = self.reader.inverted_index(self.view.names.content_type)?;
        index.terms().ord_to_term(media_type, &mut text)?;
        let text = String::from_utf8_lossy(&text);
        Ok(match field == self.view.names.words {
            true => Words::default().tokens(&text),
            false if has_compound(&text) => Words::default().part_tokens(&text),
            false => Vec::new(),
        })
    }
}

impl Buffers {
    #[inline]
    fn posting(&mut self, doc: DocId) -> &mut Posting {
        let slot = &mut self.slots[doc as usize];
        if self.postings.get(*slot).is_none_or(|posting| posting.doc != doc) {
            *slot = self.postings.len();
            self.postings.push(Posting { doc, ..Posting::default() });
        }
        &mut self.postings[*slot]
    }
}
