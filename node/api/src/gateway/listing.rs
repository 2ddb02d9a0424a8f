//! Streams a directory listing as HTML, one directory block at a time.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_base::Fault;
use protocol_base::dag::directory::{Entry, Listing};
use quick_xml::escape::escape;

use super::access::BlockReader;
use super::plain::PAGE_SANDBOX;
use super::request::{GatewayRequest, PathTarget, dag_fault};
use super::trustless::unsized_empty;
use crate::common::problem::Failure;

/// Everything but the unreserved characters of RFC 3986.
const URL_ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const STYLE: &str = ":root{color-scheme:light dark;font:15px system-ui}h1{font-size:1.1em;\
    overflow-wrap:anywhere}th,td{padding:.2em 2em .2em 0;text-align:left}";

pub(super) fn respond(
    request: &GatewayRequest,
    reader: BlockReader,
    target: &PathTarget,
) -> Result<Response, Failure> {
    let etag = format!("\"{}.listing\"", target.cid);
    if let Some(response) = request.not_modified(&etag)? {
        return Ok(response);
    }
    let root = target.proof.first().unwrap_or(&target.cid);
    let title = escape(format!("/ipfs/{root}/{}", request.path));
    let parent = if target.proof.is_empty() { "" } else { "<tr><td><a href=\"../\">..</a></tr>\n" };
    let head = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n\
         <style>{STYLE}</style>\n<h1>{title}</h1>\n\
         <table>\n<tr><th>Name<th>Stored bytes<th>CID</tr>\n{parent}"
    );
    let rows = stream::try_unfold((Listing::new(target.cid.cid()), reader), next_rows);
    let tail = Bytes::from_static(b"</table>\n</html>\n");
    let page = stream::iter([Ok(Bytes::from(head))]).chain(rows).chain(stream::iter([Ok(tail)]));
    let body = if request.is_head() { unsized_empty() } else { Body::from_stream(page) };
    let headers = [
        ("content-type", "text/html; charset=utf-8"),
        ("content-security-policy", PAGE_SANDBOX),
        ("etag", etag.as_str()),
    ];
    Ok((headers, body).into_response())
}

type Cursor = (Listing, BlockReader);

async fn next_rows((mut listing, reader): Cursor) -> Result<Option<(Bytes, Cursor)>, Fault> {
    let Some(cid) = listing.next_wanted() else { return Ok(None) };
    let block = reader.block(cid).await?;
    let entries = listing.supply(cid, &block).map_err(|error| dag_fault(cid, &error))?;
    let rows: String = entries.iter().map(row).collect();
    Ok(Some((rows.into(), (listing, reader))))
}

fn row(Entry { name, cid, dag_bytes }: &Entry) -> String {
    let link = utf8_percent_encode(name, URL_ESCAPED);
    let name = escape(name);
    format!(
        "<tr><td><a href=\"./{link}\"><bdi>{name}</bdi></a><td>{dag_bytes}<td><code>{cid}</code></tr>\n"
    )
}
