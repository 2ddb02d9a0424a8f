//! A watch channel that wakes its receivers in the order they began to wait.
//!
//! Tokio's watch channel assigns waiters to lists with an unseeded RNG, which would make
//! simulations irreproducible. Like it, this one keeps only the latest value.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::{OptionalSend, OptionalSync};
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};

/// The watch channel implementation for openraft.
#[derive(Clone, Copy, Debug)]
pub(super) struct FairWatch;

#[derive(Debug)]
struct WatchShared<T> {
    value: RwLock<Versioned<T>>,
    waiters: Mutex<Waiters>,
    senders: AtomicUsize,
    receivers: AtomicUsize,
}

#[derive(Debug)]
struct Versioned<T> {
    value: T,
    version: u64,
}

/// At most one entry per receiver, oldest first.
#[derive(Debug, Default)]
struct Waiters {
    next_receiver: u64,
    queue: VecDeque<(u64, Waker)>,
}

impl<T> WatchShared<T> {
    fn read(&self) -> RwLockReadGuard<'_, Versioned<T>> {
        self.value.read()
    }

    fn waiters(&self) -> MutexGuard<'_, Waiters> {
        self.waiters.lock()
    }

    fn wake_all(&self) {
        // Wake outside the lock, because a waker may run code that takes it.
        let queue = std::mem::take(&mut self.waiters().queue);
        queue.into_iter().for_each(|(_, waker)| waker.wake());
    }
}

/// The sending half.
#[derive(Debug)]
pub(super) struct FairSender<T>(Arc<WatchShared<T>>);

/// The receiving half. A clone starts with the same version marked as seen.
#[derive(Debug)]
pub(super) struct FairReceiver<T> {
    shared: Arc<WatchShared<T>>,
    id: u64,
    seen: u64,
}

/// A read guard on the value. It blocks senders.
pub(super) struct FairRef<'a, T>(RwLockReadGuard<'a, Versioned<T>>);

impl<T> Deref for FairRef<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.value
    }
}

/// Creates a channel whose initial value counts as seen.
pub(super) fn channel<T>(init: T) -> (FairSender<T>, FairReceiver<T>) {
    let shared = Arc::new(WatchShared {
        value: RwLock::new(Versioned { value: init, version: 0 }),
        waiters: Mutex::default(),
        senders: AtomicUsize::new(1),
        receivers: AtomicUsize::new(0),
    });
    let receiver = FairReceiver::new(&shared, 0);
    (FairSender(shared), receiver)
}

impl<T> FairSender<T> {
    /// Updates the value, and wakes the receivers if `modify` returns `true`.
    pub(super) fn modify(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        let changed = {
            let mut slot = self.0.value.write();
            let changed = modify(&mut slot.value);
            slot.version += u64::from(changed);
            changed
        };
        if changed {
            self.0.wake_all();
        }
        changed
    }
}

impl<T> Clone for FairSender<T> {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for FairSender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.wake_all();
        }
    }
}

impl<T> FairReceiver<T> {
    fn new(shared: &Arc<WatchShared<T>>, seen: u64) -> Self {
        shared.receivers.fetch_add(1, Ordering::Relaxed);
        let mut waiters = shared.waiters();
        waiters.next_receiver += 1;
        let id = waiters.next_receiver;
        drop(waiters);
        Self { shared: Arc::clone(shared), id, seen }
    }

    /// Borrows the value. Drop the guard promptly, because it blocks senders.
    pub(super) fn value(&self) -> FairRef<'_, T> {
        FairRef(self.shared.read())
    }

    /// Waits for a value that this receiver has not seen, and marks it as seen. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<(), RecvError> {
        poll_fn(|context| self.poll_next(context)).await
    }

    fn poll_next(&mut self, context: &Context<'_>) -> Poll<Result<(), RecvError>> {
        // Register the waker before checking the version, so that no change is missed.
        let mut waiters = self.shared.waiters();
        match waiters.queue.iter_mut().find(|(id, _)| *id == self.id) {
            Some((_, waker)) => waker.clone_from(context.waker()),
            None => waiters.queue.push_back((self.id, context.waker().clone())),
        }
        drop(waiters);
        let version = self.shared.read().version;
        let outcome = if version != self.seen {
            self.seen = version;
            Poll::Ready(Ok(()))
        } else if self.shared.senders.load(Ordering::Acquire) == 0 {
            Poll::Ready(Err(RecvError(())))
        } else {
            return Poll::Pending;
        };
        self.shared.waiters().queue.retain(|(id, _)| *id != self.id);
        outcome
    }
}

impl<T> Clone for FairReceiver<T> {
    fn clone(&self) -> Self {
        Self::new(&self.shared, self.seen)
    }
}

impl<T> Drop for FairReceiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, Ordering::Relaxed);
        self.shared.waiters().queue.retain(|(id, _)| *id != self.id);
    }
}

impl Watch for FairWatch {
    type Sender<T: OptionalSend + OptionalSync> = FairSender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = FairReceiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = FairRef<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (FairSender<T>, FairReceiver<T>) {
        channel(init)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<FairWatch, T> for FairSender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(Ordering::Relaxed) == 0 {
            return Err(SendError(value));
        }
        self.modify(|slot| {
            *slot = value;
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        self.modify(modify)
    }

    fn borrow_watched(&self) -> FairRef<'_, T> {
        FairRef(self.0.read())
    }

    fn subscribe(&self) -> FairReceiver<T> {
        let seen = self.0.read().version;
        FairReceiver::new(&self.0, seen)
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<FairWatch, T> for FairReceiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        self.next().await
    }

    fn borrow_watched(&self) -> FairRef<'_, T> {
        self.value()
    }

    fn borrow_and_update(&mut self) -> FairRef<'_, T> {
        let guard = self.shared.value.read();
        self.seen = guard.version;
        FairRef(guard)
    }
}

#[cfg(test)]
mod tests;
