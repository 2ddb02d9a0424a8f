//! Sends openraft's requests to other members through the RPC layer.
//!
//! They use the control class, so block traffic does not delay them. A member gets them only after
//! it has recorded this run's incarnation marker. Every failure is reported as unreachable, so that
//! openraft backs off before it retries.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::Stream;
use futures::future::{Either, select};
use node_runtime::env::Env;
use node_runtime::rpc::Rpc;
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use protocol_base::fault_injection::Bug;
use protocol_base::format::Blob;
use protocol_base::limits::DISK_VIEWS_MAX;
use protocol_base::timeouts::transfer_time;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};
use protocol_metadata::raft::{
    self, Appended, BatchSize, Identity, RaftEnvelope, RaftRequest, RaftResponse, Voted,
    is_snapshot_overdue,
};
use tokio::sync::Semaphore;

use super::commit_notice::CommitNotices;
use super::convert;
use super::learner_heartbeats::{HeartbeatPace, SharedMetrics};
use super::log::Log;
use super::pace::Pace;
use super::pause::ReplicationPause;
use super::retention::LogRetention;
use super::rollback::RollbackCheck;
use super::snapshot::{Contents, Pages};
use super::types::{Entry, Payload, RaftNode, Snapshot, Types, Vote};
use crate::calls::RaftCall;

/// Timeout for replicating entries and syncing them, before the allowance for their size.
const APPEND_TIMEOUT: Duration = Duration::from_millis(800);
/// Timeout for one snapshot page, before the allowance for its size.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a page is sent again before its transfer fails, and the delay before each retry.
const PAGE_RETRIES: u32 = 5;
const PAGE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Concurrent snapshot transfers. Each holds a view of the disk, and the state machine stops applying
/// entries while it waits for one.
const TRANSFERS_MAX: usize = DISK_VIEWS_MAX / 2;
/// Timeout for installing a complete snapshot, which is one synced write.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(20);

/// Approximate encoded size of a log entry without its command.
const ENTRY_OVERHEAD_BYTES: usize = 24;

type AppendResults<'s> = BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>;

/// Sends Raft messages with this peer's identity. Clones share the RPC client.
#[derive(Clone, Debug)]
pub(super) struct RaftTransport<E: Env> {
    env: E,
    rpc: Rpc<E>,
    identity: Identity,
    pace: Pace,
}

impl<E: Env> RaftTransport<E> {
    pub(super) fn new(env: E, rpc: Rpc<E>, identity: Identity, pace: Pace) -> Self {
        Self { env, rpc, identity, pace }
    }

    pub(super) fn rpc(&self) -> &Rpc<E> {
        &self.rpc
    }

    /// Lengthens a timeout according to the [`Pace`].
    fn stretched(&self, timeout: Duration) -> Duration {
        timeout.saturating_mul(self.pace.stretch(self.rpc.timeouts()))
    }

    /// Sends a request and returns the response. The timeout grows with the size of the request.
    pub(super) async fn call(
        &self,
        to: u64,
        peer: PeerId,
        ask: RaftRequest,
        timeout: Duration,
    ) -> Result<RaftResponse, Fault> {
        let Identity { raft_id: from, cluster } = self.identity;
        let call =
            RaftCall::new(&RaftEnvelope { cluster, from, to, request: ask }).map_err(|error| {
                Fault::new(Kind::Internal, format!("invalid Raft message: {error}"))
            })?;
        let timeout = self.stretched(timeout).saturating_add(transfer_time(call.bytes()));
        self.rpc.call(peer, Class::Control, call, timeout).await
    }
}

/// Creates openraft's client for each member.
pub(super) struct MemberClients<E: Env> {
    transport: RaftTransport<E>,
    rollback_check: RollbackCheck<E>,
    replication_pause: ReplicationPause,
    commit_notices: CommitNotices,
    heartbeat_timeout: Duration,
    retention: LogRetention,
    transfers: Arc<Semaphore>,
    log: Log<E>,
    pub(super) metrics: SharedMetrics,
}

