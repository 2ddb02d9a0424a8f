//! Local and linearizable reads of the metadata.
//!
//! A linearizable read uses a read index. The leader confirms its role with a quorum and returns
//! its commit index. This peer waits until it has applied that entry, then reads its own disk.
//! Concurrent reads share one request. Leader leases are never used.
//!
//! See Ongaro, "Consensus: bridging theory and practice", 2014, section 6.4.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use node_runtime::env::{Database, Disk, DiskError, Env};
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{ReadPolicy, ServerState};
use parking_lot::Mutex;
use protocol_base::fault_injection::Bug;
use protocol_base::{Fault, Instant, Kind, PeerId};
use protocol_metadata::metadata::{Source, SourceError};
use protocol_metadata::raft::{Ballot, RaftRequest, RaftResponse};
use tokio::sync::oneshot;
use tracing::error;

use super::convert;
use super::handle::Meta;
use super::propose::leader_of;
use super::serve::failed;

/// Timeout of a linearizable read. It allows for one election and the catch-up after it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff between attempts to get a read index from the leader.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The consistency that a read requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// Linearizable: sees every write acknowledged by any peer before the read began. Costs a round
    /// trip to the leader and its quorum.
    Latest,
    /// Whatever this peer has applied. It needs no other peer and may be stale.
    Local,
    /// Waits until this peer has applied the entry at this index, such as that of a completed
    /// command. It does not depend on a response from the leader.
    Since(u64),
}

/// A query and its result without their types, so that the path to the disk is compiled once
/// instead of for each of several hundred queries.
type ErasedQuery = Box<dyn Fn(&dyn Source) -> Result<Erased, SourceError> + Send>;
type Erased = Box<dyn Any + Send>;

fn restore_type<T: 'static>(result: Result<Erased, Fault>) -> Result<T, Fault> {
    result.map(|value| *value.downcast().expect("the query returns this type"))
}

type ReadIndexReply = oneshot::Sender<Result<u64, Fault>>;

/// The reads that are waiting for a read index.
#[derive(Debug, Default)]
pub(super) struct ReadIndexes {
    state: Mutex<ReadIndexQueue>,
}

#[derive(Debug, Default)]
struct ReadIndexQueue {
    /// Whether the task that requests read indexes is running.
    is_requesting: bool,
    /// Reads that arrived after the current request was sent. Bounded by the number of waiting
    /// callers.
    waiting: Vec<ReadIndexReply>,
}

impl ReadIndexes {
    fn lock(&self) -> parking_lot::MutexGuard<'_, ReadIndexQueue> {
        self.state.lock()
    }
}

