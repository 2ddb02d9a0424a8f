//! Collects the names of changed objects for the search indexer.
//!
//! Unlike a subscription to effects, this starts when the state machine opens, so it includes the
//! entries that are replayed at startup. It wakes its reader once per batch instead of once per write.

use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::{Effect, ObjectName};
use tokio::sync::Notify;

use super::handle::Meta;

/// The objects that changed since the last [`Self::take`]. It has one reader.
#[derive(Debug)]
pub struct ChangedObjects {
    backlog: Mutex<Backlog>,
    /// Signalled when the backlog stops being empty.
    filled: Notify,
}

impl Default for ChangedObjects {
    fn default() -> Self {
        Self { backlog: Mutex::new(Backlog::empty()), filled: Notify::new() }
    }
}

impl ChangedObjects {
    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock()
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Backlog)) {
        let mut backlog = self.backlog();
        let was_empty = backlog.is_empty();
        change(&mut backlog);
        if was_empty && !backlog.is_empty() {
            self.filled.notify_one();
        }
    }

    pub(super) fn record(&self, effects: &[Effect], wants: impl Fn(&ObjectName) -> bool) {
        self.update(|backlog| {
            for effect in effects {
                if let Effect::ObjectChanged { name } = effect
                    && wants(name)
                {
                    backlog.note(name.clone());
                }
            }
        });
    }

    /// Marks objects as changed.
    pub fn add(&self, objects: Backlog) {
        self.update(|backlog| backlog.put_back(objects));
    }

    /// Returns the changes and forgets them. They cover every entry that [`Meta::applied`] counted
    /// before this call.
    pub fn take(&self) -> Backlog {
        self.backlog().take()
    }

    /// Returns a copy of the changes.
    pub fn peek(&self) -> Backlog {
        self.backlog().clone()
    }

    pub fn is_empty(&self) -> bool {
        self.backlog().is_empty()
    }

    /// Waits until there is a change. Cancel-safe.
    pub async fn wait(&self) {
        while self.is_empty() {
            self.filled.notified().await;
        }
    }
}

impl<E: Env> Meta<E> {
    pub fn changed_objects(&self) -> &ChangedObjects {
        &self.machine().publisher().changed_objects
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use protocol_base::limits::META_EFFECTS_MAX;
    use protocol_federation::search::Backlog;
    use protocol_metadata::metadata::{BucketName, Effect, ObjectKey, ObjectName};

    use crate::meta::effects::EffectPublisher;

    fn change(number: usize) -> Effect {
        let bucket = BucketName::new("photos").unwrap();
        let key = ObjectKey::new(&number.to_string()).unwrap();
        Effect::ObjectChanged { name: ObjectName { bucket, key } }
    }

    #[test]
    fn a_burst_wakes_the_reader_once_and_loses_no_name() {
        let publisher = EffectPublisher::default();
        let changes = &publisher.changed_objects;
        publisher.publish(&[Effect::DueChanged]);
        assert_eq!(changes.wait().now_or_never(), None);
        let mut wakeups = 0;
        for number in 0..2 * META_EFFECTS_MAX {
            publisher.publish(&[change(number)]);
            wakeups += changes.filled.notified().now_or_never().iter().count();
        }
        assert_eq!(wakeups, 1);
        assert!(matches!(changes.take(), Backlog::Some(all) if all.len() == 2 * META_EFFECTS_MAX));
        assert!(changes.is_empty());
    }

    #[test]
    fn a_snapshot_install_changes_every_object() {
        let publisher = EffectPublisher::default();
        publisher.publish_missed();
        assert_eq!(publisher.changed_objects.wait().now_or_never(), Some(()));
        assert_eq!(publisher.changed_objects.take(), Backlog::All);
    }
}
