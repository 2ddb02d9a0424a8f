//! An HTTP API client that uploads and verifies generated content.
//!
//! It never retries, so tests observe every failure that a real client would.

use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use futures::StreamExt;
use protocol_api::{Problem, Stored};
use reqwest::Method;

use crate::content::Content;
use crate::harness::tokens;

/// A failed request.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The peer responded with a problem document.
    #[error("{} ({}): {}", .0.status, .0.kind, .0.detail)]
    Problem(Problem),
    /// The downloaded bytes differ from the stored content.
    #[error("wrong bytes between {from} and {to}")]
    Wrong {
        /// Start offset of the piece that differs.
        from: u64,
        /// End offset of that piece, exclusive.
        to: u64,
    },
    /// The response was missing, incomplete or malformed.
    #[error("no response: {0:#}")]
    Broken(anyhow::Error),
}

/// A client that authenticates to each peer as its cluster's administrator.
#[derive(Clone, Debug)]
pub struct Http {
    client: reqwest::Client,
}

impl Http {
    /// Creates a client.
    pub fn new() -> anyhow::Result<Self> {
        let client = reqwest::Client::builder()
            .connect_timeout(Duration::from_secs(2))
            .read_timeout(Duration::from_secs(60))
            // A peer closes an idle connection after 30 s, which could reset a request that reuses it.
            .pool_idle_timeout(Duration::from_secs(10))
            .no_proxy()
            .build()?;
        Ok(Self { client })
    }

    /// Uploads content through the peer at `url`.
    pub async fn upload(&self, url: &str, content: Content) -> Result<Stored, HttpError> {
        self.upload_as(url, content.size, reqwest::Body::wrap_stream(content.stream())).await
    }

    /// Uploads a body of `size` bytes. The caller controls its pace.
    pub(crate) async fn upload_as(
        &self,
        url: &str,
        size: u64,
        body: reqwest::Body,
    ) -> Result<Stored, HttpError> {
        let request = self
            .request(Method::POST, &format!("{url}/api/v1/content"))
            .header("content-length", size)
            .body(body);
        let text = self.text(request).await?;
        serde_json::from_str(&text).map_err(|error| HttpError::Broken(error.into()))
    }

    /// Stores content as the object `name`.
    #[cfg_attr(not(feature = "fault-tests"), allow(dead_code, reason = "only the suites use it"))]
    pub(crate) async fn put(
        &self,
        url: &str,
        name: &str,
        content: Content,
    ) -> Result<(), HttpError> {
        let request = self.request(Method::PUT, &format!("{url}/api/v1/objects/{name}"));
        self.text(request.body(content.slice(0, content.size))).await.map(|_| ())
    }

    /// Stores one block through the peer at `url`.
    pub async fn put_block(&self, url: &str, cid: &str, bytes: Bytes) -> Result<(), HttpError> {
        let request = self.request(Method::PUT, &format!("{url}/api/v1/blocks/{cid}")).body(bytes);
        self.text(request).await.map(|_| ())
    }

    /// Unpins content through the peer at `url`.
    pub async fn delete(&self, url: &str, cid: &str) -> Result<(), HttpError> {
        let url = format!("{url}/api/v1/content/{cid}");
        self.text(self.request(Method::DELETE, &url)).await.map(|_| ())
    }

    /// Returns the body of a `GET`.
    pub async fn get(&self, url: &str) -> Result<String, HttpError> {
        self.text(self.request(Method::GET, url)).await
    }

    /// Builds a request with the admin token of the peer at `url`.
    pub(crate) fn request(&self, method: Method, url: &str) -> reqwest::RequestBuilder {
        tokens::authorised(self.client.request(method, url), url)
    }

    /// Builds a request with the given token, if any.
    #[cfg_attr(not(feature = "fault-tests"), allow(dead_code, reason = "only the suites use it"))]
    pub(crate) fn request_with(
        &self,
        method: Method,
        url: &str,
        token: Option<&str>,
    ) -> reqwest::RequestBuilder {
        let request = self.client.request(method, url);
        match token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }

    async fn text(&self, request: reqwest::RequestBuilder) -> Result<String, HttpError> {
        let broken = |error: reqwest::Error| HttpError::Broken(error.into());
        let response = request.send().await.map_err(broken)?;
        let status = response.status();
        let text = response.text().await.map_err(broken)?;
        if status.is_success() {
            return Ok(text);
        }
        match serde_json::from_str(&text) {
            Ok(problem) => Err(HttpError::Problem(problem)),
            Err(_) => Err(HttpError::Broken(anyhow::anyhow!(
                "status {status} without a problem document"
            ))),
        }
    }

    /// Downloads content through the peer at `url` and compares every byte.
    ///
    /// # Errors
    /// [`HttpError::Wrong`] if a byte differs, or another [`HttpError`] if the request fails.
    pub async fn check(&self, url: &str, cid: &str, content: Content) -> Result<(), HttpError> {
        self.check_range(url, cid, content, None).await
    }

    /// Like [`Self::check`], for an optional inclusive byte range.
    pub async fn check_range(
        &self,
        url: &str,
        cid: &str,
        content: Content,
        range: Option<(u64, u64)>,
    ) -> Result<(), HttpError> {
        let mut request = self.request(Method::GET, &format!("{url}/api/v1/content/{cid}"));
        let (first, end) = match range {
            Some((first, last)) => {
                request = request.header("range", format!("bytes={first}-{last}"));
                (first, last + 1)
            }
            None => (0, content.size),
        };
        let response = request.send().await.map_err(|error| HttpError::Broken(error.into()))?;
        if !response.status().is_success() {
            let text = response.text().await.map_err(|error| HttpError::Broken(error.into()))?;
            return Err(match serde_json::from_str(&text) {
                Ok(problem) => HttpError::Problem(problem),
                Err(_) => HttpError::Broken(anyhow::anyhow!(
                    "the response is not a problem document: {text:.200}"
                )),
            });
        }
        compare(response, content, first, end).await
    }

    /// Reads a counter or gauge from the `/metrics` route of the peer at `url`.
    pub async fn metric(&self, url: &str, name: &str) -> anyhow::Result<u64> {
        metric_in(&self.get(&format!("{url}/metrics")).await?, name)
    }

    /// Reads a JSON resource below `/api/v1/` from the peer at `url`.
    #[cfg(feature = "fault-tests")]
    pub(crate) async fn resource<T: serde::de::DeserializeOwned>(
        &self,
        url: &str,
        path: &str,
    ) -> anyhow::Result<T> {
        Ok(serde_json::from_str(&self.get(&format!("{url}/api/v1/{path}")).await?)?)
    }
}

/// Finds a counter or gauge in the body of a `/metrics` response.
pub(crate) fn metric_in(text: &str, name: &str) -> anyhow::Result<u64> {
    let line = text.lines().find(|line| line.split_whitespace().next() == Some(name));
    let value = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    value.with_context(|| format!("metric {name} not found"))
}

async fn compare(
    response: reqwest::Response,
    content: Content,
    first: u64,
    end: u64,
) -> Result<(), HttpError> {
    let mut position = first;
    let mut pieces = response.bytes_stream();
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|error| HttpError::Broken(error.into()))?;
        let next = position + piece.len() as u64;
        if next > end || piece != content.slice(position, next) {
            return Err(HttpError::Wrong { from: position, to: next });
        }
        position = next;
    }
    if position != end {
        return Err(HttpError::Broken(anyhow::anyhow!(
            "the body ended at {position} instead of {end}"
        )));
    }
    Ok(())
}
