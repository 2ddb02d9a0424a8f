//! Removes the cached texts that no current object of an indexed bucket uses.
//!
//! A pass takes a bounded number of cached roots, and lists the indexed buckets to find the used
//! ones. It also rereads the objects that change meanwhile, because a rename can move an object to
//! a key that the listing has passed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::{EffectEvent, Effects, Freshness, Sweep};
use protocol_base::limits::META_EFFECTS_MAX;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::{BucketName, Effect, ListQuery, query};
use tokio::sync::Notify;
use tracing::debug;

use super::Texts;
use super::cache::TextCache;

/// Roots that one pass holds in memory.
const PASS_ROOTS_MAX: usize = 1 << 17;

/// The delay from a change of the indexed buckets to a sweep, in which requests for their texts end.
/// A failed sweep is retried no sooner.
const SETTLE_DELAY: Duration = Duration::from_secs(15);

/// The shortest interval between periodic sweeps.
const INTERVAL: Duration = Duration::from_secs(600);

/// The pause after a sweep is at least this many times its duration, which bounds the cost of large
/// buckets.
const PAUSE_FACTOR: u32 = 100;

/// How often changed objects are reread after the listing, if writes never pause. Only an object
/// that is renamed during every round loses its text, which is then fetched again.
const FINAL_ROUNDS_MAX: usize = 8;

impl<E: Env> Texts<E> {
    /// Sweeps after each signal of `buckets_changed`, and periodically while there may be texts.
    pub(super) async fn run_sweeps(self, buckets_changed: Arc<Notify>) {
        let env = self.env();
        let mut retry_delay = SETTLE_DELAY;
        while let Err(fault) = self.shared.cache.take_stock().await {
            debug!(err = %fault, "cannot measure the text cache; will retry");
            env.sleep_until(env.now().after(SETTLE_DELAY)).await;
        }
        let mut pause = Duration::ZERO;
        let mut last: Option<Sweep<E>> = None;
        loop {
            if self.is_following_members() || self.shared.metrics.cache_bytes.get() > 0 {
                let is_periodic = env.within(pause, buckets_changed.notified()).await.is_none();
                if is_periodic && last.as_ref().is_some_and(|last| !last.is_worth_repeating()) {
                    pause = INTERVAL;
                    continue;
                }
            } else {
                buckets_changed.notified().await;
            }
            env.sleep_until(env.now().after(SETTLE_DELAY)).await;
            let sweep = last.insert(Sweep::begin(&self.context().meta));
            match Box::pin(self.sweep(sweep)).await {
                Ok(()) => {
                    pause = INTERVAL.max(sweep.worked() * PAUSE_FACTOR);
                    retry_delay = SETTLE_DELAY;
                }
                Err(fault) => {
                    debug!(err = %fault, "cannot sweep the text cache; will retry");
                    last = None;
                    pause = retry_delay;
                    retry_delay = INTERVAL.min(retry_delay * 2);
                }
            }
        }
    }

    async fn sweep(&self, sweep: &mut Sweep<E>) -> Result<(), Fault> {
        let cache = &self.shared.cache;
        let mut cursor = Some(TextCache::<E>::first_key());
        while cursor.is_some() {
            let mut roots = BTreeSet::new();
            while cursor.is_some() && roots.len() < PASS_ROOTS_MAX {
                let page = cache.next_roots(&mut cursor).await?;
                sweep.end_page(page.len()).await;
                roots.extend(page);
            }
            let unused = self.unused_among(roots, sweep).await?;
            if !unused.is_empty() {
                cache.remove(&unused).await?;
                cache.reclaim().await?;
                debug!(texts = unused.len(), "removed unused texts");
            }
        }
        self.adopt_retried(sweep).await
    }

    async fn unused_among(
        &self,
        unused: BTreeSet<Cid>,
        sweep: &mut Sweep<E>,
    ) -> Result<Vec<Cid>, Fault> {
        if unused.is_empty() {
            return Ok(Vec::new());
        }
        let meta = &self.context().meta;
        let changes = meta.effects(|effect| matches!(effect, Effect::ObjectChanged { .. }));
        // Another peer may have requested a text for an object that this peer has not applied yet.
        let buckets = meta.read(Freshness::Latest, query::content_buckets).await?;
        if buckets.is_empty() {
            return Ok(unused.into_iter().collect());
        }
        let mut pass = SweepPass { texts: self.clone(), changes, buckets: buckets.clone(), unused };
        for bucket in &buckets {
            pass.keep_listed(bucket, sweep).await?;
        }
        for _ in 0..FINAL_ROUNDS_MAX {
            // This read also waits for the effects of every change that earlier reads saw.
            if meta.read(Freshness::Latest, query::content_buckets).await? != buckets {
                return Err(Fault::new(Kind::Conflict, "the set of indexed buckets changed"));
            }
            if !pass.keep_changed().await? {
                break;
            }
        }
        Ok(pass.unused.into_iter().collect())
    }
}

struct SweepPass<E: Env> {
    texts: Texts<E>,
    changes: Effects,
    /// The indexed buckets, sorted.
    buckets: Vec<BucketName>,
    /// The roots for which no object has been found yet.
    unused: BTreeSet<Cid>,
}

impl<E: Env> SweepPass<E> {
    /// Keeps the texts of a bucket's objects.
    async fn keep_listed(
        &mut self,
        bucket: &BucketName,
        sweep: &mut Sweep<E>,
    ) -> Result<(), Fault> {
        let mut after = None;
        while !self.unused.is_empty() {
            let bucket = bucket.clone();
            let listed = ListQuery { after, ..ListQuery::default() };
            let meta = &self.texts.context().meta;
            let page = meta
                .read(Freshness::Local, move |state| query::list(state, &bucket, &listed))
                .await?;
            sweep.end_page(page.objects.len()).await;
            for content in page.objects.into_iter().filter_map(|named| named.object.content) {
                self.unused.remove(&content.root);
            }
            self.keep_changed().await?;
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Keeps the texts of the objects that changed since the last call. Returns whether any did.
    async fn keep_changed(&mut self) -> Result<bool, Fault> {
        let mut names = Vec::new();
        for _ in 0..META_EFFECTS_MAX {
            let Some(event) = self.changes.try_next() else { break };
            let EffectEvent::Effect(Effect::ObjectChanged { name }) = event else {
                return Err(Fault::new(Kind::Conflict, "too many objects changed at once"));
            };
            if self.buckets.binary_search(&name.bucket).is_ok() {
                names.push(name);
            }
        }
        if names.is_empty() {
            return Ok(false);
        }
        let read = self.texts.context().meta.read(Freshness::Local, move |state| {
            let mut roots: Vec<Cid> = Vec::new();
            for name in &names {
                let version = query::object(state, &name.bucket, &name.key)?;
                roots.extend(version.and_then(|it| it.content).map(|content| content.root));
            }
            Ok(roots)
        });
        for root in read.await? {
            self.unused.remove(&root);
        }
        Ok(true)
    }
}
