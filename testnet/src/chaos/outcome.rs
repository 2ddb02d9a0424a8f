//! Sends one HTTP request, without retries, and classifies its outcome as a client would.

use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use protocol_api::{Problem, Queue};
use reqwest::RequestBuilder;
use serde::de::DeserializeOwned;

use crate::http::Http;

/// Longer than a peer keeps retrying on behalf of its client.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// What the client knows about the outcome of a request.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The request succeeded or was definitively rejected.
    Answered(Response),
    /// The connection failed, so the request had no effect.
    NotSent,
    /// The request may have taken effect, or may still do so. Holds the error.
    Unknown(String),
}

/// A complete HTTP response.
#[derive(Clone, Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    /// The `ETag` header without its quotes, which is the root CID.
    pub(super) tag: Option<String>,
    pub(super) body: Bytes,
}

impl Outcome {
    /// Returns the response if its status is 2xx.
    pub(super) fn done(self) -> anyhow::Result<Response> {
        match self {
            Self::Answered(response) if (200..300).contains(&response.status) => Ok(response),
            Self::Answered(response) => Err(anyhow::anyhow!("{}", response.problem())),
            Self::NotSent => Err(anyhow::anyhow!("connection refused")),
            Self::Unknown(why) => Err(anyhow::anyhow!(why)),
        }
    }
}

impl Outcome {
    /// Returns the response, whatever its status.
    pub(super) fn answered(self) -> anyhow::Result<Response> {
        match self {
            Self::Answered(response) => Ok(response),
            Self::NotSent | Self::Unknown(_) => self.done(),
        }
    }
}

impl Response {
    /// Describes an error response.
    pub(super) fn problem(&self) -> String {
        match serde_json::from_slice::<Problem>(&self.body) {
            Ok(problem) => format!("{} ({}): {}", problem.status, problem.kind, problem.detail),
            Err(_) => format!("status {}", self.status),
        }
    }

    /// Fails unless the response has this status.
    pub(super) fn expect(self, status: u16) -> anyhow::Result<Self> {
        ensure!(self.status == status, "{} instead of {status}: {}", self.status, self.text());
        Ok(self)
    }

    /// Parses the body as JSON.
    pub(super) fn document<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_slice(&self.body)
            .with_context(|| format!("unexpected response body: {}", self.text()))
    }

    /// Fails unless the response is a problem document with this status and kind.
    pub(super) fn expect_problem(&self, status: u16, kind: &str) -> anyhow::Result<()> {
        ensure!(self.status == status, "{} instead of {status}: {}", self.status, self.text());
        let problem: Problem = self.document()?;
        ensure!(problem.status == status && problem.kind == kind, "refused by {problem:?}");
        Ok(())
    }

    fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        text.chars().take(300).collect()
    }
}

/// Sends a request and reads the whole response. An error status is not a failure.
pub(super) async fn send(request: RequestBuilder) -> Result<Response, reqwest::Error> {
    let response = request.send().await?;
    let status = response.status().as_u16();
    let tag = response.headers().get("etag").and_then(|tag| tag.to_str().ok());
    let tag = tag.map(|tag| tag.trim_matches('"').to_owned());
    Ok(Response { status, tag, body: response.bytes().await? })
}

/// Sends a request with a timeout and classifies the outcome.
pub(super) async fn call(request: RequestBuilder) -> Outcome {
    match send(request.timeout(REQUEST_TIMEOUT)).await {
        // These statuses do not guarantee that the request had no effect.
        Ok(response) if matches!(response.status, 429 | 500..) => {
            Outcome::Unknown(response.problem())
        }
        Ok(response) => Outcome::Answered(response),
        Err(error) if error.is_connect() => Outcome::NotSent,
        Err(error) => Outcome::Unknown(format!("{:#}", anyhow::Error::from(error))),
    }
}

/// Returns the state of a peer's work queue.
pub(super) async fn queue(http: &Http, url: &str) -> anyhow::Result<Queue> {
    http.resource(url, "queue").await
}