impl<E: Env> MemberClients<E> {
    pub(super) fn new(
        transport: RaftTransport<E>,
        rollback_check: RollbackCheck<E>,
        replication_pause: ReplicationPause,
        commit_notices: CommitNotices,
        heartbeat_timeout: Duration,
        retention: LogRetention,
        log: Log<E>,
    ) -> Self {
        Self {
            transport,
            rollback_check,
            replication_pause,
            commit_notices,
            heartbeat_timeout,
            retention,
            transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)),
            log,
            metrics: SharedMetrics::default(),
        }
    }
}

impl<E: Env> RaftNetworkFactory<Types> for MemberClients<E> {
    type Network = MemberClient<E>;

    async fn new_client(&mut self, target: u64, node: &RaftNode) -> MemberClient<E> {
        let transport = self.transport.clone();
        let rollback_check = self.rollback_check.clone();
        MemberClient {
            transport,
            rollback_check,
            replication_pause: self.replication_pause.clone(),
            commit_notices: self.commit_notices.clone(),
            target,
            peer: node.peer,
            heartbeat_timeout: self.heartbeat_timeout,
            batch: BatchSize::default(),
            retention: self.retention.clone(),
            transfers: Arc::clone(&self.transfers),
            log: self.log.clone(),
            is_spare: Arc::default(),
            heartbeat_pace: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &RaftNode) -> MemberClient<E> {
        let heartbeat_pace = Some(HeartbeatPace::new(Arc::clone(&self.metrics)));
        MemberClient { heartbeat_pace, ..self.new_client(target, node).await }
    }
}

/// openraft's client for one member.
pub(super) struct MemberClient<E: Env> {
    transport: RaftTransport<E>,
    rollback_check: RollbackCheck<E>,
    replication_pause: ReplicationPause,
    commit_notices: CommitNotices,
    target: u64,
    peer: PeerId,
    heartbeat_timeout: Duration,
    batch: BatchSize,
    retention: LogRetention,
    transfers: Arc<Semaphore>,
    log: Log<E>,
    /// Whether the last entries sent were committed before this member acknowledged them.
    is_spare: Arc<AtomicBool>,
    /// Set if this client sends only heartbeats.
    heartbeat_pace: Option<HeartbeatPace>,
}

impl<E: Env> MemberClient<E> {
    /// Sends `bytes` of entries or snapshot data, and adapts the batch size to the response time.
    async fn send_batch(
        &mut self,
        ask: RaftRequest,
        bytes: usize,
        timeout: Duration,
    ) -> Result<RaftResponse, RPCError<Types>> {
        let started = self.transport.env.now();
        let response = self.call(ask, timeout).await;
        let elapsed = response.is_ok().then(|| self.transport.env.now().since(started));
        let target = self.transport.rpc.timeouts().scale(self.heartbeat_timeout) / 2;
        self.batch.record(bytes, elapsed, self.transport.stretched(target));
        response
    }

    async fn call(
        &self,
        ask: RaftRequest,
        timeout: Duration,
    ) -> Result<RaftResponse, RPCError<Types>> {
        let noted = self.rollback_check.ensure_recorded(self.target, self.peer, timeout).await;
        noted.map_err(|fault| RPCError::Unreachable(Unreachable::from_string(fault)))?;
        let response = self.transport.call(self.target, self.peer, ask, timeout).await;
        match response {
            Ok(RaftResponse::Misdelivered) => {
                let text = format!("peer {} is no longer Raft member {}", self.peer, self.target);
                Err(RPCError::Unreachable(Unreachable::from_string(text)))
            }
            Ok(response) => Ok(response),
            Err(fault) => Err(RPCError::Unreachable(Unreachable::from_string(fault))),
        }
    }

    async fn request_vote(
        &self,
        request: VoteRequest<Types>,
        ask: fn(raft::VoteRequest) -> RaftRequest,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let vote = raft::VoteRequest {
            ballot: convert::ballot(request.vote),
            last: request.last_log_id.map(convert::stored_log_id),
            transfer: request.leadership_transfer_from.is_some(),
        };
        let response = self.call(ask(vote), option.hard_ttl()).await?;
        let RaftResponse::Voted(Voted { ballot, granted, last }) = response else {
            return Err(unexpected());
        };
        let is_old_follower = convert::vote(ballot).leader_id == request.vote.leader_id;
        if self.log.bugs().has(Bug::LeaderRestoreOn) && is_old_follower {
            return Ok(VoteResponse::new(request.vote, None, true));
        }
        Ok(VoteResponse::new(convert::vote(ballot), last.map(convert::log_id), granted))
    }

