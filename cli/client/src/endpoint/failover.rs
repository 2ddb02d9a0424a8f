//! Runs a request against the endpoints, with failover and retries.
//!
//! [`Endpoints::with_failover`] tries the next endpoint if one is unreachable, drops the
//! connection, is busy or returns corrupt data. An endpoint that failed is tried last until it
//! succeeds again. Learned endpoints may be unreachable from this network, so they are tried only
//! during an outage.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol_base::{Fault, Kind};
use tokio::time::{Instant, sleep};

use super::{Endpoint, Endpoints};
use crate::error::{EndpointError, RETRY_DELAY_MAX};
use crate::response::send_request;

/// Rounds over all endpoints while they are busy. The pause doubles every third round, so that the
/// clients of one peer all get a turn. With `Retry-After: 1`, the rounds take about half a minute.
const ROUNDS_MAX: u32 = 10;

/// How long to retry `Unavailable` errors without a `Retry-After`, such as those before a crashed
/// peer is detected. If the errors come at once, `ROUNDS_MAX` ends the retries after seven
/// seconds.
pub const UNAVAILABLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The order in which a request tries the endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// The configured order, with failed endpoints last.
    InOrder,
    /// Round robin, to spread the load.
    RoundRobin,
    /// Only the one that last succeeded, for requests about that peer's own state.
    LastUsed,
}

impl Endpoints {
    /// Runs `attempt` on each endpoint until one succeeds. Retries while they are busy or
    /// unavailable.
    pub async fn with_failover<T>(
        &self,
        routing: Routing,
        attempt: impl AsyncFnMut(&Endpoint) -> Result<T, EndpointError>,
    ) -> Result<T, Fault> {
        self.with_failover_within(routing, UNAVAILABLE_TIMEOUT, attempt).await
    }

    /// Like [`Self::with_failover`], but retries `Unavailable` errors without a `Retry-After` for
    /// `unavailable_timeout`.
    pub async fn with_failover_within<T>(
        &self,
        routing: Routing,
        unavailable_timeout: Duration,
        mut attempt: impl AsyncFnMut(&Endpoint) -> Result<T, EndpointError>,
    ) -> Result<T, Fault> {
        let (started, mut round) = (Instant::now(), 1);
        loop {
            let mut worst: Option<EndpointError> = None;
            let mut tried = self.peers.len();
            for index in self.order(routing) {
                let peer = &self.peers[index];
                let is_outage = worst.as_ref().is_none_or(EndpointError::is_outage);
                // A standby that did not respond in one round would delay each later one.
                let is_silent =
                    round > 1 && peer.is_standby() && peer.has_failed.load(Ordering::Relaxed);
                if worst.is_some() && peer.is_learned && (!is_outage || is_silent) {
                    tried -= 1;
                    continue;
                }
                let outcome = match self.probe(peer).await {
                    Ok(()) => attempt(peer).await,
                    Err(failure) => Err(failure),
                };
                let failure = match outcome {
                    Ok(done) => {
                        peer.has_failed.store(false, Ordering::Relaxed);
                        self.last.store(index, Ordering::Relaxed);
                        if let Some(following) = self.follow_new_root(peer) {
                            following.await;
                        }
                        return Ok(done);
                    }
                    Err(EndpointError::Final(fault)) => return Err(fault),
                    Err(failure) => failure,
                };
                if failure.is_peer_fault() {
                    peer.has_failed.store(true, Ordering::Relaxed);
                }
                // On another network, an unrelated machine may have a learned endpoint's address.
                let is_relevant =
                    !(peer.is_learned && matches!(failure, EndpointError::Unreachable(_)));
                if worst
                    .as_ref()
                    .is_none_or(|worst| is_relevant && failure.specificity() > worst.specificity())
                {
                    worst = Some(failure);
                }
            }
            let worst = worst.expect("at least one endpoint was tried");
            let retry_unavailable = started.elapsed() < unavailable_timeout;
            let Some(wait) = worst.retry_delay(retry_unavailable).filter(|_| round < ROUNDS_MAX)
            else {
                return Err(Self::with_remedy(worst, tried));
            };
            sleep((wait * 2_u32.pow(round / 3)).min(RETRY_DELAY_MAX)).await;
            round += 1;
        }
    }

