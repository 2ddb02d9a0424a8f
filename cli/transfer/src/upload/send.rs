//! Streams a source as one request body and checks the CID in the response.
//!
//! If a peer fails, a regular file is sent again to the next one.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it detects stalled transfers in real time"
)]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cli_base::output::Progress;
use cli_client::endpoint::{Endpoint, Endpoints, IDLE_TIMEOUT, Routing};
use cli_client::error::EndpointError;
use cli_client::request::ApiRequest;
use cli_client::response::{check_status, json_body, root_cause};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_base::dag::{Chunker, Root};
use protocol_base::timeouts::transfer_time;
use protocol_base::{Cid, Codec, Fault, Kind};
use reqwest::{Body, Response};
use serde::Deserialize;
use serde_json::Value;

use super::source::{Source, SourceReader};

/// The most bytes that the client can have sent and the peer not yet replicated: the peer's upload
/// window, plus the same amount in socket buffers.
const UNREPLICATED_BYTES_MAX: u64 = 2 * protocol_base::limits::UPLOAD_WINDOW_BYTES as u64;

/// The fields that every response to an upload has.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Receipt {
    cid: Option<String>,
    size: u64,
}

/// The result of an upload request.
#[derive(Debug)]
pub struct UploadResult {
    /// The root of the input, or `None` if no chunker was given.
    pub root: Option<Root>,
    /// The response body.
    pub response: Value,
}

/// An upload of one source in one request, with failover.
#[derive(Debug)]
pub struct StreamUpload<'a> {
    pub endpoints: &'a Endpoints,
    pub source: &'a Source,
    /// The request that takes the bytes as its body.
    pub request: &'a ApiRequest,
    /// The peer's chunker, for checking the CID that it returns. `None` for an edit, whose CID
    /// covers more than the body.
    pub chunker: Option<Chunker>,
    pub progress: &'a Progress,
}

