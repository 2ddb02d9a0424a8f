//! Finishes XML responses: adds elements that `s3s` cannot express, and escapes the characters
//! that it writes literally.

use std::sync::{Arc, OnceLock};

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::header;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use futures::TryStreamExt as _;
use protocol_metadata::metadata::s3::is_xml_char;
use quick_xml::escape::partial_escape;

use super::OperationName;

/// The operations whose responses must reproduce each key exactly, without replacement characters.
const LISTINGS: [&str; 5] =
    ["ListObjects", "ListObjectsV2", "ListObjectVersions", "ListMultipartUploads", "DeleteObjects"];

/// A request extension in which a handler stores XML elements to append to the response's root
/// element.
#[derive(Clone, Debug, Default)]
pub(super) struct Appendix(Arc<OnceLock<String>>);

impl Appendix {
    pub(super) fn set(&self, elements: String) {
        self.0.get_or_init(|| elements);
    }
}

/// Returns an element that contains `text`.
pub(super) fn element(name: &str, text: &str) -> String {
    format!("<{name}>{}</{name}>", partial_escape(text))
}

/// Middleware that adds the [`Appendix`] to an XML response and escapes it. It never alters the
/// content of an object.
pub(super) async fn finish(mut request: Request, next: Next) -> Response {
    let appendix = Appendix::default();
    request.extensions_mut().insert(appendix.clone());
    let operation = request.extensions().get::<OperationName>().cloned().unwrap_or_default();
    let uri = request.uri().clone();
    let response = next.run(request).await;

    let is_error = response.status().as_u16() >= 400;
    let is_xml =
        response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/xml");
    let may_be_object = matches!(operation.get(), None | Some("GetObject" | "HeadObject"));
    if !is_xml || (may_be_object && !is_error) {
        return response;
    }
    let is_exact = !is_error && operation.get().is_some_and(|name| LISTINGS.contains(&name));
    let mut elements = appendix.0.get().cloned().unwrap_or_default();
    if is_error {
        elements += &element("Resource", uri.path());
    }
    let (mut head, body) = response.into_parts();
    head.headers.remove(header::CONTENT_LENGTH);
    let is_complete = body.size_hint().exact().is_some();
    // An XML document always arrives as one body frame. Only a slow `CompleteMultipartUpload` sends
    // other frames before it.
    let frames = body.into_data_stream().map_ok(move |frame| rewrite(&frame, &elements, is_exact));
    if !is_complete {
        return Response::from_parts(head, Body::from_stream(frames));
    }
    let frames: Vec<Bytes> = frames.try_collect().await.unwrap_or_default();
    Response::from_parts(head, Body::from(frames.concat()))
}

fn rewrite(frame: &[u8], elements: &str, is_exact: bool) -> Bytes {
    let mut document = String::from_utf8_lossy(frame).into_owned();
    if let Some(end) = document.rfind("</") {
        document.insert_str(end, elements);
    }
    escape(document, is_exact).into()
}

/// Escapes CR, which a parser would read as LF, and the characters that XML 1.0 forbids.
///
/// A strict parser rejects the forbidden characters even as character references. Like S3, a
/// listing uses references anyway, and the client then retries with `encoding-type=url`. Other
/// responses replace those characters with U+FFFD.
fn escape(document: String, is_exact: bool) -> String {
    let is_literal = |character: char| character != '\r' && is_xml_char(character);
    if document.chars().all(is_literal) {
        return document;
    }
    let mut escaped = String::with_capacity(document.len());
    for character in document.chars() {
        if is_literal(character) {
            escaped.push(character);
        } else if is_exact || character == '\r' {
            escaped += &format!("&#x{:X};", u32::from(character));
        } else {
            escaped.push(char::REPLACEMENT_CHARACTER);
        }
    }
    escaped
}
