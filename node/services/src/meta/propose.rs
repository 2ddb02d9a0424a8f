//! Proposes commands, locally on the leader or by forwarding them to it, and retries until one
//! attempt has a result.
//!
//! All attempts use the same request id, so a retry after an unknown outcome never applies a
//! command twice. The leader sets the command's timestamp. A result means that the leader has
//! committed and applied it.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use node_runtime::env::Env;
use openraft::errors::{ClientWriteError, ForwardToLeader, RaftError};
use protocol_base::{Fault, Instant, Kind, PeerId, WallTime};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{
    Actor, Command, Op, Outcome, Refusal, RequestId, StampedCommand, decode_answer,
};
use protocol_metadata::raft::{RaftRequest, RaftResponse};

use super::commit_notice;
use super::handle::Meta;
use super::role::Role;
use super::serve::failed;
use super::types::{Applied, Proposal, Types};

/// Backoff between attempts while the leader does not change. It limits a leaderless cluster to a
/// few attempts per second.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The longest wait for one forwarded attempt, in election timeouts.
const FORWARD_ELECTION_TIMEOUTS_MAX: u32 = 4;

/// The outcome of one attempt.
enum Attempt {
    /// The encoded result of the command.
    Done(Bytes),
    /// The command was not proposed. Holds the current leader, if known.
    NotLeader(Option<(u64, PeerId)>),
    /// The outcome is unknown.
    InDoubt,
}

impl<E: Env> Meta<E> {
    /// Commits and applies a command, and returns its outcome.
    ///
    /// Retries across leader changes for up to `timeout`, scaled by [`Meta::timeouts`]. A
    /// cancelled call may still take effect.
    ///
    /// # Errors
    /// The state machine's rejection, or [`Kind::Invalid`] if the command is too long. On timeout,
    /// [`Kind::Unavailable`] with a message that says whether the outcome is unknown.
    pub async fn propose(&self, op: Op, actor: Actor, timeout: Duration) -> Result<Outcome, Fault> {
        self.submit(self.new_command(op, actor), timeout).await
    }

    pub(super) fn new_command(&self, op: Op, actor: Actor) -> Command {
        let mut request = [0; 16];
        self.env().fill_secret(&mut request);
        Command { request: RequestId(request), at: WallTime::default(), actor, op }
    }

    /// Like [`Meta::propose`], for a command whose request id the caller has chosen.
    pub async fn submit(&self, command: Command, timeout: Duration) -> Result<Outcome, Fault> {
        self.decide(command, timeout).await?.map_err(Fault::from)
    }

    /// Like [`Meta::submit`], but returns the state machine's rejection as a value.
    pub async fn decide(
        &self,
        command: Command,
        timeout: Duration,
    ) -> Result<Result<Outcome, Refusal>, Fault> {
        // An older member would stop on a command above the cluster's level.
        self.require_level(command.op.required_level()).await?;
        self.commit(command, timeout).await
    }

    /// Like [`Meta::decide`], at any feature level. Only founding and the raise to the floor skip that check.
    pub(super) async fn commit(
        &self,
        command: Command,
        timeout: Duration,
    ) -> Result<Result<Outcome, Refusal>, Fault> {
        let began = self.env().now();
        let end = began.after(self.timeouts().scale(timeout));
        let client = self.client().map(|client| RequestContext::clone(client));
        let is_expedited = !commit_notice::may_delay(&command.op);
        let bytes = StampedCommand { command, reading: None, client }.encode();
        let bytes = bytes.map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
        self.metrics().proposals.inc();
        let response = tokio::select! {
            biased; // prefer a known outcome
            response = self.attempts(bytes, end).boxed() => response,
            reason = self.failure().wait() => {
                // Other members may still have committed it.
                let detail = format!("{}: the outcome is unknown", failed(reason.detail).detail);
                return Err(Fault::new(Kind::Unavailable, detail));
            }
        };
        let took = self.env().now().since(began);
        self.metrics().proposal_seconds.observe(took.as_secs_f64());
        match decode_answer(&response?) {
            Ok(response) => {
                // A version is a log index. Reading it back on this peer need not prompt the leader.
                if is_expedited && let Ok(Outcome::Written(written)) = &response {
                    self.commit_notices().expedite(written.version);
                }
                Ok(response)
            }
            Err(error) => Err(Fault::new(
                Kind::Internal,
                format!("cannot decode the command result: {error}"),
            )),
        }
    }

