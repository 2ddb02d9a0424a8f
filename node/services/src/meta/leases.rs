//! The leader's task that expires leases which were not renewed within their TTL.
//!
//! The state machine has no clock, so the leader runs a timer per lease on its monotonic clock. A
//! new leader restarts every timer. An expiry command carries the renewal count that the leader
//! saw, so a concurrent renewal wins.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use protocol_base::Instant;
use protocol_base::fault_injection::Bug;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::{Actor, Effect, Lease, LeaseId, Op, query};
use tracing::debug;

use super::effects::EffectEvent;
use super::handle::Meta;
use super::read::Freshness;

/// Expiries proposed concurrently, so that they share syncs.
const EXPIRIES_MAX: usize = 64;
/// Timeout of an expiry proposal, and the delay before a failed one is retried.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The deadline and renewal count of every lease.
#[derive(Debug, Default)]
struct LeaseTimers {
    leases: BTreeMap<LeaseId, (Instant, u64)>,
    /// The leases ordered by deadline.
    order: BTreeSet<(Instant, LeaseId)>,
}

impl LeaseTimers {
    /// Starts a timer, unless one is running for the same renewal count.
    fn start_unless_running(&mut self, id: LeaseId, renewed_index: u64, ends: Instant) {
        if self.leases.get(&id).is_some_and(|(_, seen)| *seen == renewed_index) {
            return;
        }
        self.set(id, renewed_index, ends);
    }

    fn set(&mut self, id: LeaseId, renewed_index: u64, ends: Instant) {
        self.end(&id);
        self.order.insert((ends, id.clone()));
        self.leases.insert(id, (ends, renewed_index));
    }

    fn end(&mut self, id: &LeaseId) {
        if let Some((ends, _)) = self.leases.remove(id) {
            self.order.remove(&(ends, id.clone()));
        }
    }

    fn next(&self) -> Option<Instant> {
        self.order.first().map(|(ends, _)| *ends)
    }

    /// Returns up to [`EXPIRIES_MAX`] expired leases with their renewal counts, earliest first.
    fn expired(&self, now: Instant) -> Vec<(LeaseId, u64)> {
        let expired = self.order.iter().take_while(|(ends, _)| *ends <= now).take(EXPIRIES_MAX);
        let with_renewals =
            expired.filter_map(|(_, id)| Some((id.clone(), self.leases.get(id)?.1)));
        with_renewals.collect()
    }
}

/// Runs while this peer leads.
pub(super) async fn expire<E: Env>(meta: Meta<E>) {
    let env = meta.env().clone();
    // Subscribe before reading the state, so that no change is missed.
    let concerns =
        |effect: &Effect| matches!(effect, Effect::LeaseChanged { .. } | Effect::LeaseEnded { .. });
    let mut effects = meta.effects(concerns);
    let mut timers = LeaseTimers::default();
    let mut is_complete = false;
    loop {
        if !is_complete {
            is_complete = load(&meta, &mut timers).await;
        }
        let retry = (!is_complete).then(|| env.now().after(RETRY_DELAY));
        let wake = [retry, timers.next()].into_iter().flatten().min();
        let wake = wake.unwrap_or(Instant::from_nanos(u64::MAX));
        tokio::select! {
            biased; // renewals first, because they postpone deadlines
            event = effects.next() => match event {
                Some(EffectEvent::Effect(Effect::LeaseChanged { id, ttl_ms, renewed_index })) => {
                    let ends = env.now().after(Duration::from_millis(ttl_ms));
                    timers.set(id, renewed_index, ends);
                }
                Some(EffectEvent::Effect(Effect::LeaseEnded { id })) => timers.end(&id),
                Some(EffectEvent::Effect(_)) => {}
                Some(EffectEvent::Missed) => {
                    is_complete = false;
                }
                None => return,
            },
            () = env.sleep_until(wake) => propose(&meta, &mut timers).await,
        }
    }
}

/// Reconciles the timers with all stored leases, keeping those of leases that were not renewed.
/// Returns `false` if the read fails.
async fn load<E: Env>(meta: &Meta<E>, timers: &mut LeaseTimers) -> bool {
    let mut seen: BTreeSet<LeaseId> = BTreeSet::new();
    let mut after: Option<LeaseId> = None;
    loop {
        let from = after.clone();
        let page = meta.read(Freshness::Latest, move |source| {
            query::leases(source, from.as_ref(), LIST_ROWS_MAX)
        });
        let page: Vec<Lease> = match page.await {
            Ok(page) => page,
            Err(fault) => {
                debug!(err = %fault, "cannot read leases");
                return false;
            }
        };
        let now = meta.env().now();
        let is_last = page.len() < LIST_ROWS_MAX;
        after = page.last().map(|lease| lease.id.clone());
        for Lease { id, ttl_ms, renewed_index, .. } in page {
            let whole = Duration::from_millis(ttl_ms);
            let left = if meta.bugs().has(Bug::LeaseCutShort) { Duration::ZERO } else { whole };
            timers.start_unless_running(id.clone(), renewed_index, now.after(left));
            seen.insert(id);
        }
        if is_last {
            break;
        }
    }
    let gone: Vec<LeaseId> =
        timers.leases.keys().filter(|id| !seen.contains(*id)).cloned().collect();
    gone.iter().for_each(|id| timers.end(id));
    true
}

/// Proposes the expiry of the leases whose deadline has passed.
async fn propose<E: Env>(meta: &Meta<E>, timers: &mut LeaseTimers) {
    let expired = timers.expired(meta.env().now());
    let proposals = expired.iter().map(|(lease, renewed_index)| {
        let op = Op::Expire { lease: lease.clone(), renewed_index: *renewed_index };
        meta.propose(op, Actor::System, PROPOSAL_TIMEOUT)
    });
    let outcomes = join_all(proposals).await;
    for ((id, renewed_index), outcome) in expired.into_iter().zip(outcomes) {
        match outcome {
            // The lease has ended or was renewed. Its effect reports which.
            Ok(_) => {
                if timers.leases.get(&id).is_some_and(|(_, seen)| *seen == renewed_index) {
                    timers.end(&id);
                }
            }
            Err(fault) => {
                debug!(lease = %id, err = %fault, "cannot expire lease");
                let again = meta.env().now().after(RETRY_DELAY);
                timers.set(id, renewed_index, again);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Instant;
    use protocol_metadata::metadata::LeaseId;

    use super::LeaseTimers;

    #[test]
    fn timer_restarts_only_on_renewal() {
        let at = Instant::from_millis;
        let mut timers = LeaseTimers::default();
        timers.set(LeaseId::Session(1), 0, at(100));
        timers.set(LeaseId::Session(2), 0, at(50));
        timers.start_unless_running(LeaseId::Session(1), 0, at(900));
        assert_eq!(timers.next(), Some(at(50)));
        assert_eq!(timers.expired(at(100)).len(), 2);
        timers.start_unless_running(LeaseId::Session(1), 1, at(900));
        assert_eq!(timers.expired(at(100)), [(LeaseId::Session(2), 0)]);
        timers.end(&LeaseId::Session(2));
        assert_eq!(timers.next(), Some(at(900)));
    }
}
