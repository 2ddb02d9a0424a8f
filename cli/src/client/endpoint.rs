//! The HTTP client and its endpoints, with failover and retries.
//!
//! [`Endpoints::ask`] tries the next endpoint if one is unreachable, drops the connection, is busy
//! or returns corrupt data. An endpoint that failed is tried last until it succeeds again. Every
//! block is verified against its CID. The local daemon's token is sent only to loopback addresses.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use protocol::limits::{BLOCK_BYTES_MAX, WAY_BLOCKS_MAX};
use protocol::{Cid, Fault, Kind};
use reqwest::header::HeaderValue;
use reqwest::{Method, RequestBuilder, Url};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::client::origin::Origin;
use crate::client::refusal::{BUSY_WAIT_MAX, Refusal};
use crate::client::request::Question;
use crate::client::response::{answer, body, innermost, verified};
use crate::client::token::Token;
use crate::client::{address, tls};
use crate::output;

/// Idle time before TCP keepalive probes start.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// The connect timeout. It is short, because another endpoint may be faster.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Replaces the connect and probe timeouts for HTTPS, to leave time for the handshake.
const TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a request without a large body. It exceeds the time that a peer waits for a
/// leader.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for probing an endpoint when there are others. It detects a hung or stopped process,
/// which accepts connections but never responds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a transfer may make no progress.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Rounds over all endpoints while they are busy. The pause doubles every third round, so that the
/// clients of one peer all get a turn. With `Retry-After: 1`, the rounds take about half a minute.
const ROUNDS_MAX: u32 = 10;
/// How long to retry `Unavailable` errors without a `Retry-After`, such as those before a crashed
/// peer is detected. If the errors come at once, [`ROUNDS_MAX`] ends the retries after seven
/// seconds.
pub(crate) const UNAVAILABLE_PATIENCE: Duration = Duration::from_secs(10);
/// The most endpoints. A longer list is a mistake, and each costs an attempt during an outage.
const ENDPOINTS_MAX: usize = 64;
/// Concurrent block requests, across all transfers of this process.
pub(crate) const BLOCK_REQUESTS_MAX: usize = 16;
/// The timeout for a block from a responsive peer, which may queue it behind others on a slow link.
const QUEUED_BLOCK_TIMEOUT: Duration = protocol::timeouts::QUEUED_REQUEST_TIMEOUT;

/// The addresses of `localhost`. The port comes from the URL.
const LOOPBACK: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::LOCALHOST), 0),
];

/// Which endpoint a request tries first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum First {
    /// The first working one, in the configured order.
    Named,
    /// Round robin, to spread the load.
    InTurn,
    /// Only the one that last succeeded, for requests about that peer's own state.
    Same,
}

/// One peer's HTTP interface.
#[derive(Debug)]
pub(crate) struct Endpoint {
    url: Url,
    /// The `Authorization` header, marked sensitive so that `Debug` hides it.
    token: Option<HeaderValue>,
    /// The message for a 401 response.
    pub(super) rejection: &'static str,
    /// Whether it has responded to a probe, and so needs no further one.
    is_known: AtomicBool,
    has_failed: AtomicBool,
}

/// The configured endpoints and their shared HTTP client.
#[derive(Debug)]
pub(crate) struct Endpoints {
    http: reqwest::Client,
    peers: Vec<Endpoint>,
    turn: AtomicUsize,
    /// The index of the endpoint that last succeeded.
    last: AtomicUsize,
    block_requests: Semaphore,
}

impl Endpoints {
    #[cfg(test)]
    pub(crate) fn new(urls: &[String], token: &Token) -> Result<Self, Fault> {
        Self::with_ca_cert(urls, token, None)
    }