    /// Sends a snapshot page. Retries keep a brief outage from restarting a long transfer.
    async fn send_page(
        &mut self,
        ask: RaftRequest,
        bytes: usize,
        retries: u32,
    ) -> Result<RaftResponse, RPCError<Types>> {
        for _ in 0..retries {
            if let Ok(response) = self.send_batch(ask.clone(), bytes, PAGE_TIMEOUT).await {
                return Ok(response);
            }
            let env = &self.transport.env;
            env.sleep_until(env.now().after(PAGE_RETRY_DELAY)).await;
        }
        self.send_batch(ask, bytes, PAGE_TIMEOUT).await
    }

    /// Sends every page of a snapshot, then has the receiver install it.
    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<E>,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let Contents::Frozen { view, generation } = snapshot.snapshot else {
            return Err(broken("the snapshot has no contents"));
        };
        let transfer = self.transport.env.prng().next_u64();
        let mut pages = Pages::new(&view, generation);
        let mut number = 0;
        let started = self.transport.env.now();
        let mut sent_bytes = 0;
        let index = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let mut permit = None;
        loop {
            let page = pages.next_within(self.batch.bytes()).await.map_err(broken)?;
            // Always send the first page, even if the state is empty.
            if page.is_empty() && number > 0 {
                break;
            }
            // The first page is sent regardless, because storing it makes the leader keep its log.
            if number > 0 && self.retention.lock().is_snapshot_obsolete(self.target, index) {
                return Err(broken("the log after the snapshot has been compacted"));
            }
            let elapsed = self.transport.env.now().since(started);
            if is_snapshot_overdue(sent_bytes, elapsed) {
                let seconds = elapsed.as_secs();
                return Err(broken(format!(
                    "snapshot timed out: {sent_bytes} bytes sent in {seconds} s"
                )));
            }
            let bytes: usize = page.iter().map(|(key, value)| key.len() + value.len()).sum();
            sent_bytes += bytes as u64;
            let entries = page.into_iter().map(|(key, value)| (Blob(key), Blob(value))).collect();
            let ask = RaftRequest::Page { transfer, number, entries };
            let retries = if number == 0 { 0 } else { PAGE_RETRIES };
            let RaftResponse::Page(is_stored) = self.send_page(ask, bytes, retries).await? else {
                return Err(unexpected().into());
            };
            if !is_stored {
                return Err(broken("superseded by another snapshot transfer"));
            }
            // Only a member that responds takes a permit, so that offline ones cannot use them up.
            if permit.is_none() {
                let acquired = Arc::clone(&self.transfers).try_acquire_owned();
                permit =
                    Some(acquired.map_err(|_| broken("other members are receiving snapshots"))?);
            }
            let now = self.transport.env.now();
            self.retention.lock().page_stored(self.target, number, bytes as u64, now);
            number += 1;
        }
        let ask = RaftRequest::Finish {
            transfer,
            pages: number,
            ballot: convert::ballot(vote),
            applied: snapshot.meta.last_log_id.map(convert::stored_log_id),
            configured: convert::configured(&snapshot.meta.last_membership),
        };
        let RaftResponse::Finished(ballot) = self.call(ask, INSTALL_TIMEOUT).await? else {
            return Err(unexpected().into());
        };
        let ballot = ballot.ok_or_else(|| broken("the receiver is missing snapshot pages"))?;
        Ok(SnapshotResponse::new(convert::vote(ballot)))
    }
}

/// Returns how many leading entries fit in `bytes_max`, and their size. The first always fits.
fn leading_batch(entries: &[Entry], bytes_max: usize) -> (usize, usize) {
    let mut total = 0;
    for (count, entry) in entries.iter().enumerate() {
        let bytes = ENTRY_OVERHEAD_BYTES
            + match &entry.payload {
                Payload::Normal(command) => command.0.len(),
                Payload::Blank | Payload::Membership(_) => 0,
            };
        if count > 0 && total + bytes > bytes_max {
            return (count, total);
        }
        total += bytes;
    }
    (entries.len(), total)
}

