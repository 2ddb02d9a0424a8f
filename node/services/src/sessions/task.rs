//! The task that opens, renews and closes the sessions of this peer.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::MEMBER_SESSIONS_MAX;
use protocol_base::{Fault, Instant, Kind, OwnerId, WallTime};
use protocol_metadata::metadata::{Actor, Op, Outcome, Source, UploadState, query, upload_in};
use tokio::sync::{mpsc, oneshot};
use tracing::{debug, warn};

use super::{Session, Upload};
use crate::meta::{Freshness, Meta};

/// How long a session outlives its gateway. It covers several leader elections.
const SESSION_TTL: Duration = Duration::from_secs(60);

/// How often a session with active uploads is renewed.
const RENEW_EVERY: Duration = Duration::from_secs(15);

/// A session that has not been renewed for this long takes no more uploads, because it may have expired.
const UNRENEWED_MAX: Duration = Duration::from_secs(30);

/// How long an idle session stays open for the next upload.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// Age at which a session takes no more uploads. Closing it frees any blocks that remain uncommitted.
const AGE_MAX: Duration = Duration::from_secs(300);

/// How often the sessions are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long the cluster may take to commit a session.
pub(super) const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Open sessions. Half of the limit is left for unexpired sessions of the previous process.
const SESSIONS_MAX: usize = MEMBER_SESSIONS_MAX / 2;

struct Open {
    session: Arc<Session>,
    next: u64,
    opened: Instant,
    /// When the last successful renewal was proposed. The monotonic clock stops during a suspend.
    renewed: (Instant, WallTime),
    used: Instant,
    /// Whether a renewal or close is in flight.
    is_pending: bool,
    /// Whether a close was proposed. It may have been applied even if the request failed.
    is_closing: bool,
}

/// A proposal about an open session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SessionAction {
    Renew,
    Close,
}

/// The session, the action, when it was proposed, and its result.
type FinishedProposal = (u64, SessionAction, (Instant, WallTime), Result<(), Fault>);

pub(super) struct Task<E: Env> {
    env: E,
    meta: Meta<E>,
    /// Open sessions, oldest first. New uploads use the last one unless it is too old.
    open: Vec<Open>,
    /// Proposals in flight, at most one per session. They can take long without a leader, so
    /// uploads do not wait for them.
    pending: FuturesUnordered<Pin<Box<dyn Future<Output = FinishedProposal> + Send>>>,
    finished: mpsc::Sender<OwnerId>,
    bugs: Bugs,
}

impl<E: Env> Task<E> {
    pub(super) fn new(env: E, meta: Meta<E>, finished: mpsc::Sender<OwnerId>) -> Self {
        let (pending, bugs) = (FuturesUnordered::new(), Bugs::injected());
        Self { env, meta, open: Vec::new(), pending, finished, bugs }
    }

    pub(super) async fn run(
        mut self,
        mut waiting: mpsc::Receiver<oneshot::Sender<Result<Upload, Fault>>>,
    ) {
        let mut next_check = self.env.now();
        loop {
            if self.env.now() >= next_check {
                if !self.bugs.has(Bug::KeepEndedSession) {
                    self.forget_ended().await;
                }
                next_check = self.env.now().after(CHECK_INTERVAL);
            }
            let tick = self.env.sleep_until(next_check);
            tokio::select! {
                biased; // waiting uploads come before housekeeping
                request = waiting.recv() => {
                    let Some(reply) = request else { return };
                    let begun = self.begin().await;
                    // If the caller has gone, dropping the value ends the upload.
                    drop(reply.send(begun));
                }
                Some(completion) = self.pending.next(), if !self.pending.is_empty() => self.complete(completion),
                () = tick => {}
            }
            self.maintain();
        }
    }

