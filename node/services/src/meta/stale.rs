//! Lets a request fall back to the local metadata when there is no quorum.
//!
//! The permission is task-local, so it covers every read that a request makes and none by a
//! background task.

use std::cell::Cell;
use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::{Fault, Kind};

use super::handle::Meta;

/// How often a waiting read checks whether the quorum is lost.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

tokio::task_local! {
    /// Set while stale reads are allowed, and true once one has been made.
    static IS_STALE: Cell<bool>;
}

/// Runs `request`, which must change nothing. Also returns whether it read stale metadata.
pub async fn allow_stale_reads<T>(request: impl Future<Output = T>) -> (T, bool) {
    IS_STALE.scope(Cell::new(false), async { (request.await, IS_STALE.with(Cell::get)) }).await
}

impl<E: Env> Meta<E> {
    /// Waits for `catching_up`, unless stale reads are allowed and there is no quorum.
    pub(super) async fn unless_stale(
        &self,
        catching_up: impl Future<Output = Result<(), Fault>>,
    ) -> Result<(), Fault> {
        let is_allowed = match IS_STALE.try_with(Cell::get) {
            Ok(true) => return Ok(()),
            state => state.is_ok(),
        };
        tokio::select! {
            biased; // do not wait for a leader that is known to be gone
            () = self.until_quorum_is_lost(), if is_allowed => {}
            result = catching_up => match result {
                Err(fault) if is_allowed && fault.kind == Kind::Unavailable => {}
                result => return result,
            },
        }
        IS_STALE.with(|is_stale| is_stale.set(true));
        Ok(())
    }

    async fn until_quorum_is_lost(&self) {
        while self.check_quorum_contact().is_ok() {
            self.env().sleep_until(self.env().now().after(POLL_INTERVAL)).await;
        }
    }
}
