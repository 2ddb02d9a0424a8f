//! The parser for search queries.
//!
//! All terms must match. `word*` matches a prefix, `1*.csv` a file's name, `"two words"` a phrase,
//! and a leading `-` negates a term. The filters `tag:`, `type:`, `size:`, `taken:`, `owner:`,
//! `bucket:` and `cluster:` each test one property. Quotes make these characters literal.
//! Tokenisation is left to the index.

mod best;
mod pattern;

use core::fmt;

use protocol_base::byte_count;
use protocol_base::limits::{SEARCH_CLAUSES_MAX, SEARCH_QUERY_BYTES_MAX};

use crate::media::TakenRange;

pub use best::{BEST_QUERY_BYTES_MAX, BestQuery, Tier};
pub use pattern::NamePattern;

/// A parsed query: a conjunction of clauses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The clauses, in the order typed. An empty list matches everything.
    pub clauses: Vec<Clause>,
    /// The original text.
    pub text: String,
}

/// One condition of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clause {
    /// Whether the condition is negated.
    pub excludes: bool,
    pub wanted: Condition,
}

/// The condition that a clause tests. Its text is never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// A word, possibly misspelt, in the name, tags or content type.
    Word(String),
    /// A word in the name, tags or content type starts with this text.
    Prefix(String),
    /// These exact words occur in the name, tags or content type, in this order.
    Phrase(String),
    /// The whole name of the file matches these wildcards.
    Name(NamePattern),
    /// The object has this tag.
    Tag {
        name: String,
        /// The tag's required value. `None` matches any value.
        value: Option<String>,
    },
    /// The content type. A main type such as `image` matches all of `image/*`, and a subtype such
    /// as `pdf` needs no main type.
    Type(String),
    /// The content length in bytes is within this inclusive range.
    Size { least: u64, most: u64 },
    /// The photo or video was taken within these dates.
    Taken(TakenRange),
    /// This user wrote the object.
    Owner(String),
    /// The object is in this bucket.
    Bucket(String),
    /// The object belongs to the cluster with this name or id.
    Cluster(String),
}

impl Condition {
    /// Returns the dates that a `taken:` filter selects, or `None` for any other condition.
    #[must_use]
    pub fn taken_range(&self) -> Option<TakenRange> {
        if let Self::Taken(range) = self { Some(*range) } else { None }
    }
}

/// A syntax error in a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryError {
    /// The offset of the error, in characters.
    pub at: usize,
    /// What is wrong and what was expected.
    pub detail: String,
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at character {} of the query: {}", self.at + 1, self.detail)
    }
}

impl core::error::Error for QueryError {}

/// The error for a term that consists only of punctuation.
const NO_WORD_ERROR: &str = "a search term must contain a letter or digit";

/// The available filters, for error messages.
const FILTER_NAMES: &str = "tag, type, size, taken, owner, bucket, cluster";

impl Query {
    /// Parses a query. Cost: O(bytes).
    ///
    /// # Errors
    /// [`QueryError`] for the first error.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        if text.len() > SEARCH_QUERY_BYTES_MAX {
            let detail = format!("a query can have at most {SEARCH_QUERY_BYTES_MAX} bytes");
            return Err(QueryError { at: 0, detail });
        }
        let mut reader = QueryParser { rest: text, at: 0 };
        let mut clauses = Vec::new();
        while let Some((at, clause)) = reader.clause()? {
            if clauses.len() == SEARCH_CLAUSES_MAX {
                let detail = format!("a query can have at most {SEARCH_CLAUSES_MAX} conditions");
                return Err(QueryError { at, detail });
            }
            clauses.push(clause);
        }
        Ok(Self { clauses, text: text.to_owned() })
    }

    /// Returns the query as remote clusters may send or receive it. Owner, date and cluster filters
    /// are removed, because that information is private or local. So are wildcards, which cost a
    /// scan of all names. Returns `None` if no remote cluster can respond.
    #[must_use]
    pub fn for_others(&self) -> Option<String> {
        if Self::parse(&self.text).is_err() {
            return best::for_strict_parser(&self.text);
        }
        let mut reader = QueryParser { rest: &self.text, at: 0 };
        let mut shared = String::new();
        loop {
            let before = reader.rest;
            let Ok(Some((_, Clause { excludes, wanted }))) = reader.clause() else { break };
            match wanted {
                Condition::Owner(_) | Condition::Taken(_) | Condition::Name(_) => {
                    if !excludes {
                        return None;
                    }
                }
                Condition::Cluster(_) => {}
                Condition::Word(_)
                | Condition::Prefix(_)
                | Condition::Phrase(_)
                | Condition::Tag { .. }
                | Condition::Type(_)
                | Condition::Size { .. }
                | Condition::Bucket(_) => {
                    shared.push_str(before.strip_suffix(reader.rest).unwrap_or_default())
                }
            }
        }
        Some(shared.trim_start().to_owned())
    }
}

#[derive(Clone)]
struct QueryParser<'a> {
    rest: &'a str,
    /// The offset of `rest`, in characters.
    at: usize,
}

impl<'a> QueryParser<'a> {
    fn error<T>(at: usize, detail: impl Into<String>) -> Result<T, QueryError> {
        Err(QueryError { at, detail: detail.into() })
    }

