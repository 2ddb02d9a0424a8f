//! Holds a lock around a few requests of another command.

use std::time::Duration;

use cli_client::endpoint::Endpoints;
use protocol_base::{Fault, Kind};

use super::lease::Lease;

/// Covers a read and a write that each wait for a leader election.
const TTL: Duration = Duration::from_secs(30);
/// Outlasts the lease of a holder that was interrupted.
const WAIT: Duration = Duration::from_secs(45);

/// Runs `work` while holding the lock `name`. A user who may not take the lock runs it without, so
/// that the permissions of `work` alone decide.
pub(crate) async fn exclusively(
    endpoints: &Endpoints,
    name: &str,
    work: impl Future<Output = Result<(), Fault>>,
) -> Result<(), Fault> {
    let lease = Lease::new(endpoints, name, TTL);
    let fence = match lease.acquire(WAIT).await {
        Err(fault) if fault.kind == Kind::Denied => return work.await,
        response => response?.fence,
    };
    let Some(fence) = fence else {
        lease.withdraw().await;
        let detail = format!("another client holds the lock {name}; nothing was changed");
        return Err(Fault::new(Kind::Busy, detail));
    };
    let outcome = work.await;
    // If this fails, the lease expires.
    drop(lease.release(fence).await);
    outcome
}
