//! The S3 client that drives every system. It never retries.
#![expect(clippy::disallowed_methods, reason = "signatures carry the real time")]

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use reqwest::header::HeaderValue;
use reqwest::{Body, Method, RequestBuilder, Response};

use super::payload::{Object, Payloads};
use super::sigv4::{Credentials, Signer};

const BUCKET: &str = "bench";
const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

/// Long enough for a large upload that shares a slow disk with many others.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(240);

/// Keys in a listing page.
pub(crate) const PAGE_KEYS: usize = 1_000;

/// An operation on one object.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Request {
    Put(Object),
    /// A PUT whose signature covers this SHA-256 of the content.
    SignedPut(Object, [u8; 32]),
    /// Downloads the object and checks it.
    Get(Object),
    /// Lists the objects of the same size that follow this one. There must be a full page of them.
    List(Object),
    Delete(Object),
    /// A PUT over WebDAV. The endpoint is a peer's HTTP port, and the key pair is a user and a token.
    DavPut(Object),
    /// Like `Get`, over WebDAV.
    DavGet(Object),
}

impl Request {
    pub(crate) const fn object(self) -> Object {
        match self {
            Self::Put(object)
            | Self::SignedPut(object, _)
            | Self::Get(object)
            | Self::List(object)
            | Self::Delete(object)
            | Self::DavPut(object)
            | Self::DavGet(object) => object,
        }
    }
}

/// A multipart upload in progress. Its id must need no escaping, which holds for Shoal and SeaweedFS.
#[derive(Debug)]
pub(crate) struct Upload {
    path: String,
    id: String,
}

/// Sends one request at a time, over one persistent connection per endpoint.
#[derive(Debug)]
pub(crate) struct Client {
    http: reqwest::Client,
    signer: Signer,
    credentials: Credentials,
    payloads: Payloads,
}

impl Client {
    pub(crate) fn new(credentials: &Credentials, payloads: &Payloads) -> anyhow::Result<Self> {
        let builder = reqwest::Client::builder().no_proxy().timeout(REQUEST_TIMEOUT);
        let http = builder.redirect(reqwest::redirect::Policy::none()).build()?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let signer = Signer::new(credentials, now)?;
        Ok(Self { http, signer, credentials: credentials.clone(), payloads: payloads.clone() })
    }

    pub(crate) async fn create_bucket(&self, endpoint: &str) -> anyhow::Result<()> {
        let request = self.request(Method::PUT, endpoint, &format!("/{BUCKET}"), UNSIGNED_PAYLOAD);
        send(request.header("content-length", 0)).await.context("cannot create the bucket")?;
        Ok(())
    }

    /// `endpoint` is `HOST:PORT`.
    pub(crate) async fn perform(&self, endpoint: &str, request: Request) -> anyhow::Result<()> {
        let path = format!("/{BUCKET}/{}", request.object().key());
        let (name, outcome) = match request {
            Request::Put(object) => {
                ("PUT", self.put(endpoint, &path, object, UNSIGNED_PAYLOAD).await.map(drop))
            }
            Request::SignedPut(object, hash) => {
                ("PUT", self.put(endpoint, &path, object, &hex::encode(hash)).await.map(drop))
            }
            Request::Get(object) => {
                let request = self.request(Method::GET, endpoint, &path, UNSIGNED_PAYLOAD);
                ("GET", self.download(request, object, 0..object.size).await)
            }
            Request::DavPut(object) => {
                let request = self.dav(Method::PUT, endpoint, &path);
                ("PUT", send_body(request, self.payloads.pieces(object)).await.map(drop))
            }
            Request::DavGet(object) => {
                let request = self.dav(Method::GET, endpoint, &path);
                ("GET", self.download(request, object, 0..object.size).await)
            }
            Request::List(after) => ("LIST after", self.list(endpoint, after).await),
            Request::Delete(_) => {
                ("DELETE", self.text(Method::DELETE, endpoint, &path).await.map(drop))
            }
        };
        outcome.with_context(|| format!("{name} {path}"))
    }

    pub(crate) async fn begin_multipart(
        &self,
        endpoint: &str,
        key: &str,
    ) -> anyhow::Result<Upload> {
        let body = self.text(Method::POST, endpoint, &format!("/{BUCKET}/{key}?uploads=")).await?;
        let id = body.split_once("<UploadId>").and_then(|(_, rest)| rest.split_once('<'));
        let (id, _) = id.with_context(|| format!("the response has no upload id: {body:.300}"))?;
        Ok(Upload { path: format!("/{BUCKET}/{key}"), id: id.to_owned() })
    }

    /// Uploads a part with the given content, and returns its ETag.
    pub(crate) async fn put_part(
        &self,
        endpoint: &str,
        upload: &Upload,
        number: usize,
        pieces: Vec<Bytes>,
    ) -> anyhow::Result<String> {
        let path = format!("{}?partNumber={number}&uploadId={}", upload.path, upload.id);
        let request = self.request(Method::PUT, endpoint, &path, UNSIGNED_PAYLOAD);
        let etag = send_body(request, pieces).await.with_context(|| format!("PUT {path}"))?;
        Ok(etag.context("the part has no ETag")?.to_str()?.to_owned())
    }

