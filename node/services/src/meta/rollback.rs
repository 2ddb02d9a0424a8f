//! Rollback detection: stops a peer whose data directory was replaced with an older copy.
//!
//! Such a peer has forgotten votes and log entries. To detect it, each peer creates an incarnation
//! marker ([`Mark`]) at startup and periodically, and other members record the latest one. The
//! periodic markers soon outdate a copy of a running peer. All markers are stored in
//! [`Map::RaftState`].
//!
//! A peer exchanges votes and entries only with members that have recorded a marker from its
//! current run. It accepts none until enough voters have done so, which ensures that an older copy
//! reaches a member that knows a newer marker. It records other peers' markers without waiting for
//! its own check, so a cluster that was shut down entirely can restart.
//!
//! The key `marks` holds this peer's markers. `marked/` followed by a Raft id holds that member's latest marker.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::{Batch, Database, Disk, DiskError, Durability, Env, Map};
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::META_MARKS_MAX;
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::{Fault, Instant, Kind, PeerId};
use protocol_metadata::raft::{
    Mark, MarkerCheck, Marks, RaftRequest, RaftResponse, check_markers, decode, encode,
    has_marker_quorum,
};
use tracing::{debug, info};

use super::flusher::{Failure, write_retrying_if_full};
use super::handle::Meta;
use super::network::RaftTransport;
use super::serve::failed;
use super::watch::{FairReceiver, FairSender, channel};

/// The key of this peer's markers. `MEMBER_MARKERS_PREFIX` followed by a Raft id is the key of that member's
/// latest one.
const OWN_MARKERS_KEY: &[u8] = b"marks";
const MEMBER_MARKERS_PREFIX: &[u8] = b"marked/";
/// The exclusive upper bound of the `MEMBER_MARKERS_PREFIX` keys.
const MEMBER_MARKERS_END: &[u8] = b"marked0";

/// Timeout for one voter to record a marker: a long round trip plus a sync.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);
/// Backoff between rounds until the check passes, and the interval afterwards.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(320);
const PAUSE_LATER: Duration = Duration::from_secs(1);
/// How long to wait for all voters before a sufficient subset will do, because any of them may know
/// a newer marker. It is shorter than the election timeout, so a restart causes no election.
const ALL_VOTERS_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to hold an incoming Raft RPC while the startup check runs.
const HOLD_REQUEST_TIMEOUT: Duration = Duration::from_millis(400);
/// After this time, the leader's confirmation alone is enough. Every voter that this peer knows may
/// have been replaced while it was offline.
const LEADER_AFTER: Duration = Duration::from_secs(5);

/// This peer's incarnation markers, and the latest ones it has recorded for others. Clones share
/// them.
pub(super) struct RollbackCheck<E: Env> {
    inner: Arc<Inner<E>>,
}

struct Inner<E: Env> {
    env: E,
    transport: RaftTransport<E>,
    failure: Failure,
    is_disabled: bool,
    began: Instant,
    /// The number of this run's first marker.
    start: u64,
    state: Mutex<MarkerState>,
    /// Serialises the recording of markers, so that memory matches the last write to disk.
    recording: tokio::sync::Mutex<()>,
    /// Whether the check has passed, so that this peer participates in Raft.
    participating: FairSender<bool>,
    participation: FairReceiver<bool>,
}

struct MarkerState {
    own: Marks,
    /// The latest marker of each member, by Raft id. Bounded by [`META_MARKS_MAX`].
    remembered: BTreeMap<u64, Mark>,
    /// The number of this peer's latest marker that each member has recorded, by Raft id. Bounded
    /// by the voters and leaders of one run.
    recorded_by: BTreeMap<u64, u64>,
}

impl<E: Env> Clone for RollbackCheck<E> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner) }
    }
}

impl<E: Env> fmt::Debug for RollbackCheck<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RollbackCheck").finish_non_exhaustive()
    }
}

