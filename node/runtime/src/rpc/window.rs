//! Limits the block transfers in flight to one peer to what its link carries in a few seconds.
//!
//! A stream delivers in order. Without this limit, a small request on a slow link would wait
//! minutes behind a whole transfer window.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use protocol_base::limits::{CHUNK_BYTES, CREDIT_BYTES};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The target response time. A faster response widens the window, and one that takes twice as long narrows it.
const TARGET_RESPONSE_TIME: Duration = Duration::from_secs(2);

const SLOTS_MAX: u32 = CREDIT_BYTES / CHUNK_BYTES;

/// The transfer slots for one peer and traffic class.
#[derive(Debug)]
pub(super) struct Window {
    free: Arc<Semaphore>,
    /// Slots in all, free or taken.
    slots: Mutex<u32>,
}

impl Default for Window {
    fn default() -> Self {
        Self { free: Arc::new(Semaphore::new(1)), slots: Mutex::new(1) }
    }
}

impl Window {
    /// Waits for a slot. Dropping it frees it without changing the window.
    pub(super) async fn enter(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.free).acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Frees the slot of a request that got its response after `elapsed`.
    pub(super) fn leave(&self, slot: OwnedSemaphorePermit, elapsed: Duration) {
        let mut slots = self.slots.lock();
        if elapsed < TARGET_RESPONSE_TIME && *slots < SLOTS_MAX {
            *slots += 1;
            self.free.add_permits(1);
        } else if elapsed > 2 * TARGET_RESPONSE_TIME && *slots > 1 {
            *slots -= 1;
            slot.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::{SLOTS_MAX, TARGET_RESPONSE_TIME, Window};

    #[test]
    fn the_window_follows_response_times_within_its_bounds() {
        let window = Window::default();
        for (elapsed, slots) in [
            (TARGET_RESPONSE_TIME / 2, SLOTS_MAX),
            (TARGET_RESPONSE_TIME, SLOTS_MAX),
            (TARGET_RESPONSE_TIME * 3, 1),
        ] {
            (0..50).for_each(|_| window.leave(block_on(window.enter()), elapsed));
            assert_eq!(window.free.available_permits(), slots as usize);
        }
    }
}
