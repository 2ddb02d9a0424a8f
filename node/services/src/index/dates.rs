//! The fields that hold the date taken of a local photo or video.
//!
//! A file is *pending* until its contents have been searched for a date. The index lists the pending
//! files, so that backlog survives a restart and takes no memory. It also maps contents to the dates
//! found in them, so a copied or renamed file is not read again.

use std::collections::BTreeSet;

use protocol_base::{Fault, WallTime};
use protocol_federation::media::{MediaKind, Taken};
use tantivy::schema::{FAST, Field, IndexRecordOption, SchemaBuilder};
use tantivy::{DocSet, SegmentReader, TERMINATED, TantivyDocument, Term};

use super::document::{Document, Id, keyword};
use super::handle::{Index, failed, live_ids};
use super::removal::Removal;

/// Name of the field that holds [`MediaDate::taken`].
pub(super) const TAKEN: &str = "taken";
/// Name of the field that is 1 for a pending file, and otherwise 0.
pub(super) const IS_PENDING: &str = "date_is_pending";
/// Name of the field that orders files of equal date and version.
pub(super) const ID_HASH: &str = "id_hash";

/// What is known about the date inside a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmbeddedDate {
    Pending,
    Absent,
    Found(Taken),
}

/// The dates of a photo or video.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MediaDate {
    pub embedded: EmbeddedDate,
    /// The modification or upload time, which applies unless a date is found in the file.
    pub fallback: WallTime,
}

impl MediaDate {
    /// Returns the initial date of a stored document, if it is a local photo or video.
    pub(super) fn pending(document: &Document) -> Option<Self> {
        MediaKind::of(&document.key, &document.content_type, document.size)?;
        let fallback = WallTime::from_unix_millis(document.modified_ms);
        document.listed.is_none().then_some(Self { embedded: EmbeddedDate::Pending, fallback })
    }

    fn taken(self) -> Taken {
        match self.embedded {
            EmbeddedDate::Found(taken) => taken,
            EmbeddedDate::Pending | EmbeddedDate::Absent => Taken::from_utc(self.fallback),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DateFields {
    pub(super) taken: Field,
    is_pending: Field,
    id_hash: Field,
    /// The id, for pending files only.
    pending_id: Field,
    /// For all other files: the CID, a space, and the embedded date if there is one.
    read_content: Field,
}

impl DateFields {
    pub(super) fn added_to(schema: &mut SchemaBuilder) -> Self {
        Self {
            taken: schema.add_u64_field(TAKEN, FAST),
            is_pending: schema.add_u64_field(IS_PENDING, FAST),
            id_hash: schema.add_u64_field(ID_HASH, FAST),
            pending_id: schema.add_text_field("date_pending_id", keyword()),
            read_content: schema.add_text_field("date_read_content", keyword()),
        }
    }

    pub(super) fn add(&self, doc: &mut TantivyDocument, document: &Document, date: MediaDate) {
        let id = document.id();
        let cid = &document.cid;
        doc.add_u64(self.taken, date.taken().0);
        doc.add_u64(self.is_pending, u64::from(date.embedded == EmbeddedDate::Pending));
        doc.add_u64(self.id_hash, id.stable_hash());
        match date.embedded {
            EmbeddedDate::Pending => doc.add_text(self.pending_id, id.as_str()),
            EmbeddedDate::Absent => doc.add_text(self.read_content, format!("{cid} ")),
            EmbeddedDate::Found(Taken(digits)) => {
                doc.add_text(self.read_content, format!("{cid} {digits}"));
            }
        }
        doc.shrink_to_fit();
    }
}

impl Index {
    /// Adds or replaces a photo or video, like [`Self::change`].
    #[doc(hidden)]
    pub fn put_media(&self, document: &Document, date: MediaDate) -> Result<(), Fault> {
        let fields = &self.0.fields;
        self.write(|writer| {
            let mut doc = fields.document(document)?;
            fields.dates.add(&mut doc, document, date);
            let id = Term::from_field_text(fields.id, document.id().as_str());
            writer.delete_query(Box::new(Removal(id))).map_err(|error| failed(&error))?;
            writer.add_document(doc).map(drop).map_err(|error| failed(&error))
        })
    }

    /// Returns what the last commit knows about the date inside the content with this CID.
    #[doc(hidden)]
    pub fn embedded_date(&self, cid: &str) -> Result<EmbeddedDate, Fault> {
        let prefix = format!("{cid} ");
        let found = self.find_in_segments(|segment| {
            let index = segment.inverted_index(self.0.fields.dates.read_content)?;
            let mut terms = index.terms().range().ge(prefix.as_str()).into_stream()?;
            let digits = terms.next().and_then(|(term, _)| term.strip_prefix(prefix.as_bytes()));
            Ok(digits.map(|digits| match String::from_utf8_lossy(digits).parse::<u64>() {
                Ok(digits) => EmbeddedDate::Found(Taken(digits)),
                Err(_) => EmbeddedDate::Absent,
            }))
        })?;
        Ok(found.unwrap_or(EmbeddedDate::Pending))
    }

    /// Returns the date under which an object is indexed, if it is a photo or video.
    #[doc(hidden)]
    pub fn date_taken(&self, id: &Id) -> Result<Option<Taken>, Fault> {
        let term = Term::from_field_text(self.0.fields.id, id.as_str());
        self.find_in_segments(|segment| {
            let index = segment.inverted_index(self.0.fields.id)?;
            let Some(mut docs) = index.read_postings(&term, IndexRecordOption::Basic)? else {
                return Ok(None);
            };
            while docs.doc() != TERMINATED {
                if !segment.is_deleted(docs.doc()) {
                    let dates = segment.fast_fields().column_opt::<u64>(TAKEN)?;
                    return Ok(dates.and_then(|dates| dates.first(docs.doc())).map(Taken));
                }
                docs.advance();
            }
            Ok(None)
        })
    }

    /// Returns the first `limit` pending files after `after`, in order.
    #[doc(hidden)]
    pub fn pending_dates(&self, after: Option<&Id>, limit: usize) -> Result<Vec<Id>, Fault> {
        let field = self.0.fields.dates.pending_id;
        let mut found = BTreeSet::new();
        for segment in self.searcher().segment_readers() {
            let read =
                || live_ids(segment, field, after, None, limit).map_err(|error| failed(&error));
            found.extend(self.checked(read)?.into_iter().map(|(_, id)| id));
        }
        Ok(found.into_iter().take(limit).collect())
    }

    fn find_in_segments<T>(
        &self,
        find: impl Fn(&SegmentReader) -> tantivy::Result<Option<T>>,
    ) -> Result<Option<T>, Fault> {
        let searcher = self.searcher();
        self.checked(|| {
            let found = searcher.segment_readers().iter().find_map(|it| find(it).transpose());
            found.transpose().map_err(|error| failed(&error))
        })
    }
}
