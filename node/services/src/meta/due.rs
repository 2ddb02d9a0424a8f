//! The leader's task that purges entries whose deadline has passed, and keeps cluster time running.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::limits::{CLOCK_TICK_MS, PURGE_ENTRIES_MAX};
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::share;
use protocol_metadata::metadata::trash::{self, TrashOp};
use protocol_metadata::metadata::{
    Actor, ClockReading, DueEntry, Op, Outcome, Source, SourceError, files, query,
};
use tracing::debug;

use super::handle::Meta;
use super::read::Freshness;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn purge<E: Env>(meta: Meta<E>) {
    loop {
        match purge_once(&meta).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(fault) => debug!(err = %fault, "cannot purge expired metadata"),
        }
        meta.env().sleep_until(meta.env().now().after(POLL_INTERVAL)).await;
    }
}

/// Returns whether more entries may be due.
async fn purge_once<E: Env>(meta: &Meta<E>) -> Result<bool, Fault> {
    let has_history = meta.read(Freshness::Local, trash::has_expired_history).await?;
    if has_history {
        meta.propose(Op::Trash(TrashOp::ExpireHistory), Actor::System, PROPOSAL_TIMEOUT).await?;
    }
    let wall = meta.env().wall();
    let reading = meta.clock_reading();
    // Local state suffices, because the state machine checks each entry again.
    let plan = meta.read(Freshness::Local, move |state| plan(state, wall, reading));
    let Some(entries) = plan.await? else { return Ok(has_history) };
    let is_full = entries.len() == PURGE_ENTRIES_MAX;
    let outcome = meta.propose(Op::Purge { entries }, Actor::System, PROPOSAL_TIMEOUT).await?;
    Ok(is_full || has_history || matches!(outcome, Outcome::Purged { more: true, .. }))
}

/// Returns the entries of the purge to propose, if any. An empty purge records the time, and
/// removes expired share links and binds older ones as every purge does.
fn plan(
    state: &dyn Source,
    wall: WallTime,
    reading: Option<ClockReading>,
) -> Result<Option<Vec<DueEntry>>, SourceError> {
    let mut now = wall;
    let mut needs_tick = false;
    if let Some(reading) = reading {
        let clock = query::cluster_clock(state)?;
        let unrecorded = clock.and_then(|clock| reading.since(clock.reading?));
        let Some((clock, unrecorded)) = clock.zip(unrecorded) else { return Ok(Some(Vec::new())) };
        (now, needs_tick) = (clock.now.after_millis(unrecorded), unrecorded >= CLOCK_TICK_MS);
    }
    let entries = query::due(state, now, PURGE_ENTRIES_MAX)?;
    needs_tick |= !share::query::due(state, now, 1)?.is_empty();
    needs_tick |= files::has_unbound_links(state)?;
    Ok((needs_tick || !entries.is_empty()).then_some(entries))
}
