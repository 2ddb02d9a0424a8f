//! The HTTP client for an ACME server, with limits on time and size.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{Request, Response};
use bytes::Bytes;
use futures::future::BoxFuture;
use instant_acme::{BodyWrapper, BytesResponse, HttpClient};
use node_drivers::env::{https_client, root_cause};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The largest request or response. Half of a metadata record is left for the rest of it.
const BODY_BYTES_MAX: usize = protocol_metadata::metadata::https::RECORD_BYTES_MAX / 2;

pub(super) type AcmeError = Box<dyn Error + Send + Sync>;

#[derive(Clone)]
pub(super) struct AcmeClient(reqwest::Client);

impl AcmeClient {
    /// Trusts the certificates in `ca_cert`, or else the system's.
    pub(super) fn new(ca_cert: Option<&Path>) -> Result<Self, String> {
        let read = |path: &Path| {
            std::fs::read_to_string(path)
                .map_err(|error| format!("cannot read acme-ca-cert {}: {error}", path.display()))
        };
        let client = https_client(ca_cert.map(read).transpose()?);
        client.map(Self).map_err(|error| format!("cannot verify the ACME server: {error}"))
    }

    async fn send(self, request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, AcmeError> {
        let (head, body) = request.into_parts();
        let body = to_bytes(Body::new(body), BODY_BYTES_MAX).await?;
        let request = self.0.request(head.method, head.uri.to_string()).headers(head.headers);
        let response = request.body(body).timeout(REQUEST_TIMEOUT).send().await;
        let response = response
            .map_err(|error| format!("cannot reach the ACME server: {}", root_cause(error)))?;
        let (parts, body) = Response::<reqwest::Body>::from(response).into_parts();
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
