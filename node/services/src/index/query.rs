//! Translates a query parsed by [`protocol_federation::search`] into a tantivy query.
//!
//! Exact matches score higher than matches with typos, and names score higher than tags.

use std::ops::Bound;

use protocol_base::ClusterId;
use protocol_federation::media::{Taken, TakenRange};
use protocol_federation::search::relevance::{
    ALIKE_SCORE, NAME_BOOST, PART_ALIKE_SCORE, PART_SCORE, PREFIX_SCORE, errors_forgiven,
    part_errors_forgiven,
};
use protocol_federation::search::{Clause, Condition, Query};
use tantivy::Term;
use tantivy::query::{
    AllQuery, BooleanQuery, BoostQuery, ConstScoreQuery, DisjunctionMaxQuery, EmptyQuery,
    FuzzyTermQuery, Occur, PhraseQuery, Query as TantivyQuery, RangeQuery, TermQuery,
};
use tantivy::schema::{Field, IndexRecordOption};

use super::document::{Fields, SearchFields, tag_term};
use super::fuzzy::BoundedFuzzyQuery;
use super::phrase::PhrasePrefixQuery;
use super::visible::Visible;
use super::wildcards::WildcardQuery;
use super::words::{Words, has_compound};

pub(super) type BoxedQuery = Box<dyn TantivyQuery>;

/// Limit on the fuzzy or prefix matches of one word in other clusters' names, at about 200 ns each.
/// It is an estimate, chosen to exceed what real catalogs need.
pub(super) const EXPANSIONS_MAX: u32 = 50_000;

/// Returns a query that matches only public local objects.
pub(super) fn of_public(query: &Query, fields: &Fields) -> BoxedQuery {
    let compiled = compile(query, fields, &fields.published, None);
    let term = TermQuery::new(Term::from_field_bool(fields.public, true), IndexRecordOption::Basic);
    let is_public: BoxedQuery = Box::new(ConstScoreQuery::new(Box::new(term), 0.0));
    Box::new(BooleanQuery::new(vec![(Occur::Must, compiled), (Occur::Must, is_public)]))
}

/// Returns a query over all documents, without expansion limits.
pub(super) fn of(query: &Query, fields: &Fields) -> BoxedQuery {
    compile(query, fields, &fields.all, None)
}

/// Returns a query that matches only `visible` objects.
pub(super) fn within(query: &Query, visible: &Visible, fields: &Fields) -> BoxedQuery {
    let visible: BoxedQuery = Box::new(ConstScoreQuery::new(visible.query(fields), 0.0));
    Box::new(BooleanQuery::new(vec![(Occur::Must, of(query, fields)), (Occur::Must, visible)]))
}

/// Returns a query for other clusters' entries, restricted to `among` if it is given.
pub(super) fn of_others(query: &Query, among: Option<&[ClusterId]>, fields: &Fields) -> BoxedQuery {
    let compiled = compile(query, fields, &fields.all, Some(EXPANSIONS_MAX));
    let Some(among) = among else { return compiled };
    let of = among.iter().map(|cluster| exact(fields.cluster, &cluster.to_string()));
    Box::new(BooleanQuery::new(vec![(Occur::Must, compiled), (Occur::Must, any(of))]))
}

/// Returns a query for the documents that meet a clause's condition, even if it is negated.
pub(super) fn of_condition(
    clause: &Clause,
    fields: &Fields,
    searched: &SearchFields,
    is_catalog: bool,
) -> BoxedQuery {
    let words = Words::default();
    let mut compiler = Compiler {
        schema: fields,
        fields: searched,
        words,
        expansions_max: is_catalog.then_some(EXPANSIONS_MAX),
    };
    compiler.wanted(&clause.wanted, clause.excludes)
}

fn compile(
    query: &Query,
    fields: &Fields,
    searched: &SearchFields,
    expansions_max: Option<u32>,
) -> BoxedQuery {
    let words = Words::default();
    let mut compiler = Compiler { schema: fields, fields: searched, words, expansions_max };
    let mut clauses: Vec<(Occur, BoxedQuery)> = Vec::new();
    for Clause { excludes, wanted } in &query.clauses {
        // The caller has already applied cluster filters.
        if matches!(wanted, Condition::Cluster(_)) {
            continue;
        }
        let occur = if *excludes { Occur::MustNot } else { Occur::Must };
        clauses.push((occur, compiler.wanted(wanted, *excludes)));
    }
    // A query with only exclusions starts from all documents.
    if clauses.iter().all(|(occur, _)| *occur == Occur::MustNot) {
        clauses.push((Occur::Must, Box::new(AllQuery)));
    }
    Box::new(BooleanQuery::new(clauses))
}

