//! Checks recorded lock attempts for mutual exclusion, FIFO order, increasing fencing tokens and
//! prompt takeover.
//!
//! The checks use only what clients observed. All clients share one clock, so a request that was
//! answered before another was sent is ordered before it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;

/// A waiter hangs if it has no grant this long after a dead holder's lease expired. Its request
/// blocks for longer, so the expiry must wake it.
const TAKEOVER_MAX: Duration = Duration::from_secs(40);

/// One client's attempt to acquire one lock. Times are measured from the start of the run.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) lock: usize,
    /// When the first request was sent.
    pub(super) asked: Duration,
    /// When the first response arrived. The client was queued by then.
    pub(super) queued: Duration,
    /// Whether the client stopped without releasing the lock or leaving the queue.
    pub(super) is_dead: bool,
    /// `None` if the client died before it saw a grant.
    pub(super) grant: Option<Grant>,
}

#[derive(Clone, Debug)]
pub(super) struct Grant {
    /// When the client saw the grant.
    pub(super) at: Duration,
    pub(super) fence: u64,
    pub(super) end: End,
}

/// How a grant ended.
#[derive(Clone, Debug)]
pub(super) enum End {
    /// The holder sent its release at this time.
    Released { released: Duration },
    /// The holder's last renewal, for `ttl`, took effect between these two times.
    Died { renewed_from: Duration, renewed: Duration, ttl: Duration },
}

/// Statistics of a valid run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stats {
    pub(super) grants: usize,
    pub(super) dead_holders: usize,
    pub(super) dead_waiters: usize,
    /// Dead holders that had a successor.
    pub(super) takeovers: usize,
    /// Consecutive grants where the first client was queued before the second sent its request.
    pub(super) ordered: usize,
    /// The longest delay between the expiry of a dead holder's lease and the grant to a waiter.
    pub(super) worst_takeover: Duration,
}

/// Returns statistics, or an error that describes the first violation.
pub(super) fn check(attempts: &[Attempt]) -> anyhow::Result<Stats> {
    let mut stats = Stats::default();
    let mut locks: BTreeMap<usize, Vec<(&Attempt, &Grant)>> = BTreeMap::new();
    let mut all = Vec::new();
    for attempt in attempts {
        match &attempt.grant {
            Some(grant) => {
                locks.entry(attempt.lock).or_default().push((attempt, grant));
                all.push((attempt, grant));
                stats.dead_holders += usize::from(attempt.is_dead);
            }
            None => {
                ensure!(attempt.is_dead, "a waiter for lock {} was never served", attempt.lock);
                stats.dead_waiters += 1;
            }
        }
    }
    stats.grants = all.len();
    all.sort_by_key(|(_, grant)| grant.fence);
    for pair in all.windows(2) {
        ensure!(pair[0].1.fence < pair[1].1.fence, "token {} was given twice", pair[0].1.fence);
    }
    if let Some((before, after)) = overtaken(&all, |_, grant| grant.at) {
        anyhow::bail!("token {after} was granted before {before} was asked for");
    }
    for (lock, mut grants) in locks {
        grants.sort_by_key(|(_, grant)| grant.fence);
        if let Some((before, after)) = overtaken(&grants, |attempt, _| attempt.queued) {
            anyhow::bail!(
                "lock {lock}: {after} had its place before {before} asked, and came later"
            );
        }
        let loses_waiters =
            attempts.iter().any(|attempt| attempt.lock == lock && attempt.grant.is_none());
        for pair in grants.windows(2) {
            let ((first, before), (second, after)) = (pair[0], pair[1]);
            stats.ordered += usize::from(first.queued < second.asked);
            let (held_until, dead_from) = match before.end {
                End::Released { released } => (released, None),
                End::Died { renewed_from, renewed, ttl } => {
                    (renewed_from + ttl, Some(renewed + ttl))
                }
            };
            ensure!(
                after.at >= held_until,
                "lock {lock}: {} was granted {:?} before {} was over",
                after.fence,
                held_until.saturating_sub(after.at),
                before.fence
            );
            // A waiter that died may have held the lock in between, for one more lease.
            if let Some(dead_from) = dead_from.filter(|_| !loses_waiters) {
                let late = after.at.saturating_sub(dead_from.max(second.queued));
                ensure!(late <= TAKEOVER_MAX, "lock {lock}: {} came {late:?} late", after.fence);
                stats.takeovers += 1;
                stats.worst_takeover = stats.worst_takeover.max(late);
            }
        }
    }
    Ok(stats)
}

/// Finds two grants whose tokens contradict real time: the higher one was `certain` before the
/// lower one was requested. Returns the lower token first.
fn overtaken(
    grants: &[(&Attempt, &Grant)],
    certain: impl Fn(&Attempt, &Grant) -> Duration,
) -> Option<(u64, u64)> {
    let mut last_asked: Option<(Duration, u64)> = None;
    for (attempt, grant) in grants {
        if let Some((asked, fence)) = last_asked
            && certain(attempt, grant) < asked
        {
            return Some((fence, grant.fence));
        }
        last_asked = last_asked.max(Some((attempt.asked, grant.fence)));
    }
    None
}
