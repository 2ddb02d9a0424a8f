//! Runs the queue and the sweep while some bucket is indexed. Otherwise it waits without polling.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use node_runtime::env::Env;
use node_services::meta::{Effects, Freshness};
use protocol_metadata::metadata::{BucketName, Effect, query};
use tokio::sync::Notify;
use tracing::debug;

use super::Texts;
use super::members::TextMembers;

/// Retry delay after the metadata could not be read.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Follows the set of indexed buckets.
struct IndexedBuckets<E: Env> {
    texts: Texts<E>,
    effects: Effects,
    current: Vec<BucketName>,
    /// Signalled when `current` changes.
    changed: Arc<Notify>,
}

impl<E: Env> IndexedBuckets<E> {
    /// Waits until some bucket is indexed or, without `any`, until none is. Returns false if the
    /// peer stops first.
    async fn wait_until(&mut self, any: bool) -> bool {
        let context = self.texts.context();
        loop {
            match context.meta.read(Freshness::Local, query::content_buckets).await {
                Ok(buckets) if buckets == self.current => {}
                Ok(buckets) => {
                    self.current = buckets;
                    self.changed.notify_one();
                }
                Err(fault) => {
                    debug!(err = %fault, "cannot read which buckets are indexed");
                    context.env.sleep_until(context.env.now().after(RETRY_DELAY)).await;
                    continue;
                }
            }
            if self.current.is_empty() != any {
                return true;
            }
            if self.effects.next().await.is_none() {
                return false;
            }
        }
    }
}

impl<E: Env> Texts<E> {
    /// Runs until the peer stops. Without `steals`, the peer extracts only what it coordinates.
    pub(crate) async fn run(self, steals: bool) {
        let effects = self.context().meta.effects(|it| matches!(it, Effect::SettingsChanged));
        let changed = Arc::new(Notify::new());
        self.env().spawn("texts.sweep", self.clone().run_sweeps(Arc::clone(&changed)));
        let mut buckets =
            IndexedBuckets { texts: self.clone(), effects, current: Vec::new(), changed };
        while buckets.wait_until(true).await {
            let working = Box::pin(join(self.run_queue(steals), self.follow_members()));
            let is_running = tokio::select! {
                biased; // the work continues until it is dropped
                is_running = buckets.wait_until(false) => is_running,
                _ = working => false,
            };
            *self.shared.queue.lock() = None;
            *self.shared.members.lock() = TextMembers::default();
            if !is_running {
                return;
            }
        }
    }
}
