//! A single-slot mailbox that delivers the latest value to one task.
//!
//! A new value overwrites an unread one, so the sender never waits.

use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Debug)]
pub(super) struct Latest<T> {
    value: Mutex<Option<T>>,
    changed: Notify,
}

impl<T> Default for Latest<T> {
    fn default() -> Self {
        Self { value: Mutex::default(), changed: Notify::new() }
    }
}

impl<T> Latest<T> {
    pub(super) fn put(&self, value: T) {
        *self.value.lock() = Some(value);
        self.changed.notify_one();
    }

    /// Waits for an unread value. Supports one receiver. Cancel-safe.
    pub(super) async fn take(&self) -> T {
        loop {
            if let Some(value) = self.value.lock().take() {
                return value;
            }
            self.changed.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Latest;
    use futures::FutureExt as _;

    #[test]
    fn only_the_latest_value_is_taken_and_only_once() {
        let latest = Latest::default();
        assert_eq!(latest.take().now_or_never(), None);
        latest.put(1);
        latest.put(2);
        assert_eq!(latest.take().now_or_never(), Some(2));
        assert_eq!(latest.take().now_or_never(), None);
        latest.put(3);
        assert_eq!(latest.take().now_or_never(), Some(3));
    }
}
