//! Remembers recently decoded access settings, because decoding a policy costs more than testing it.
//!
//! An entry is found by the row's bytes, so it cannot be stale.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::settings::AccessSettings;
use crate::metadata::name::BucketName;
use crate::metadata::s3::keys::Section;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// Maximum number of decoded access settings that each thread caches.
const ENTRIES_MAX: usize = 8;

thread_local! {
    static RECENT: RefCell<VecDeque<(Bytes, Arc<AccessSettings>)>> = RefCell::default();
}

/// Like [`super::access_settings`].
pub(super) fn shared_settings(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<Arc<AccessSettings>, SourceError> {
    let key = Section::Access.of(bucket);
    let Some(row) = source.get(&key)? else { return Ok(Arc::default()) };
    RECENT.with_borrow_mut(|recent| {
        if let Some((_, settings)) = recent.iter().find(|(bytes, _)| *bytes == row) {
            return Ok(Arc::clone(settings));
        }
        let settings: Arc<AccessSettings> = Arc::new(table::value(&key, &row)?);
        recent.truncate(ENTRIES_MAX - 1);
        recent.push_front((row, Arc::clone(&settings)));
        Ok(settings)
    })
}
