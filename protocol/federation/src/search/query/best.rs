//! The lenient parser, for which any text is a query.
//!
//! A term that the strict parser accepts keeps its meaning. Any other term is a word, or is dropped
//! if it has only punctuation.

use protocol_base::limits::{SEARCH_CLAUSES_MAX, SEARCH_QUERY_BYTES_MAX};
use serde::{Deserialize, Serialize};

use super::{Clause, Condition, FILTER_NAMES, Query, QueryError, QueryParser, has_word};

/// Longest query that a user can enter. It fits a long paragraph.
pub const BEST_QUERY_BYTES_MAX: usize = 4_096;

/// How well a hit matches. The best tier sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Tier {
    /// The query is the name of the file or folder.
    Name,
    /// Every word occurs as typed.
    Text,
    /// Every word occurs, some in another form or grouping.
    Forms,
    /// Every word occurs, some with a typo.
    Typo,
    /// Only some of the words occur.
    Partial,
    /// Only the media type matches.
    Type,
}

/// A query for the ranked list. A hit may lack some words, but satisfies every other clause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BestQuery {
    /// The whole input, trimmed.
    pub text: String,
    /// The clauses, in the order typed. At most [`SEARCH_CLAUSES_MAX`] are operators.
    pub clauses: Vec<Clause>,
    /// Explains the first term that looks like an operator but is searched as text.
    pub notice: Option<String>,
}

/// A clause and the input that it came from.
struct Term<'a> {
    source: &'a str,
    clause: Clause,
    /// Why the term is not the operator that it resembles.
    error: Option<QueryError>,
}

impl BestQuery {
    /// Parses any text of up to [`BEST_QUERY_BYTES_MAX`] bytes. Cost: one pass, and one more for each
    /// typographic quote that is not closed.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        if text.len() > BEST_QUERY_BYTES_MAX {
            let detail = format!("a query can have at most {BEST_QUERY_BYTES_MAX} bytes");
            return Err(QueryError { at: 0, detail });
        }
        let terms = terms(text);
        let notice = terms.iter().find_map(|Term { source, error, .. }| {
            Some(format!("{source:?} was searched as text: {}", error.as_ref()?.detail))
        });
        let clauses = terms.into_iter().map(|term| term.clause).collect();
        Ok(Self { text: text.trim().to_owned(), clauses, notice })
    }

    /// Parses a query of which every word must match. Unlike [`Query::parse`], it takes unknown
    /// syntax for text. A malformed filter is still an error.
    pub fn parse_plain(text: &str) -> Result<Query, QueryError> {
        let mut query = Self::parse(text)?.to_query();
        if let Some(error) = terms(text).into_iter().find_map(|term| term.error) {
            return Err(error);
        }
        // Each word that allows typos costs a scan of the term dictionary.
        for mut clause in query.clauses.split_off(SEARCH_CLAUSES_MAX.min(query.clauses.len())) {
            if let Some(word) = word_of(&clause) {
                clause.wanted = Condition::Phrase(word.to_owned());
            }
            if !query.clauses.contains(&clause) {
                query.clauses.push(clause);
            }
        }
        Ok(query)
    }

    /// Returns the words, with their punctuation.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.clauses.iter().filter_map(word_of)
    }

    /// Returns the phrases, prefixes, exclusions and filters.
    #[must_use]
    pub fn strict(&self) -> Query {
        let mut query = self.to_query();
        query.clauses.retain(|clause| word_of(clause).is_none());
        query
    }

    /// Returns all clauses as a conjunction.
    #[must_use]
    pub fn to_query(&self) -> Query {
        Query { clauses: self.clauses.clone(), text: self.text.clone() }
    }

    /// Returns the whole input as one phrase, if it has an exclusion or a filter. Those would reject
    /// the name or sentence that they were pasted from.
    #[must_use]
    pub fn literal(&self) -> Option<Self> {
        let phrase = Clause { excludes: false, wanted: Condition::Phrase(self.text.clone()) };
        let has_operators = self.clauses.iter().any(|Clause { excludes, wanted }| {
            use Condition::{Phrase, Prefix, Word};
            *excludes || !matches!(wanted, Word(_) | Prefix(_) | Phrase(_))
        });
        has_operators.then(|| Self { text: self.text.clone(), clauses: vec![phrase], notice: None })
    }

    /// Like [`Query::for_others`], for clusters that have the lenient parser.
    #[must_use]
    pub fn for_others(&self) -> Option<String> {
        let shared = shared_terms(&self.text)?;
        if shared.len() == self.clauses.len() {
            return Some(self.text.clone());
        }
        Some(shared.iter().map(|term| term.source).collect::<Vec<_>>().join(" "))
    }
}

