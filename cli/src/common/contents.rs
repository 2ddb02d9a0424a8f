//! The state of content indexing, which several commands show.

use std::time::Duration;

use cli_base::output;
use cli_base::target::Name;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Indexing, TextInfo};
use protocol_base::Kind;
use serde::de::DeserializeOwned;

/// How long a command waits for the state of indexing before it prints its output without it.
const STATE_TIMEOUT: Duration = Duration::from_secs(5);

/// Fetches whether the text of an object is indexed.
pub(crate) async fn text_info(endpoints: &Endpoints, name: &Name) -> Option<TextInfo> {
    let operation = format!("read the indexing state of {name}");
    fetch_optional(endpoints, ApiRequest::get(name.path("text-status"), operation)).await
}

/// Fetches the progress of indexing one bucket, or all of them.
pub(crate) async fn indexing(endpoints: &Endpoints, bucket: Option<&str>) -> Option<Indexing> {
    let request = ApiRequest::get("indexing", "read the progress of indexing");
    fetch_optional(endpoints, request.parameter_if("bucket", bucket)).await
}

/// Fetches a detail that a command can do without. A failure is only a warning.
pub(crate) async fn fetch_optional<T: DeserializeOwned>(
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

pub(crate) fn describe_text(info: &TextInfo) -> String {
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

pub(crate) fn describe_indexing(progress: Indexing) -> String {
    let Indexing { indexed, pending, skipped, building } = progress;
    let note = if building { " (still counting)" } else { "" };
    format!("{indexed} indexed, {pending} pending, {skipped} skipped{note}")
}
