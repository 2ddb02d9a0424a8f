//! The HTTP client for an ACME server, with limits on time and size.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request, Response, StatusCode, header};
use bytes::Bytes;
use futures::future::BoxFuture;
use instant_acme::{BodyWrapper, BytesResponse, HttpClient};
use node_drivers::env::real::RealEnv;
use node_drivers::env::{https_client, root_cause};
use node_runtime::env::Env;
use protocol_base::WallTime;
use protocol_base::date::parse_date;
use serde_json::Value;

use crate::tls::validity::DAY_MS;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The largest request or response. Half of a metadata record is left for the rest of it.
const BODY_BYTES_MAX: usize = protocol_metadata::metadata::https::RECORD_BYTES_MAX / 2;

/// The longest `Retry-After` that is obeyed. The rate limits of Let's Encrypt last up to a week.
pub(super) const PAUSE_MS_MAX: u64 = 7 * DAY_MS;

pub(super) type AcmeError = Box<dyn Error + Send + Sync>;

#[derive(Clone)]
pub(super) struct AcmeClient {
    http: reqwest::Client,
    env: RealEnv,
    /// The `Retry-After` of the last refusal, in Unix milliseconds. The library's errors omit it.
    paused_until_ms: Arc<AtomicU64>,
}

impl AcmeClient {
    /// Trusts the certificates in `ca_cert`, or else the system's.
    pub(super) fn new(env: RealEnv, ca_cert: Option<&Path>) -> Result<Self, String> {
        let read = |path: &Path| {
            std::fs::read_to_string(path)
                .map_err(|error| format!("cannot read acme-ca-cert {}: {error}", path.display()))
        };
        let client = https_client(ca_cert.map(read).transpose()?);
        let http = client.map_err(|error| format!("cannot verify the ACME server: {error}"))?;
        Ok(Self { http, env, paused_until_ms: Arc::default() })
    }

    pub(super) fn paused_until(&self) -> WallTime {
        WallTime::from_unix_millis(self.paused_until_ms.load(Ordering::Relaxed))
    }

    /// Returns a document that needs no account, and its `Retry-After` in milliseconds. After an
    /// error status, the document is null.
    pub(super) async fn get(&self, url: &str) -> Result<(Value, Option<u64>), AcmeError> {
        let request = self.http.get(url).header(header::USER_AGENT, "shoal");
        let response = request.timeout(REQUEST_TIMEOUT).send().await?;
        let (parts, body) = Response::<reqwest::Body>::from(response).into_parts();
        let document = match parts.status.is_success() {
            true => serde_json::from_slice(&to_bytes(Body::new(body), BODY_BYTES_MAX).await?)?,
            false => Value::Null,
        };
        Ok((document, self.retry_after_ms(&parts.headers)))
    }

    fn retry_after_ms(&self, headers: &HeaderMap) -> Option<u64> {
        let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?;
        let now_ms = self.env.wall().as_unix_millis();
        let delay_ms = match text.parse::<u64>() {
            Ok(seconds) => seconds.saturating_mul(1000),
            Err(_) => parse_date(text)?.as_unix_millis().saturating_sub(now_ms),
        };
        Some(delay_ms.min(PAUSE_MS_MAX))
    }

    async fn send(self, request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, AcmeError> {
        let (head, body) = request.into_parts();
        let body = to_bytes(Body::new(body), BODY_BYTES_MAX).await?;
        let request = self.http.request(head.method, head.uri.to_string()).headers(head.headers);
        let response = request.body(body).timeout(REQUEST_TIMEOUT).send().await;
        let response = response
            .map_err(|error| format!("cannot reach the ACME server: {}", root_cause(error)))?;
        let (parts, body) = Response::<reqwest::Body>::from(response).into_parts();
        if matches!(parts.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
            && let Some(delay_ms) = self.retry_after_ms(&parts.headers)
        {
            self.paused_until_ms
                .store(self.env.wall().as_unix_millis() + delay_ms, Ordering::Relaxed);
        }
        Ok(BytesResponse {
            parts,
            body: Box::new(to_bytes(Body::new(body), BODY_BYTES_MAX).await?),
        })
    }
}

impl HttpClient for AcmeClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let client = self.clone();
        Box::pin(async move { client.send(request).await.map_err(instant_acme::Error::Other) })
    }
}
