//! `shoal write` and `shoal append`: overwrite part of an object, or append to it.
//!
//! The peer builds the new version from the old one's blocks, so the client never downloads the
//! object.

use std::path::Path;

use protocol_api::Object;
use reqwest::Method;
use serde::Deserialize;

use protocol_base::{Fault, Kind};

use crate::args::target::Name;
use crate::args::{Append, Match, Write};
use crate::client::endpoint::Endpoints;
use crate::client::request::ApiRequest;
use crate::failure::Failure;
use crate::output::{self, Progress};
use crate::transfer::upload::send::StreamUpload;
use crate::transfer::upload::source::Source;

/// Overwrites a range of an object.
///
/// # Errors
/// A read error from the source, or the most specific error from the endpoints.
pub(crate) async fn write(endpoints: &Endpoints, args: &Write, json: bool) -> Result<(), Failure> {
    let operation = format!("write to {} at byte {}", args.name, args.offset);
    let request = patch(&args.name, operation, args.if_match.as_ref());
    run(endpoints, &args.path, &request.parameter("offset", args.offset), json).await
}

/// Adds bytes at the end of an object. Errors as [`write()`].
pub(crate) async fn append(
    endpoints: &Endpoints,
    args: &Append,
    json: bool,
) -> Result<(), Failure> {
    let request = patch(&args.name, format!("append to {}", args.name), args.if_match.as_ref());
    run(endpoints, &args.path, &request.flag("append"), json).await
}

fn patch(name: &Name, operation: String, if_match: Option<&Match>) -> ApiRequest {
    let request = ApiRequest::write(Method::PATCH, name.path("objects"), operation);
    request.header("content-type", "application/octet-stream").if_match(if_match)
}

async fn run(
    endpoints: &Endpoints,
    path: &Path,
    request: &ApiRequest,
    json: bool,
) -> Result<(), Failure> {
    let source = &Source::open(path).await?;
    let bar = Progress::start(&source.name(), source.bytes());
    let upload = StreamUpload { endpoints, source, request, chunker: None, progress: &bar };
    let sent = upload.run().await;
    bar.finish();
    let object = Object::deserialize(&sent?.response).map_err(|error| {
        Fault::new(
            Kind::Internal,
            format!("cannot {}: invalid response: {error}", request.operation),
        )
    })?;
    output::object(object, json)
}