    /// Creates the client without connecting. Loads trust roots only if an endpoint uses HTTPS.
    pub(crate) fn with_ca_cert(
        urls: &[String],
        token: &Token,
        ca_cert: Option<&Path>,
    ) -> Result<Self, Fault> {
        let peers: Vec<_> =
            address::parse_all(urls)?.into_iter().map(|url| Endpoint::new(url, token)).collect();
        if peers.is_empty() || peers.len() > ENDPOINTS_MAX {
            let count = peers.len();
            let detail = format!(
                "--endpoint or SHOAL_ENDPOINT lists {count} endpoints; expected 1 to {ENDPOINTS_MAX}"
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let mut builder = reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT);
        if peers.iter().any(Endpoint::is_https) {
            builder = builder
                .use_preconfigured_tls(tls::config(ca_cert)?)
                .connect_timeout(TLS_CONNECT_TIMEOUT);
        } else if ca_cert.is_some() {
            output::warning("--ca-cert has no effect because no endpoint starts with https://");
        }
        let http = builder
            // Detects a dead machine during a long wait.
            .tcp_keepalive(KEEPALIVE)
            .tcp_nodelay(true)
            // Proxy variables are meant for the web, not for cluster endpoints.
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            // `localhost` receives the local admin token, so DNS must not be able to redirect it.
            .resolve_to_addrs("localhost", &LOOPBACK)
            .user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|error| {
                Fault::new(Kind::Internal, format!("cannot set up the HTTP client: {error}"))
            })?;
        let block_requests = Semaphore::new(BLOCK_REQUESTS_MAX);
        let (turn, last) = (AtomicUsize::new(0), AtomicUsize::new(0));
        Ok(Self { http, peers, turn, last, block_requests })
    }

    /// Runs `attempt` on each endpoint until one succeeds. Retries while they are busy or
    /// unavailable.
    ///
    /// # Errors
    /// The most specific error from the endpoints.
    pub(crate) async fn ask<T>(
        &self,
        first: First,
        attempt: impl AsyncFnMut(&Endpoint) -> Result<T, Refusal>,
    ) -> Result<T, Fault> {
        self.ask_for(first, UNAVAILABLE_PATIENCE, attempt).await
    }

    /// Like [`Self::ask`], but retries `Unavailable` errors without a `Retry-After` for `patience`.
    ///
    /// # Errors
    /// As [`Self::ask`].
    pub(crate) async fn ask_for<T>(
        &self,
        first: First,
        patience: Duration,
        mut attempt: impl AsyncFnMut(&Endpoint) -> Result<T, Refusal>,
    ) -> Result<T, Fault> {
        let (begun, mut round) = (Instant::now(), 1);
        loop {
            let mut worst: Option<Refusal> = None;
            for index in self.order(first) {
                let peer = &self.peers[index];
                let outcome = match self.probe(peer).await {
                    Ok(()) => attempt(peer).await,
                    Err(refusal) => Err(refusal),
                };
                let refusal = match outcome {
                    Ok(done) => {
                        peer.has_failed.store(false, Ordering::Relaxed);
                        self.last.store(index, Ordering::Relaxed);
                        return Ok(done);
                    }
                    Err(Refusal::Final(fault)) => return Err(fault),
                    Err(refusal) => refusal,
                };
                if refusal.is_the_peers() {
                    peer.has_failed.store(true, Ordering::Relaxed);
                }
                if worst.as_ref().is_none_or(|worst| refusal.weight() > worst.weight()) {
                    worst = Some(refusal);
                }
            }
            let worst = worst.expect("at least one endpoint was asked");
            let is_patient = begun.elapsed() < patience;
            let Some(wait) = worst.busy_wait(is_patient).filter(|_| round < ROUNDS_MAX) else {
                return Err(self.advised(worst));
            };
            sleep((wait * 2_u32.pow(round / 3)).min(BUSY_WAIT_MAX)).await;
            round += 1;
        }
    }

