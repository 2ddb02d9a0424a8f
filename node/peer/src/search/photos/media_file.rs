//! Decides whether an object has a date taken, and which date applies if its content has none.

use node_parsers::media::date_in_name;
use node_services::index::{DateOrigin, Document, EmbeddedDate, FallbackDate, Index, MediaDate};
use protocol_api::dav::Properties;
use protocol_base::{Cid, Fault, WallTime};
use protocol_federation::media::{MediaKind, Taken};
use protocol_metadata::metadata::{ObjectName, ObjectVersion, Source, SourceError, s3};

/// A photo or video that this peer can read.
#[derive(Clone, Copy, Debug)]
pub(in crate::search) struct MediaFile {
    pub(in crate::search) root: Cid,
    pub(in crate::search) size: u64,
    origin: DateOrigin,
}

impl MediaFile {
    /// Returns `None` for other kinds of file, and for content encrypted with a customer's key.
    pub(in crate::search) fn of(
        state: &dyn Source,
        name: &ObjectName,
        version: &ObjectVersion,
    ) -> Result<Option<Self>, SourceError> {
        let Some(content) = &version.content else { return Ok(None) };
        if MediaKind::of(name.key.as_str(), content.content_type.as_str(), content.size).is_none() {
            return Ok(None);
        }
        let attributes = s3::query::attributes(state, &name.bucket, &name.key, version.version)?;
        if attributes.sealed_key().is_some() {
            return Ok(None);
        }
        let modified = Properties::from(attributes.metadata).modified();
        let origin = DateOrigin { upload: content.upload, modified };
        Ok(Some(Self { root: content.root, size: content.size, origin }))
    }

    /// Returns the dates to index. The fallback is the date in the name, or else the date that the
    /// file had before it was renamed, or else its file time.
    pub(in crate::search) fn date(
        &self,
        index: &Index,
        document: &Document,
        embedded: EmbeddedDate,
    ) -> Result<MediaDate, Fault> {
        if let EmbeddedDate::Found(taken) = embedded {
            let fallback = FallbackDate { taken, is_utc: false };
            return Ok(MediaDate { embedded, fallback, first: None });
        }
        let written = WallTime::from_unix_millis(document.modified_ms);
        let first = index.first_date(self.origin, document.version)?;
        let file_time = FallbackDate::of_time(self.origin.modified.unwrap_or(written));
        let unnamed = first.map_or(file_time, |(_, date)| date);
        let written = Taken::from_utc(written);
        let fallback = date_in_name(&document.key)
            // A date after the upload is some other number.
            .filter(|named| *named < written || named.is_near(written))
            // A file time on the named day is more precise than a name without a time.
            .filter(|named| *named != unnamed.taken.day())
            .map_or(unnamed, |taken| FallbackDate { taken, is_utc: false });
        let first = first.unwrap_or((document.version, fallback));
        Ok(MediaDate { embedded, fallback, first: Some((self.origin, first)) })
    }
}
