//! The configured endpoints and their shared HTTP client. The local daemon's token is sent only to
//! loopback addresses.

mod bandwidth;
mod blocks;
mod failover;
mod names;
mod root;
mod window;

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use cli_base::{address, output};
use protocol_base::{Fault, Kind};
use reqwest::header::HeaderValue;
use reqwest::{Method, RequestBuilder, Url};
use tokio::sync::Semaphore;

use self::bandwidth::Bandwidth;
use self::window::DownloadWindow;
use crate::error::EndpointError;
use crate::local_peer::Socket;
use crate::response::{root_cause, send_request};
use crate::tls;
use crate::token::Token;
use crate::trust::Trust;
pub use blocks::{BLOCK_REQUESTS_MAX, BLOCK_TIMEOUT};
pub use failover::{Routing, UNAVAILABLE_TIMEOUT};
pub use root::linked_root;

/// Idle time before TCP keepalive probes start.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// The connect timeout. It is short, because another endpoint may be faster.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Replaces the connect and probe timeouts for HTTPS, to leave time for the handshake.
const TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a request without a large body. It exceeds the time that a peer waits for a
/// leader.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for probing an endpoint when there are others. It detects a hung or stopped process,
/// which accepts connections but never responds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a transfer may make no progress.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most endpoints. A longer list is a mistake, and each costs an attempt during an outage.
const ENDPOINTS_MAX: usize = 64;

/// The addresses of `localhost`. The port comes from the URL.
const LOOPBACK: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::LOCALHOST), 0),
];

/// One peer's HTTP interface.
#[derive(Debug)]
pub struct Endpoint {
    url: Url,
    /// The local peer's socket. With it, `url` is only a placeholder.
    socket: Option<Socket>,
    /// The `Authorization` header, marked sensitive so that `Debug` hides it.
    token: Option<HeaderValue>,
    /// The message for a 401 response.
    pub rejection: String,
    /// Whether the cluster listed it, and the user did not. It may be unreachable from here.
    pub is_learned: bool,
    /// Whether it has responded to a probe, and so needs no further one.
    is_probed: AtomicBool,
    has_failed: AtomicBool,
    /// The number of responses that it served without a quorum.
    pub stale_reads: AtomicU64,
}

/// The configured endpoints and their shared HTTP client.
#[derive(Debug)]
pub struct Endpoints {
    http: reqwest::Client,
    peers: Vec<Endpoint>,
    next_start: AtomicUsize,
    /// The index of the endpoint that last succeeded.
    last: AtomicUsize,
    block_requests: Semaphore,
    pub download_window: DownloadWindow,
    bandwidth: Bandwidth,
    token: Token,
    trust: Trust,
    verifier: Option<Arc<tls::Verifier>>,
    /// The name of the profile that supplied the endpoints or their credentials.
    pub profile: Option<String>,
}

impl Endpoints {
    #[cfg(test)]
    pub fn new(urls: &[String], token: &Token) -> Result<Self, Fault> {
        Self::open(urls, &[], token, &Trust::default())
    }