    /// `parts` has each part's number and ETag, in order.
    pub(crate) async fn complete_multipart(
        &self,
        endpoint: &str,
        upload: &Upload,
        parts: &[(usize, String)],
    ) -> anyhow::Result<()> {
        let parts = parts.iter().map(|(number, etag)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
        });
        let parts = parts.collect::<Vec<_>>().concat();
        let path = format!("{}?uploadId={}", upload.path, upload.id);
        let request = self
            .request(Method::POST, endpoint, &path, UNSIGNED_PAYLOAD)
            .body(format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"));
        // A slow completion reports its error in the body of a 200 response.
        let body = send(request).await?.text().await?;
        ensure!(!body.contains("<Error>"), "cannot complete the upload: {:.300}", body.trim());
        Ok(())
    }

    /// Downloads and checks a range, which must not be empty.
    pub(crate) async fn get_range(
        &self,
        endpoint: &str,
        object: Object,
        range: Range<usize>,
    ) -> anyhow::Result<()> {
        let path = format!("/{BUCKET}/{}", object.key());
        let request = self
            .request(Method::GET, endpoint, &path, UNSIGNED_PAYLOAD)
            .header("range", format!("bytes={}-{}", range.start, range.end - 1));
        self.download(request, object, range).await.with_context(|| format!("GET {path}"))
    }

    /// Returns the ETag.
    async fn put(
        &self,
        endpoint: &str,
        path: &str,
        object: Object,
        payload_hash: &str,
    ) -> anyhow::Result<Option<HeaderValue>> {
        let request = self.request(Method::PUT, endpoint, path, payload_hash);
        send_body(request, self.payloads.pieces(object)).await
    }

    async fn download(
        &self,
        request: RequestBuilder,
        object: Object,
        range: Range<usize>,
    ) -> anyhow::Result<()> {
        let mut response = send(request).await?;
        let mut position = range.start;
        while let Some(piece) = response.chunk().await? {
            self.payloads.check(object, position, &piece)?;
            position += piece.len();
        }
        ensure!(position == range.end, "the body ends at {position} instead of {}", range.end);
        Ok(())
    }

    async fn list(&self, endpoint: &str, after: Object) -> anyhow::Result<()> {
        let (size, key) = (after.size, after.key());
        let path =
            format!("/{BUCKET}?list-type=2&max-keys={PAGE_KEYS}&prefix={size}-&start-after={key}");
        let page = self.text(Method::GET, endpoint, &path).await?;
        let is_full = page.contains(&format!("<KeyCount>{PAGE_KEYS}</KeyCount>"));
        ensure!(is_full, "the page does not have {PAGE_KEYS} keys: {page:.300}");
        Ok(())
    }

    /// Sends a request that has no body, and returns the body of the response.
    async fn text(&self, method: Method, endpoint: &str, path: &str) -> anyhow::Result<String> {
        let response = send(self.request(method, endpoint, path, UNSIGNED_PAYLOAD)).await?;
        Ok(response.text().await?)
    }

    fn dav(&self, method: Method, endpoint: &str, path: &str) -> RequestBuilder {
        let Credentials { access_key: user, secret_key: token } = &self.credentials;
        self.http
            .request(method, format!("http://{endpoint}/dav{path}"))
            .basic_auth(user, Some(token))
    }

    fn request(
        &self,
        method: Method,
        endpoint: &str,
        path: &str,
        payload_hash: &str,
    ) -> RequestBuilder {
        let headers = [
            ("host", endpoint),
            ("x-amz-content-sha256", payload_hash),
            ("x-amz-date", self.signer.timestamp()),
        ];
        let signature = self.signer.authorization(method.as_str(), path, &headers, payload_hash);
        let mut request = self.http.request(method, format!("http://{endpoint}{path}"));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        request.header("authorization", signature)
    }
}

/// Returns the ETag.
async fn send_body(
    request: RequestBuilder,
    pieces: Vec<Bytes>,
) -> anyhow::Result<Option<HeaderValue>> {
    let length: usize = pieces.iter().map(Bytes::len).sum();
    let pieces = futures::stream::iter(pieces.into_iter().map(Ok::<_, std::io::Error>));
    let request = request.header("content-length", length).body(Body::wrap_stream(pieces));
    let mut response = send(request).await?;
    let etag = response.headers_mut().remove("etag");
    response.bytes().await?;
    Ok(etag)
}

async fn send(request: RequestBuilder) -> anyhow::Result<Response> {
    let response = request.send().await?;
    let status = response.status();
    if !status.is_success() {
        bail!("status {status}: {:.300}", response.text().await.unwrap_or_default());
    }
    Ok(response)
}