    /// Checks that an endpoint responds before its first use, if there are others to fall back on.
    async fn probe(&self, peer: &Endpoint) -> Result<(), Refusal> {
        if self.peers.len() > 1 && !peer.is_known.load(Ordering::Relaxed) {
            let request = self.http.get(peer.url_of("readyz"));
            match answer(peer, "connect", request, peer.probe_timeout()).await {
                // Any response shows that it is reachable, even "not ready".
                Ok(_) | Err(Refusal::Final(_) | Refusal::Answered(_)) => {}
                Err(refusal @ Refusal::Unreachable(_)) => return Err(refusal),
            }
            peer.is_known.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    pub(crate) fn all(&self) -> &[Endpoint] {
        &self.peers
    }

    /// Returns the endpoint of the latest successful request.
    pub(crate) fn last_used(&self) -> &Endpoint {
        &self.peers[self.last.load(Ordering::Relaxed)]
    }

    fn order(&self, first: First) -> Vec<usize> {
        let count = self.peers.len();
        let start = match first {
            First::Same => return vec![self.last.load(Ordering::Relaxed)],
            First::Named => 0,
            First::InTurn => self.turn.fetch_add(1, Ordering::Relaxed),
        };
        let mut order: Vec<usize> = (0..count).map(|i| (start.wrapping_add(i)) % count).collect();
        // The sort is stable, so the working endpoints keep their order, as do the failed ones.
        order.sort_by_key(|index| self.peers[*index].has_failed.load(Ordering::Relaxed));
        order
    }

    /// Converts the final refusal to an error with a remedy.
    fn advised(&self, refusal: Refusal) -> Fault {
        let advice = match &refusal {
            Refusal::Unreachable(fault) if fault.kind == Kind::Unavailable => {
                "; check that shoald is running there, or name another peer with --endpoint"
            }
            // The server puts its own advice after a semicolon.
            Refusal::Answered(fault)
                if matches!(fault.kind, Kind::Busy | Kind::Unavailable)
                    && !fault.detail.contains("; ") =>
            {
                "; try again later"
            }
            Refusal::Unreachable(_) | Refusal::Answered(_) | Refusal::Final(_) => "",
        };
        let mut fault = refusal.into_fault();
        if self.peers.len() > 1 {
            fault.detail.push_str(&format!(" ({} endpoints tried)", self.peers.len()));
        }
        fault.detail.push_str(advice);
        fault
    }

    /// Builds a request with the token for `peer`. `url` must belong to that peer.
    pub(crate) fn request(&self, peer: &Endpoint, method: Method, url: Url) -> RequestBuilder {
        let request = self.http.request(method, url);
        match &peer.token {
            Some(token) => request.header(reqwest::header::AUTHORIZATION, token),
            None => request,
        }
    }

    /// Fails unless `peer` reports that it is ready.
    pub(crate) async fn is_ready(&self, peer: &Endpoint) -> Result<(), Refusal> {
        let request = self.http.get(peer.url_of("readyz"));
        answer(peer, "connect", request, ANSWER_TIMEOUT).await.map(drop)
    }

    /// Returns whether `peer` promptly reports that it is ready. This tells a peer that is waiting
    /// for a slow link to its replicas from one that hangs.
    pub(crate) async fn is_responsive(&self, peer: &Endpoint) -> bool {
        let request = self.http.get(peer.url_of("readyz"));
        answer(peer, "connect", request, peer.probe_timeout()).await.is_ok()
    }

    /// Fetches and verifies a block. After a corrupt response, tries the next endpoint.
    ///
    /// # Errors
    /// The most specific error from the endpoints, which is [`Kind::Corrupt`] if one sent corrupt
    /// bytes.
    pub(crate) async fn block(&self, origin: Origin<'_>, cid: Cid) -> Result<Bytes, Fault> {
        self.block_below(origin, &[], cid).await
    }

    /// Like [`Self::block`], with the path `above` from the root to the block's parent. The path
    /// also gives access to another cluster's public content.
    ///
    /// # Errors
    /// As [`Self::block`].
    pub(crate) async fn block_below(
        &self,
        origin: Origin<'_>,
        above: &[Cid],
        cid: Cid,
    ) -> Result<Bytes, Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        // Other clusters reject a longer path, and this cluster can find its own blocks without
        // one.
        let above = if above.len() > WAY_BLOCKS_MAX { &[] } else { above };
        let below = above.iter().map(Cid::to_string).collect::<Vec<_>>().join(",");
        let question = Question::get(format!("blocks/{cid}"), format!("get block {cid}"))
            .parameter_if("below", Some(below).filter(|below| !below.is_empty()));
        let question = origin.apply(question).within(QUEUED_BLOCK_TIMEOUT);
        self.ask(First::InTurn, async |peer| {
            let hangs = async {
                sleep(ANSWER_TIMEOUT).await;
                while self.is_responsive(peer).await {
                    sleep(ANSWER_TIMEOUT).await;
                }
                let why = format!("no response within {} s", ANSWER_TIMEOUT.as_secs());
                peer.broken(&question.doing, &why)
            };
            let response = tokio::select! {
                biased; // a response counts, even if it came late
                response = Box::pin(question.ask_peer(self, peer)) => response?,
                refusal = Box::pin(hangs) => return Err(refusal),
            };
            let bytes = body(peer, response, BLOCK_BYTES_MAX as usize).await?;
            verified(peer, cid, bytes).await
        })
        .await
    }

    /// Sends a block upload request, and returns once the block is durable.
    ///
    /// # Errors
    /// The most specific error from the endpoints.
    pub(crate) async fn put_block(&self, question: &Question) -> Result<(), Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        self.ask(First::InTurn, async |peer| question.ask_peer(self, peer).await.map(drop)).await
    }
}

