//! The media type and the date of an uploaded file, for every front end.

use std::collections::BTreeMap;

use axum::http::HeaderMap;
use protocol_api::FileAttributes;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::ContentType;

/// Returns the media type for a file whose client stated none.
pub(crate) fn guess_type(name: &str) -> ContentType {
    let guess = mime_guess::from_path(name).first_raw().filter(|_| !name.ends_with('/'));
    guess.and_then(|guess| ContentType::new(guess).ok()).unwrap_or_default()
}

/// Returns the type that other S3 tools give a folder's marker.
pub(crate) fn marker_type() -> ContentType {
    ContentType::new("application/x-directory").unwrap_or_default()
}

/// Returns the user metadata that records the date in `X-OC-Mtime`, the header that WebDAV clients use.
pub(crate) fn date_entry(headers: &HeaderMap) -> Result<BTreeMap<String, String>, Fault> {
    let Some(value) = headers.get("x-oc-mtime") else { return Ok(BTreeMap::new()) };
    let date = FileAttributes::of_time(value.to_str().unwrap_or_default())
        .ok_or_else(|| Fault::new(Kind::Invalid, "X-OC-Mtime must be a time in Unix seconds"))?;
    Ok(date.to_metadata())
}
