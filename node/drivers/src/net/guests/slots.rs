//! Bounds the responses in memory. A slow reader keeps its slot only while no request needs it.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

/// How long a response that is being written is safe from eviction.
const GRACE: Duration = Duration::from_secs(4);

/// How often a waiting request asks for an eviction.
const EVICTION_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Debug)]
pub(super) struct Slots {
    free: Arc<Semaphore>,
    needed: Arc<Notify>,
}

#[derive(Debug)]
pub(super) struct Slot {
    slots: Slots,
    _permit: OwnedSemaphorePermit,
}

impl Slots {
    pub(super) fn new(count: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), needed: Arc::default() }
    }

    pub(super) async fn acquire(self) -> Option<Slot> {
        let mut acquire = pin!(Arc::clone(&self.free).acquire_owned());
        loop {
            match timeout(EVICTION_INTERVAL, &mut acquire).await {
                Ok(permit) => return Some(Slot { slots: self, _permit: permit.ok()? }),
                Err(_) => self.needed.notify_one(),
            }
        }
    }
}

impl Slot {
    /// Returns when the response must give up its slot.
    pub(super) async fn evicted(&self) {
        sleep(GRACE).await;
        loop {
            self.slots.needed.notified().await;
            // A notification can outlive the request that sent it.
            if self.slots.free.available_permits() == 0 {
                return;
            }
        }
    }
}