impl<E: Env> RollbackCheck<E> {
    /// Loads the markers and durably creates the first one of this run.
    ///
    /// # Errors
    /// If the disk fails or a stored marker is corrupt.
    pub(super) async fn start(
        env: E,
        transport: RaftTransport<E>,
        failure: Failure,
        is_disabled: bool,
    ) -> Result<Self, DiskError> {
        let read = env.disk().query(Database::Metadata, |reader| {
            let own = reader.get(Map::RaftState, OWN_MARKERS_KEY)?;
            let limit = META_MARKS_MAX;
            Ok((
                own,
                reader.scan(
                    Map::RaftState,
                    MEMBER_MARKERS_PREFIX,
                    Some(MEMBER_MARKERS_END),
                    limit,
                )?,
            ))
        });
        let (own, others) = read.await?;
        let corrupt = |error: &dyn fmt::Display| DiskError::Corrupt { detail: error.to_string() };
        let mut remembered = BTreeMap::new();
        for (key, value) in others {
            let id = key.strip_prefix(MEMBER_MARKERS_PREFIX).and_then(|id| id.try_into().ok());
            let id = id.ok_or_else(|| corrupt(&"incarnation record has an invalid Raft ID"))?;
            let mark = decode::<Mark>("mark", &value).map_err(|error| corrupt(&error))?;
            remembered.insert(u64::from_be_bytes(id), mark);
        }
        let own = own.map(|bytes| decode::<Marks>("marks", &bytes)).transpose();
        let own = own.map_err(|error| corrupt(&error))?;
        let nonce = random_nonce(&env);
        let own = own.map_or_else(|| Marks::first(nonce), |own| own.next(nonce));
        let batch = batch_of(&own).map_err(|fault| corrupt(&fault))?;
        write_retrying_if_full(&env, batch, Durability::Synced).await?;
        let (participating, participation) = channel(false);
        let began = env.now();
        let start = own.latest.number;
        let state = Mutex::new(MarkerState { own, remembered, recorded_by: BTreeMap::new() });
        let recording = tokio::sync::Mutex::default();
        let inner = Inner {
            env,
            transport,
            failure,
            is_disabled,
            began,
            start,
            state,
            recording,
            participating,
            participation,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    fn lock(&self) -> MutexGuard<'_, MarkerState> {
        self.inner.state.lock()
    }

    pub(super) fn is_participating(&self) -> bool {
        *self.inner.participation.value()
    }

    fn check_markers(&self, remembered: Option<Mark>, markers: &Marks) -> MarkerCheck {
        let check = check_markers(remembered, markers);
        let is_ignored = self.inner.is_disabled && check == MarkerCheck::Outdated;
        if is_ignored { MarkerCheck::Newer } else { check }
    }

    /// Has a member record this peer's marker, unless it has already recorded one from this run.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if it does not. Also fails if this peer's directory is an older copy.
    pub(super) async fn ensure_recorded(
        &self,
        raft_id: u64,
        peer: PeerId,
        timeout: Duration,
    ) -> Result<(), Fault> {
        if self.inner.failure.get().is_some() {
            return Err(Fault::new(
                Kind::Unavailable,
                "this peer has stopped participating in consensus",
            ));
        }
        if self.lock().recorded_by.get(&raft_id).is_some_and(|number| *number >= self.inner.start) {
            return Ok(());
        }
        self.send_markers(raft_id, peer, timeout).await
    }

    /// Sends this peer's markers to a member, and stops this peer if the member knows a newer one.
    async fn send_markers(
        &self,
        raft_id: u64,
        peer: PeerId,
        timeout: Duration,
    ) -> Result<(), Fault> {
        let markers = self.lock().own.clone();
        let number = markers.latest.number;
        let response = self
            .inner
            .transport
            .call(raft_id, peer, RaftRequest::CheckIn(markers), timeout)
            .await?;
        let remembered = if let RaftResponse::Outdated(remembered) = response {
            Some(remembered)
        } else if response == RaftResponse::Noted {
            None
        } else {
            let detail = format!("peer {peer} sent an unexpected response to the rollback check");
            return Err(Fault::new(Kind::Unavailable, detail));
        };
        let mut state = self.lock();
        // The member may have recorded a later marker from this same directory in the meantime.
        if remembered.is_some()
            && self.check_markers(remembered, &state.own) == MarkerCheck::Outdated
        {
            drop(state);
            self.inner.failure.set_outdated(outdated(peer));
            return Err(Fault::new(Kind::Conflict, outdated(peer)));
        }
        let recorded_by = state.recorded_by.entry(raft_id).or_default();
        *recorded_by = number.max(*recorded_by);
        Ok(())
    }

    /// Durably creates a new marker.
    async fn renew(&self) -> Result<(), Fault> {
        let own = self.lock().own.next(random_nonce(&self.inner.env));
        let written = self.inner.env.disk().write(batch_of(&own)?, Durability::Synced).await;
        written.map_err(|error| self.write_error(&error))?;
        self.lock().own = own;
        Ok(())
    }

    /// Records a member's latest marker. If the table is full, ids for which `is_member` is false
    /// are evicted.
    async fn note(
        &self,
        raft_id: u64,
        markers: &Marks,
        is_member: impl Fn(u64) -> bool,
    ) -> Result<RaftResponse, Fault> {
        let _one = self.inner.recording.lock().await;
        let remembered = self.lock().remembered.get(&raft_id).copied();
        match (self.check_markers(remembered, markers), remembered) {
            (MarkerCheck::Outdated, Some(remembered)) => {
                return Ok(RaftResponse::Outdated(remembered));
            }
            (MarkerCheck::Current, _) => return Ok(RaftResponse::Noted),
            (MarkerCheck::Newer | MarkerCheck::Outdated, _) => {}
        }
        let mut batch = Batch::default();
        let mut gone = BTreeSet::new();
        if remembered.is_none() && self.lock().remembered.len() >= META_MARKS_MAX {
            gone.extend(self.lock().remembered.keys().copied().filter(|id| !is_member(*id)));
            if gone.is_empty() {
                return Err(Fault::new(Kind::Busy, "this peer's incarnation table is full"));
            }
        }
        gone.iter().for_each(|id| batch.delete(Map::RaftState, key_of(*id)));
        let value = encode("mark", &markers.latest).map_err(failed)?;
        batch.put(Map::RaftState, key_of(raft_id), value);
        let written = self.inner.env.disk().write(batch, Durability::Synced).await;
        written.map_err(|error| self.write_error(&error))?;
        let mut state = self.lock();
        state.remembered.retain(|id, _| !gone.contains(id));
        state.remembered.insert(raft_id, markers.latest);
        Ok(RaftResponse::Noted)
    }

    /// Converts the error of a marker write. A disk failure stops the peer.
    fn write_error(&self, error: &DiskError) -> Fault {
        match error {
            DiskError::Full | DiskError::Closed => Fault::new(
                Kind::Unavailable,
                format!("cannot write an incarnation record: {error}"),
            ),
            DiskError::Failed { .. } | DiskError::Corrupt { .. } | DiskError::Missing { .. } => {
                self.inner.failure.set(format!("cannot write incarnation records: {error}"));
                failed(error)
            }
        }
    }
}

impl<E: Env> Meta<E> {
    /// Records a member's latest marker.
    pub(super) async fn note(&self, raft_id: u64, markers: &Marks) -> Result<RaftResponse, Fault> {
        self.rollback_check().note(raft_id, markers, |id| self.peer_of(id).is_some()).await
    }

