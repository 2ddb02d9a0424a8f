//! Records when the streams of a connection last moved bytes, and wakes the tasks that wait for that.

use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// A read or write of this size counts as a transfer. Pings and identify messages are smaller.
const TRANSFER_BYTES_MIN: usize = 2048;

/// A read or write of this size is taken for a block. Gossip and most Raft messages are smaller.
pub(super) const BLOCK_BYTES_MIN: usize = 16 << 10;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastTraffic {
    pub(super) read: Option<Instant>,
    pub(super) transfer: Option<Instant>,
    pub(super) block: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Activity {
    last: Mutex<LastTraffic>,
    /// Ends a ping's long interval after a block, or a new connection to the peer.
    pub(super) in_use: Notify,
    /// Ends the pause before the connection's next ping.
    pub(super) ping_wanted: Notify,
    /// Wakes the tasks that wait for the connection's next transfer.
    pub(super) transfer: Notify,
}

impl Activity {
    fn lock(&self) -> MutexGuard<'_, LastTraffic> {
        self.last.lock()
    }

    pub(super) fn last(&self) -> LastTraffic {
        *self.lock()
    }

    pub(super) fn record_read(&self, bytes: usize, now: Instant) {
        if bytes > 0 {
            self.lock().read = Some(now);
        }
        self.record_transfer(bytes, now);
    }

    /// Records a write, or the size of a read.
    pub(super) fn record_transfer(&self, bytes: usize, now: Instant) {
        if bytes >= TRANSFER_BYTES_MIN {
            self.lock().transfer = Some(now);
            self.transfer.notify_waiters();
        }
        if bytes >= BLOCK_BYTES_MIN {
            self.lock().block = Some(now);
            self.in_use.notify_waiters();
        }
    }
}
