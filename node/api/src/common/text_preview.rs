//! Serves the start of a file as UTF-8 text, for the `text` query parameter.

use axum::body::{Body, to_bytes};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use encoding_rs::Encoding;
use node_extract::formats::charset;
use protocol_api::{ENCODING_HEADER, TRUNCATED_HEADER};
use protocol_base::{Fault, Kind};

use super::headers::insert;
use super::problem::Failure;

/// The encoding that the client chose, if any.
#[derive(Clone, Copy)]
pub(super) struct TextPreview(Option<&'static Encoding>);

impl TextPreview {
    pub(super) const BYTES_MAX: u64 = 128 << 10;

    pub(super) fn new(label: &str) -> Result<Self, Failure> {
        match Encoding::for_label_no_replacement(label.as_bytes()) {
            None if label != "auto" => {
                Err(Failure::invalid("text must be auto or an encoding, such as windows-1252"))
            }
            encoding => Ok(Self(encoding)),
        }
    }

    /// Decodes `start`, which has the first [`Self::BYTES_MAX`] of `size` bytes.
    pub(super) async fn respond(self, start: Body, size: u64) -> Result<Response, Fault> {
        let bytes = to_bytes(start, usize::MAX).await;
        let bytes = bytes.map_err(|error| Fault::new(Kind::Unavailable, error.to_string()))?;
        if self.0.is_none() && charset::decode_head(&bytes).is_none() {
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        let is_whole = size <= Self::BYTES_MAX;
        let encoding = self.0.unwrap_or_else(|| charset::detect(&bytes, is_whole));
        let (text, encoding, _) = encoding.decode(&bytes);
        // The preview may end inside a character.
        let shown = text.strip_suffix(char::REPLACEMENT_CHARACTER).filter(|_| !is_whole);
        let mut response = shown.unwrap_or(&text).to_owned().into_response();
        insert(&mut response, HeaderName::from_static(ENCODING_HEADER), encoding.name());
        if !is_whole {
            insert(&mut response, HeaderName::from_static(TRUNCATED_HEADER), "true");
        }
        Ok(response)
    }
}
