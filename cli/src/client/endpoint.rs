//! The peers that are asked, and how one takes over for another.
//!
//! [`Endpoints::ask`] is the one place that decides which peer is asked next: after a peer that cannot be
//! reached, breaks off, is busy or has a bad copy, the next one is. A peer that failed is asked last from
//! then on. Owns the HTTP client. Never: trusts bytes (blocks are verified here), or sends a token that was
//! found on this machine to another one.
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

/// How long a connection is silent before it is looked whether the other side is there.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// How long a connection may take to be made. A peer that takes longer costs more than it brings.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Replaces the connect and probe timeouts for HTTPS, to leave time for the handshake.
const TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a peer may take to answer a question without bytes: longer than it looks for a leader, and then another
/// one is asked.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a peer may take to say that it is there, where others could be asked instead. One that hangs, as a stopped
/// process does, takes connections and says nothing.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a transfer may stand still.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often all peers are asked while they are busy: every third time the pause is doubled, so that many clients of one peer all have
/// their turn, and half a minute goes by where a peer asks for a second.
const ROUNDS_MAX: u32 = 10;
/// For how long peers are asked again that cannot do something for now and do not say when they could, as while one that was killed
/// is thought to be there. Those that answer at once have refused [`ROUNDS_MAX`] times sooner: after seven seconds.
pub(crate) const UNAVAILABLE_PATIENCE: Duration = Duration::from_secs(10);
/// Peers that can be named: more are a mistake, and each costs a try when all are gone.
const ENDPOINTS_MAX: usize = 64;
/// Requests for blocks under way at a time, over all transfers of this process.
pub(crate) const BLOCK_REQUESTS_MAX: usize = 16;
/// How long a responsive peer may take for a block that it fetches over a slow link, behind all others.
const QUEUED_BLOCK_TIMEOUT: Duration = protocol::timeouts::QUEUED_REQUEST_TIMEOUT;

/// Where `localhost` is. The port is that of the address.
const LOOPBACK: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::LOCALHOST), 0),
];

/// Which peer is asked first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum First {
    /// The one named first that answers.
    Named,
    /// Another one each time, so that all work.
    InTurn,
    /// The one that last did what it was asked, and no other: what it is asked about is its own.
    Same,
}

/// One peer's HTTP interface.
#[derive(Debug)]
pub(crate) struct Endpoint {
    url: Url,
    /// What it is sent as `Authorization`. Printed as "Sensitive".
    token: Option<HeaderValue>,
    /// The message for a 401 response.
    pub(super) rejection: &'static str,
    /// Whether it answered once: another one need not be probed for it.
    is_known: AtomicBool,
    has_failed: AtomicBool,
}

/// The peers that were named.
#[derive(Debug)]
pub(crate) struct Endpoints {
    http: reqwest::Client,
    peers: Vec<Endpoint>,
    turn: AtomicUsize,
    /// Who last did what it was asked.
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
            // Who waits for long finds out that the other machine has gone.
            .tcp_keepalive(KEEPALIVE)
            .tcp_nodelay(true)
            // Peers are named directly; a proxy of the environment is meant for the web.
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            // The name is trusted with a token of this machine, so no name server may say where it leads.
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

    /// Asks one peer after the other until one does it, and again while all are busy, or for a while cannot do it.
    ///
    /// # Errors
    /// The most telling of the refusals.
    pub(crate) async fn ask<T>(
        &self,
        first: First,
        attempt: impl AsyncFnMut(&Endpoint) -> Result<T, Refusal>,
    ) -> Result<T, Fault> {
        self.ask_for(first, UNAVAILABLE_PATIENCE, attempt).await
    }

    /// The same, where those that cannot do it and do not say when they could are asked again for so long.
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

    /// Finds out whether a peer that was not asked before is there, where there are others.
    async fn probe(&self, peer: &Endpoint) -> Result<(), Refusal> {
        if self.peers.len() > 1 && !peer.is_known.load(Ordering::Relaxed) {
            let request = self.http.get(peer.url_of("readyz"));
            match answer(peer, "connect", request, peer.probe_timeout()).await {
                // Whatever it says of its health, it says something.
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
        // Stable: among those that work, and among those that do not, the order stays.
        order.sort_by_key(|index| self.peers[*index].has_failed.load(Ordering::Relaxed));
        order
    }

    /// Returns what failed, and what to do about it.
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

    /// Returns a request to `peer`, with its token. `url`: one of the peer's.
    pub(crate) fn request(&self, peer: &Endpoint, method: Method, url: Url) -> RequestBuilder {
        let request = self.http.request(method, url);
        match &peer.token {
            Some(token) => request.header(reqwest::header::AUTHORIZATION, token),
            None => request,
        }
    }

    /// Says whether `peer` answers and takes requests.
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

    /// Returns the bytes of a block, verified. A corrupt copy is asked for elsewhere.
    ///
    /// # Errors
    /// The most telling of the peers' refusals: [`Kind::Corrupt`] if one had only a corrupt copy.
    pub(crate) async fn block(&self, origin: Origin<'_>, cid: Cid) -> Result<Bytes, Fault> {
        self.block_below(origin, &[], cid).await
    }

    /// Returns the bytes of a block, verified, of this cluster or of another's public content. `above`: the blocks that lead to it,
    /// from the root on.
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
        // Nobody of another cluster answers for one that is deeper, and this one needs no way.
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

    /// Stores a block, as `question` says, on its holders; returns when it is durable.
    ///
    /// # Errors
    /// The most telling of the peers' refusals.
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

    /// Returns the address of `path`, percent-encoded, below this one.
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

    /// Returns the refusal of a peer that broke off. `doing`: what was tried.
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
        // Nobody is there to be probed.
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
            // It stops, and says when to come again.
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
        // Where each of them looks for ten seconds, once is enough.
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
