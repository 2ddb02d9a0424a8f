//! Applies a bucket's CORS rules to WebDAV requests from scripts on other sites.
//!
//! No response allows the browser's cached credentials. With them, the owner of one bucket could
//! make a visitor's browser COPY into another. A script sends `Authorization` itself.

use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use node_services::meta::Freshness;
use protocol_api::dav::DavPath;
use protocol_base::Kind;
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::s3::{CorsRule, query};

use super::error::{DavError, Result};
use crate::common::Api;
use crate::common::headers::list;

/// Returns the CORS headers of the response. Fails for a preflight that no rule allows.
pub(super) async fn response_headers(api: &Api, request: &Parts) -> Result<HeaderMap> {
    let text = |name: &str| request.headers.get(name).and_then(|value| value.to_str().ok());
    let mut reply = HeaderMap::new();
    let Some(origin) = text("origin") else { return Ok(reply) };
    let bucket = DavPath::parse(request.uri.path()).ok().and_then(|path| path.bucket().cloned());
    let read = move |state: &dyn Source| {
        bucket.as_ref().map_or(Ok(Vec::new()), |bucket| query::cors(state, bucket))
    };
    let rules = api.node.meta().read(Freshness::Latest, read).await?;
    let announced =
        text("access-control-request-method").filter(|_| request.method == Method::OPTIONS);
    let method = announced.unwrap_or(request.method.as_str());
    let names: Vec<&str> = list(&request.headers, "access-control-request-headers").collect();
    let Some(rule) = rules.iter().find(|rule| allows(rule, origin, method, &names)) else {
        let detail = "no CORS rule of the bucket allows this request";
        return announced.map_or(Ok(reply), |_| Err(DavError::new(Kind::Denied, detail)));
    };
    let max_age = rule.max_age_s.map(|seconds| seconds.to_string()).unwrap_or_default();
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin),
        (header::ACCESS_CONTROL_ALLOW_METHODS, method),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, &names.join(", ")),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, &rule.expose.join(", ")),
        (header::ACCESS_CONTROL_MAX_AGE, &max_age),
    ] {
        if let Some(value) = HeaderValue::from_str(value).ok().filter(|it| !it.is_empty()) {
            reply.insert(name, value);
        }
    }
    Ok(reply)
}

/// A rule can name only S3's methods, so a WebDAV method needs those that have the same effect.
fn allows(rule: &CorsRule, origin: &str, method: &str, headers: &[&str]) -> bool {
    let needed: &[&str] = match method {
        "PROPFIND" | "OPTIONS" => &["GET"],
        "MKCOL" | "PROPPATCH" | "LOCK" | "UNLOCK" | "COPY" => &["PUT"],
        "MOVE" => &["PUT", "DELETE"],
        _ => &[method],
    };
    needed.iter().all(|method| rule.allows(origin, method, headers).is_some())
}
