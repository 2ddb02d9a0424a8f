//! Error responses for connections that never reach the router.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use axum::http::StatusCode;
use protocol_api::Problem;
use protocol_base::{Fault, Kind};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::ErrorFormat;
use crate::s3::error_document;

/// How long a rejected connection stays open.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an evicted connection has left to receive its response.
const EVICTION_GRACE: Duration = Duration::from_millis(2);

/// Connections beyond the budget that are waiting for their 503 response, oldest first.
pub(super) struct Overflow {
    tasks: VecDeque<JoinHandle<()>>,
    capacity: usize,
    format: ErrorFormat,
}

impl Overflow {
    pub(super) const fn new(capacity: usize, format: ErrorFormat) -> Self {
        Self { tasks: VecDeque::new(), capacity, format }
    }

    /// Responds with 503 in the background. When full, closes the oldest connection first, so that
    /// idle clients cannot keep others waiting.
    pub(super) async fn reject<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        &mut self,
        stream: impl Future<Output = io::Result<S>> + Send + 'static,
    ) {
        self.tasks.retain(|task| !task.is_finished());
        if self.tasks.len() >= self.capacity
            && let Some(mut oldest) = self.tasks.pop_front()
            && timeout(EVICTION_GRACE, &mut oldest).await.is_err()
        {
            oldest.abort();
            // Its file descriptor is free only once the task has ended.
            oldest.await.ok();
        }
        let format = self.format;
        self.tasks.push_back(tokio::spawn(async move {
            let fault = Fault {
                kind: Kind::Unavailable,
                detail: "this peer has too many open connections; retry or use another peer".into(),
                retry_after: Some(Duration::from_secs(1)),
            };
            let response = async { respond(stream.await?, &fault, format).await };
            // The client may be gone, which needs no handling.
            timeout(REJECTION_TIMEOUT, response).await.ok();
        }));
    }
}

/// Answers the first request with an error and waits for the client to disconnect.
pub(super) async fn respond(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    fault: &Fault,
    format: ErrorFormat,
) -> io::Result<()> {
    let problem = Problem::from(fault);
    let status = StatusCode::from_u16(problem.status).map_err(io::Error::other)?;
    let (content_type, body) = match format {
        ErrorFormat::Problem => ("application/problem+json", serde_json::to_string(&problem)?),
        ErrorFormat::S3 => {
            let code = if status.is_server_error() { "SlowDown" } else { "InvalidRequest" };
            ("application/xml", error_document(code, &fault.detail))
        }
    };
    let retry = fault.retry_after.map(|after| format!("retry-after: {}\r\n", after.as_secs()));
    let mut id = [0; 8];
    node_drivers::env::real::fill(&mut id);
    let id = u64::from_le_bytes(id);
    let response = format!(
        "HTTP/1.1 {status}\r\ncontent-type: {content_type}\r\ncontent-length: {}\r\n\
         {}x-request-id: {id:016x}\r\nconnection: close\r\n\r\n{body}",
        body.len(),
        retry.unwrap_or_default(),
    );
    // Clients treat a response that precedes their request as a protocol error.
    stream.read_u8().await?;
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await?;
    // Closing with unread input resets the connection, which can discard the response.
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
}
