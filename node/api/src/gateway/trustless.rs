//! Verifiable responses: a single block, or a CAR stream.

use std::pin::Pin;

use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream::{self, FuturesUnordered, StreamExt, TryStreamExt};
use protocol_api::gateway::{CAR_TYPE, DagScope, Format, RAW_TYPE};
use protocol_base::dag::{Content, Traversal};
use protocol_base::{Cid, Fault, Kind, car};

use super::PROBE_CID;
use super::access::BlockReader;
use super::request::{GatewayRequest, PathTarget, dag_fault, set_header};
use crate::common::entity::{Entity, Payload, attachment};
use crate::common::problem::Failure;
use crate::common::{Api, conditions};

/// Responds for the empty identity CID, which is not stored.
pub(super) fn probe(request: &GatewayRequest) -> Result<Response, Failure> {
    match request.format {
        Format::Car { duplicates, .. } => {
            let response = ([("content-type", car_type(duplicates))], car::probe()).into_response();
            describe(response, request, &format!("\"{PROBE_CID}.car\""), PROBE_CID)
        }
        Format::Raw => {
            let response = [("content-type", RAW_TYPE)].into_response();
            describe(response, request, &format!("\"{PROBE_CID}.raw\""), PROBE_CID)
        }
        Format::Plain => Ok([("content-type", "text/plain")].into_response()),
    }
}

pub(super) async fn block(
    api: &Api,
    request: &GatewayRequest,
    target: PathTarget,
) -> Result<Response, Failure> {
    let etag = format!("\"{}.raw\"", target.cid);
    if let Some(response) = request.not_modified(&etag)? {
        return Ok(response);
    }
    // `Entity` would compare the validators with the tag of the file, so it gets only the range.
    let sent = &request.parts.headers;
    let mut headers = HeaderMap::new();
    if conditions::allows_range(sent, |tag| tag == etag) {
        for range in sent.get_all(header::RANGE) {
            headers.append(header::RANGE, range.clone());
        }
    }
    let entity = Entity::immutable(target.cid.cid(), Payload::Block(target.block), RAW_TYPE);
    let response = entity.serve(api, &request.parts.method, &headers).await?;
    describe(response, request, &etag, &target.cid.to_string())
}

pub(super) fn car(
    request: &GatewayRequest,
    reader: BlockReader,
    target: &PathTarget,
    scope: DagScope,
    duplicates: bool,
) -> Result<Response, Failure> {
    let root = target.proof.first().copied().unwrap_or(target.cid);
    let cid = target.cid.cid();
    let content = Content::of_root(cid, &target.block).ok();
    let selection = scope.select(content).map_err(|error| dag_fault(cid, &error))?;
    // The root and a digest of the proof identify the path.
    let proof: Vec<u8> = target.proof.iter().flat_map(|cid| cid.to_bytes()).collect();
    let digest = Cid::of(protocol_base::Codec::Raw, &proof);
    let path = hex::encode(&digest.digest()[..8]);
    let etag = format!("\"{}.car.{path}.{scope}.dups-{}\"", target.cid, flag(duplicates));
    if let Some(response) = request.not_modified(&etag)? {
        return Ok(response);
    }
    let traversal = Traversal::new(&target.proof, target.cid, selection, duplicates);
    let sections = CarStream { reader, cid, traversal, reads: FuturesUnordered::new() };
    let sections = stream::try_unfold(sections, CarStream::next_section)
        .map_ok(|pieces| stream::iter(pieces.map(Ok::<_, Fault>)))
        .try_flatten();
    // An error ends the connection without the final chunk, so the client sees a failed transfer.
    let whole = stream::iter([Ok(car::header(&[root]))]).chain(sections);
    let body = if request.is_head() { unsized_empty() } else { Body::from_stream(whole) };
    let headers = [("content-type", car_type(duplicates)), ("accept-ranges", "none".to_owned())];
    describe((headers, body).into_response(), request, &etag, &target.cid.to_string())
}

/// Returns a body for `HEAD` that does not produce `Content-Length: 0`.
pub(super) fn unsized_empty() -> Body {
    Body::from_stream(stream::empty::<Result<Bytes, Fault>>())
}

type BlockRead = Pin<Box<dyn Future<Output = Result<(Cid, Bytes), Fault>> + Send>>;

struct CarStream {
    reader: BlockReader,
    /// The end of the requested path, for errors.
    cid: Cid,
    traversal: Traversal,
    reads: FuturesUnordered<BlockRead>,
}

impl CarStream {
    async fn next_section(mut self) -> Result<Option<([Bytes; 2], Self)>, Fault> {
        loop {
            let next = self.traversal.next_block().map_err(|error| dag_fault(self.cid, &error))?;
            if let Some((cid, block)) = next {
                return Ok(Some(([car::block_prefix(cid, block.len()), block], self)));
            }
            if self.traversal.is_finished() {
                return Ok(None);
            }
            while let Some((cid, _)) = self.traversal.next_wanted() {
                let reader = self.reader.clone();
                self.reads.push(Box::pin(async move { Ok((cid, reader.block(cid).await?)) }));
            }
            let stalled = || Fault::new(Kind::Internal, "the traversal wants no block");
            let (cid, block) = self.reads.next().await.ok_or_else(stalled)??;
            self.traversal.supply(cid, block);
        }
    }
}

/// Adds the headers that blocks and CARs share.
fn describe(
    mut response: Response,
    request: &GatewayRequest,
    etag: &str,
    cid: &str,
) -> Result<Response, Failure> {
    let (format, extension) =
        if request.format == Format::Raw { ("raw", "bin") } else { ("car", "car") };
    let default_name = format!("{cid}.{extension}");
    let name = request.parameter("filename").unwrap_or(&default_name);
    set_header(&mut response, "content-disposition", &attachment("filename", name)?);
    set_header(&mut response, "etag", etag);
    if request.parameter("format").is_none() {
        let uri = &request.parts.uri;
        let query = uri.query().map(|query| format!("{query}&")).unwrap_or_default();
        let has_duplicates = matches!(request.format, Format::Car { duplicates: true, .. });
        let needs_dups = has_duplicates && request.parameter("car-dups").is_none();
        let dups = if needs_dups { "&car-dups=y" } else { "" };
        let location = format!("{}?{query}format={format}{dups}", uri.path());
        set_header(&mut response, "content-location", &location);
    }
    Ok(response)
}

fn car_type(duplicates: bool) -> String {
    format!("{CAR_TYPE}; version=1; order=dfs; dups={}", flag(duplicates))
}

const fn flag(value: bool) -> char {
    if value { 'y' } else { 'n' }
}
