//! Selects documents by their paths, and by the strict clauses of a query.

use std::collections::BTreeSet;

use protocol_federation::search::{Clause, Condition};
use tantivy::query::{EnableScoring, Weight};
use tantivy::schema::Field;
use tantivy::{BitSet, DocId, SegmentReader, TantivyError};

use super::postings::{count_term, with_term};
use super::segment::Pass;
use crate::index::contents::{BodyPattern, count_occurrences};
use crate::index::document::Fields;
use crate::index::query::of_condition;
use crate::index::{Document, Words};

/// Returns the live documents that match a query.
pub(super) fn matching(reader: &SegmentReader, query: &dyn Weight) -> tantivy::Result<BitSet> {
    let mut found = BitSet::with_max_value(reader.max_doc());
    query.for_each_no_score(reader, &mut |docs| {
        for doc in docs.iter().filter(|doc| !reader.is_deleted(**doc)) {
            found.insert(*doc);
        }
    })?;
    Ok(found)
}

/// Lists a set in ascending order.
pub(super) fn members(set: &BitSet) -> impl Iterator<Item = DocId> {
    let buckets = 0..set.max_value().div_ceil(u64::BITS);
    buckets.flat_map(|at| set.tinyset(at).into_iter().map(move |bit| at * u64::BITS + bit))
}

/// Returns a function that reads a segment's stored documents, fastest in ascending order.
pub(super) fn stored(
    reader: &SegmentReader,
) -> tantivy::Result<impl Fn(DocId) -> tantivy::Result<Document> + use<>> {
    let store = reader.get_store_reader(1)?;
    Ok(move |doc| {
        let document = Fields::stored_document(&store.get(doc)?);
        document.map_err(|error| TantivyError::InternalError(error.to_string()))
    })
}

/// The visible documents that satisfy the strict clauses.
pub(super) struct Allowed {
    pub(super) with_body: BitSet,
    /// What the index of names allows, which has no bodies.
    pub(super) by_name: BitSet,
}