    /// Checks that an endpoint responds before its first use, if there are others to fall back on.
    async fn probe(&self, peer: &Endpoint) -> Result<(), EndpointError> {
        if peer.is_probed.load(Ordering::Relaxed) {
            return Ok(());
        }
        peer.resolve().await?;
        if self.peers.len() > 1 {
            let request = self.http.get(peer.url_of("readyz"));
            match send_request(peer, "connect", request, peer.probe_timeout()).await {
                // Any response shows that it is reachable, even "not ready".
                Ok(_) | Err(EndpointError::Final(_) | EndpointError::Response(_)) => {}
                Err(failure @ EndpointError::Unreachable(_)) => return Err(failure),
            }
            peer.is_probed.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn order(&self, routing: Routing) -> Vec<usize> {
        let count = self.peers.len();
        let start = match routing {
            Routing::LastUsed => return vec![self.last.load(Ordering::Relaxed)],
            Routing::InOrder => 0,
            Routing::RoundRobin => self.next_start.fetch_add(1, Ordering::Relaxed),
        };
        let mut order: Vec<usize> = (0..count).map(|i| (start.wrapping_add(i)) % count).collect();
        // The sort is stable, so the working endpoints keep their order, as do the failed ones.
        order.sort_by_key(|index| {
            let peer = &self.peers[*index];
            (peer.is_standby(), peer.has_failed.load(Ordering::Relaxed), peer.is_learned)
        });
        order
    }

    /// Converts the error that ended the retries to a fault with a remedy.
    fn with_remedy(failure: EndpointError, tried: usize) -> Fault {
        let advice = match &failure {
            EndpointError::Unreachable(fault) if fault.kind == Kind::Unavailable => {
                "; check that shoald is running there, or name another peer with --endpoint"
            }
            // The server puts its own advice after a semicolon.
            EndpointError::Response(fault)
                if matches!(fault.kind, Kind::Busy | Kind::Unavailable)
                    && !fault.detail.contains("; ") =>
            {
                "; try again later"
            }
            EndpointError::Unreachable(_)
            | EndpointError::Response(_)
            | EndpointError::Final(_) => "",
        };
        let mut fault = failure.into_fault();
        if tried > 1 {
            fault.detail.push_str(&format!(" ({tried} endpoints tried)"));
        }
        fault.detail.push_str(advice);
        fault
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;
    use std::time::Duration;

    use protocol_base::{Fault, Kind};

    use super::{Endpoint, Endpoints, Routing};
    use crate::error::EndpointError;
    use crate::token::Token;

    fn endpoints(urls: &[&str]) -> Endpoints {
        let urls: Vec<_> = urls.iter().map(|url| (*url).to_owned()).collect();
        let endpoints = Endpoints::new(&urls, &Token::default()).unwrap();
        // Skip the probes, because these endpoints do not exist.
        endpoints.peers.iter().for_each(|peer| peer.is_probed.store(true, Ordering::Relaxed));
        endpoints
    }

    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread();
        { runtime }.enable_all().start_paused(true).build().unwrap().block_on(future)
    }

    #[test]
    fn parses_and_validates_endpoints() {
        let peers = endpoints(&["127.0.0.1:4780", "http://[::1]:1/", "http://host/below"]).peers;
        let urls: Vec<_> = peers.iter().map(ToString::to_string).collect();
        assert_eq!(urls, ["http://127.0.0.1:4780", "http://[::1]:1", "http://host/below"]);
        for invalid in ["ftp://host", "http://", ""] {
            let refused = Endpoints::new(&[invalid.to_owned()], &Token::default()).unwrap_err();
            assert_eq!(refused.kind, Kind::Invalid, "{invalid}");
        }
    }

    #[test]
    fn tries_a_failed_endpoint_last() {
        let endpoints = endpoints(&["http://dead", "http://live"]);
        let mut attempts = Vec::new();
        for _ in 0..2 {
            let result = run(endpoints.with_failover(Routing::InOrder, async |peer| {
                attempts.push(peer.to_string());
                match peer.to_string().as_str() {
                    "http://dead" => Err(peer.connection_error("connect", &"refused")),
                    _ => Ok(()),
                }
            }));
            assert_eq!(result, Ok(()));
        }
        assert_eq!(attempts, ["http://dead", "http://live", "http://live"]);
    }

    #[test]
    fn last_used_routing_does_not_fail_over() {
        let endpoints = endpoints(&["http://dead", "http://live", "http://other"]);
        let responses = |peer: &Endpoint| match peer.to_string().as_str() {
            "http://dead" => Err(peer.connection_error("connect", &"refused")),
            _ => Ok(()),
        };
        assert_eq!(
            run(endpoints.with_failover(Routing::InOrder, async |peer| responses(peer))),
            Ok(())
        );
        let mut attempts = Vec::new();
        for _ in 0..2 {
            // The peer is stopping and sends a `Retry-After`.
            let result = run(endpoints.with_failover(Routing::LastUsed, async |peer| {
                attempts.push(peer.to_string());
                Err::<(), _>(EndpointError::from_response(Fault::busy(
                    "stopping",
                    Duration::from_secs(5),
                )))
            }));
            assert_eq!(result.unwrap_err().kind, Kind::Busy);
        }
        assert!(
            attempts.len() > 2 && attempts.iter().all(|peer| peer == "http://live"),
            "{attempts:?}"
        );
    }

    #[test]
    fn reports_the_most_specific_error() {
        let endpoints = endpoints(&["http://a", "http://b", "http://c"]);
        let mut responses = [Kind::NotFound, Kind::Corrupt, Kind::Unavailable].into_iter();
        let result = run(endpoints.with_failover(Routing::InOrder, async |_| {
            Err::<(), _>(EndpointError::from_response(Fault::new(responses.next().unwrap(), "no")))
        }));
        assert_eq!(result.unwrap_err().kind, Kind::Corrupt);
    }

    #[test]
    fn retries_a_busy_peer_a_bounded_number_of_times() {
        let endpoints = endpoints(&["http://a"]);
        let mut attempts = 0;
        let result = run(endpoints.with_failover(Routing::InOrder, async |_| {
            attempts += 1;
            if attempts < 3 {
                return Err(EndpointError::from_response(Fault::busy(
                    "full",
                    Duration::from_secs(1),
                )));
            }
            Ok(attempts)
        }));
        assert_eq!(result, Ok(3));
        let always_busy = run(endpoints.with_failover(Routing::InOrder, async |_| {
            Err::<(), _>(EndpointError::from_response(Fault::busy(
                "full",
                Duration::from_secs(3600),
            )))
        }));
        assert_eq!(always_busy.unwrap_err().kind, Kind::Busy);
    }

    #[test]
    fn retries_unavailable_errors_until_the_timeout() {
        let endpoints = endpoints(&["http://a", "http://b"]);
        let unavailable =
            || EndpointError::from_response(Fault::new(Kind::Unavailable, "no replica is online"));
        let mut attempts = 0;
        let result = run(endpoints.with_failover(Routing::InOrder, async |_| {
            attempts += 1;
            if attempts < 9 { Err(unavailable()) } else { Ok(()) }
        }));
        assert_eq!(result, Ok(()));
        // If each attempt takes ten seconds, one round uses up the retry time.
        for (delay_s, limit_s) in [(0, 10), (10, 20)] {
            let (result, elapsed) = run(async {
                let started = tokio::time::Instant::now();
                let result = endpoints.with_failover(Routing::InOrder, async |_| {
                    tokio::time::sleep(Duration::from_secs(delay_s)).await;
                    Err::<(), _>(unavailable())
                });
                (result.await, started.elapsed())
            });
            assert_eq!(result.unwrap_err().kind, Kind::Unavailable);
            assert!(elapsed <= Duration::from_secs(limit_s), "{elapsed:?}");
        }
    }

    #[test]
    fn does_not_fail_over_on_a_final_error() {
        let endpoints = endpoints(&["http://a", "http://b"]);
        let mut attempts = 0;
        let result = run(endpoints.with_failover(Routing::InOrder, async |_| {
            attempts += 1;
            Err::<(), _>(EndpointError::from_response(Fault::new(Kind::Full, "no room")))
        }));
        assert_eq!((result.unwrap_err().kind, attempts), (Kind::Full, 1));
    }
}
