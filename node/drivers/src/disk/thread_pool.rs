//! Thread pools for blocking disk calls, and the shared record of a fatal disk error.

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};

use node_runtime::env::DiskError;
use protocol_base::limits::DISK_LANE_CALLS_MAX;
use rustix::io::Errno;
use tokio::sync::oneshot;

use crate::env::erased;

type Call = Box<dyn FnOnce() + Send>;

/// Holds the first fatal disk error. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    failure: Arc<OnceLock<String>>,
}

impl Health {
    /// Fails if a fatal error has been recorded.
    pub(super) fn check(&self) -> Result<(), DiskError> {
        match self.failure.get() {
            Some(detail) => Err(DiskError::Failed { detail: detail.clone() }),
            None => Ok(()),
        }
    }

    /// Marks the disk as permanently failed, and returns the first recorded error.
    pub(super) fn fail(&self, detail: String) -> DiskError {
        DiskError::Failed { detail: self.failure.get_or_init(|| detail).clone() }
    }

    /// Classifies a write error. A full disk or an exceeded quota is not fatal.
    pub(super) fn write_error(&self, what: &str, error: &io::Error) -> DiskError {
        if is_full(error) { DiskError::Full } else { self.fail(format!("cannot {what}: {error}")) }
    }

    /// Returns the error of opening a file. A shortage of descriptors or memory changed nothing on
    /// disk, so the call can be retried.
    pub(super) fn open_error(&self, path: &Path, error: &io::Error) -> DiskError {
        if matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM)) {
            DiskError::Closed
        } else {
            self.write_error(&format!("open {}", path.display()), error)
        }
    }
}

pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// A thread pool with a bounded queue. When the last clone is dropped, the threads drain the queue
/// and exit.
#[derive(Clone, Debug)]
pub(super) struct ThreadPool {
    calls: async_channel::Sender<Call>,
}

impl ThreadPool {
    pub(super) fn start(
        name: &str,
        count: usize,
        threads: &mut Vec<JoinHandle<()>>,
    ) -> Result<Self, DiskError> {
        let (calls, queue) = async_channel::bounded::<Call>(DISK_LANE_CALLS_MAX);
        for number in 0..count {
            let queue = queue.clone();
            let run = move || {
                // Each call wakes only one thread.
                while let Ok(call) = queue.recv_blocking() {
                    call();
                }
            };
            let thread = thread::Builder::new().name(format!("{name}-{number}")).spawn(run);
            let detail = |error| DiskError::Failed {
                detail: format!("cannot start thread {name}: {error}"),
            };
            threads.push(thread.map_err(detail)?);
        }
        Ok(Self { calls })
    }

    /// Runs `call` on the pool. Once queued, it runs to completion even if the caller is cancelled.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        self.run_erased(erased::call(call)).await.and_then(erased::output)
    }

    async fn run_erased(&self, call: erased::Call) -> Result<erased::Output, DiskError> {
        let (reply, result) = oneshot::channel();
        let call = Box::new(move || {
            // The caller may have been cancelled.
            reply.send(call()).ok();
        });
        self.calls.send(call).await.map_err(|_| DiskError::Closed)?;
        result.await.map_err(|_| DiskError::Closed)
    }
}
