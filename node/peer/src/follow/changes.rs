//! Collects the objects that change in a follow's destination.

use node_runtime::env::Env;
use node_services::meta::{EffectEvent, Effects, Meta};
use protocol_federation::search::Backlog;
use protocol_metadata::metadata::follows::Folder;
use protocol_metadata::metadata::{Effect, ObjectKey, ObjectName};

/// The objects of one folder that have changed since the last [`Self::take`].
pub(super) struct LocalChanges {
    effects: Effects,
    folder: Folder,
    backlog: Backlog,
}

impl LocalChanges {
    pub(super) fn new<E: Env>(meta: &Meta<E>, folder: Folder) -> Self {
        let effects = meta.effects(|it| matches!(it, Effect::ObjectChanged { .. }));
        Self { effects, folder, backlog: Backlog::empty() }
    }

    /// Waits for a change and records it. Returns false once the peer stops. Cancel-safe.
    pub(super) async fn wait(&mut self) -> bool {
        while let Some(event) = self.effects.next().await {
            if self.record(event) {
                return true;
            }
        }
        false
    }

    /// Records changes while `work` runs, so that writes to other folders cannot overflow the queue.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = Box::pin(work);
        loop {
            tokio::select! {
                biased; // a stream of writes must not starve the work
                result = &mut work => return result,
                true = self.wait() => {}
            }
        }
    }

    /// Records a change that may have had no effect, such as one to a copy's record.
    pub(super) fn note(&mut self, key: ObjectKey) {
        self.backlog.note(ObjectName { bucket: self.folder.bucket.clone(), key });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.backlog.is_empty()
    }

    /// Returns the changes of all log entries that this peer has applied, and forgets them.
    pub(super) fn take(&mut self) -> Backlog {
        while let Some(event) = self.effects.try_next() {
            self.record(event);
        }
        self.backlog.take()
    }

    /// Returns whether the event may concern the folder.
    fn record(&mut self, event: EffectEvent) -> bool {
        match event {
            EffectEvent::Effect(Effect::ObjectChanged { name }) if self.folder.contains(&name) => {
                self.backlog.note(name);
            }
            EffectEvent::Effect(_) => return false,
            EffectEvent::Missed => self.backlog = Backlog::All,
        }
        true
    }
}
