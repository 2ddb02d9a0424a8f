//! Finds where the file of an unsent edit went.

use cli_base::target::Name;
pub use protocol_api::Whereabouts;
use protocol_base::{Fault, Kind};
use serde_json::Value;

use crate::endpoint::Endpoints;
use crate::request::ApiRequest;

/// The version on which an edit is based, and the key that it had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EditBase {
    pub key: String,
    pub version: u64,
}

/// Returns the last version in which `key` had the content `root`, or 0 if none is recorded.
pub async fn base_version(
    endpoints: &Endpoints,
    bucket: &str,
    key: &str,
    root: &str,
) -> Result<u64, Fault> {
    let name = Name { bucket: bucket.to_owned(), key: key.to_owned() };
    let request = ApiRequest::get(name.path("whereabouts"), format!("find where {name} went"));
    let found = Box::pin(request.parameter("root", root).send::<Value>(endpoints)).await?;
    let invalid = || Fault::new(Kind::Internal, format!("the peer gave no version for {name}"));
    found["version"].as_str().and_then(|version| version.parse().ok()).ok_or_else(invalid)
}

/// Asks where the file is now, and whether the edit would gain readers at `target`. That defaults to
/// the file's key, or else its old one.
pub async fn whereabouts(
    endpoints: &Endpoints,
    bucket: &str,
    base: &EditBase,
    target: Option<&str>,
) -> Result<Whereabouts, Fault> {
    let name = Name { bucket: bucket.to_owned(), key: base.key.clone() };
    let request = ApiRequest::get(name.path("whereabouts"), format!("find where {name} went"))
        .parameter("version", base.version)
        .parameter_if("target", target);
    Box::pin(request.send(endpoints)).await
}
