//! The HTTP server: accepts connections within a budget, terminates TLS and shuts down gracefully.
#![expect(clippy::disallowed_methods, reason = "the HTTP server is not simulated")]

mod admin_socket;
mod certificate;
mod reject;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use hyper_util::service::TowerToHyperService;
use protocol_base::limits::UNREAD_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::Network;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::common::allowance::{Allowance, Holder};
use crate::common::client::{Connection, network_of};
pub use admin_socket::AdminSocket;
pub use certificate::ServerCertificate;
use reject::Overflow;

/// How long a client may take to complete the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a client may take to send request headers, and how long an idle connection is kept.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Bytes read from a connection at a time: large enough that a chunk takes few reads.
const BUFFER_BYTES: usize = 512 << 10;

/// Maximum size of the request line and headers.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// How long active requests may run after shutdown begins.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Minimum time between overload warnings, so that clients cannot flood the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The first byte that a TLS client sends.
const TLS_HANDSHAKE_RECORD: u8 = 0x16;

/// The format of an error response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorFormat {
    /// An RFC 9457 problem document.
    Problem,
    /// An S3 XML error.
    S3,
}

/// Options for [`serve`].
#[derive(Debug)]
pub struct ServerOptions {
    /// Connections served at once. Further connections get a 503 response.
    pub connections_max: usize,
    /// Further connections held open to deliver that response.
    pub rejections_max: usize,
    /// Serves HTTPS when set.
    pub certificate: Option<ServerCertificate>,
    /// Serves the clients that connect to an HTTPS port without TLS. Without it, they get an error.
    pub plain_router: Option<Router>,
    /// The format of errors that are sent before a request reaches the router.
    pub error_format: ErrorFormat,
    /// The proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are believed.
    pub trusted_proxies: Vec<Network>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            connections_max: 1024,
            rejections_max: 64,
            certificate: None,
            plain_router: None,
            error_format: ErrorFormat::Problem,
            trusted_proxies: Vec::new(),
        }
    }
}

/// Serves until `stop` is cancelled, then waits for active requests to finish.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    options: ServerOptions,
    stop: CancellationToken,
) {
    let ServerOptions {
        connections_max,
        rejections_max,
        certificate,
        plain_router,
        error_format,
        trusted_proxies,
    } = options;
    let trusted_proxies: Arc<[Network]> = trusted_proxies.into();
    let refusal = plain_router.is_none().then_some(error_format);
    let plain_router =
        plain_router.filter(|_| certificate.is_some()).unwrap_or_else(|| router.clone());
    let slots = Allowance::new(connections_max);
    let mut overflow = Overflow::new(rejections_max, error_format);
    let graceful = GracefulShutdown::new();
    let mut last_warning = None;
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        let (stream, address) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                if may_warn(&mut last_warning) {
                    warn!(err = %error, "cannot accept HTTP connections; retrying");
                }
                // Usually out of file descriptors: wait for some to be released.
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let tls = certificate.clone();
        let holder = holder_of(&stream, address.ip(), &trusted_proxies);
        let Some(slot) = slots.try_claim(holder.as_slice(), 1) else {
            if may_warn(&mut last_warning) {
                warn!(limit = connections_max, "too many HTTP connections; responding with 503");
            }
            overflow.reject(negotiate(stream, tls, Some(error_format))).await;
            continue;
        };
        let router = router.clone();
        let plain_router = plain_router.clone();
        let watcher = graceful.watcher();
        let stop = stop.clone();
        let trusted_proxies = Arc::clone(&trusted_proxies);
        let from = move |is_tls| Connection { peer: address.ip(), is_tls, trusted_proxies };
        tokio::spawn(async move {
            match stop.run_until_cancelled(negotiate(stream, tls, refusal)).await {
                // Two separate calls, because `Either` does not forward vectored write support.
                Some(Ok(Either::Left(plain))) => {
                    serve_connection(plain, from(false), plain_router, watcher).await
                }
                Some(Ok(Either::Right(tls))) => {
                    serve_connection(tls, from(true), router, watcher).await
                }
                Some(Err(error)) => debug!(err = %error, "TLS handshake failed"),
                None => {}
            }
            drop(slot);
        });
    }
    drop(listener);
    if timeout(DRAIN_TIMEOUT, graceful.shutdown()).await.is_err() {
        warn!("shutdown interrupted requests that were still active");
    }
}

/// Returns whose share a connection counts against. A trusted proxy or a program on this machine may
/// carry all clients, so it can use every slot.
fn holder_of(stream: &TcpStream, client: IpAddr, proxies: &[Network]) -> Option<Holder> {
    let is_exempt = proxies.iter().any(|network| network.contains(client))
        || stream.local_addr().is_ok_and(|own| own.ip() == client);
    (!is_exempt).then(|| Holder::Address(Some(network_of(client))))
}

fn may_warn(last: &mut Option<Instant>) -> bool {
    let is_due = last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

/// Prepares a new connection and performs the TLS handshake, if TLS is enabled. A client that does
/// not use TLS then gets an error in the format `refusal`, or keeps its connection without one.
async fn negotiate(
    stream: TcpStream,
    tls: Option<ServerCertificate>,
    refusal: Option<ErrorFormat>,
) -> io::Result<Either<TcpStream, Box<TlsStream<TcpStream>>>> {
    if let Err(error) = stream.set_nodelay(true) {
        debug!(err = %error, "cannot set TCP_NODELAY");
    }
    // The kernel then also ends a connection whose client has stopped reading, which frees its buffers.
    let unread_ms = u32::try_from(UNREAD_MAX.as_millis()).unwrap_or(u32::MAX);
    if let Err(error) = rustix::net::sockopt::set_tcp_user_timeout(&stream, unread_ms) {
        debug!(err = %error, "cannot set TCP_USER_TIMEOUT");
    }
    let Some(tls) = tls else { return Ok(Either::Left(stream)) };
    let handshake = async {
        let mut first = [0];
        if stream.peek(&mut first).await? == 1 && first != [TLS_HANDSHAKE_RECORD] {
            let Some(error_format) = refusal else { return Ok(Either::Left(stream)) };
            let detail = "this port serves HTTPS; use an https:// URL";
            reject::respond(stream, &Fault::new(Kind::Invalid, detail), error_format).await?;
            return Err(io::Error::other("the client did not use TLS"));
        }
        Ok(Either::Right(Box::new(Box::pin(tls.accept(stream)).await?)))
    };
    timeout(HANDSHAKE_TIMEOUT, handshake).await?
}

async fn serve_connection<S>(stream: S, from: Connection, router: Router, watcher: Watcher)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        let context = from.context(request.headers());
        request.extensions_mut().insert(context);
        router.call(request)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_header_size(HEAD_BYTES_MAX)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = watcher.watch(connection).await {
        debug!(err = %error, "HTTP connection closed with an error");
    }
}
