//! The leader's task that advances folder operations.
//!
//! Each operation's cursor is in the replicated state, so a new leader continues where the last one
//! stopped, and a surplus step does nothing.

use std::time::Duration;

use futures::future::try_join_all;
use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::folders::{FolderOp, record};
use protocol_metadata::metadata::{Actor, Effect};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

/// Steps that are proposed together, so that they share a sync. A client's write can wait for all of them.
const STEPS_MAX: u64 = 16;

/// Steps beyond an operation's files, for its markers and its last stages.
const EXTRA_STEPS: u64 = 4;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run<E: Env>(meta: Meta<E>) {
    let mut begun = meta.effects(|effect| *effect == Effect::FolderOperationBegun);
    loop {
        match advance_all(&meta).await {
            Ok(true) => {}
            Ok(false) if begun.next().await.is_none() => return,
            Ok(false) => {}
            Err(fault) => {
                debug!(err = %fault, "cannot advance a folder operation");
                meta.env().sleep_until(meta.env().now().after(RETRY_INTERVAL)).await;
            }
        }
    }
}

/// Gives each operation one group of steps, so that a large folder does not delay the others. Returns
/// whether any is running.
async fn advance_all<E: Env>(meta: &Meta<E>) -> Result<bool, Fault> {
    let running = meta.read(Freshness::Local, record::running).await?;
    for operation in &running {
        let counts = operation.counts;
        // Beyond the counted files, the groups grow again: a folder can hold many markers or links.
        let expected = match counts.files.checked_sub(counts.done + counts.refused) {
            Some(left @ 1..) => left + EXTRA_STEPS,
            Some(0) | None => {
                meta.applied().saturating_sub(operation.id + counts.files).max(EXTRA_STEPS)
            }
        };
        let step = || FolderOp::Step { id: operation.id }.into();
        let steps = (0..expected.min(STEPS_MAX))
            .map(|_| meta.propose(step(), Actor::System, PROPOSAL_TIMEOUT));
        try_join_all(steps).await?;
    }
    Ok(!running.is_empty())
}
