//! The S3 client that drives every system. It never retries.
#![expect(clippy::disallowed_methods, reason = "signatures carry the real time")]

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use reqwest::{Body, Method, RequestBuilder, Response};

use super::payload::{Object, Payloads};
use super::plan::Operation;
use super::sigv4::{Credentials, Signer};

const BUCKET: &str = "bench";
const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

/// Long enough for a large upload that shares a slow disk with many others.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(240);

/// Sends one request at a time, over one persistent connection per endpoint.
#[derive(Debug)]
pub(super) struct Client {
    http: reqwest::Client,
    signer: Signer,
    payloads: Payloads,
}

impl Client {
    pub(super) fn new(credentials: &Credentials, payloads: &Payloads) -> anyhow::Result<Self> {
        let builder = reqwest::Client::builder().no_proxy().timeout(REQUEST_TIMEOUT);
        let http = builder.redirect(reqwest::redirect::Policy::none()).build()?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        Ok(Self { http, signer: Signer::new(credentials, now)?, payloads: payloads.clone() })
    }

    pub(super) async fn create_bucket(&self, endpoint: &str) -> anyhow::Result<()> {
        let request = self.request(Method::PUT, endpoint, &format!("/{BUCKET}"));
        send(request.header("content-length", 0)).await.context("cannot create the bucket")?;
        Ok(())
    }

    /// Uploads an object, or downloads and checks it. `endpoint` is `HOST:PORT`.
    pub(super) async fn perform(
        &self,
        operation: Operation,
        endpoint: &str,
        object: Object,
    ) -> anyhow::Result<()> {
        let path = format!("/{BUCKET}/{}-{}", object.size, object.id);
        let outcome = match operation {
            Operation::Put => self.put(endpoint, &path, object).await,
            Operation::Get => self.get(endpoint, &path, object).await,
        };
        outcome.with_context(|| format!("{} {path}", operation.name()))
    }

    async fn put(&self, endpoint: &str, path: &str, object: Object) -> anyhow::Result<()> {
        let pieces = self.payloads.pieces(object).into_iter().map(Ok::<_, std::io::Error>);
        let request = self
            .request(Method::PUT, endpoint, path)
            .header("content-length", object.size)
            .body(Body::wrap_stream(futures::stream::iter(pieces)));
        send(request).await?.bytes().await?;
        Ok(())
    }

    async fn get(&self, endpoint: &str, path: &str, object: Object) -> anyhow::Result<()> {
        let mut response = send(self.request(Method::GET, endpoint, path)).await?;
        let mut position = 0;
        while let Some(piece) = response.chunk().await? {
            self.payloads.check(object, position, &piece)?;
            position += piece.len();
        }
        ensure!(position == object.size, "the body has {position} of {} bytes", object.size);
        Ok(())
    }

    fn request(&self, method: Method, endpoint: &str, path: &str) -> RequestBuilder {
        let headers = [
            ("host", endpoint),
            ("x-amz-content-sha256", UNSIGNED_PAYLOAD),
            ("x-amz-date", self.signer.timestamp()),
        ];
        let signature =
            self.signer.authorization(method.as_str(), path, &headers, UNSIGNED_PAYLOAD);
        let mut request = self.http.request(method, format!("http://{endpoint}{path}"));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        request.header("authorization", signature)
    }
}

async fn send(request: RequestBuilder) -> anyhow::Result<Response> {
    let response = request.send().await?;
    let status = response.status();
    if !status.is_success() {
        bail!("status {status}: {:.300}", response.text().await.unwrap_or_default());
    }
    Ok(response)
}
