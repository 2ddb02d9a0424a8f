//! Writes XML responses. Windows understands the `DAV:` namespace only under a prefix.

use std::future::ready;

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::{Stream, StreamExt as _, stream};
use protocol_api::dav::{DavPath, escape};
use protocol_base::Fault;

use super::error::DavError;

const CONTENT_TYPE: &str = "application/xml; charset=utf-8";

fn start(root: &str) -> String {
    format!("<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<D:{root} xmlns:D=\"DAV:\">")
}

/// Responds with a whole document.
pub(super) fn document(status: StatusCode, root: &str, content: &str) -> Response {
    let body = format!("{}{content}</D:{root}>\n", start(root));
    (status, [(header::CONTENT_TYPE, CONTENT_TYPE)], body).into_response()
}

/// Responds with 207 and the given `response` elements.
pub(super) fn whole(responses: &str) -> Response {
    document(StatusCode::MULTI_STATUS, "multistatus", responses)
}

/// Like [`whole`], page by page. An error closes the connection before the document ends, so a
/// client cannot take part of a listing for all of it.
pub(super) fn streamed(
    first: &str,
    rest: impl Stream<Item = Result<String, Fault>> + Send + 'static,
) -> Response {
    let head = stream::once(ready(Ok(start("multistatus") + first)));
    let tail = stream::once(ready(Ok("</D:multistatus>\n".to_owned())));
    let body = Body::from_stream(head.chain(rest).chain(tail));
    (StatusCode::MULTI_STATUS, [(header::CONTENT_TYPE, CONTENT_TYPE)], body).into_response()
}

/// Returns the `response` element for groups of properties. Empty groups are left out, unless all
/// are empty.
pub(super) fn properties(path: &DavPath, groups: &[(StatusCode, String)]) -> String {
    let mut response = format!("<D:response><D:href>{}</D:href>", path.href());
    let is_empty = groups.iter().all(|(_, elements)| elements.is_empty());
    for (index, (status, elements)) in groups.iter().enumerate() {
        if !elements.is_empty() || (is_empty && index == 0) {
            response += &format!(
                "<D:propstat><D:prop>{elements}</D:prop>\
                 <D:status>HTTP/1.1 {status}</D:status></D:propstat>"
            );
        }
    }
    response + "</D:response>\n"
}

/// Returns the `response` element for a member of a folder that could not be changed.
pub(super) fn failure(path: &DavPath, error: &DavError) -> String {
    let href = path.href();
    let status = error.status();
    let detail = escape(&error.detail());
    format!(
        "<D:response><D:href>{href}</D:href><D:status>HTTP/1.1 {status}</D:status>\
         <D:responsedescription>{detail}</D:responsedescription></D:response>\n"
    )
}
