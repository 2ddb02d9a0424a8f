//! `shoal write` and `shoal append`: overwrite part of an object, or append to it.
//!
//! The peer builds the new version from the old one's blocks, so the client never downloads the
//! object.

use std::path::Path;

use cli_base::failure::Failure;
use cli_base::output::Progress;
use cli_base::target::Name;
use cli_base::value::Match;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_transfer::upload::checked::{hashable, with_digest};
use cli_transfer::upload::send::StreamUpload;
use cli_transfer::upload::source::Source;
use protocol_api::Object;
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde::Deserialize;

use crate::args::{Append, Write};
use crate::paths::{Resolver, Use};
use crate::render;
use crate::render::totals::Totals;

/// Overwrites a range of an object.
pub(crate) async fn write(paths: &Resolver<'_>, args: &Write, json: bool) -> Result<(), Failure> {
    let name = paths.file(&args.name, Use::Edit).await?;
    let operation = format!("write to {name} at byte {}", args.offset);
    let request = patch(&name, operation, args.if_match.as_ref());
    run(paths.endpoints, &args.path, &request.parameter("offset", args.offset), json).await
}

/// Adds bytes at the end of an object. Errors as [`write()`].
pub(crate) async fn append(paths: &Resolver<'_>, args: &Append, json: bool) -> Result<(), Failure> {
    let name = paths.file(&args.name, Use::Edit).await?;
    let request = patch(&name, format!("append to {name}"), args.if_match.as_ref());
    run(paths.endpoints, &args.path, &request.flag("append"), json).await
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
    let source = Source::open(path).await?;
    let (source, request) = &match hashable(endpoints, &source).await? {
        Some(source) => {
            let request = with_digest(request.clone(), source.sha256().await?);
            (source, request)
        }
        None => (source, request.clone()),
    };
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
    render::object(object, Totals::of("Updated"), json)
}