impl Pass<'_> {
    pub(super) fn allowed(&self) -> tantivy::Result<Allowed> {
        let visible = &self.segment.visible;
        let bodies = &self.view.bodies;
        let mut allowed = Allowed { with_body: visible.clone(), by_name: visible.clone() };
        for clause in &self.query.strict.clauses {
            let is_left_to_caller = matches!(clause.wanted, Condition::Cluster(_))
                || (clause.wanted.taken_range().is_some() && !bodies.is_empty());
            if is_left_to_caller || (self.is_cancelled)() {
                continue;
            }
            let mut named = self.named(clause)?;
            if let Condition::Type(extension) = &clause.wanted {
                self.add_extension(extension, &mut named)?;
            }
            let pattern = BodyPattern::of(&clause.wanted);
            let in_body = self.with_phrase(bodies, pattern, &allowed.with_body)?;
            for doc in members(visible) {
                if named.contains(doc) == clause.excludes {
                    allowed.by_name.remove(doc);
                }
                if (named.contains(doc) || in_body.contains(doc)) == clause.excludes {
                    allowed.with_body.remove(doc);
                }
            }
        }
        Ok(allowed)
    }

    fn named(&self, clause: &Clause) -> tantivy::Result<BitSet> {
        let fields = &self.view.index.0.fields;
        let query = of_condition(clause, fields, self.view.names, self.view.is_catalog);
        matching(self.reader, &*query.weight(EnableScoring::disabled_from_schema(&fields.schema))?)
    }

    /// Adds the files that have an extension, or its usual media type.
    fn add_extension(&self, extension: &str, found: &mut BitSet) -> tantivy::Result<()> {
        let extension = extension.trim_start_matches('.');
        // Many extensions share these two types.
        let is_specific = |it: &&str| !["application/octet-stream", "text/plain"].contains(it);
        if let Some(usual) = mime_guess::from_ext(extension).first_raw().filter(is_specific) {
            let clause = Clause { excludes: false, wanted: Condition::Type(usual.to_lowercase()) };
            for doc in members(&self.named(&clause)?) {
                found.insert(doc);
            }
        }
        let suffix = format!(".{extension}");
        let read = stored(self.reader)?;
        for doc in self.with_name_terms(&Words::default().of(extension))? {
            if !found.contains(doc) && read(doc)?.key.to_ascii_lowercase().ends_with(&suffix) {
                found.insert(doc);
            }
        }
        Ok(())
    }

    /// Returns the documents whose name may be the query. A name such as `🎂.jpg` has no term that
    /// sets it apart, so it takes a scan of the paths.
    pub(super) fn possible_names(&self) -> tantivy::Result<BitSet> {
        let text = &self.query.text;
        let stem = text.rsplit_once('.').map(|(stem, _)| stem).filter(|stem| !stem.is_empty());
        if !text.is_empty() && Words::default().of(stem.unwrap_or(text)).is_empty() {
            let separator = if self.view.is_catalog { '/' } else { '\0' };
            return self.with_path(&self.segment.visible, |path, _| {
                path.split_once(separator).is_some_and(|(_, rest)| rest.contains(text))
            });
        }
        let mut found = BitSet::with_max_value(self.reader.max_doc());
        for doc in self.with_name_terms(&self.query.name_terms)? {
            found.insert(doc);
        }
        Ok(found)
    }

    /// Returns the first of each run of documents `among` that share a folder.
    pub(super) fn first_in_folders(&self, among: &BitSet) -> tantivy::Result<BitSet> {
        self.with_path(among, |path, previous| {
            let [folder, previous] = [path, previous].map(|it| it.rfind('/').map(|at| &it[..at]));
            folder.is_some() && folder != previous
        })
    }

    /// Scans the paths in order. `accepts` also gets the path of the last document found.
    fn with_path(
        &self,
        among: &BitSet,
        accepts: impl Fn(&str, &str) -> bool,
    ) -> tantivy::Result<BitSet> {
        let fields = &self.view.index.0.fields;
        let field = if self.view.is_catalog { fields.cluster } else { fields.id };
        let index = self.reader.inverted_index(field)?;
        let mut found = BitSet::with_max_value(self.reader.max_doc());
        let mut previous = String::new();
        let mut paths = index.terms().stream()?;
        while let Some((path, info)) = paths.next() {
            let path = String::from_utf8_lossy(path);
            if accepts(&path, &previous) {
                for (doc, _) in count_term(&index, info, among)? {
                    found.insert(doc);
                    previous = path.to_string();
                }
            }
        }
        Ok(found)
    }

    /// Returns the visible documents whose path has all of at least one term.
    fn with_name_terms(&self, terms: &[String]) -> tantivy::Result<Vec<DocId>> {
        let index = self.reader.inverted_index(self.view.names.name)?;
        let mut docs: Option<Vec<DocId>> = None;
        for term in BTreeSet::from_iter(terms) {
            docs = Some(with_term(&index, term, docs.as_deref(), &self.segment.visible)?);
        }
        Ok(docs.unwrap_or_default())
    }

    /// Returns those of the documents `among` that have a phrase in one of `fields`.
    pub(super) fn with_phrase(
        &self,
        fields: &[Field],
        phrase: Option<BodyPattern>,
        among: &BitSet,
    ) -> tantivy::Result<BitSet> {
        let mut found = BitSet::with_max_value(self.reader.max_doc());
        let Some(phrase) = phrase.filter(|_| among.len() > 0) else { return Ok(found) };
        let mut counts = vec![0; self.reader.max_doc() as usize];
        for field in fields {
            let index = self.reader.inverted_index(*field)?;
            count_occurrences(&index, &phrase, members(among), &mut counts)?;
        }
        for doc in members(among).filter(|doc| counts[*doc as usize] > 0) {
            found.insert(doc);
        }
        Ok(found)
    }
}
