//! The documents of the content index, and the fields that it adds to those of names.

use protocol_base::Fault;
use protocol_federation::text::Tools;
use tantivy::columnar::Column;
use tantivy::schema::{
    FAST, Field, INDEXED, IndexRecordOption, STRING, SchemaBuilder, TextFieldIndexing, TextOptions,
};
use tantivy::{DocId, SegmentReader, TantivyDocument, TantivyError};

use super::tokenizer::BODY_TOKENIZER;
use crate::index::document::{Document, Fields};

/// Name of the field that holds a [`Stamp`] without its version. From the lowest byte: the
/// progress, whether the object is public, the lacked tools, and whether the text is truncated.
const STATE: &str = "state";
/// Name of the field that orders hits of equal score and age.
pub(in crate::index) const TIE_BREAK: &str = "tie_break";

/// How far the indexing of an object's text has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The text has not arrived, or is being extracted again with more tools.
    Pending = 0,
    Indexed = 1,
    /// The object has no text that can be read.
    Skipped = 2,
}

/// What the indexer compares with an object to see whether its document is out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    pub version: u64,
    pub public: bool,
    pub progress: Progress,
    /// The tools that could give a better text.
    pub lacked: Tools,
    /// Whether the object has more text than is indexed.
    pub is_truncated: bool,
}

/// An object and its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentDocument {
    pub document: Document,
    pub progress: Progress,
    /// The tools that could give a better text.
    pub lacked: Tools,
    /// Whether the object has more text than is indexed.
    pub is_truncated: bool,
    /// Searchable whatever the progress. The index does not store it.
    pub body: Option<String>,
}

impl ContentDocument {
    pub(super) fn has_published_body(&self) -> bool {
        self.document.public && self.body.is_some()
    }
}

/// An index whose schema has different fields is emptied when it is opened.
#[derive(Clone, Copy, Debug)]
pub(super) struct ContentFields {
    /// A non-member's search never reads this field, so its timing cannot reveal private words.
    pub(super) private_body: Field,
    pub(super) published_body: Field,
    pub(super) has_published_body: Field,
    /// The id, for pending documents only.
    pub(super) pending: Field,
    pub(super) is_pending: Field,
    state: Field,
    tie_break: Field,
}

impl ContentFields {
    pub(super) fn added_to(schema: &mut SchemaBuilder) -> Self {
        let indexing = TextFieldIndexing::default()
            .set_tokenizer(BODY_TOKENIZER)
            .set_index_option(IndexRecordOption::WithFreqsAndPositions);
        let body = TextOptions::default().set_indexing_options(indexing);
        Self {
            private_body: schema.add_text_field("private_body", body.clone()),
            published_body: schema.add_text_field("published_body", body),
            has_published_body: schema.add_bool_field("has_published_body", INDEXED),
            pending: schema.add_text_field("pending", STRING),
            is_pending: schema.add_bool_field("is_pending", INDEXED),
            state: schema.add_u64_field(STATE, FAST),
            tie_break: schema.add_u64_field(TIE_BREAK, FAST),
        }
    }

    /// Converts a document to its indexed form.
    pub(super) fn document(
        &self,
        names: &Fields,
        content: &ContentDocument,
    ) -> Result<TantivyDocument, Fault> {
        let ContentDocument { document, progress, lacked, is_truncated, body } = content;
        let id = document.id();
        let mut doc = names.document(document)?;
        let [public, truncated] = [document.public, *is_truncated].map(u8::from);
        let state = [*progress as u8, public, lacked.bits(), truncated, 0, 0, 0, 0];
        doc.add_u64(self.state, u64::from_le_bytes(state));
        doc.add_u64(self.tie_break, id.stable_hash());
        doc.add_bool(self.has_published_body, content.has_published_body());
        if *progress == Progress::Pending {
            doc.add_text(self.pending, id.as_str());
            doc.add_bool(self.is_pending, true);
        }
        if let Some(body) = body {
            let field = if document.public { self.published_body } else { self.private_body };
            doc.add_text(field, body);
        }
        doc.shrink_to_fit();
        Ok(doc)
    }
}

/// The [`STATE`] of a segment's documents.
pub(super) struct StateColumn(Column<u64>);

impl StateColumn {
    pub(super) fn open(segment: &SegmentReader) -> tantivy::Result<Self> {
        segment.fast_fields().u64(STATE).map(Self)
    }

    pub(super) fn progress(&self, doc: DocId) -> tantivy::Result<Progress> {
        match self.0.first(doc).map(u64::to_le_bytes) {
            Some([0, ..]) => Ok(Progress::Pending),
            Some([1, ..]) => Ok(Progress::Indexed),
            Some([2, ..]) => Ok(Progress::Skipped),
            _ => Err(TantivyError::InternalError(format!("document {doc} has an invalid state"))),
        }
    }

    pub(super) fn stamp(&self, doc: DocId, version: u64) -> tantivy::Result<Stamp> {
        let progress = self.progress(doc)?;
        let [_, public, lacked, truncated, ..] = self.0.first(doc).unwrap_or(0).to_le_bytes();
        let (lacked, is_truncated) = (Tools::from_bits(lacked), truncated != 0);
        Ok(Stamp { version, public: public != 0, progress, lacked, is_truncated })
    }
}
