//! Responses for browsers: files, index pages and symlinks.

use axum::response::Response;
use node_parsers::media_type;
use protocol_base::dag::{ByteRange, Content, symlink};
use protocol_base::{Cid, Fault};

use super::access::BlockReader;
use super::listing;
use super::request::{GatewayRequest, PathTarget, dag_fault, set_header};
use crate::common::Api;
use crate::common::entity::{Entity, Payload, attachment};
use crate::common::index_page::{self, PAGE_SANDBOX};
use crate::common::problem::Failure;

const INDEX_PAGE: &str = "index.html";

pub(super) async fn respond(
    api: &Api,
    request: &GatewayRequest,
    reader: BlockReader,
    target: PathTarget,
) -> Result<Response, Failure> {
    let cid = target.cid.cid();
    let invalid = |error| dag_fault(cid, &error);
    if let Some(path) = symlink::target(cid, &target.block).map_err(invalid)? {
        let entity = Entity::immutable(cid, Payload::Block(path), "inode/symlink");
        return entity.serve(api, &request.parts.method, &request.parts.headers).await;
    }
    if Content::of_root(cid, &target.block).map_err(invalid)? != Content::Directory {
        let name = request.segments().last();
        return file(api, request, &reader, cid, name).await;
    }
    if !request.parts.uri.path().ends_with('/') {
        return Ok(index_page::add_slash(&request.parts.uri));
    }
    if let Some(index) = target.child(&reader, INDEX_PAGE).await?
        && matches!(Content::of_root(index.cid.cid(), &index.block), Ok(Content::File { .. }))
    {
        return file(api, request, &reader, index.cid.cid(), Some(INDEX_PAGE)).await;
    }
    listing::respond(request, reader, &target)
}

async fn file(
    api: &Api,
    request: &GatewayRequest,
    reader: &BlockReader,
    cid: Cid,
    name: Option<&str>,
) -> Result<Response, Failure> {
    let name = request.parameter("filename").or(name);
    let disposition = match request.parameter("download") {
        None | Some("false") => None,
        Some("true") => Some(attachment("filename", name.unwrap_or(&cid.to_string()))?),
        Some(_) => return Err(Failure::invalid("download must be true or false")),
    };
    let content_type = match name.and_then(media_type::of_name) {
        Some(content_type) => content_type,
        None => media_type::of_content(&first_bytes(api, reader, cid).await?).to_owned(),
    };
    let entity = Entity::immutable(cid, Payload::File(reader.file(cid)), &content_type);
    let mut response = entity.serve(api, &request.parts.method, &request.parts.headers).await?;
    if content_type.starts_with("text/html") {
        set_header(&mut response, "content-security-policy", PAGE_SANDBOX);
    }
    if let Some(disposition) = disposition {
        set_header(&mut response, "content-disposition", &disposition);
    }
    Ok(response)
}

async fn first_bytes(api: &Api, reader: &BlockReader, cid: Cid) -> Result<Vec<u8>, Fault> {
    let range = ByteRange { start: 0, end: Some(media_type::SAMPLE_BYTES) };
    let mut download = api.node.download(reader.file(cid), range).await?;
    let mut bytes = Vec::new();
    while let Some(piece) = download.next().await {
        bytes.extend_from_slice(&piece?);
    }
    Ok(bytes)
}