    /// Waits until this peer may handle a vote request or entries from a member. `leads` means that
    /// the sender is a leader.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if the rollback check does not pass in time, or Raft has stopped on
    /// this peer.
    pub(super) async fn ready_for(
        &self,
        raft_id: u64,
        peer: PeerId,
        leads: bool,
    ) -> Result<(), Fault> {
        let rollback_check = self.rollback_check();
        // A joining peer learns the timeout preset from the log, which it receives only after this
        // check. Until then, assume the WAN preset.
        let timeout = if self.applied() == 0 {
            TimeoutPreset::Wan.scale(RECORD_TIMEOUT)
        } else {
            RECORD_TIMEOUT
        };
        rollback_check.ensure_recorded(raft_id, peer, timeout).await?;
        if rollback_check.is_participating() {
            return Ok(());
        }
        if leads
            && self.env().now().since(rollback_check.inner.began)
                >= self.timeouts().scale(LEADER_AFTER)
        {
            self.start_participating();
            return Ok(());
        }
        let end = self.env().now().after(self.timeouts().scale(HOLD_REQUEST_TIMEOUT));
        let mut participation = rollback_check.inner.participation.clone();
        while !*participation.value() {
            tokio::select! {
                biased; // a result beats a deadline that has just passed
                _ = participation.next() => {}
                () = self.env().sleep_until(end) => {
                    let detail = "this peer has not reached enough members to finish its rollback check; retry later";
                    return Err(Fault::new(Kind::Unavailable, detail));
                }
            }
        }
        Ok(())
    }

    /// Starts participating in Raft: voting, acknowledging entries and standing for election.
    fn start_participating(&self) {
        let has_begun = self
            .rollback_check()
            .inner
            .participating
            .modify(|participating| !std::mem::replace(participating, true));
        if has_begun {
            self.raft().runtime_config().elect(true);
        }
    }

