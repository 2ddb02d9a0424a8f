//! `flock`: the mount holds the cluster's lock of a file for as long as one of its programs holds that file's lock.
//!
//! The cluster's locks are exclusive, so programs share a lock only within one mount. If a lease is lost, commits still
//! depend on their base, so the worst result is a conflict copy.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cli_base::target::Name;
use cli_client::request::{ApiRequest, millis, random_hex};
use futures::future::join_all;
use protocol_api::{LockAnswer, LockOp, LockRequest};
use protocol_base::Kind;
use reqwest::Method;
use rustix::io::Errno;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::error::{Error, Result};
use crate::session::Mount;
use crate::state::{Ino, Program};
use crate::turns::Turns;
use crate::volume::sides::Computer as _;

/// How long a computer that has died keeps its locks.
const LEASE: Duration = Duration::from_secs(45);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// The longest wait between two checks for a signal.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Locks {
    /// This mount's name as the owner of cluster locks.
    owner: String,
    /// By the path that the file had when it was locked.
    held: RefCell<BTreeMap<String, Held>>,
    /// Orders the requests for one path.
    turns: Turns,
    released: Notify,
    /// Whether a signal has interrupted each waiting request.
    waiting: RefCell<BTreeMap<u64, bool>>,
}

#[derive(Debug)]
struct Held {
    name: Name,
    /// The file of the first holder, which a rename may have taken elsewhere.
    ino: Ino,
    fence: u64,
    is_shared: bool,
    /// The kernel's ids of the open files that hold it.
    holders: BTreeSet<u64>,
}

/// One call of `flock`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub(crate) request: u64,
    pub(crate) holder: u64,
    pub(crate) program: Program,
    pub(crate) is_shared: bool,
    pub(crate) waits: bool,
}

impl Locks {
    pub(crate) fn new() -> Self {
        let (held, turns, released, waiting) = Default::default();
        Self { owner: random_hex(), held, turns, released, waiting }
    }

    pub(crate) fn interrupt(&self, request: u64) {
        if let Some(is_interrupted) = self.waiting.borrow_mut().get_mut(&request) {
            *is_interrupted = true;
        }
    }

    pub(crate) fn interrupt_all(&self) {
        self.waiting.borrow_mut().values_mut().for_each(|is_interrupted| *is_interrupted = true);
    }

    /// Returns the path of a holder's lock, and whether that is shared.
    fn of_holder(&self, holder: u64) -> Option<(String, bool)> {
        let held = self.held.borrow();
        let (path, held) = held.iter().find(|(_, held)| held.holders.contains(&holder))?;
        Some((path.clone(), held.is_shared))
    }
}

impl Mount {
    /// Takes a lock, and brings the file up to date. Returns whether that has changed its content.
    pub(crate) async fn lock(&self, ino: Ino, claim: Claim) -> Result<bool> {
        let locks = &self.locks;
        if locks.of_holder(claim.holder).is_some_and(|(_, is_shared)| is_shared == claim.is_shared)
        {
            return Ok(false);
        }
        locks.waiting.borrow_mut().insert(claim.request, false);
        let locked = Box::pin(self.wait_for_lock(ino, claim)).await;
        locks.waiting.borrow_mut().remove(&claim.request);
        locked?;
        let reloaded = Box::pin(self.volume.reload(ino, claim.program)).await;
        if reloaded.is_err() {
            drop(Box::pin(self.unlock(ino, claim.holder)).await);
        }
        reloaded
    }

    async fn wait_for_lock(&self, ino: Ino, claim: Claim) -> Result<()> {
        // As on a local disk, a lock that changes its type is released first.
        self.unlock(ino, claim.holder).await?;
        let locks = &self.locks;
        loop {
            let locked_as = locks
                .held
                .borrow()
                .iter()
                .find(|(_, it)| it.ino == ino)
                .map(|(path, _)| path.clone());
            // A deleted file keeps the lock of its name.
            let path = locked_as.map_or_else(|| self.volume.last_path_of(ino), Ok)?;
            let name = self.volume.cluster.name(&path);
            let turn = locks.turns.take(&[&path]).await;
            let gives_up =
                || !claim.waits || locks.waiting.borrow().get(&claim.request) == Some(&true);
            let is_held_here = match locks.held.borrow_mut().get_mut(&path) {
                Some(held) if held.is_shared && claim.is_shared => {
                    held.holders.insert(claim.holder);
                    return Ok(());
                }
                held => held.is_some(),
            };
            if !is_held_here {
                let wait = if claim.waits { POLL_INTERVAL } else { Duration::ZERO };
                let mut fence = self.request_lock(&name, LockOp::Acquire, None, wait).await?;
                if fence.is_none() && gives_up() {
                    fence = self.leave_queue(&name).await?;
                }
                if let Some(fence) = fence {
                    let held = Held {
                        name,
                        ino,
                        fence,
                        is_shared: claim.is_shared,
                        holders: [claim.holder].into(),
                    };
                    locks.held.borrow_mut().insert(path, held);
                    return Ok(());
                }
            }
            drop(turn);
            if gives_up() {
                return Err(if claim.waits { Errno::INTR } else { Errno::WOULDBLOCK }.into());
            }
            // The pause lets another program of this computer have its turn.
            timeout(
                if is_held_here { POLL_INTERVAL } else { Duration::ZERO },
                locks.released.notified(),
            )
            .await
            .ok();
        }
    }

