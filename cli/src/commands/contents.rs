//! `shoal cat --text`, and the state of content indexing that other commands show.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{Name, RemotePath};
use cli_client::endpoint::{Endpoints, Routing};
use cli_client::request::ApiRequest;
use cli_client::response::body;
use protocol_api::{Indexing, TRUNCATED_HEADER, TextInfo};
use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::paths::{Resolver, Use, is_foreign};

/// How long a command waits for the state of indexing before it prints its output without it.
const STATE_TIMEOUT: Duration = Duration::from_secs(5);

/// Prints the text of a document.
pub(super) async fn cat(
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

/// Fetches whether the text of an object is indexed.
pub(super) async fn text_info(endpoints: &Endpoints, name: &Name) -> Option<TextInfo> {
    let operation = format!("read the indexing state of {name}");
    fetch_optional(endpoints, ApiRequest::get(name.path("text-status"), operation)).await
}

/// Fetches the progress of indexing one bucket, or all of them.
pub(super) async fn indexing(endpoints: &Endpoints, bucket: Option<&str>) -> Option<Indexing> {
    let request = ApiRequest::get("indexing", "read the progress of indexing");
    fetch_optional(endpoints, request.parameter_if("bucket", bucket)).await
}

/// Fetches a detail that a command can do without. A failure is only a warning.
pub(super) async fn fetch_optional<T: DeserializeOwned>(
    endpoints: &Endpoints,
    request: ApiRequest,
) -> Option<T> {
    let request = request.timeout(STATE_TIMEOUT).no_unavailable_retries();
    match Box::pin(request.send(endpoints)).await {
        Ok(found) => Some(found),
        // The object or the bucket has been removed meanwhile.
        Err(fault) if fault.kind == Kind::NotFound => None,
        Err(fault) => {
            output::warning(&fault.detail);
            None
        }
    }
}

pub(super) fn describe_text(info: &TextInfo) -> String {
    match (info.state.as_str(), &info.message) {
        ("off", _) => "off: the bucket does not have --index-contents".to_owned(),
        ("pending", _) => "pending: waiting to be indexed".to_owned(),
        ("indexed", _) if info.truncated => {
            "indexed: only in part, because it is too long or a page or attachment is unreadable"
                .to_owned()
        }
        (state, Some(message)) => format!("{state}: {message}"),
        (state, None) => state.to_owned(),
    }
}

pub(super) fn describe_indexing(progress: Indexing) -> String {
    let Indexing { indexed, pending, skipped, building } = progress;
    let note = if building { " (still counting)" } else { "" };
    format!("{indexed} indexed, {pending} pending, {skipped} skipped{note}")
}