    /// Creates the client without connecting. Loads trust roots only if an endpoint uses HTTPS.
    /// The `learned` endpoints are used only when those in `urls` fail.
    pub fn open(
        urls: &[String],
        learned: &[String],
        token: &Token,
        trust: &Trust,
    ) -> Result<Self, Fault> {
        let mut peers: Vec<_> =
            address::parse_all(urls)?.into_iter().map(|url| Endpoint::new(url, token)).collect();
        if peers.is_empty() || peers.len() > ENDPOINTS_MAX {
            let count = peers.len();
            let detail = format!(
                "--endpoint or SHOAL_ENDPOINT lists {count} endpoints; expected 1 to {ENDPOINTS_MAX}"
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        for url in address::parse_all(learned)? {
            if peers.len() < ENDPOINTS_MAX && peers.iter().all(|peer| peer.url != url) {
                peers.push(Endpoint { is_learned: true, ..Endpoint::new(url, token) });
            }
        }
        let mut builder = reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT);
        let mut verifier = None;
        if peers.iter().any(Endpoint::is_https) {
            let verifier = verifier.insert(Arc::new(tls::Verifier::new(trust)?));
            builder = builder
                .use_preconfigured_tls(tls::config(Arc::clone(verifier))?)
                .connect_timeout(TLS_CONNECT_TIMEOUT);
        } else if trust.ca_cert.is_some() {
            output::warning("--ca-cert has no effect because no endpoint starts with https://");
        }
        let http = http_client(builder)?;
        let block_requests = Semaphore::new(BLOCK_REQUESTS_MAX);
        let (next_start, last) = (AtomicUsize::new(0), AtomicUsize::new(0));
        Ok(Self {
            http,
            peers,
            next_start,
            last,
            block_requests,
            download_window: DownloadWindow::default(),
            bandwidth: Bandwidth::default(),
            token: token.clone(),
            trust: trust.clone(),
            verifier,
            profile: None,
        })
    }

    /// Creates a client for the peer on this machine.
    pub(crate) fn open_socket(socket: Socket, trust: &Trust) -> Result<Self, Fault> {
        let mut endpoints = Self::open(&[address::DEFAULT.to_owned()], &[], &Token::None, trust)?;
        endpoints.http = http_client(socket.attach(reqwest::Client::builder()))?;
        endpoints.peers[0].socket = Some(socket);
        Ok(endpoints)
    }

    /// Returns whether requests go to the local peer's socket, and so can reach no other peer.
    pub fn uses_socket(&self) -> bool {
        self.peers[0].socket.is_some()
    }

    /// Returns a client that also has the endpoints which the last used one has listed.
    pub fn with_learned(&self, advertised: &[String], trust: &Trust) -> Result<Self, Fault> {
        if let Some(socket) = &self.peers[0].socket {
            return Self::open_socket(socket.clone(), &Trust::default());
        }
        let mut token = self.token.clone();
        if let Token::Saved { endpoints: allowed, .. } = &mut token
            && allowed.contains(&self.last_used().url)
        {
            allowed.extend(address::parse_all(advertised)?);
        }
        let urls = |is_learned: bool| -> Vec<String> {
            let peers = self.peers.iter().filter(|peer| peer.is_learned == is_learned);
            peers.map(ToString::to_string).collect()
        };
        let learned = [advertised.to_vec(), urls(true)].concat();
        let mut extended = Self::open(&urls(false), &learned, &token, trust)?;
        extended.profile.clone_from(&self.profile);
        Ok(extended)
    }

    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    pub fn all(&self) -> &[Endpoint] {
        &self.peers
    }

    /// Returns the number of responses so far that a peer served without a quorum.
    pub fn stale_reads(&self) -> u64 {
        self.peers.iter().map(|peer| peer.stale_reads.load(Ordering::Relaxed)).sum()
    }

    /// Returns the endpoint of the latest successful request.
    pub fn last_used(&self) -> &Endpoint {
        &self.peers[self.last.load(Ordering::Relaxed)]
    }

    /// Builds a request with the token for `peer`. `url` must belong to that peer.
    pub fn request(&self, peer: &Endpoint, method: Method, url: Url) -> RequestBuilder {
        let request = self.http.request(method, url);
        match &peer.token {
            Some(token) => request.header(reqwest::header::AUTHORIZATION, token),
            None => request,
        }
    }

    /// Fails unless `peer` reports that it is ready.
    pub async fn is_ready(&self, peer: &Endpoint) -> Result<(), EndpointError> {
        let request = self.http.get(peer.url_of("readyz"));
        send_request(peer, "connect", request, REQUEST_TIMEOUT).await.map(drop)
    }

    /// Returns whether any endpoint reports that it is ready.
    pub async fn is_reachable(&self) -> bool {
        let probes = self.peers.iter().map(|peer| Box::pin(self.is_ready(peer)));
        futures::future::select_ok(probes).await.is_ok()
    }

    /// Returns whether `peer` promptly reports that it is ready. This tells a peer that is waiting
    /// for a slow link to its replicas from one that hangs.
    pub async fn is_responsive(&self, peer: &Endpoint) -> bool {
        let request = self.http.get(peer.url_of("readyz"));
        send_request(peer, "connect", request, peer.probe_timeout()).await.is_ok()
    }
}

fn http_client(builder: reqwest::ClientBuilder) -> Result<reqwest::Client, Fault> {
    builder
        // Detects a dead machine during a long wait.
        .tcp_keepalive(KEEPALIVE)
        .tcp_nodelay(true)
        // Proxy variables are meant for the web, not for cluster endpoints.
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .dns_resolver(Arc::new(names::Resolver))
        // `localhost` receives the local admin token, so DNS must not be able to redirect it.
        .resolve_to_addrs("localhost", &LOOPBACK)
        .user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(|error| {
            Fault::new(Kind::Internal, format!("cannot set up the HTTP client: {error}"))
        })
}

impl Endpoint {
    fn new(url: Url, token: &Token) -> Self {
        Self {
            token: token.header_for(&url),
            rejection: token.rejection(&url),
            url,
            socket: None,
            is_learned: false,
            is_probed: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            stale_reads: AtomicU64::new(0),
        }
    }

