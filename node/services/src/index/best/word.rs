//! One word of a query, and the single terms that match it.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use frostem::{Algorithm, Stemmer};
use protocol_federation::search::relevance::part_errors_forgiven;
use tantivy::Term;
use tantivy::query::{DfaWrapper, FuzzyTermQuery};
use tantivy::schema::Field;
use tantivy_fst::Automaton;

use super::language::{LATIN_LANGUAGES, language_of, other_spellings};

/// The fewest characters that two forms of a word share. Shorter words have no forms.
const STEM_CHARS_MIN: usize = 3;
/// The longest ending in a language that is only a guess.
const GUESSED_ENDING_BYTES_MAX: usize = 5;
/// The shortest word that is found inside a compound.
const PART_CHARS_MIN: usize = 4;
/// The shortest number that is found inside a longer one.
const INNER_DIGITS_MIN: usize = 7;
/// The inflections of the last part of a compound.
const ENDINGS: [&str; 7] = ["en", "er", "es", "e", "n", "s", ""];

/// How closely a term matches a word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quality {
    #[default]
    Absent,
    /// A misspelling, or a completion of the last word.
    Typo,
    /// A compound, a transliteration, or a form in a language that is only a guess.
    Related,
    Form,
    Exact,
}

/// The forms of a word in one language.
struct Forms {
    stemmer: Stemmer,
    stem: String,
    /// What every form starts with.
    start: String,
    quality: Quality,
}

impl Forms {
    fn new(term: &str, language: Algorithm, quality: Quality) -> Option<Self> {
        let stemmer = Stemmer::new(language);
        let stem = stemmer.stem(term).into_owned();
        // Stemmers rewrite these last letters, as in `study`, `hoping` and `possibility`.
        let stable = stem.strip_suffix(['i', 'e', 'l']).unwrap_or(&stem);
        let shared = stable.chars().zip(term.chars()).take_while(|(a, b)| a == b).count();
        let start: String = term.chars().take(shared.max(STEM_CHARS_MIN)).collect();
        let forms = Self { stemmer, stem, start, quality };
        (term.chars().count() >= STEM_CHARS_MIN && forms.may_include(term)).then_some(forms)
    }

    fn may_include(&self, term: &str) -> bool {
        term.strip_prefix(&self.start).is_some_and(|ending| {
            self.quality == Quality::Form || ending.len() <= GUESSED_ENDING_BYTES_MAX
        })
    }
}

#[derive(Default)]
pub(super) struct Word {
    /// The word as typed.
    pub(super) text: String,
    /// Its terms in a body, joined.
    pub(super) term: String,
    /// How often the query has the word.
    pub(super) repeats: u32,
    /// Whether a strict clause has the word, so that no hit lacks it.
    pub(super) is_required: bool,
    /// Whether a `*` follows the word.
    pub(super) is_prefix: bool,
    /// Whether a `*` precedes the word.
    pub(super) is_suffix: bool,
    /// Whether the user may still be typing the word.
    pub(super) is_unfinished: bool,
    /// Whether highlights include typos. A search records here whether it looked for them.
    pub(super) marks_typos: AtomicBool,
    /// The terms that match exactly. Names and bodies are normalized differently.
    pub(super) exact: BTreeSet<String>,
    /// The strings to look for inside longer terms.
    pub(super) infixes: Vec<String>,
    /// For a character that may be a word by itself, the spellings of the grams on its sides.
    pub(super) neighbours: Vec<usize>,
    /// Sorted by descending quality.
    forms: Vec<Forms>,
    typos: OnceLock<Option<DfaWrapper>>,
}

impl Word {
    pub(super) fn new(text: &str, term: String) -> Self {
        Self { text: text.to_owned(), term, ..Self::default() }
    }

