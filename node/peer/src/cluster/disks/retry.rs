//! Retries the disks and the records that the store could not use.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::store::{Store, StoreError};
use tracing::debug;

use super::POLL_INTERVAL;

/// The longest pause between two retries.
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// The pause between passes over the unreadable records is this fraction of the time since the last new one.
const AGE_DIVISOR: u32 = 8;

/// A failed read is followed by a pause this many times as long, because a bad sector blocks its disk for seconds.
const FAILURE_PAUSE_FACTOR: u32 = 10;

/// Puts a volume back in use whenever it works again. The pause after that doubles while it keeps failing.
pub(super) async fn reattach<E: Env>(env: E, store: Store<E>, volume: usize) {
    let mut pause = POLL_INTERVAL;
    let mut paused_until = env.now();
    loop {
        env.sleep_until(env.now().after(POLL_INTERVAL).max(paused_until)).await;
        match store.reattach_disk(volume).await {
            Ok(true) => {
                let is_flapping = env.now().since(paused_until) < pause.max(POLL_INTERVAL * 2);
                pause = if is_flapping { PAUSE_MAX.min(pause * 2) } else { POLL_INTERVAL };
                paused_until = env.now().after(pause);
            }
            Ok(false) => {}
            Err(err) => debug!(volume, %err, "a disk does not work yet"),
        }
    }
}

/// Reads suspect blocks and gaps again, less and less often. It does no I/O while there are none.
pub(super) async fn reread<E: Env>(env: E, store: Store<E>) {
    let mut seen = None;
    let mut changed_at = env.now();
    let mut due = None;
    loop {
        env.sleep_until(env.now().after(POLL_INTERVAL)).await;
        let events = Some((store.corrupt_found(), store.returns()));
        if std::mem::replace(&mut seen, events) != events {
            changed_at = env.now();
            due = Some(changed_at);
        }
        if due.is_some_and(|at| env.now() >= at) {
            let suspects = pass(&env, |after| store.retry_suspect(after)).await;
            let gaps = pass(&env, |after| store.retry_gap(after)).await;
            let pause = PAUSE_MAX.min(env.now().since(changed_at) / AGE_DIVISOR);
            due = (suspects || gaps).then(|| env.now().after(pause));
        }
    }
}

/// Retries each item once. Returns whether any may remain unreadable.
async fn pass<E: Env, T, F>(env: &E, retry_after: impl Fn(Option<T>) -> F) -> bool
where
    F: Future<Output = Result<Option<(T, bool)>, StoreError>>,
{
    let mut after = None;
    let mut any_remains = false;
    loop {
        let started = env.now();
        let (item, remains) = match retry_after(after).await {
            Ok(Some(retried)) => retried,
            Ok(None) => return any_remains,
            Err(err) => {
                debug!(%err, "cannot retry an unreadable record");
                return true;
            }
        };
        after = Some(item);
        any_remains |= remains;
        if remains {
            let pause = PAUSE_MAX.min(env.now().since(started) * FAILURE_PAUSE_FACTOR);
            env.sleep_until(env.now().after(pause)).await;
        }
    }
}
