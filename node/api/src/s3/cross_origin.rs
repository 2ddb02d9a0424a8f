//! Answers CORS preflights and adds CORS headers, by the rules of the addressed bucket.

use axum::http::request::Parts;
use axum::http::{HeaderMap, Method};
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_services::meta::Freshness;
use protocol_metadata::metadata::s3::query;
use protocol_metadata::metadata::{BucketName, Source};

use super::error::{Result, error};
use super::fields::{header, insert_header};

/// Returns the CORS headers of the response. Fails for a preflight that no rule allows.
pub(super) async fn response_headers(
    node: &Node<RealEnv>,
    bucket: Option<BucketName>,
    request: &Parts,
) -> Result<HeaderMap> {
    let is_preflight = request.method == Method::OPTIONS;
    let origin = header(&request.headers, "origin")?;
    let method = header(&request.headers, "access-control-request-method")?;
    if is_preflight && (origin.is_none() || method.is_none()) {
        return Err(error!(
            InvalidRequest,
            "OPTIONS needs Origin and Access-Control-Request-Method"
        ));
    }
    let mut reply = HeaderMap::new();
    let Some(origin) = origin else { return Ok(reply) };
    let read = move |state: &dyn Source| {
        bucket.as_ref().map_or(Ok(Vec::new()), |bucket| query::cors(state, bucket))
    };
    let rules = node.meta().read(Freshness::Latest, read).await?;
    let method = method.unwrap_or(request.method.as_str());
    let requested = header(&request.headers, "access-control-request-headers")?.unwrap_or_default();
    let names: Vec<&str> =
        requested.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    let allowed = rules.iter().find_map(|rule| Some((rule, rule.allows(origin, method, &names)?)));
    let Some((rule, pattern)) = allowed else {
        return match is_preflight {
            true => Err(error!(AccessDenied, "no CORS rule of the bucket allows this request")),
            false => Ok(reply),
        };
    };
    let is_wildcard = pattern == "*";
    let expose = rule.expose.join(", ");
    let max_age = rule.max_age_s.map(|seconds| seconds.to_string()).unwrap_or_default();
    for (name, value) in [
        ("access-control-allow-origin", if is_wildcard { "*" } else { origin }),
        ("access-control-allow-credentials", if is_wildcard { "" } else { "true" }),
        ("access-control-allow-methods", method),
        ("access-control-allow-headers", requested),
        ("access-control-expose-headers", &expose),
        ("access-control-max-age", &max_age),
    ] {
        if !value.is_empty() {
            insert_header(&mut reply, name, value)?;
        }
    }
    Ok(reply)
}
