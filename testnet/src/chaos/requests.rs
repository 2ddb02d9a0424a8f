//! Helpers for object requests. `put` and `get` return error responses for the scenario to check.

use protocol_api::Object;
use reqwest::{Method, RequestBuilder};

use super::outcome::{Response, send};
use crate::content::Content;
use crate::http::Http;

pub(super) fn object_url(url: &str, name: &str) -> String {
    format!("{url}/api/v1/objects/{name}")
}

pub(super) fn object(http: &Http, method: Method, url: &str, name: &str) -> RequestBuilder {
    http.request(method, &object_url(url, name))
}

/// Stores an object. `conditions` are extra request headers.
pub(super) async fn put(
    http: &Http,
    url: &str,
    name: &str,
    content: Content,
    conditions: &[(&str, &str)],
) -> anyhow::Result<Response> {
    let mut request = http
        .request(Method::PUT, &object_url(url, name))
        .header("content-length", content.size)
        .body(reqwest::Body::wrap_stream(content.stream()));
    for (name, value) in conditions {
        request = request.header(*name, *value);
    }
    Ok(send(request).await?)
}

pub(super) async fn get(http: &Http, url: &str, name: &str) -> anyhow::Result<Response> {
    Ok(send(object(http, Method::GET, url, name)).await?)
}

/// Returns an object's metadata.
pub(super) async fn look(http: &Http, url: &str, name: &str) -> anyhow::Result<Object> {
    let url = format!("{}?meta", object_url(url, name));
    send(http.request(Method::GET, &url)).await?.expect(200)?.document()
}

/// Creates a bucket that keeps deleted objects only for the grace period, so that their space returns.
pub(super) async fn create_with_short_trash(
    http: &Http,
    url: &str,
    bucket: &str,
) -> anyhow::Result<()> {
    let request = http.request(Method::PUT, &format!("{url}/api/v1/buckets/{bucket}"));
    send(request.json(&serde_json::json!({ "keep_deleted_ms": 0 }))).await?.expect(201).map(drop)
}
