//! Decides whether an object has a date taken.

use protocol_api::dav::Properties;
use protocol_base::{Cid, WallTime};
use protocol_federation::media::MediaKind;
use protocol_metadata::metadata::{ObjectName, ObjectVersion, Source, SourceError, s3};

/// A photo or video that this peer can read.
#[derive(Clone, Copy, Debug)]
pub(in crate::search) struct MediaFile {
    pub(in crate::search) root: Cid,
    pub(in crate::search) size: u64,
    /// The modification time that the client sent, or else the time of the write.
    pub(in crate::search) modified: WallTime,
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
        let modified = Properties::from(attributes.metadata).modified().unwrap_or(version.modified);
        Ok(Some(Self { root: content.root, size: content.size, modified }))
    }
}