fn unexpected() -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string("the response does not match the request"))
}

fn broken(detail: impl ToString) -> StreamingError<Types> {
    StreamingError::Network(NetworkError::from_string(detail))
}

impl<E: Env> RaftNetworkV2<Types> for MemberClient<E> {
    type SnapshotData = Contents<E>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        if let Some(pace) = &mut self.heartbeat_pace {
            let interval = self.transport.rpc.timeouts().scale(self.heartbeat_timeout);
            pace.wait(&self.transport.env, self.target, interval).await;
        }
        let ballot = convert::ballot(request.vote);
        if self.replication_pause.is_paused_in(ballot.term) {
            return Err(RPCError::Unreachable(Unreachable::from_string(
                "this leader has paused replication",
            )));
        }
        if request
            .entries
            .first()
            .is_some_and(|entry| self.retention.lock().is_too_old(entry.log_id.index))
        {
            return Err(RPCError::Unreachable(Unreachable::from_string(
                "the member is too far behind and needs a snapshot",
            )));
        }
        let (count, bytes) = leading_batch(&request.entries, self.batch.bytes());
        let batch = &request.entries[..count];
        let timeout = if batch.is_empty() { self.heartbeat_timeout } else { APPEND_TIMEOUT };
        let ask = RaftRequest::Append {
            ballot,
            previous: request.prev_log_id.map(convert::stored_log_id),
            entries: batch.iter().map(convert::record).collect(),
            committed: request.leader_commit.map(convert::stored_log_id),
        };
        let RaftResponse::Appended(appended) = self.send_batch(ask, bytes, timeout).await? else {
            return Err(unexpected());
        };
        if let (Appended::All, Some(last)) = (&appended, batch.last()) {
            // openraft has not seen this response yet, so the members of a quorum are never spare.
            self.is_spare.store(self.log.committed() >= Some(last.log_id), Ordering::Relaxed);
            let lag =
                request.leader_commit.map_or(0, |id| id.index.saturating_sub(last.log_id.index));
            let now = self.transport.env.now();
            self.retention.lock().entries_stored(self.target, count as u64, lag, now);
        }
        Ok(match appended {
            Appended::All => Ok(batch.last().map(|entry| entry.log_id).or(request.prev_log_id)),
            Appended::Part(until) => Ok(until.map(convert::log_id)),
            Appended::Conflict => {
                let log_id = request.prev_log_id.ok_or_else(unexpected)?;
                Err(AppendError::Conflict { log_id, hint: None })
            }
            Appended::HigherVote(ballot) => Err(AppendError::HigherVote(convert::vote(ballot))),
        })
    }

    fn stream_append<'s, S>(
        &'s mut self,
        appends: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let is_spare = Arc::clone(&self.is_spare);
        let appends = self.commit_notices.coalesce(self.transport.env.clone(), is_spare, appends);
        stream_append_sequential(self, appends, option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.request_vote(request, RaftRequest::Vote, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.request_vote(request, RaftRequest::PreVote, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<E>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let cancel = std::pin::pin!(cancel);
        let send = std::pin::pin!(self.send_snapshot(vote, snapshot));
        match select(cancel, send).await {
            Either::Left((closed, _)) => Err(StreamingError::Closed(closed)),
            Either::Right((outcome, _)) => outcome,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let last = request.last_log_id().copied();
        let ask = RaftRequest::Transfer {
            ballot: convert::ballot(*request.from_leader()),
            to: *request.to_node_id(),
            last: last.map(convert::stored_log_id),
        };
        let RaftResponse::Transfer(is_ready) = self.call(ask, option.hard_ttl()).await? else {
            return Err(unexpected());
        };
        let refused = TransferLeaderError::LogNotFlushed { expected: last, actual: None };
        Ok(if is_ready { Ok(()) } else { Err(refused) })
    }
}
