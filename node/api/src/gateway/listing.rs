//! Streams a directory listing as HTML, one directory block at a time.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use protocol_base::Fault;
use protocol_base::dag::directory::Listing;

use super::access::BlockReader;
use super::request::{GatewayRequest, PathTarget, dag_fault};
use super::trustless::unsized_empty;
use crate::common::index_page;
use crate::common::problem::Failure;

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
    let title = format!("/ipfs/{root}/{}", request.path);
    let head = index_page::head(&title, "Stored bytes", !target.proof.is_empty());
    let rows = stream::try_unfold((Listing::new(target.cid.cid()), reader), next_rows);
    let tail = Bytes::from(index_page::TAIL);
    let page = stream::iter([Ok(Bytes::from(head))]).chain(rows).chain(stream::iter([Ok(tail)]));
    let body = if request.is_head() { unsized_empty() } else { Body::from_stream(page) };
    Ok((index_page::HEADERS, [("etag", etag)], body).into_response())
}

type Cursor = (Listing, BlockReader);

async fn next_rows((mut listing, reader): Cursor) -> Result<Option<(Bytes, Cursor)>, Fault> {
    let Some(cid) = listing.next_wanted() else { return Ok(None) };
    let block = reader.block(cid).await?;
    let entries = listing.supply(cid, &block).map_err(|error| dag_fault(cid, &error))?;
    let rows = entries.iter().map(|it| index_page::row(&it.name, Some((it.dag_bytes, it.cid))));
    Ok(Some((String::from_iter(rows).into(), (listing, reader))))
}