impl<E: Env> Meta<E> {
    /// Runs `query_fn` on a consistent snapshot of the metadata. The closure may block, and may run
    /// more than once.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if the required state is not reached in time, or [`Kind::Internal`] if
    /// the disk fails.
    pub fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query_fn: impl Fn(&dyn Source) -> Result<T, SourceError> + Send + 'static,
    ) -> impl Future<Output = Result<T, Fault>> + Send {
        let query: ErasedQuery = Box::new(move |state| Ok(Box::new(query_fn(state)?)));
        self.read_erased(freshness, query).map(restore_type)
    }

    /// Waits until the local state has the given freshness.
    ///
    /// # Errors
    /// No leader responds in time, or the local state does not catch up.
    pub async fn reach(&self, freshness: Freshness) -> Result<(), Fault> {
        if freshness != Freshness::Local {
            // Boxed, because most reads are local and their futures are moved several times.
            self.unless_stale(self.catch_up_in_time(freshness)).boxed().await?;
        }
        Ok(())
    }

    async fn read_erased(
        &self,
        freshness: Freshness,
        query_fn: ErasedQuery,
    ) -> Result<Erased, Fault> {
        self.reach(freshness).await?;
        let rows = Arc::clone(self.machine().rows());
        let began = self.machine().rows().epoch();
        let outcome = self.env().disk().query(Database::Metadata, move |reader| {
            let state = rows.current_generation(reader, began)?;
            let result = query_fn(&rows.over(&state, began));
            Ok(state.corruption().map_or(Ok(result), Err))
        });
        outcome.await.flatten().map_err(|error| self.read_failed(&error))?.map_err(failed)
    }

    async fn catch_up_in_time(&self, freshness: Freshness) -> Result<(), Fault> {
        let end = self.env().now().after(self.timeouts().scale(READ_TIMEOUT));
        tokio::select! {
            biased; // a result beats a deadline that has just passed
            () = self.until_stalled_alone(), if freshness == Freshness::Latest => Ok(()),
            caught_up = self.catch_up(freshness) => caught_up,
            reason = self.failure().wait() => Err(failed(reason.detail)),
            () = self.env().sleep_until(end) => Err(self.read_timeout()),
        }
    }

    /// Returns the error of a failed read. Corruption is remembered, so that the peer stays unready.
    pub(super) fn read_failed(&self, error: &DiskError) -> Fault {
        if let DiskError::Corrupt { detail } = error
            && self.corruption_slot().set(detail.clone()).is_ok()
        {
            error!(err = %detail, "the metadata is corrupt; this peer is no longer ready");
        }
        failed(error)
    }

    /// Returns the first corruption found in this peer's metadata since it started.
    #[must_use]
    pub fn corruption(&self) -> Option<&str> {
        self.corruption_slot().get().map(String::as_str)
    }

    /// Waits until this peer's state satisfies `freshness`.
    async fn catch_up(&self, freshness: Freshness) -> Result<(), Fault> {
        let index = match freshness {
            Freshness::Local => return Ok(()),
            Freshness::Since(index) => index,
            Freshness::Latest => {
                self.metrics().reads_latest.inc();
                self.read_index().await?
            }
        };
        let prompt_leader = async {
            if freshness != Freshness::Latest && !self.commit_notices().is_expedited(index) {
                // The leader may be holding back the commit notice. A read index releases it.
                self.read_index().await.ok();
            }
            std::future::pending().await
        };
        let is_applied = tokio::select! {
            biased; // an entry that is already applied needs no request
            is_applied = self.machine().wait_applied(index) => is_applied,
            never = prompt_leader => never,
        };
        if is_applied {
            Ok(())
        } else {
            Err(Fault::new(Kind::Unavailable, "this peer is stopping"))
        }
    }

    /// Returns a read index that was requested after this call began.
    pub(super) async fn read_index(&self) -> Result<u64, Fault> {
        let (reply, index) = oneshot::channel();
        let should_request = {
            let mut queue = self.read_indexes().lock();
            queue.waiting.push(reply);
            !std::mem::replace(&mut queue.is_requesting, true)
        };
        if should_request {
            // Use a separate task, because this caller may be cancelled while others wait.
            let meta = self.clone();
            self.env().spawn("meta.read_index", async move { meta.request_read_indexes().await });
        }
        let gone = |_| Fault::new(Kind::Unavailable, "this peer is stopping");
        index.await.map_err(gone)?
    }

    /// Requests read indexes until no read is waiting. A read that arrives during a request waits
    /// for the next one.
    async fn request_read_indexes(&self) {
        loop {
            let waiting = {
                let mut queue = self.read_indexes().lock();
                let waiting = std::mem::take(&mut queue.waiting);
                queue.is_requesting = !waiting.is_empty();
                waiting
            };
            if waiting.is_empty() {
                return;
            }
            self.metrics().read_indexes.inc();
            let outcome = self.find_read_index().await;
            for reply in waiting {
                // The caller may have been cancelled.
                reply.send(outcome.clone()).ok();
            }
        }
    }

    /// Requests a read index from the leader, retrying across leader changes.
    async fn find_read_index(&self) -> Result<u64, Fault> {
        let end = self.env().now().after(self.timeouts().scale(READ_TIMEOUT));
        let mut hint = None;
        let mut pause = PAUSE_MIN;
        loop {
            let leader = hint.take().or_else(|| self.role().get().leader);
            let response = tokio::select! {
                biased; // prefer a response
                response = self.request_read_index(leader, end) => response,
                () = self.successor_of(leader) => RaftResponse::NotLeader(None),
                // openraft does not respond while it waits for the disk to store a vote.
                () = self.env().sleep_until(end) => RaftResponse::NotLeader(None),
            };
            match response {
                RaftResponse::ReadIndex(index) => return Ok(index),
                RaftResponse::NotLeader(leader) => {
                    hint = leader.map(|(id, key)| (id, PeerId::from_public_key(key)));
                }
                RaftResponse::Appended(_)
                | RaftResponse::Voted(_)
                | RaftResponse::Transfer(_)
                | RaftResponse::Page(_)
                | RaftResponse::Finished(_)
                | RaftResponse::Proposed(_)
                | RaftResponse::InDoubt
                | RaftResponse::Misdelivered
                | RaftResponse::Members(_)
                | RaftResponse::Noted
                | RaftResponse::Version { .. }
                | RaftResponse::Outdated(_) => {}
            }
            if self.env().now() >= end {
                return Err(self.read_timeout());
            }
            let resume = self.env().now().after(pause);
            pause = (2 * pause).min(PAUSE_MAX);
            tokio::select! {
                biased; // a leader change ends the backoff
                () = self.role().leader_changed() => {}
                () = self.env().sleep_until(resume) => {}
            }
        }
    }

    async fn request_read_index(
        &self,
        leader: Option<(u64, PeerId)>,
        end: Instant,
    ) -> RaftResponse {
        match leader {
            Some((raft_id, _)) if raft_id == self.raft_id().0 => self.read_index_here().await,
            Some((raft_id, peer)) => {
                let timeout = self.settings().election.1.min(end.since(self.env().now()));
                let request =
                    self.own_vote().await.map_or(RaftRequest::ReadIndex, RaftRequest::ReadIndexAt);
                let response = self.transport().call(raft_id, peer, request, timeout).await;
                response.unwrap_or(RaftResponse::NotLeader(None))
            }
            None => RaftResponse::NotLeader(None),
        }
    }

    /// Returns this peer's current vote, if the leader may rely on it. Before the
    /// rollback check, a later vote could have been forgotten.
    async fn own_vote(&self) -> Option<Ballot> {
        if !self.rollback_check().is_participating() {
            return None;
        }
        let vote = self.raft().with_raft_state(|state| *state.vote_ref());
        self.on_host(vote).await.ok().map(convert::ballot)
    }

    /// Returns the read index for a follower that held `ballot` after its read began.
    ///
    /// If this leader holds the same vote now and the two form a quorum, then no later leader was
    /// elected before the read began. A round of heartbeats would prove no more, so it is skipped.
    pub(super) async fn read_index_for(&self, follower: u64, ballot: Ballot) -> RaftResponse {
        let own = self.raft_id().0;
        let vote = convert::vote(ballot);
        let confirmed = self.raft().with_raft_state(move |state| {
            let is_quorum = |voters: &BTreeSet<u64>| {
                let present = voters.iter().filter(|id| [own, follower].contains(id)).count();
                2 * present > voters.len()
            };
            let is_confirmed = state.server_state == ServerState::Leader
                && *state.vote_ref() == vote
                && state.membership_state.effective().get_joint_config().iter().all(is_quorum);
            let committed = state.local_committed().max(state.cluster_committed())?;
            // A leader knows the commit index only after committing an entry of its own term.
            (is_confirmed && committed.leader_id == vote.leader_id).then_some(committed.index)
        });
        match self.on_host(confirmed).await {
            Ok(Some(index)) => RaftResponse::ReadIndex(index),
            Ok(None) | Err(_) => self.read_index_here().await,
        }
    }

    /// Returns the read index, if a quorum confirms that this peer leads.
    pub(super) async fn read_index_here(&self) -> RaftResponse {
        if self.bugs().has(Bug::StaleRead) && self.status().is_leader {
            return RaftResponse::ReadIndex(self.status().applied.unwrap_or(0));
        }
        let linearizer = self.raft().get_read_linearizer(ReadPolicy::ReadIndex);
        match self.on_host(linearizer).await {
            Ok(linearizer) => RaftResponse::ReadIndex(linearizer.read_log_id().index()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(other))) => {
                let leader = leader_of(&other);
                RaftResponse::NotLeader(leader.map(|(id, peer)| (id, *peer.public_key())))
            }
            Err(_) => RaftResponse::NotLeader(None),
        }
    }

    fn read_timeout(&self) -> Fault {
        let detail =
            "timed out waiting for the leader; check the quorum with `shoal cluster status`";
        Fault::new(Kind::Unavailable, self.stuck_disk_reason().unwrap_or(detail))
    }
}

const _: fn() = || {
    fn is_shared<T: Send + Sync>() {}
    is_shared::<Arc<ReadIndexes>>();
};
