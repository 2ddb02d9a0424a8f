//! Runs a request against the endpoints, with failover and retries.
//!
//! [`Endpoints::ask`] tries the next endpoint if one is unreachable, drops the connection, is busy
//! or returns corrupt data. An endpoint that failed is tried last until it succeeds again.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::{Fault, Kind};
use tokio::time::{Instant, sleep};

use super::{Endpoint, Endpoints};
use crate::client::refusal::{BUSY_WAIT_MAX, Refusal};
use crate::client::response::answer;

/// Rounds over all endpoints while they are busy. The pause doubles every third round, so that the
/// clients of one peer all get a turn. With `Retry-After: 1`, the rounds take about half a minute.
const ROUNDS_MAX: u32 = 10;

/// How long to retry `Unavailable` errors without a `Retry-After`, such as those before a crashed
/// peer is detected. If the errors come at once, [`ROUNDS_MAX`] ends the retries after seven
/// seconds.
pub(crate) const UNAVAILABLE_PATIENCE: Duration = Duration::from_secs(10);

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

impl Endpoints {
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