    async fn attempts(&self, command: Bytes, end: Instant) -> Result<Bytes, Fault> {
        let mut is_in_doubt = false;
        let fail = |is_in_doubt: bool| {
            if is_in_doubt {
                self.metrics().proposals_in_doubt.inc();
            }
            let (cause, outcome) = if is_in_doubt {
                ("timed out waiting for the leader", "the outcome is unknown")
            } else {
                ("no leader was found before the timeout", "nothing was changed")
            };
            let cause = self.stuck_disk_reason().unwrap_or(cause);
            Fault::new(Kind::Unavailable, format!("{cause}: {outcome}"))
        };
        let room = tokio::select! {
            biased; // a permit beats a deadline that has just passed
            room = self.proposals().acquire() => room,
            () = self.env().sleep_until(end) => return Err(fail(false)),
        };
        let _room = room.map_err(|_| fail(false))?;
        let mut hint = None;
        let mut pause = PAUSE_MIN;
        // A leader that is silent for an election timeout has normally been replaced.
        let mut timeout = self.settings().election.1;
        loop {
            let leader = hint.take().or_else(|| self.role().get().leader);
            let started = self.env().now();
            // Once an attempt has started, a timeout leaves its outcome unknown.
            let attempt = tokio::select! {
                biased; // a result beats a deadline that has just passed
                attempt = self.attempt(&command, leader, timeout) => attempt,
                () = self.successor_of(leader) => Attempt::InDoubt,
                () = self.env().sleep_until(end) => return Err(fail(true)),
            };
            match attempt {
                Attempt::Done(response) => return Ok(response),
                Attempt::NotLeader(Some(leader)) => hint = Some(leader),
                Attempt::NotLeader(None) => {}
                Attempt::InDoubt => is_in_doubt = true,
            }
            // The other voters' disks may be slow, and each attempt needs a commit of its own.
            if self.env().now().since(started) >= timeout {
                timeout =
                    (2 * timeout).min(FORWARD_ELECTION_TIMEOUTS_MAX * self.settings().election.1);
            }
            let resume = self.env().now().after(pause);
            pause = (2 * pause).min(PAUSE_MAX);
            tokio::select! {
                biased; // a leader change ends the backoff
                () = self.role().leader_changed() => {}
                () = self.env().sleep_until(resume.min(end)) => {}
            }
            if self.env().now() >= end {
                return Err(fail(is_in_doubt));
            }
        }
    }

    /// Makes one attempt at the presumed leader.
    async fn attempt(
        &self,
        command: &Bytes,
        leader: Option<(u64, PeerId)>,
        timeout: Duration,
    ) -> Attempt {
        match leader {
            Some((raft_id, _)) if raft_id == self.raft_id().0 => self.attempt_here(command).await,
            Some((raft_id, peer)) => {
                self.metrics().proposals_forwarded.inc();
                let request = RaftRequest::Propose(command.clone());
                match self.transport().call(raft_id, peer, request, timeout).await {
                    Ok(RaftResponse::Proposed(response)) => Attempt::Done(response),
                    Ok(RaftResponse::NotLeader(leader)) => Attempt::NotLeader(
                        leader.map(|(id, key)| (id, PeerId::from_public_key(key))),
                    ),
                    Ok(RaftResponse::Misdelivered) => Attempt::NotLeader(None),
                    Ok(_) | Err(_) => Attempt::InDoubt,
                }
            }
            None => Attempt::NotLeader(None),
        }
    }

    /// Waits until a leader other than `sent_to` is known, so that a request to a dead leader need
    /// not time out. Never returns if `sent_to` is this peer.
    pub(super) async fn successor_of(&self, sent_to: Option<(u64, PeerId)>) {
        let before = self.role().get().leader;
        // A leader named in a redirect becomes known here a little later, and is not a successor.
        let is_successor = |role: &Role| ![None, before, sent_to].contains(&role.leader);
        let is_elsewhere = sent_to.is_some_and(|(raft_id, _)| raft_id != self.raft_id().0);
        if !is_elsewhere || self.role().until(is_successor).await.is_none() {
            std::future::pending().await
        }
    }

    async fn attempt_here(&self, command: &Bytes) -> Attempt {
        self.wait_for_joiners().await;
        // More entries would fill the log's write queue, which blocks openraft and so all reads.
        if self.is_disk_stuck() {
            return Attempt::NotLeader(None);
        }
        let stamped = StampedCommand::decode(command).and_then(|mut entry| {
            (entry.command.at, entry.reading) = (self.env().wall(), self.clock_reading());
            Ok((entry.encode()?, commit_notice::may_delay(&entry.command.op)))
        });
        // This fails only for a command forwarded by a newer release.
        let Ok((stamped, may_delay)) = stamped else { return Attempt::NotLeader(None) };
        let write = self.raft().client_write(Proposal(stamped));
        match self.on_host(write).await {
            Ok(written) => {
                if !may_delay {
                    self.commit_notices().expedite(written.log_id.index);
                }
                let Applied(response) = written.data;
                Attempt::Done(response)
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(other))) => {
                Attempt::NotLeader(leader_of(&other))
            }
            Err(_) => Attempt::InDoubt,
        }
    }

    /// Proposes a command that another peer forwarded, if this peer leads.
    pub(super) async fn propose_here(&self, command: &Bytes) -> RaftResponse {
        match self.attempt_here(command).await {
            Attempt::Done(response) => RaftResponse::Proposed(response),
            Attempt::NotLeader(leader) => {
                RaftResponse::NotLeader(leader.map(|(id, peer)| (id, *peer.public_key())))
            }
            Attempt::InDoubt => RaftResponse::InDoubt,
        }
    }
}

/// Returns the leader named in a redirect, if any.
pub(super) fn leader_of(forward: &ForwardToLeader<Types>) -> Option<(u64, PeerId)> {
    Some((forward.leader_id?, forward.leader_node?.peer))
}
