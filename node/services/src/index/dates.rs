//! The fields that hold the date taken of a local photo or video.
//!
//! A file is *pending* until its contents have been searched for a date. The index lists the pending
//! files, so that backlog survives a restart and takes no memory. It also maps contents to the dates
//! found in them, so a copied or renamed file is not read again. For a file without such a date,
//! it keeps the first date of its upload, because a rename resets the time of the version.

use std::collections::BTreeSet;

use protocol_base::{Fault, OwnerId, WallTime};
use protocol_federation::media::{MediaKind, Taken};
use tantivy::schema::{FAST, Field, IndexRecordOption, SchemaBuilder};
use tantivy::{DocId, DocSet, SegmentReader, TERMINATED, TantivyDocument, Term};

use super::document::{Document, Id, keyword, stable_hash};
use super::handle::{Index, failed, live_ids};
use super::removal::Removal;

/// Name of the field that holds [`MediaDate::taken`].
pub(super) const TAKEN: &str = "taken";
/// Name of the field that is 1 for a pending file, and otherwise 0.
pub(super) const IS_PENDING: &str = "date_is_pending";
/// Name of the field with four values: hashes of the id and of the CID, the [`live_photo_key`], and 1 if
/// the date is in UTC. Older builds wrote and read only the first, or the first three.
pub(super) const HASHES: &str = "id_hash";

/// The largest video that counts as part of a Live Photo, which lasts about three seconds.
const LIVE_CLIP_BYTES_MAX: u64 = 12 << 20;

/// What a file keeps when it is moved or copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DateOrigin {
    pub upload: OwnerId,
    /// The modification time that the client sent.
    pub modified: Option<WallTime>,
}

impl DateOrigin {
    fn prefix(self) -> String {
        format!("{}@{} ", self.upload, self.modified.map_or(0, |time| time.as_unix_millis()))
    }
}

/// The earliest known version with some [`DateOrigin`], and its date.
type FirstDate = (u64, FallbackDate);

/// The date of a file that has none inside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FallbackDate {
    pub taken: Taken,
    /// Whether it is a file time, which a timeline shows in its viewer's zone. A date in a name is local.
    pub is_utc: bool,
}

impl FallbackDate {
    #[must_use]
    pub fn of_time(time: WallTime) -> Self {
        Self { taken: Taken::from_utc(time), is_utc: true }
    }
}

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
    /// The date that applies unless one is found in the file.
    pub fallback: FallbackDate,
    /// What to record for [`Index::first_date`].
    pub first: Option<(DateOrigin, FirstDate)>,
}

impl MediaDate {
    /// Returns the initial date of a stored document, if it is a local photo or video.
    pub(super) fn pending(document: &Document) -> Option<Self> {
        MediaKind::of(&document.key, &document.content_type, document.size)?;
        let fallback = FallbackDate::of_time(WallTime::from_unix_millis(document.modified_ms));
        let date = Self { embedded: EmbeddedDate::Pending, fallback, first: None };
        document.listed.is_none().then_some(date)
    }