    /// Starts participating if enough voters have recorded this run.
    pub(super) fn participate_if_confirmed(&self) {
        let rollback_check = self.rollback_check();
        if rollback_check.is_participating() || rollback_check.inner.failure.get().is_some() {
            return;
        }
        let voters: Vec<BTreeSet<u64>> = {
            let metrics = self.raft().metrics();
            let membership = Arc::clone(&metrics.borrow_watched().membership_config);
            membership.membership().get_joint_config().clone()
        };
        let own = self.raft_id().0;
        let recorded_by: BTreeSet<u64> =
            rollback_check.lock().recorded_by.keys().copied().collect();
        // openraft reports no voters until it has read its log. A peer with an empty log may have
        // voted, but knows no members to check with.
        let is_known = voters.iter().any(|set| !set.is_empty()) || self.log().is_empty();
        let is_unanimous = voters.iter().flatten().all(|id| *id == own || recorded_by.contains(id));
        let has_waited = self.env().now().since(rollback_check.inner.began)
            >= self.timeouts().scale(ALL_VOTERS_TIMEOUT);
        if is_known && (is_unanimous || has_waited && has_marker_quorum(&voters, own, &recorded_by))
        {
            info!(voters = recorded_by.len(), "rollback check passed");
            self.start_participating();
        }
    }

    /// Keeps every voter informed of this peer's latest marker, and periodically creates a new one.
    pub(super) async fn run_rollback_check(self) {
        let rollback_check = self.rollback_check();
        let mut renewal = self.env().now().after(self.settings().mark_pause);
        let mut pause = PAUSE_MIN;
        let mut contacted = BTreeSet::new();
        let mut responses = FuturesUnordered::new();
        loop {
            for (raft_id, peer) in self.voters_without_latest_marker() {
                if contacted.insert(raft_id) {
                    let timeout = self.timeouts().scale(RECORD_TIMEOUT);
                    responses.push(async move {
                        (raft_id, rollback_check.send_markers(raft_id, peer, timeout).await)
                    });
                }
            }
            self.participate_if_confirmed();
            if rollback_check.inner.failure.get().is_some() {
                return;
            }
            let is_participating = rollback_check.is_participating();
            if is_participating && self.env().now() >= renewal {
                renewal = self.env().now().after(self.settings().mark_pause);
                if let Err(fault) = rollback_check.renew().await {
                    debug!(err = %fault, "cannot create a new incarnation");
                }
                continue;
            }
            pause = if is_participating { PAUSE_LATER } else { (2 * pause).min(PAUSE_MAX) };
            let until = self.env().now().after(pause);
            loop {
                tokio::select! {
                    biased; // responses before the timer
                    Some((raft_id, outcome)) = responses.next() => {
                        contacted.remove(&raft_id);
                        if let Err(fault) = outcome {
                            debug!(err = %fault, "incarnation not recorded");
                        }
                        self.participate_if_confirmed();
                    }
                    () = self.env().sleep_until(until) => break,
                }
            }
        }
    }

    /// Returns the other voters that have not recorded this peer's latest marker.
    fn voters_without_latest_marker(&self) -> Vec<(u64, PeerId)> {
        let state = self.rollback_check().lock();
        let latest = state.own.latest.number;
        let is_aware = |id| state.recorded_by.get(&id).is_some_and(|number| *number >= latest);
        let members = self.status().members.into_iter();
        let others = members.filter(|member| member.is_voter && member.raft_id != self.raft_id());
        let others = others.map(|member| (member.raft_id.0, member.peer));
        others.filter(|(id, _)| !is_aware(*id)).collect()
    }
}

fn random_nonce<E: Env>(env: &E) -> u64 {
    let mut nonce = [0; 8];
    env.fill_secret(&mut nonce);
    u64::from_le_bytes(nonce)
}

fn batch_of(own: &Marks) -> Result<Batch, Fault> {
    let mut batch = Batch::default();
    batch.put(Map::RaftState, OWN_MARKERS_KEY, encode("marks", own).map_err(failed)?);
    Ok(batch)
}

fn key_of(raft_id: u64) -> Bytes {
    [MEMBER_MARKERS_PREFIX, &raft_id.to_be_bytes()[..]].concat().into()
}

/// Describes a detected rollback and how to recover from it.
fn outdated(remembering: PeerId) -> String {
    format!(
        "this data directory is an older copy of this peer's state: peer {remembering} \
             has seen a newer one, so votes and acknowledged writes may be missing and this \
             peer cannot continue; remove it (run `shoal cluster remove` against another peer), \
             move the directory aside, and join with an empty directory and a new ticket, which \
             gives up its copies; to keep them, start it with --rejoin TICKET instead"
    )
}
