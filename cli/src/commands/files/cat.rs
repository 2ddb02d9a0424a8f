//! `shoal cat`: prints a file's content, or the text of a document.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::RemotePath;
use cli_client::endpoint::Routing;
use cli_client::request::ApiRequest;
use cli_client::response::body;
use protocol_api::TRUNCATED_HEADER;
use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_base::{Fault, Kind};
use serde_json::json;

use crate::args::Cat;
use crate::common::stream::to_stdout;
use crate::paths::{Resolver, Use, is_foreign};

/// Writes a file to standard output.
///
/// # Errors
/// A fetch or write error, or [`Failure::OutputClosed`] if the pipe is closed.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Cat, json: bool) -> Result<(), Failure> {
    to_stdout(paths, (&args.target, args.version.as_deref()), args.range, json).await
}

/// Prints the text of a document.
pub(crate) async fn text(
    paths: &Resolver<'_>,
    path: &RemotePath,
    json: bool,
) -> Result<(), Failure> {
    let endpoints = paths.endpoints;
    if is_foreign(path) {
        return Err(
            Fault::new(Kind::Invalid, "--text needs the name of a file in this cluster").into()
        );
    }
    let name = paths.file(path, Use::Read).await?;
    let request = ApiRequest::get(name.path("text"), format!("read the text of {name}"));
    let (bytes, is_truncated) = endpoints
        .with_failover(Routing::InOrder, async |peer| {
            let response = request.send_to(endpoints, peer).await?;
            let is_truncated = response.headers().contains_key(TRUNCATED_HEADER);
            Ok((body(peer, response, TEXT_BYTES_MAX).await?, is_truncated))
        })
        .await?;
    let mut text = String::from_utf8_lossy(&bytes).into_owned();
    if json {
        return output::json(&json!({ "text": text, "truncated": is_truncated }));
    }
    if output::is_terminal() {
        text = output::plain_lines(&text);
    }
    output::whole_line(text.strip_suffix('\n').unwrap_or(&text))?;
    if is_truncated {
        output::warning(&format!(
            "{name} is too long or partly unreadable, so some of its text is missing"
        ));
    }
    Ok(())
}