    fn taken(self) -> Taken {
        match self.embedded {
            EmbeddedDate::Found(taken) => taken,
            EmbeddedDate::Pending | EmbeddedDate::Absent => self.fallback.taken,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DateFields {
    pub(super) taken: Field,
    is_pending: Field,
    hashes: Field,
    /// The id, for pending files only.
    pending_id: Field,
    /// For all other files: the CID, a space, and the embedded date if there is one.
    /// A file without an embedded date also has a term of its origin and first date.
    read_content: Field,
}

impl DateFields {
    pub(super) fn added_to(schema: &mut SchemaBuilder) -> Self {
        Self {
            taken: schema.add_u64_field(TAKEN, FAST),
            is_pending: schema.add_u64_field(IS_PENDING, FAST),
            hashes: schema.add_u64_field(HASHES, FAST),
            pending_id: schema.add_text_field("date_pending_id", keyword()),
            read_content: schema.add_text_field("date_read_content", keyword()),
        }
    }

    pub(super) fn add(&self, doc: &mut TantivyDocument, document: &Document, date: MediaDate) {
        let id = document.id();
        let cid = &document.cid;
        doc.add_u64(self.taken, date.taken().0);
        doc.add_u64(self.is_pending, u64::from(date.embedded == EmbeddedDate::Pending));
        doc.add_u64(self.hashes, id.stable_hash());
        doc.add_u64(self.hashes, stable_hash(cid));
        doc.add_u64(self.hashes, live_photo_key(&id, document.size, date.embedded).unwrap_or(0));
        let is_found = matches!(date.embedded, EmbeddedDate::Found(_));
        doc.add_u64(self.hashes, u64::from(date.fallback.is_utc && !is_found));
        if let Some((origin, (version, FallbackDate { taken: Taken(digits), is_utc }))) = date.first
        {
            let zone = if is_utc { "Z" } else { "" };
            // The padding sorts the terms of an origin by version.
            doc.add_text(
                self.read_content,
                format!("{}{version:020} {digits}{zone}", origin.prefix()),
            );
        }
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

/// Returns an even number for a file that can be the still of a Live Photo, and the next number for
/// a clip of the same name.
fn live_photo_key(id: &Id, size: u64, embedded: EmbeddedDate) -> Option<u64> {
    let (stem, extension) = id.as_str().rsplit_once('.')?;
    let still = stable_hash(stem) << 1;
    match (extension.to_ascii_lowercase().as_str(), embedded) {
        ("heic" | "heif" | "jpg" | "jpeg", _) => Some(still),
        // An undated MP4 file beside a picture is usually a download with its poster.
        ("mov", _) | ("mp4", EmbeddedDate::Found(_)) => {
            (size <= LIVE_CLIP_BYTES_MAX).then_some(still + 1)
        }
        _ => None,
    }
}

/// Returns a test for the photos and videos that an older build indexed.
pub(super) fn outdated_in(segment: &SegmentReader) -> tantivy::Result<impl Fn(DocId) -> bool> {
    let hashes = segment.fast_fields().column_opt::<u64>(HASHES)?;
    Ok(move |doc| hashes.as_ref().is_some_and(|it| matches!(it.values_for_doc(doc).count(), 1 | 3)))
}

impl Index {
    /// Returns whether any photo or video must be indexed again because an older build wrote it.
    pub fn has_outdated_media(&self) -> Result<bool, Fault> {
        let found = self.find_in_segments(|segment| {
            Ok(segment.doc_ids_alive().any(outdated_in(segment)?).then_some(()))
        });
        Ok(found?.is_some())
    }

    /// Returns the first date that the last commit knows for an origin. Only versions before `version`
    /// count, so that a copy does not affect its original.
    pub fn first_date(&self, origin: DateOrigin, version: u64) -> Result<Option<FirstDate>, Fault> {
        let first = self.recorded(&origin.prefix())?.and_then(|text| {
            let (first, digits) = text.split_once(' ')?;
            let taken = Taken(digits.trim_end_matches('Z').parse().ok()?);
            Some((
                first.parse::<u64>().ok()?,
                FallbackDate { taken, is_utc: digits.ends_with('Z') },
            ))
        });
        Ok(first.filter(|(first, _)| *first < version))
    }

    /// Adds or replaces a photo or video, like [`Self::change`].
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
    pub fn embedded_date(&self, cid: &str) -> Result<EmbeddedDate, Fault> {
        Ok(match self.recorded(&format!("{cid} "))?.map(|digits| digits.parse()) {
            Some(Ok(digits)) => EmbeddedDate::Found(Taken(digits)),
            Some(Err(_)) => EmbeddedDate::Absent,
            None => EmbeddedDate::Pending,
        })
    }

    /// Returns the rest of the lowest term of `read_content` that starts with `prefix`.
    fn recorded(&self, prefix: &str) -> Result<Option<String>, Fault> {
        let lowest_in = |segment: &SegmentReader| -> tantivy::Result<Option<String>> {
            let index = segment.inverted_index(self.0.fields.dates.read_content)?;
            let mut terms = index.terms().range().ge(prefix).into_stream()?;
            let rest = terms.next().and_then(|(term, _)| term.strip_prefix(prefix.as_bytes()));
            Ok(rest.map(|rest| String::from_utf8_lossy(rest).into_owned()))
        };
        let mut found = BTreeSet::new();
        for segment in self.searcher().segment_readers() {
            found.extend(self.checked(|| lowest_in(segment).map_err(|error| failed(&error)))?);
        }
        Ok(found.pop_first())
    }

    /// Returns the date under which an object is indexed, if it is a photo or video.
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
