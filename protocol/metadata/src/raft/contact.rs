//! Decides from local observations whether a peer can currently reach consensus.
//!
//! A follower can hear from a leader that has lost its quorum. The caller therefore also sends
//! requests through the leader, and reports how long they have gone unanswered.

use core::time::Duration;

/// A peer's recent contact with its leader or quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumContact {
    /// Time since it heard from a leader, or `None` if it has not since startup.
    pub leader: Option<Duration>,
    /// On the leader, time since a quorum responded. `None` on other peers and before the first
    /// response.
    pub quorum: Option<Duration>,
    /// How long its current consensus request has been unanswered, or `None` if none is pending.
    pub unanswered: Option<Duration>,
}

/// The reason that a peer cannot reach consensus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoQuorum {
    /// It has not heard from a leader since startup.
    #[error("this peer has had no contact with a cluster leader since it started")]
    NoLeader,
    /// It has heard from neither a leader nor a quorum for too long.
    #[error("no quorum: this peer has not reached a majority of voters for {} ms", silent.as_millis())]
    Silent { silent: Duration },
    /// It has contact, but its requests do not complete.
    #[error("no request from this peer has reached consensus for {} ms", unanswered.as_millis())]
    Unanswered { unanswered: Duration },
}

impl QuorumContact {
    /// Checks that the peer can reach consensus. The timeout must exceed the duration of an
    /// election, so that an election does not count as a failure.
    ///
    /// # Errors
    /// [`NoQuorum`]
    pub fn check(&self, timeout: Duration) -> Result<(), NoQuorum> {
        // A new leader may not have heard from its quorum yet, so its last leader contact counts
        // too.
        let heard = [self.leader, self.quorum].into_iter().flatten().min();
        match heard {
            None => return Err(NoQuorum::NoLeader),
            Some(silent) if silent > timeout => return Err(NoQuorum::Silent { silent }),
            Some(_) => {}
        }
        match self.unanswered {
            Some(unanswered) if unanswered > timeout => Err(NoQuorum::Unanswered { unanswered }),
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the time since a majority of voters was heard from, or `None` if there is no such
/// majority. Each item is one voter's silence: zero for the leader itself, and `None` if it was
/// never heard from.
#[must_use]
pub fn quorum_silence(voters: impl IntoIterator<Item = Option<Duration>>) -> Option<Duration> {
    let mut voters: Vec<Option<Duration>> = voters.into_iter().collect();
    // Voters never heard from sort last.
    voters.sort_unstable_by_key(|silence| silence.unwrap_or(Duration::MAX));
    voters.get(voters.len() / 2).copied().flatten()
}

/// Returns whether a leader that has had no quorum response for `silence` should stop sending.
/// `election` is the maximum election timeout, which is also the leader's lease.
///
/// The leader alternates between sending for two timeouts and pausing for three. The followers
/// start an election within two, and if they cannot elect a leader they must hear from this one
/// again.
///
/// Source: D. Ongaro, Consensus: Bridging Theory and Practice, 2014, section 6.2.
#[must_use]
pub fn should_pause_sending(silence: Duration, election: Duration) -> bool {
    silence.as_nanos() / election.as_nanos().max(1) % 5 >= 2
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{NoQuorum, QuorumContact, quorum_silence, should_pause_sending};

    const TIMEOUT: Duration = Duration::from_secs(4);

    fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn check(
        leader: Option<u64>,
        quorum: Option<u64>,
        unanswered: Option<u64>,
    ) -> Result<(), NoQuorum> {
        let [leader, quorum, unanswered] = [leader, quorum, unanswered].map(|at| at.map(s));
        QuorumContact { leader, quorum, unanswered }.check(TIMEOUT)
    }

    #[test]
    fn isolated_leader_pauses_for_an_election_and_then_retries() {
        let quiet: Vec<u64> =
            (0..11).filter(|silence| should_pause_sending(s(*silence), s(1))).collect();
        assert_eq!(quiet, [2, 3, 4, 7, 8, 9]);
    }

    #[test]
    fn a_quorum_is_more_than_half_of_the_voters() {
        assert_eq!(quorum_silence([Some(s(0))]), Some(s(0)));
        assert_eq!(quorum_silence([Some(s(0)), Some(s(9))]), Some(s(9)));
        assert_eq!(quorum_silence([Some(s(0)), None]), None);
        assert_eq!(quorum_silence([None, Some(s(0)), Some(s(3))]), Some(s(3)));
        assert_eq!(quorum_silence([Some(s(0)), Some(s(7)), None, Some(s(1)), None]), Some(s(7)));
        assert_eq!(quorum_silence([Some(s(0)), Some(s(1)), None, None, None]), None);
        assert_eq!(quorum_silence([]), None);
    }

    #[test]
    fn contact_comes_from_a_leader_or_a_quorum() {
        assert_eq!(check(None, None, None), Err(NoQuorum::NoLeader));
        assert_eq!(check(Some(1), None, None), Ok(()));
        assert_eq!(check(None, Some(0), None), Ok(()));
        assert_eq!(check(Some(5), None, None), Err(NoQuorum::Silent { silent: s(5) }));
        assert_eq!(check(Some(9), Some(5), None), Err(NoQuorum::Silent { silent: s(5) }));
        // A new leader whose followers have not responded yet.
        assert_eq!(check(Some(2), None, None), Ok(()));
    }

    #[test]
    fn unanswered_requests_reveal_a_leader_without_quorum() {
        assert_eq!(check(Some(0), None, Some(4)), Ok(()), "an election can take this long");
        let unanswered = s(5);
        assert_eq!(check(Some(0), None, Some(5)), Err(NoQuorum::Unanswered { unanswered }));
    }
}