impl Endpoint {
    fn new(url: Url, token: &Token) -> Self {
        Self {
            token: token.of(&url),
            rejection: token.rejection(&url),
            url,
            is_known: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
        }
    }

    fn probe_timeout(&self) -> Duration {
        if self.is_https() { TLS_CONNECT_TIMEOUT } else { PROBE_TIMEOUT }
    }

    fn is_https(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// Appends a percent-encoded `path` to the endpoint's base URL.
    pub(crate) fn url_of(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(&format!("{}{path}", self.url.path()));
        url
    }

    /// Classifies a request that got no response. TLS errors are `Denied`: a retry cannot fix them.
    pub(crate) fn request_failed(&self, doing: &str, error: &reqwest::Error) -> Refusal {
        if let Some(why) = tls::handshake_failure(error) {
            let detail = format!("cannot {doing}: {self}: {why}");
            return Refusal::Unreachable(Fault::new(Kind::Denied, detail));
        }
        let why = innermost(error);
        let hint = if error.is_connect() && self.url.port().is_none() {
            " (the URL has no port; shoald listens on 4780 by default)"
        } else if !self.is_https() && why.contains("invalid HTTP") {
            " (if the peer uses TLS, use https://)"
        } else {
            ""
        };
        self.broken(doing, &format!("{why}{hint}"))
    }

    /// Returns the refusal for a failed connection. `doing` describes the operation.
    pub(crate) fn broken(&self, doing: &str, why: &dyn Display) -> Refusal {
        let detail = format!("cannot {doing}: {self}: {why}");
        Refusal::Unreachable(Fault::new(Kind::Unavailable, detail))
    }
}

impl Display for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.url.as_str().trim_end_matches('/'))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use std::sync::atomic::Ordering;

    use protocol::{Fault, Kind};

    use super::{Endpoint, Endpoints, First};
    use crate::client::refusal::Refusal;
    use crate::client::token::Token;

    fn endpoints(urls: &[&str]) -> Endpoints {
        let urls: Vec<_> = urls.iter().map(|url| (*url).to_owned()).collect();
        let endpoints = Endpoints::new(&urls, &Token::default()).unwrap();
        // Skip the probes, because these endpoints do not exist.
        endpoints.peers.iter().for_each(|peer| peer.is_known.store(true, Ordering::Relaxed));
        endpoints
    }

    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread();
        { runtime }.enable_all().start_paused(true).build().unwrap().block_on(future)
    }

    #[test]
    fn addresses_are_read_and_nonsense_is_refused() {
        let peers = endpoints(&["127.0.0.1:4780", "http://[::1]:1/", "http://host/below"]).peers;
        let shown: Vec<_> = peers.iter().map(ToString::to_string).collect();
        assert_eq!(shown, ["http://127.0.0.1:4780", "http://[::1]:1", "http://host/below"]);
        for wrong in ["ftp://host", "http://", ""] {
            let refused = Endpoints::new(&[wrong.to_owned()], &Token::default()).unwrap_err();
            assert_eq!(refused.kind, Kind::Invalid, "{wrong}");
        }
    }

    #[test]
    fn a_peer_that_failed_is_asked_last_from_then_on() {
        let endpoints = endpoints(&["http://dead", "http://live"]);
        let mut asked = Vec::new();
        for _ in 0..2 {
            let answer = run(endpoints.ask(First::Named, async |peer| {
                asked.push(peer.to_string());
                match peer.to_string().as_str() {
                    "http://dead" => Err(peer.broken("ask", &"refused")),
                    _ => Ok(()),
                }
            }));
            assert_eq!(answer, Ok(()));
        }
        assert_eq!(asked, ["http://dead", "http://live", "http://live"]);
    }

    #[test]
    fn what_is_one_peers_own_is_asked_of_no_other() {
        let endpoints = endpoints(&["http://dead", "http://live", "http://other"]);
        let answers = |peer: &Endpoint| match peer.to_string().as_str() {
            "http://dead" => Err(peer.broken("ask", &"refused")),
            _ => Ok(()),
        };
        assert_eq!(run(endpoints.ask(First::Named, async |peer| answers(peer))), Ok(()));
        let mut asked = Vec::new();
        for _ in 0..2 {
            // The peer is stopping and sends a `Retry-After`.
            let answer = run(endpoints.ask(First::Same, async |peer| {
                asked.push(peer.to_string());
                Err::<(), _>(Refusal::of_answer(Fault::busy("stopping", Duration::from_secs(5))))
            }));
            assert_eq!(answer.unwrap_err().kind, Kind::Busy);
        }
        assert!(asked.len() > 2 && asked.iter().all(|peer| peer == "http://live"), "{asked:?}");
    }

    #[test]
    fn the_most_telling_refusal_is_reported() {
        let endpoints = endpoints(&["http://a", "http://b", "http://c"]);
        let mut answers = [Kind::NotFound, Kind::Corrupt, Kind::Unavailable].into_iter();
        let answer = run(endpoints.ask(First::Named, async |_| {
            Err::<(), _>(Refusal::of_answer(Fault::new(answers.next().unwrap(), "no")))
        }));
        assert_eq!(answer.unwrap_err().kind, Kind::Corrupt);
    }

    #[test]
    fn a_busy_peer_is_asked_again_after_the_time_it_names_but_not_for_ever() {
        let endpoints = endpoints(&["http://a"]);
        let mut asked = 0;
        let answer = run(endpoints.ask(First::Named, async |_| {
            asked += 1;
            if asked < 3 {
                return Err(Refusal::of_answer(Fault::busy("full", Duration::from_secs(1))));
            }
            Ok(asked)
        }));
        assert_eq!(answer, Ok(3));
        let for_ever = run(endpoints.ask(First::Named, async |_| {
            Err::<(), _>(Refusal::of_answer(Fault::busy("full", Duration::from_secs(3600))))
        }));
        assert_eq!(for_ever.unwrap_err().kind, Kind::Busy);
    }

    #[test]
    fn what_cannot_be_done_for_now_is_asked_for_again_but_not_for_long() {
        let endpoints = endpoints(&["http://a", "http://b"]);
        let unavailable = || Refusal::of_answer(Fault::new(Kind::Unavailable, "nobody has it"));
        let mut asked = 0;
        let answer = run(endpoints.ask(First::Named, async |_| {
            asked += 1;
            if asked < 9 { Err(unavailable()) } else { Ok(()) }
        }));
        assert_eq!(answer, Ok(()));
        // If each attempt takes ten seconds, one round uses up the retry time.
        for (takes, most) in [(0, 10), (10, 20)] {
            let (answer, elapsed) = run(async {
                let begun = tokio::time::Instant::now();
                let answer = endpoints.ask(First::Named, async |_| {
                    tokio::time::sleep(Duration::from_secs(takes)).await;
                    Err::<(), _>(unavailable())
                });
                (answer.await, begun.elapsed())
            });
            assert_eq!(answer.unwrap_err().kind, Kind::Unavailable);
            assert!(elapsed <= Duration::from_secs(most), "{elapsed:?}");
        }
    }

    #[test]
    fn what_no_peer_can_mend_is_not_asked_of_the_next() {
        let endpoints = endpoints(&["http://a", "http://b"]);
        let mut asked = 0;
        let answer = run(endpoints.ask(First::Named, async |_| {
            asked += 1;
            Err::<(), _>(Refusal::of_answer(Fault::new(Kind::Full, "no room")))
        }));
        assert_eq!((answer.unwrap_err().kind, asked), (Kind::Full, 1));
    }
}