    async fn begin(&mut self) -> Result<Upload, Fault> {
        let now = self.env.now();
        let fresh = self.open.last().is_some_and(|last| {
            now.since(last.opened) < AGE_MAX
                && (self.since_renewal(last) < UNRENEWED_MAX
                    || self.bugs.has(Bug::KeepEndedSession))
                && !last.is_closing
        });
        if !fresh {
            self.open().await?;
        }
        let busy = || Fault::busy("too many upload sessions are open; retry later", CHECK_INTERVAL);
        let last = self.open.last_mut().ok_or_else(busy)?;
        let owner = upload_in(last.session.id, last.next);
        last.next += 1;
        last.used = now;
        last.session.active.fetch_add(1, Ordering::Relaxed);
        Ok(Upload { owner, session: Arc::clone(&last.session), is_leased: false })
    }

    fn since_renewal(&self, Open { renewed: (instant, wall), .. }: &Open) -> Duration {
        let wall_ms = self.env.wall().as_unix_millis().saturating_sub(wall.as_unix_millis());
        self.env.now().since(*instant).max(Duration::from_millis(wall_ms))
    }

    /// Drops the sessions that the cluster has ended. A failed request proves nothing, so this reads the state.
    async fn forget_ended(&mut self) {
        for index in (0..self.open.len()).rev() {
            let Open { session, next, .. } = &self.open[index];
            let unused = upload_in(session.id, *next);
            let read = move |state: &dyn Source| query::upload_state(state, unused);
            if self.meta.read(Freshness::Local, read).await == Ok(UploadState::Dead) {
                self.open.remove(index);
            }
        }
    }

    async fn open(&mut self) -> Result<(), Fault> {
        if self.open.len() >= SESSIONS_MAX {
            return Err(Fault::busy(
                "too many upload sessions are open; retry later",
                CHECK_INTERVAL,
            ));
        }
        let (raft_id, renewed) = (self.meta.raft_id().0, (self.env.now(), self.env.wall()));
        let op = Op::OpenSession { raft_id, ttl_ms: millis(SESSION_TTL) };
        let Outcome::SessionOpened { session: id } =
            self.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?
        else {
            return Err(Fault::new(
                Kind::Internal,
                "unexpected response type from the metadata service",
            ));
        };
        let now = self.env.now();
        let session =
            Arc::new(Session { id, active: AtomicU64::new(0), finished: self.finished.clone() });
        self.open.push(Open {
            session,
            next: 0,
            opened: now,
            renewed,
            used: now,
            is_pending: false,
            is_closing: false,
        });
        Ok(())
    }

    /// Starts renewing active sessions and closing idle ones.
    fn maintain(&mut self) {
        let (now, wall) = (self.env.now(), self.env.wall());
        let newest = self.open.last().map(|open| open.session.id);
        for open in &mut self.open {
            let id = open.session.id;
            let is_active = open.session.active.load(Ordering::Relaxed) > 0;
            if is_active {
                open.used = now;
            }
            let idle = now.since(open.used);
            let is_over = idle >= IDLE_MAX || (Some(id) != newest && idle > Duration::ZERO);
            let is_due = is_active && now.since(open.renewed.0) >= RENEW_EVERY;
            let (action, op) = if is_over {
                (SessionAction::Close, Op::CloseSession { session: id })
            } else if is_due {
                (SessionAction::Renew, Op::RenewSession { session: id })
            } else {
                continue;
            };
            if std::mem::replace(&mut open.is_pending, true) {
                continue;
            }
            open.is_closing |= action == SessionAction::Close;
            let meta = self.meta.clone();
            self.pending.push(Box::pin(async move {
                let outcome = meta.propose(op, Actor::System, COMMIT_TIMEOUT).await;
                (id, action, (now, wall), outcome.map(|_| ()))
            }));
        }
    }

    fn complete(&mut self, (session, action, began, outcome): FinishedProposal) {
        match (action, &outcome) {
            (_, Ok(())) => {}
            (SessionAction::Renew, Err(fault)) => {
                warn!(session, err = %fault, "cannot renew upload session");
            }
            // The session will expire, because it is no longer renewed.
            (SessionAction::Close, Err(fault)) => {
                debug!(session, err = %fault, "cannot close upload session")
            }
        }
        if action == SessionAction::Close && outcome.is_ok() {
            self.open.retain(|open| open.session.id != session);
        } else if let Some(open) = self.open.iter_mut().find(|open| open.session.id == session) {
            open.is_pending = false;
            if outcome.is_ok() {
                open.renewed = began;
            }
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
