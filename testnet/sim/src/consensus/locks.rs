//! Clients that acquire locks through random peers, and check mutual exclusion and fencing tokens.
//!
//! A client measures its lease from before it sends the request, so the lease never ends later for
//! the client than for the cluster. No other client may be granted the lock during that time, and a
//! later holder must get a higher token.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use protocol_base::Prng;
use protocol_metadata::metadata::{Actor, LockName, Op, Outcome};

use super::group::{Group, Host, run_on};
use super::nanos;
use crate::properties::Property;

/// Number of locks. It is small, so that clients contend.
const LOCKS: u64 = 2;
/// Timeout of a request.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The latest grant for each lock and client. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Grants(Arc<Mutex<BTreeMap<(u64, u64), Grant>>>);

/// A lock that was granted to a client.
#[derive(Clone, Copy, Debug)]
struct Grant {
    fence: u64,
    /// When its lease ends by the client's own clock, in virtual nanoseconds.
    until: u64,
}

impl Grants {
    /// Records a grant. Returns a description if it conflicts with another client's grant.
    fn record_grant(
        &self,
        now: u64,
        lock_number: u64,
        client: u64,
        grant: Grant,
    ) -> Option<String> {
        let mut grants = self.0.lock();
        let others =
            grants.iter().filter(|((at, holder), _)| *at == lock_number && *holder != client);
        // A lease that expired before the response arrived cannot conflict.
        let mut others =
            others.filter(|_| grant.until > now).map(|((_, holder), other)| (*holder, *other));
        let violation = others.find_map(|(holder, other)| {
            let is_held = other.until > now;
            let has_newer_token = other.fence >= grant.fence;
            (is_held || has_newer_token).then(|| {
                format!(
                    "lock {lock_number} was granted to {client} (token {}) while {holder} holds it (token {}) until {} ms",
                    grant.fence,
                    other.fence,
                    other.until / 1_000_000
                )
            })
        });
        grants.insert((lock_number, client), grant);
        violation
    }

    /// Records that a client has stopped using a lock.
    fn record_release(&self, lock_number: u64, client: u64) {
        if let Some(grant) = self.0.lock().get_mut(&(lock_number, client)) {
            grant.until = 0;
        }
    }
}

/// Runs one client until `until`, in virtual nanoseconds.
pub(super) async fn run_client(
    group: Group,
    number: u64,
    grants: Grants,
    mut prng: Prng,
    until: u64,
) {
    while group.world.clock().nanos() < until {
        let lock_number = prng.below(LOCKS);
        let hosts = group.active_hosts();
        if let Some(host) = prng.index(hosts.len()).and_then(|index| hosts.get(index)) {
            let ttl = Duration::from_millis(500 + prng.below(3_000));
            if let Some(fence) = acquire(&group, host, number, lock_number, ttl, &grants).await {
                // Hold the lock for up to 150% of the lease, so that some leases expire.
                group
                    .world
                    .clock()
                    .sleep(ttl * u32::try_from(prng.below(150)).unwrap_or(0) / 100)
                    .await;
                grants.record_release(lock_number, number);
                if prng.chance(2, 3) {
                    release(host, number, lock_number, fence).await;
                }
            }
        }
        group.world.clock().sleep(Duration::from_millis(prng.below(400))).await;
    }
}

fn names(client: u64, lock_number: u64) -> Option<(LockName, LockName)> {
    let name = LockName::new(&format!("lock{lock_number}")).ok()?;
    Some((name, LockName::new(&format!("client{client}")).ok()?))
}

/// Tries once to acquire a lock. Returns the fencing token if it was granted.
async fn acquire(
    group: &Group,
    host: &Host,
    client: u64,
    lock_number: u64,
    ttl: Duration,
    grants: &Grants,
) -> Option<u64> {
    let meta = host.meta()?;
    let (name, owner) = names(client, lock_number)?;
    let ttl_ms = u64::try_from(ttl.as_millis()).ok()?;
    let until = group.world.clock().nanos() + nanos(ttl);
    let op = Op::LockAcquire { name, owner, ttl_ms };
    let outcome = run_on(host, async move { meta.propose(op, Actor::System, TIMEOUT).await }).await;
    let Ok(Outcome::Granted { fence, .. }) = outcome else { return None };
    let now = group.world.clock().nanos();
    group.world.record(format_args!("lock {lock_number} of {client}, token {fence}"), &[]);
    let violation = grants.record_grant(now, lock_number, client, Grant { fence, until });
    violation
        .into_iter()
        .for_each(|detail| group.history.record_violation(Property::Locked, detail));
    Some(fence)
}

async fn release(host: &Host, client: u64, lock_number: u64, fence: u64) {
    let (Some(meta), Some((name, owner))) = (host.meta(), names(client, lock_number)) else {
        return;
    };
    let op = Op::LockRelease { name, owner, fence };
    // Releasing an expired lock fails, which is harmless.
    drop(run_on(host, async move { meta.propose(op, Actor::System, TIMEOUT).await }).await);
}
