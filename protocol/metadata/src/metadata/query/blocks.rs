//! Finds the root blocks of pins, object versions and uploads. Every walk over stored blocks starts
//! from these roots.

use protocol_base::OwnerId;
use protocol_base::dag::ContentRoots;

use super::content::{ContentName, NamedContent};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::Upload;
use crate::metadata::{keys, s3, table};

/// Returns the roots of a pin or an object version.
pub fn roots_of(source: &dyn Source, entry: &NamedContent) -> Result<ContentRoots, SourceError> {
    let assembly = match &entry.name {
        ContentName::Pin(_) => None,
        ContentName::Version { name, version, .. } => {
            s3::query::attributes(source, &name.bucket, &name.key, *version)?.assembly
        }
    };
    Ok(ContentRoots::new(entry.root, assembly.map(|assembly| assembly.manifest)))
}

/// Returns the roots of a committed upload.
///
/// The part list is known only if a version of the upload was written, copied or moved at feature
/// level 3. A complete walk therefore visits [`roots_of`] all versions first and the uploads last,
/// which also covers the versions that are renamed behind its cursor.
pub fn upload_roots(
    source: &dyn Source,
    id: OwnerId,
    upload: &Upload,
) -> Result<ContentRoots, SourceError> {
    Ok(ContentRoots::new(upload.root, table::get(source, &keys::manifest(id))?))
}
