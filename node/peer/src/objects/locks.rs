//! Waits for a lock on behalf of a client.
//!
//! The wait queue is in the replicated metadata, which decides the order. This peer renews the
//! client's lease and wakes it on a grant. A client that disconnects loses its position when the
//! lease expires.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::{EffectEvent, Meta};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Actor, Effect, LockName, Op, Outcome};
use tokio::sync::Notify;

use super::ObjectContext;
use super::propose::COMMIT_TIMEOUT;

/// Clients waiting for locks on this peer. Each holds a connection.
const WAITS_MAX: usize = 1024;

/// A lock name and an owner name.
type WaiterKey = (LockName, LockName);

/// The clients waiting on this peer. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct LockWaits(Arc<Mutex<BTreeMap<WaiterKey, Arc<Notify>>>>);

impl LockWaits {
    fn waiters(&self) -> MutexGuard<'_, BTreeMap<WaiterKey, Arc<Notify>>> {
        self.0.lock()
    }

    /// Wakes clients when their locks are granted, until the peer stops.
    pub(crate) async fn follow<E: Env>(self, meta: Meta<E>) {
        let mut effects = meta.effects(|effect| matches!(effect, Effect::LockGranted { .. }));
        while let Some(event) = effects.next().await {
            match event {
                EffectEvent::Effect(Effect::LockGranted { name, owner, .. }) => {
                    if let Some(waiting) = self.waiters().get(&(name, owner)) {
                        waiting.notify_waiters();
                    }
                }
                EffectEvent::Effect(_) => {}
                // Any grant may have been missed, so all clients check again.
                EffectEvent::Missed => {
                    self.waiters().values().for_each(|waiting| waiting.notify_waiters())
                }
            }
        }
    }
}

/// Unregisters the waiter when dropped.
struct WaiterGuard<'a> {
    waits: &'a LockWaits,
    key: WaiterKey,
    granted: Arc<Notify>,
}

impl<'a> WaiterGuard<'a> {
    fn new(waits: &'a LockWaits, key: WaiterKey) -> Result<Self, Fault> {
        let mut wanted = waits.waiters();
        if wanted.len() >= WAITS_MAX && !wanted.contains_key(&key) {
            let detail = format!(
                "this peer is at its limit of {WAITS_MAX} clients waiting for locks; retry later"
            );
            return Err(Fault::busy(detail, Duration::from_secs(1)));
        }
        let granted = Arc::clone(wanted.entry(key.clone()).or_default());
        drop(wanted);
        Ok(Self { waits, key, granted })
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        let mut wanted = self.waits.waiters();
        // Only the map and this waiter hold the entry.
        if Arc::strong_count(&self.granted) <= 2 {
            wanted.remove(&self.key);
        }
    }
}

/// A request for a lock.
#[derive(Clone, Debug)]
pub struct Acquire {
    /// The requesting user.
    pub actor: Actor,
    /// The lock's name.
    pub name: LockName,
    /// The name under which to hold it.
    pub owner: LockName,
    /// Lease duration.
    pub ttl: Duration,
    /// How long to wait for a grant.
    pub wait: Duration,
}

/// Acquires a lock, waiting in its queue for up to the requested time.
///
/// Returns [`Outcome::Granted`] or [`Outcome::Queued`].
///
/// # Errors
/// The cluster's rejection, or [`Kind::Unavailable`] without a quorum.
pub async fn acquire<E: Env>(
    context: &ObjectContext<E>,
    wanted: Acquire,
) -> Result<Outcome, Fault> {
    let env = &context.env;
    let until = env.now().after(wanted.wait);
    let waiting = WaiterGuard::new(&context.locks, (wanted.name.clone(), wanted.owner.clone()))?;
    loop {
        // Subscribe before proposing, so that a grant in between is not missed.
        let granted = waiting.granted.notified();
        let op = Op::LockAcquire {
            name: wanted.name.clone(),
            owner: wanted.owner.clone(),
            ttl_ms: u64::try_from(wanted.ttl.as_millis()).unwrap_or(u64::MAX),
        };
        let outcome = context.meta.propose(op, wanted.actor.clone(), COMMIT_TIMEOUT).await?;
        if !matches!(outcome, Outcome::Queued { .. }) || env.now() >= until {
            return Ok(outcome);
        }
        // Repeating the request renews the waiter's lease.
        let again = env.now().after(wanted.ttl / 3).min(until);
        tokio::select! {
            biased; // prefer a grant to a renewal
            () = granted => {}
            () = env.sleep_until(again) => {}
        }
    }
}

/// Parses the name of a lock or lock owner.
///
/// # Errors
/// [`Kind::Invalid`] if the name is not valid.
pub fn lock_name(text: &str) -> Result<LockName, Fault> {
    LockName::new(text).map_err(|error| Fault::new(Kind::Invalid, error.to_string()))
}