    /// Returns the fencing token if the lock was granted in the meantime.
    async fn leave_queue(&self, name: &Name) -> Result<Option<u64>> {
        match self.request_lock(name, LockOp::Release, None, Duration::ZERO).await {
            Err(error) if error.is(Kind::Invalid) => {
                self.request_lock(name, LockOp::Acquire, None, Duration::ZERO).await
            }
            left => left.map(|_| None),
        }
    }

    /// Commits the file, and then releases the holder's lock if it has one, even if the commit has failed.
    pub(crate) async fn unlock(&self, ino: Ino, holder: u64) -> Result<()> {
        let locks = &self.locks;
        let Some((path, _)) = locks.of_holder(holder) else { return Ok(()) };
        // The holder may have exited already, so the next `flock` must wait for this release instead of failing.
        let _turn = locks.turns.take(&[&path]).await;
        // The program may have written through another descriptor.
        let committed = Box::pin(self.volume.commit_path(&self.volume.last_path_of(ino)?)).await;
        let ended = {
            let mut held = locks.held.borrow_mut();
            let is_last = held
                .get_mut(&path)
                .is_some_and(|it| it.holders.remove(&holder) && it.holders.is_empty());
            if is_last { held.remove(&path) } else { None }
        };
        if let Some(Held { name, fence, .. }) = ended {
            // If this fails, the lease expires.
            drop(self.request_lock(&name, LockOp::Release, Some(fence), Duration::ZERO).await);
            locks.released.notify_waiters();
        }
        committed
    }

    /// Renews the leases for as long as the mount runs.
    pub(crate) async fn renew_locks(&self) {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            for (path, fence, error) in self.request_for_all(LockOp::Renew).await {
                let is_held =
                    self.locks.held.borrow().get(&path).is_some_and(|it| it.fence == fence);
                if is_held && !error.is_outage() {
                    self.volume.computer.warn(format!(
                        "the lock of {path} no longer excludes other computers: {error}"
                    ));
                }
            }
        }
    }

    pub(crate) async fn release_locks(&self) {
        self.request_for_all(LockOp::Release).await;
    }

    /// Returns the path and fencing token of each lock for which the request has failed.
    async fn request_for_all(&self, op: LockOp) -> Vec<(String, u64, Error)> {
        let held = Vec::from_iter(
            self.locks
                .held
                .borrow()
                .iter()
                .map(|(path, it)| (path.clone(), it.name.clone(), it.fence)),
        );
        let requests = held.into_iter().map(async |(path, name, fence)| {
            let response = self.request_lock(&name, op, Some(fence), Duration::ZERO).await;
            response.err().map(|error| (path, fence, error))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Returns the fencing token of a grant.
    async fn request_lock(
        &self,
        name: &Name,
        op: LockOp,
        fence: Option<u64>,
        wait: Duration,
    ) -> Result<Option<u64>> {
        let (ttl_ms, wait_ms) = (Some(millis(LEASE)), Some(millis(wait)));
        let body = LockRequest { op, owner: self.locks.owner.clone(), ttl_ms, wait_ms, fence };
        let request =
            ApiRequest::write(Method::POST, name.path("file-locks"), format!("lock {name}"));
        match self.volume.cluster.link.send::<LockAnswer>(&request.json(&body)).await {
            // The user may not write the file, or can no longer see its bucket.
            Err(error) if error.is(Kind::Denied) || error.is(Kind::NotFound) => {
                Err(Error::Local(Errno::NOLCK, error.to_string()))
            }
            response => Ok(response?.fence),
        }
    }
}