    /// Adds the forms of a word that is one term, and optionally the costlier related terms.
    pub(super) fn expand(&mut self, detected: Option<Algorithm>, has_related: bool) {
        let term = &self.term;
        if has_related && self.is_suffix && term.len() >= STEM_CHARS_MIN {
            self.infixes.push(term.clone());
        }
        if term.contains(char::is_numeric) {
            self.infixes
                .extend((has_related && term.len() >= PART_CHARS_MIN).then(|| term.clone()));
            return;
        }
        let likely = language_of(term, detected);
        self.forms.extend(Forms::new(term, likely, Quality::Form));
        if !has_related {
            return;
        }
        let spellings = other_spellings(&self.text, term);
        let related = |term, language| Forms::new(term, language, Quality::Related);
        self.forms.extend(spellings.iter().filter_map(|it| related(it, Algorithm::German)));
        if term.is_ascii() {
            self.forms.extend(LATIN_LANGUAGES.iter().filter_map(|it| related(term, *it)));
        }
        for spelling in spellings.iter().chain([term]) {
            let mut bases = ENDINGS.iter().filter_map(|ending| spelling.strip_suffix(ending));
            let base = bases.find(|it| it.chars().count() > PART_CHARS_MIN).unwrap_or(spelling);
            self.infixes.extend((base.chars().count() >= PART_CHARS_MIN).then(|| base.to_owned()));
        }
    }

    /// Returns prefixes that cover the word's forms and completions. None starts with another.
    pub(super) fn starts(&self, has_typos: bool) -> Vec<&str> {
        let mut starts: Vec<&str> = self.forms.iter().map(|forms| forms.start.as_str()).collect();
        if self.is_prefix || (has_typos && self.is_unfinished) {
            starts.push(&self.term);
        }
        starts.sort_unstable();
        starts.dedup_by(|start, kept| start.starts_with(*kept));
        starts
    }

    pub(super) fn quality(&self, term: &str, has_typos: bool) -> Quality {
        let is_form = |it: &&Forms| it.may_include(term) && it.stemmer.stem(term) == it.stem;
        let is_completion = term.starts_with(&self.term);
        if self.exact.contains(term)
            || (self.is_prefix && is_completion)
            || (self.is_suffix && term.ends_with(&self.term))
        {
            Quality::Exact
        } else if let Some(forms) = self.forms.iter().find(is_form) {
            forms.quality
        } else if self.infixes.iter().any(|part| is_part_of(part, term)) {
            Quality::Related
        } else if has_typos && ((self.is_unfinished && is_completion) || self.is_typo(term)) {
            Quality::Typo
        } else {
            Quality::Absent
        }
    }

    /// Like [`Self::quality`], for a name or tag. These often join words, so even a short word matches
    /// the start of a term, as in `taxfile`, and a character can be a word by itself.
    pub(super) fn quality_in_name(&self, term: &str, has_typos: bool) -> Quality {
        let rest = term.strip_prefix(&self.term).filter(|_| !self.forms.is_empty());
        let is_first_part = rest.is_some_and(|rest| rest.chars().count() >= PART_CHARS_MIN);
        let is_lone_character = !self.neighbours.is_empty() && term == self.term;
        let least =
            if is_first_part || is_lone_character { Quality::Related } else { Quality::Absent };
        self.quality(term, has_typos).max(least)
    }

    /// Returns the automaton that accepts the word's misspellings, if it may have any.
    pub(super) fn typos(&self) -> Option<&DfaWrapper> {
        let build = || {
            let errors = part_errors_forgiven(&self.term);
            if errors == 0 || self.forms.is_empty() {
                return None;
            }
            // The automaton ignores the field.
            let term = Term::from_field_text(Field::from_field_id(0), &self.term);
            FuzzyTermQuery::new(term, errors, true).automaton().ok()
        };
        self.typos.get_or_init(build).as_ref()
    }

    pub(super) fn is_typo(&self, term: &str) -> bool {
        self.typos().is_some_and(|typos| {
            let next = |state, byte| typos.accept(&state, byte);
            typos.is_match(&term.bytes().fold(typos.start(), next))
        })
    }
}

/// Whether `term` has `part`, and what surrounds it can be other words.
fn is_part_of(part: &str, term: &str) -> bool {
    let split = if term.len() > part.len() { term.rsplit_once(part) } else { None };
    let Some((before, after)) = split else { return false };
    if part.starts_with(char::is_numeric) {
        // Full-width letters and digits are indexed as one term.
        let is_whole = !before.ends_with(char::is_numeric) && !after.starts_with(char::is_numeric);
        return is_whole || part.len() >= INNER_DIGITS_MIN;
    }
    let has_next_part = after.chars().count() >= PART_CHARS_MIN;
    match before.chars().count() {
        0 => has_next_part,
        1..STEM_CHARS_MIN => false,
        _ => has_next_part || ENDINGS.contains(&after),
    }
}