struct Compiler<'a> {
    schema: &'a Fields,
    fields: &'a SearchFields,
    words: Words,
    /// Limit on fuzzy and prefix expansion, if any.
    expansions_max: Option<u32>,
}

impl Compiler<'_> {
    /// Matches a clause against whole words and word parts. The better score counts.
    fn wanted(&mut self, wanted: &Condition, is_exact: bool) -> BoxedQuery {
        let whole = self.whole(wanted, is_exact);
        let (Condition::Word(text) | Condition::Phrase(text) | Condition::Prefix(text)) = wanted
        else {
            return whole;
        };
        let parts = self.words.parts(text);
        let Some((last, leading)) = parts.split_last() else { return whole };
        let mut fields = vec![(self.fields.name_parts, NAME_BOOST), (self.fields.word_parts, 1.0)];
        // `invoice2031` also finds `invoice-2031`, which has no compound and is in no parts field.
        if has_compound(text) {
            fields.extend([(self.fields.name, NAME_BOOST), (self.fields.words, 1.0)]);
        }
        let allows_typos = matches!(wanted, Condition::Word(_)) && leading.is_empty() && !is_exact;
        let errors = if allows_typos { part_errors_forgiven(last) } else { 0 };
        let mut alternatives = vec![whole];
        for (field, boost) in fields {
            let term = Term::from_field_text(field, last);
            if errors > 0 {
                let fuzzy = self.fuzzy(field, FuzzyTermQuery::new(term.clone(), errors, true));
                alternatives.push(Box::new(ConstScoreQuery::new(fuzzy, PART_ALIKE_SCORE * boost)));
            }
            let query: BoxedQuery = match (matches!(wanted, Condition::Prefix(_)), leading) {
                (false, []) => Box::new(TermQuery::new(term, IndexRecordOption::Basic)),
                (false, _) => Box::new(PhraseQuery::new(terms(field, &parts))),
                (true, []) => self.fuzzy(field, FuzzyTermQuery::new_prefix(term, 0, true)),
                (true, _) => {
                    let words = terms(field, leading);
                    let prefix = last.clone();
                    Box::new(PhrasePrefixQuery {
                        field,
                        words,
                        prefix,
                        expansions_max: self.expansions_max,
                    })
                }
            };
            alternatives.push(Box::new(ConstScoreQuery::new(query, PART_SCORE * boost)));
        }
        Box::new(DisjunctionMaxQuery::new(alternatives))
    }

    fn whole(&mut self, wanted: &Condition, is_exact: bool) -> BoxedQuery {
        let fields = self.fields;
        match wanted {
            Condition::Word(text) => match &self.words.of(text)[..] {
                [word] => any([
                    self.word(fields.name, word, is_exact, NAME_BOOST),
                    self.word(fields.words, word, is_exact, 1.0),
                ]),
                words => self.phrase(words),
            },
            Condition::Phrase(text) => {
                let words = self.words.of(text);
                self.phrase(&words)
            }
            Condition::Prefix(text) => {
                let words = self.words.of(text);
                let fields = [(fields.name, NAME_BOOST), (fields.words, 1.0)];
                match words.split_last() {
                    None => Box::new(EmptyQuery),
                    Some((word, [])) => {
                        any(fields.map(|(field, boost)| self.prefix(field, word, boost)))
                    }
                    Some((last, words)) => any(fields.map(|(field, boost)| -> BoxedQuery {
                        let words = terms(field, words);
                        let prefix = last.clone();
                        let phrase = PhrasePrefixQuery {
                            field,
                            words,
                            prefix,
                            expansions_max: self.expansions_max,
                        };
                        Box::new(ConstScoreQuery::new(Box::new(phrase), PREFIX_SCORE * boost))
                    })),
                }
            }
            // The time that a scan takes would reveal private names to a non-member.
            Condition::Name(_) if fields.name == self.schema.published.name => Box::new(EmptyQuery),
            Condition::Name(pattern) => {
                let Fields { id, cluster, .. } = *self.schema;
                Box::new(WildcardQuery { pattern: pattern.clone(), id, cluster })
            }
            Condition::Tag { name, value } => exact(fields.tag, &tag_term(name, value.as_deref())),
            Condition::Taken(range) => taken_within(self.schema.dates.taken, *range),
            Condition::Type(text) if text.contains('/') => exact(fields.content_type, text),
            // A single word is a main type or a subtype.
            Condition::Type(text) => {
                any(["", "application/", "audio/", "image/", "text/", "video/"]
                    .map(|main| exact(fields.content_type, &format!("{main}{text}"))))
            }
            Condition::Owner(text) => exact(self.schema.owner, text),
            Condition::Bucket(text) => exact(fields.bucket, text),
            Condition::Size { least, most } => {
                let bound = |bytes: u64| Bound::Included(Term::from_field_u64(fields.size, bytes));
                let range = RangeQuery::new(bound(*least), bound(*most));
                Box::new(ConstScoreQuery::new(Box::new(range), 0.0))
            }
            Condition::Cluster(_) => Box::new(AllQuery),
        }
    }

    fn word(&self, field: Field, word: &str, is_exact: bool, boost: f32) -> BoxedQuery {
        let term = Term::from_field_text(field, word);
        let exact_match: BoxedQuery =
            Box::new(TermQuery::new(term.clone(), IndexRecordOption::WithFreqs));
        let errors = if is_exact { 0 } else { errors_forgiven(word) };
        let mut compiled = vec![exact_match];
        if errors > 0 {
            let fuzzy = self.fuzzy(field, FuzzyTermQuery::new(term, errors, true));
            compiled.push(Box::new(ConstScoreQuery::new(fuzzy, ALIKE_SCORE)));
        }
        Box::new(BoostQuery::new(any(compiled), boost))
    }

    fn prefix(&self, field: Field, word: &str, boost: f32) -> BoxedQuery {
        let prefix = FuzzyTermQuery::new_prefix(Term::from_field_text(field, word), 0, true);
        Box::new(ConstScoreQuery::new(self.fuzzy(field, prefix), PREFIX_SCORE * boost))
    }

    fn fuzzy(&self, field: Field, word: FuzzyTermQuery) -> BoxedQuery {
        match self.expansions_max {
            Some(most) => Box::new(BoundedFuzzyQuery::new(field, word, most)),
            None => Box::new(word),
        }
    }

    fn phrase(&self, words: &[String]) -> BoxedQuery {
        let fields = [(self.fields.name, NAME_BOOST), (self.fields.words, 1.0)];
        match words {
            [] => Box::new(EmptyQuery),
            [word] => any(fields.map(|(field, boost)| self.word(field, word, true, boost))),
            words => any(fields.map(|(field, boost)| -> BoxedQuery {
                let phrase = PhraseQuery::new(terms(field, words));
                Box::new(BoostQuery::new(Box::new(phrase), boost))
            })),
        }
    }
}

fn terms(field: Field, words: &[String]) -> Vec<Term> {
    words.iter().map(|word| Term::from_field_text(field, word)).collect()
}

/// Returns a filter on an exact term, which does not affect the score.
pub(super) fn exact(field: Field, text: &str) -> BoxedQuery {
    let term = TermQuery::new(Term::from_field_text(field, text), IndexRecordOption::Basic);
    Box::new(ConstScoreQuery::new(Box::new(term), 0.0))
}

/// Returns a filter on the date taken, which only local photos and videos have.
pub(super) fn taken_within(field: Field, range: TakenRange) -> BoxedQuery {
    let bound = |taken: Taken| Bound::Included(Term::from_field_u64(field, taken.0));
    let range = RangeQuery::new(bound(range.first), bound(range.last));
    Box::new(ConstScoreQuery::new(Box::new(range), 0.0))
}

pub(super) fn any(compiled: impl IntoIterator<Item = BoxedQuery>) -> BoxedQuery {
    Box::new(BooleanQuery::union(compiled.into_iter().collect()))
}