/// Rewrites the shareable part of any text for the strict parser of another cluster. The last words
/// are dropped to meet its limits. Returns `None` if the operators alone exceed them.
pub(super) fn for_strict_parser(text: &str) -> Option<String> {
    let mut parts = Vec::new();
    for Term { source, clause, .. } in shared_terms(text)? {
        let is_valid = Query::parse(source).is_ok_and(|it| it.clauses == [clause.clone()]);
        let part = if !is_valid && let Condition::Word(word) = &clause.wanted {
            let sign = if clause.excludes { "-" } else { "" };
            format!("{sign}\"{}\"", word.replace('"', " "))
        } else {
            source.to_owned()
        };
        parts.push((part, word_of(&clause).is_some()));
    }
    while parts.len() > SEARCH_CLAUSES_MAX
        || parts.iter().map(|(part, _)| part.len() + 1).sum::<usize>() > SEARCH_QUERY_BYTES_MAX
    {
        parts.remove(parts.iter().rposition(|(_, is_word)| *is_word)?);
    }
    let shared = parts.into_iter().map(|(part, _)| part).collect::<Vec<_>>().join(" ");
    (!shared.is_empty() && Query::parse(&shared).is_ok()).then_some(shared)
}

/// Returns the terms that other clusters may see, or `None` if the query must stay in this one.
fn shared_terms(text: &str) -> Option<Vec<Term<'_>>> {
    let mut shared = Vec::new();
    for term in terms(text) {
        let Clause { excludes, wanted } = &term.clause;
        let is_private = matches!(filter_name(term.source), Some("owner" | "taken" | "cluster"))
            || matches!(wanted, Condition::Name(_));
        if !is_private {
            shared.push(term);
        } else if !excludes && !matches!(wanted, Condition::Cluster(_)) {
            // This includes a malformed filter, which was meant to limit who gets the query.
            return None;
        }
    }
    Some(shared)
}

fn terms(text: &str) -> Vec<Term<'_>> {
    let mut reader = QueryParser { rest: text, at: 0 };
    let mut terms = Vec::new();
    let mut operators = 0;
    loop {
        reader.take(reader.rest.len() - reader.rest.trim_start().len());
        let start = reader.clone();
        let Some(mut term) = next_term(&mut reader) else { break };
        if word_of(&term.clause).is_none() {
            operators += 1;
            if operators > SEARCH_CLAUSES_MAX {
                let detail = format!("a query can have at most {SEARCH_CLAUSES_MAX} operators");
                reader = start.clone();
                term = as_word(reader.bare(), Some(QueryError { at: start.at, detail }));
            }
        }
        if has_word(term.source) {
            terms.push(term);
        }
    }
    // Without a clause, punctuation would match everything.
    if terms.is_empty() && !text.trim().is_empty() {
        terms.push(as_word(text.trim(), None));
    }
    terms
}

fn next_term<'a>(reader: &mut QueryParser<'a>) -> Option<Term<'a>> {
    let start = reader.clone();
    let error = match reader.clause().transpose()? {
        Ok((_, clause)) => {
            let source = start.rest.strip_suffix(reader.rest)?;
            return Some(Term { source, clause, error: None });
        }
        Err(error) => error,
    };
    *reader = start;
    let source = reader.bare();
    let mut term = as_word(source, filter_name(source).map(|_| error));
    if term.error.is_none()
        && let Some(word) = source.strip_prefix('-').filter(|word| has_word(word))
    {
        term.clause = Clause { excludes: true, wanted: Condition::Word(word.to_owned()) };
    }
    Some(term)
}

fn as_word(source: &str, error: Option<QueryError>) -> Term<'_> {
    let clause = Clause { excludes: false, wanted: Condition::Word(source.to_owned()) };
    Term { source, clause, error }
}

/// Returns the known filter with which a term starts, whatever its value.
fn filter_name(source: &str) -> Option<&str> {
    let (name, _) = source.strip_prefix('-').unwrap_or(source).split_once(':')?;
    FILTER_NAMES.split(", ").find(|known| *known == name)
}

fn word_of(clause: &Clause) -> Option<&str> {
    let Condition::Word(word) = &clause.wanted else { return None };
    (!clause.excludes).then_some(word)
}
