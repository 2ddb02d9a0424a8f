//! Allocates upload IDs, and protects an upload's blocks until an object references them.
//!
//! A session is a lease in the metadata, and an upload ID is a session and a counter. Garbage
//! collection keeps the blocks of a session's uploads until the upload ends or the session closes.
//! The first upload opens a session, which closes when it is idle or old.

mod discard;
mod task;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node_runtime::env::Env;
use protocol_base::{Fault, Kind, OwnerId};
use tokio::sync::{mpsc, oneshot};

use crate::meta::Meta;

/// Uploads that may wait for a session to open.
const REQUESTS_MAX: usize = 256;

/// An upload in progress. Its blocks are safe while this value lives and the cluster is reachable.
/// If it is dropped without a commit, they are freed.
#[derive(Debug)]
pub struct Upload {
    owner: OwnerId,
    session: Arc<Session>,
    is_leased: bool,
}

impl Upload {
    /// Returns the ID under which the upload references its blocks.
    #[must_use]
    pub fn owner(&self) -> OwnerId {
        self.owner
    }

    /// Hands the upload over to its own committed lease, so that dropping this value does not end
    /// it.
    pub fn leave_to_lease(mut self) {
        self.is_leased = true;
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.session.active.fetch_sub(1, Ordering::Relaxed);
        if !self.is_leased {
            // If the queue is full, closing the session frees the blocks.
            self.session.finished.try_send(self.owner).ok();
        }
    }
}

/// An open session.
#[derive(Debug)]
struct Session {
    id: u64,
    /// Uploads in progress.
    active: AtomicU64,
    finished: mpsc::Sender<OwnerId>,
}

/// Begins uploads. Clones share the same service.
#[derive(Clone, Debug)]
pub struct Sessions {
    requests: mpsc::Sender<oneshot::Sender<Result<Upload, Fault>>>,
}

impl Sessions {
    /// Starts the service.
    #[must_use]
    pub fn start<E: Env>(env: E, meta: Meta<E>) -> Self {
        let (requests, waiting) = mpsc::channel(REQUESTS_MAX);
        let (finished, to_check) = mpsc::channel(discard::BATCH_MAX);
        env.spawn("sessions.discard", discard::run(env.clone(), meta.clone(), to_check));
        env.clone().spawn("sessions", task::Task::new(env, meta, finished).run(waiting));
        Self { requests }
    }

    /// Begins an upload. The first one waits for its session to be committed.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] without a quorum.
    pub async fn begin(&self) -> Result<Upload, Fault> {
        let stopped = || Fault::new(Kind::Unavailable, "this peer is shutting down");
        let (reply, begun) = oneshot::channel();
        self.requests.send(reply).await.map_err(|_| stopped())?;
        begun.await.map_err(|_| stopped())?
    }
}
