//! Collects changed objects for the content indexer, only in the buckets that it follows.

use std::collections::BTreeSet;

use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::{BucketName, Effect};

use super::changed_objects::ChangedObjects;
use super::handle::Meta;

/// The changed objects of some buckets. At first it follows none.
#[derive(Debug, Default)]
pub struct ChangedContents {
    buckets: Mutex<BTreeSet<BucketName>>,
    pub objects: ChangedObjects,
}

impl ChangedContents {
    fn buckets(&self) -> MutexGuard<'_, BTreeSet<BucketName>> {
        self.buckets.lock()
    }

    pub(super) fn record(&self, effects: &[Effect]) {
        let buckets = self.buckets();
        if !buckets.is_empty() {
            self.objects.record(effects, |name| buckets.contains(&name.bucket));
        }
    }

    /// Records changes in these buckets from now on, and forgets the changes in all others. A scan
    /// that starts after this call sees every change that is not recorded.
    pub fn follow(&self, buckets: BTreeSet<BucketName>) {
        let mut followed = self.buckets();
        *followed = buckets;
        self.objects.update(|backlog| {
            if let Backlog::Some(names) = backlog {
                names.retain(|name| followed.contains(&name.bucket));
            }
        });
    }
}

impl<E: Env> Meta<E> {
    pub fn changed_contents(&self) -> &ChangedContents {
        &self.machine().publisher().changed_contents
    }
}

#[cfg(test)]
mod tests {
    use protocol_federation::search::Backlog;
    use protocol_metadata::metadata::{BucketName, Effect, ObjectKey, ObjectName};

    use crate::meta::effects::EffectPublisher;

    fn name(bucket: &str) -> ObjectName {
        ObjectName { bucket: BucketName::new(bucket).unwrap(), key: ObjectKey::new("a").unwrap() }
    }

    #[test]
    fn records_only_followed_buckets_and_snapshot_installs() {
        let publisher = EffectPublisher::default();
        let changes = &publisher.changed_contents;
        let writes = ["docs", "photos"].map(|bucket| Effect::ObjectChanged { name: name(bucket) });
        publisher.publish(&writes);
        assert!(changes.objects.is_empty());

        changes.follow([name("docs").bucket].into());
        publisher.publish(&writes);
        assert_eq!(changes.objects.peek(), Backlog::Some([name("docs")].into()));
        changes.follow([name("photos").bucket].into());
        assert!(changes.objects.is_empty());

        publisher.publish_missed();
        assert_eq!(changes.objects.take(), Backlog::All);
    }
}