    /// Consumes and returns `bytes` bytes.
    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.at += taken.chars().count();
        self.rest = rest;
        taken
    }

    /// Returns the next clause and its offset, or `None` at the end.
    fn clause(&mut self) -> Result<Option<(usize, Clause)>, QueryError> {
        let blank = self.rest.len() - self.rest.trim_start().len();
        self.take(blank);
        if self.rest.is_empty() {
            return Ok(None);
        }
        let start = self.at;
        let excludes = self.rest.starts_with('-');
        if excludes {
            self.take(1);
        }
        let wanted = self.wanted()?;
        Ok(Some((start, Clause { excludes, wanted })))
    }

    fn wanted(&mut self) -> Result<Condition, QueryError> {
        let at = self.at;
        if self.rest.starts_with('"') {
            let phrase = self.quoted()?;
            let is_text = has_word(phrase);
            return if is_text {
                Ok(Condition::Phrase(phrase.to_owned()))
            } else {
                Self::error(at, NO_WORD_ERROR)
            };
        }
        // Phones and word processors replace straight quotes as they are typed.
        if let Some(opened) = self.rest.strip_prefix(['“', '”', '„'])
            && let Some((phrase, rest)) = opened.split_once(['“', '”'])
            && has_word(phrase)
        {
            self.take(self.rest.len() - rest.len());
            return Ok(Condition::Phrase(phrase.to_owned()));
        }
        let name_bytes = self.rest.find(|c: char| c == ':' || c == '"' || c.is_whitespace());
        if let Some(bytes) = name_bytes
            && self.rest[bytes..].starts_with(':')
        {
            let field = self.take(bytes);
            self.take(1);
            return self.property(at, field);
        }
        let word = self.bare();
        if let Some(pattern) = NamePattern::parse(word).filter(|_| has_word(word)) {
            return Ok(Condition::Name(pattern));
        }
        match word.strip_suffix('*') {
            _ if word.is_empty() => Self::error(at, "expected a word or a quoted phrase"),
            Some("") => Self::error(at, "expected letters before the *"),
            _ if !has_word(word) => Self::error(at, NO_WORD_ERROR),
            Some(prefix) => Ok(Condition::Prefix(prefix.to_owned())),
            None => Ok(Condition::Word(word.to_owned())),
        }
    }

    /// Consumes the text up to the next whitespace.
    fn bare(&mut self) -> &'a str {
        let bytes = self.rest.find(char::is_whitespace).unwrap_or(self.rest.len());
        self.take(bytes)
    }

    /// Consumes a quoted string and returns its contents.
    fn quoted(&mut self) -> Result<&'a str, QueryError> {
        let at = self.at;
        let Some(bytes) = self.rest[1..].find('"') else {
            return Self::error(at, "this quote is not closed");
        };
        self.take(1);
        let text = self.take(bytes);
        self.take(1);
        if text.trim().is_empty() { Self::error(at, "the quoted text is empty") } else { Ok(text) }
    }

    fn property(&mut self, start: usize, field: &str) -> Result<Condition, QueryError> {
        let at = self.at;
        let value = if self.rest.starts_with('"') { self.quoted()? } else { self.bare() };
        if value.is_empty() && FILTER_NAMES.split(", ").any(|name| name == field) {
            return Self::error(at, format!("expected a value after {field}:"));
        }
        let text = value.to_owned();
        Ok(match field {
            "tag" => match value.split_once('=') {
                Some(("", _)) => return Self::error(at, "expected a tag as NAME or NAME=VALUE"),
                Some((name, value)) => {
                    Condition::Tag { name: name.to_owned(), value: Some(value.to_owned()) }
                }
                None => Condition::Tag { name: text, value: None },
            },
            "type" => Condition::Type(text.to_ascii_lowercase()),
            "size" => match size(value) {
                Some((least, most)) => Condition::Size { least, most },
                None => {
                    let detail = "expected a size such as >10MB, <=1GiB, 4096 or 10kB..20MB";
                    return Self::error(at, detail);
                }
            },
            "taken" => {
                let detail = "expected a date such as 2024, 2024-07, >=2024-07-14 or 2020..2024-06";
                let Some(range) = TakenRange::parse(value) else { return Self::error(at, detail) };
                Condition::Taken(range)
            }
            "owner" => Condition::Owner(text),
            "bucket" => Condition::Bucket(text),
            "cluster" => Condition::Cluster(text),
            _ => {
                let detail = format!(
                    "unknown filter {field:?}; use one of {FILTER_NAMES}, or quote the text to search for it"
                );
                return Self::error(start, detail);
            }
        })
    }
}

/// Returns whether `text` has a letter or digit. Punctuation is not indexed.
fn has_word(text: &str) -> bool {
    text.contains(char::is_alphanumeric)
}

/// Parses a size range. Returns `None` if it is malformed or empty.
fn size(text: &str) -> Option<(u64, u64)> {
    let (least, most) = if let Some((least, most)) = text.split_once("..") {
        (byte_count::parse(least)?, byte_count::parse(most)?)
    } else if let Some(least) = text.strip_prefix(">=") {
        (byte_count::parse(least)?, u64::MAX)
    } else if let Some(below) = text.strip_prefix('>') {
        (byte_count::parse(below)?.checked_add(1)?, u64::MAX)
    } else if let Some(most) = text.strip_prefix("<=") {
        (0, byte_count::parse(most)?)
    } else if let Some(above) = text.strip_prefix('<') {
        (0, byte_count::parse(above)?.checked_sub(1)?)
    } else {
        let exact = byte_count::parse(text)?;
        (exact, exact)
    };
    (least <= most).then_some((least, most))
}

#[cfg(test)]
mod tests;
