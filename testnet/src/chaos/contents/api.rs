//! The requests that the scenarios and the benchmark of content search share.

use anyhow::Context;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use crate::chaos::outcome::call;
use crate::chaos::requests::object;
use crate::http::Http;

/// The metric that counts the files that a peer has parsed since it started.
pub(crate) const EXTRACTIONS: &str = "shoal_text_extractions_total";

/// A peer's progress with the objects of one bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Indexing {
    pub(crate) indexed: u32,
    pub(crate) pending: u32,
    pub(crate) skipped: u32,
    pub(crate) building: bool,
}

impl Indexing {
    /// Returns whether the peer has indexed or skipped all of the bucket's `objects`.
    pub(crate) fn is_complete(self, objects: u32) -> bool {
        self.indexed + self.skipped == objects && self.pending == 0 && !self.building
    }
}

/// The fields of a search response that the tests check.
#[derive(Debug, Deserialize)]
pub(crate) struct ContentHits {
    pub(crate) total: u32,
    pub(crate) hits: Vec<ContentHit>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ContentHit {
    pub(crate) key: String,
    pub(crate) cid: String,
    pub(crate) snippet: Option<HitSnippet>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct HitSnippet {
    pub(crate) text: String,
    pub(crate) page: Option<u32>,
}

/// Turns on content indexing. `PUT` creates the bucket, and `PATCH` changes an existing one.
pub(crate) async fn index_bucket(
    http: &Http,
    method: Method,
    url: &str,
    bucket: &str,
) -> anyhow::Result<()> {
    let request = http.request(method, &format!("{url}/api/v1/buckets/{bucket}"));
    call(request.json(&json!({ "index_contents": true }))).await.done().map(drop)
}

/// Stores an object. `name` may end in a query string.
pub(crate) async fn put(http: &Http, url: &str, name: &str, file: Vec<u8>) -> anyhow::Result<()> {
    let outcome = call(object(http, Method::PUT, url, name).body(file)).await;
    outcome.done().map(drop).with_context(|| format!("cannot store {name}"))
}

pub(crate) async fn indexing(http: &Http, url: &str, bucket: &str) -> anyhow::Result<Indexing> {
    let request = http.request(Method::GET, &format!("{url}/api/v1/indexing?bucket={bucket}"));
    call(request).await.done()?.document()
}

pub(crate) async fn search(
    http: &Http,
    url: &str,
    query: &str,
    options: &[(&str, &str)],
) -> anyhow::Result<ContentHits> {
    let request = http.request(Method::GET, &format!("{url}/api/v1/search"));
    let outcome = call(request.query(&[("q", query)]).query(options)).await;
    outcome.done().with_context(|| format!("cannot search for {query}"))?.document()
}