impl StreamUpload<'_> {
    /// Sends the source to the first endpoint that accepts all of it.
    ///
    /// # Errors
    /// [`Kind::Corrupt`] if the peer stored different content, [`Kind::Conflict`] if the file
    /// changed, a read error, or the most specific error from the endpoints.
    pub async fn run(&self) -> Result<UploadResult, Fault> {
        if self.source.is_rereadable() {
            return self
                .endpoints
                .with_failover(Routing::InOrder, async |peer| self.send(peer).await)
                .await;
        }
        // A stream can be sent only once, so check first that the peer is ready.
        self.endpoints
            .with_failover(Routing::InOrder, async |peer| {
                self.endpoints.is_ready(peer).await?;
                self.send(peer).await.map_err(without_failover)
            })
            .await
    }

    async fn send(&self, peer: &Endpoint) -> Result<UploadResult, EndpointError> {
        let chunker = self.chunker.unwrap_or(Chunker::Fixed);
        let SourceReader { mut blocks, failed, root } = self.source.read(chunker);
        // Wait for the first read before sending. For an empty file the headers alone are a
        // complete request, so the peer could otherwise commit it even though the read fails.
        let first = blocks.recv().await.transpose().map_err(EndpointError::Final)?;
        let bytes_sent = Arc::new(AtomicU64::new(0));
        let (counter, progress) = (Arc::clone(&bytes_sent), self.progress.clone());
        let leaves = stream::iter(first.map(Ok))
            .chain(stream::poll_fn(move |context| blocks.poll_recv(context)))
            .try_filter(|block| std::future::ready(block.cid.codec() == Codec::Raw))
            .map_ok(|leaf| leaf.bytes);
        let body = self.endpoints.pace_body(leaves.boxed()).map_ok(move |piece| {
            counter.fetch_add(piece.len() as u64, Ordering::Relaxed);
            progress.add(piece.len() as u64);
            piece
        });
        let response = self.post(peer, Body::wrap_stream(body), &bytes_sent).await;
        if let Some(fault) = failed.get() {
            self.progress.subtract(bytes_sent.load(Ordering::Relaxed));
            return Err(EndpointError::Final(fault.clone()));
        }
        let stored = async {
            let response = check_status(peer, &self.request.operation, response?).await?;
            json_body::<Value>(peer, &self.request.operation, response).await
        };
        let document = match stored.await {
            Ok(document) => document,
            Err(failure) => {
                self.progress.subtract(bytes_sent.load(Ordering::Relaxed));
                return Err(failure);
            }
        };
        if self.chunker.is_none() {
            return Ok(UploadResult { root: None, response: document });
        }
        // The reader thread ends soon, because the body was either consumed or dropped.
        let root = root.await.map_err(|error| self.reader_failed(&error))?;
        let root = match root {
            Some(root) => root,
            // On a retry, the peer can return its stored response without reading the body.
            None if self.source.is_rereadable() => {
                self.source.hash(chunker).await.map_err(EndpointError::Final)?
            }
            None => {
                return Err(EndpointError::Final(failed.get().cloned().unwrap_or_else(|| {
                    let operation = &self.request.operation;
                    let detail = format!(
                        "cannot {operation}: {peer} responded before it received the whole body"
                    );
                    Fault::new(Kind::Corrupt, detail)
                })));
            }
        };
        self.verify_receipt(peer, &root, &document)?;
        Ok(UploadResult { root: Some(root), response: document })
    }

    fn reader_failed(&self, error: &tokio::task::JoinError) -> EndpointError {
        let detail = format!("cannot {}: reading stopped: {error}", self.request.operation);
        EndpointError::Final(Fault::new(Kind::Internal, detail))
    }

    /// Sends the request, and waits for the response headers as long as the upload makes progress.
    async fn post(
        &self,
        peer: &Endpoint,
        body: Body,
        bytes_sent: &AtomicU64,
    ) -> Result<Response, EndpointError> {
        let mut request = self.request.build(self.endpoints, peer).body(body);
        if let Some(bytes) = self.source.bytes() {
            request = request.header(reqwest::header::CONTENT_LENGTH, bytes);
        }
        let mut document = std::pin::pin!(request.send());
        let (mut bytes_before, mut stalled) = (0, std::time::Duration::ZERO);
        loop {
            tokio::select! {
                biased; // a response counts, even if it came late
                response = &mut document => return response.map_err(|error| {
                    let bytes = bytes_sent.load(Ordering::Relaxed);
                    let reason = format!("the connection failed after {bytes} bytes: {}", root_cause(&error));
                    if error.is_connect() {
                        return peer.request_failed(&self.request.operation, &error);
                    }
                    peer.connection_error(&self.request.operation, &reason)
                }),
                () = tokio::time::sleep(IDLE_TIMEOUT) => {}
            }
            let bytes = bytes_sent.load(Ordering::Relaxed);
            // A stall may be the input pipe's fault, so it does not count against the peer.
            if bytes != bytes_before || !self.source.is_rereadable() {
                (bytes_before, stalled) = (bytes, std::time::Duration::ZERO);
                continue;
            }
            stalled += IDLE_TIMEOUT;
            // The peer may still be replicating what it has received over a slow link.
            let allowance = transfer_time(bytes.min(UNREPLICATED_BYTES_MAX));
            if stalled > allowance || !self.endpoints.is_responsive(peer).await {
                let reason = format!("no progress for {} s after {bytes} bytes", stalled.as_secs());
                return Err(peer.connection_error(&self.request.operation, &reason));
            }
        }
    }

    /// Fails unless the peer's response has the CID and size of `root`.
    fn verify_receipt(
        &self,
        peer: &Endpoint,
        root: &Root,
        document: &Value,
    ) -> Result<(), EndpointError> {
        let receipt = Receipt::deserialize(document).unwrap_or_default();
        let cid = receipt.cid.unwrap_or_else(|| "an unknown CID".to_owned());
        if cid.parse::<Cid>() == Ok(root.cid) && receipt.size == root.size {
            return Ok(());
        }
        let detail = format!(
            "{peer} stored {} as {cid} ({} bytes), but the input is {} ({} bytes); do not rely on it, upload again",
            self.source.name(),
            receipt.size,
            root.cid,
            root.size
        );
        Err(EndpointError::Final(Fault::new(Kind::Corrupt, detail)))
    }
}

/// Makes an error final, because a stream cannot be sent to another endpoint.
fn without_failover(failure: EndpointError) -> EndpointError {
    let can_fail_over = failure.can_fail_over();
    let mut fault = failure.into_fault();
    if can_fail_over {
        let advice = "the input cannot be read twice, so no other peer was tried; run the whole command again";
        fault.detail.push_str(&format!("; {advice}"));
    }
    EndpointError::Final(fault)
}