    /// Looks up the host's name, unless that has been done. Call it before a deadline starts.
    pub(crate) async fn resolve(&self) -> Result<(), EndpointError> {
        let Some(name) = self.url.domain().filter(|it| *it != "localhost") else { return Ok(()) };
        let failed = |error| self.connection_error(&format!("look up {name}"), &error);
        Box::pin(names::prepare(name)).await.map_err(failed)
    }

    fn probe_timeout(&self) -> Duration {
        if self.is_https() { TLS_CONNECT_TIMEOUT } else { PROBE_TIMEOUT }
    }

    /// Returns whether it is a learned endpoint that has not responded to this process yet.
    pub(crate) fn is_standby(&self) -> bool {
        self.is_learned && !self.is_probed.load(Ordering::Relaxed)
    }

    pub fn is_https(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// Appends a percent-encoded `path` to the endpoint's base URL.
    pub fn url_of(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(&format!("{}{path}", self.url.path()));
        url
    }

    /// Classifies a request that got no response. TLS errors are `Denied`: a retry cannot fix them.
    pub fn request_failed(&self, operation: &str, error: &reqwest::Error) -> EndpointError {
        if let Some(reason) = tls::handshake_failure(error) {
            let detail = format!("cannot {operation}: {self}: {reason}");
            return EndpointError::Unreachable(Fault::new(Kind::Denied, detail));
        }
        let reason = root_cause(error);
        let hint = if error.is_connect() && self.socket.is_some() {
            " (the peer is stopped, still starting, or has not been restarted since an upgrade)"
        } else if error.is_connect() && self.url.port().is_none() {
            " (the URL has no port; shoald listens on 4780 by default)"
        } else if !self.is_https() && reason.contains("invalid HTTP") {
            " (if the peer uses TLS, use https://)"
        } else {
            ""
        };
        self.connection_error(operation, &format!("{reason}{hint}"))
    }

    /// Returns the error for a failed connection. `operation` describes the operation.
    pub fn connection_error(&self, operation: &str, reason: &dyn Display) -> EndpointError {
        let detail = format!("cannot {operation}: {self}: {reason}");
        EndpointError::Unreachable(Fault::new(Kind::Unavailable, detail))
    }
}

impl Display for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.socket {
            Some(socket) => socket.path.display().fmt(f),
            None => f.write_str(self.url.as_str().trim_end_matches('/')),
        }
    }
}
