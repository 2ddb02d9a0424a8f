//! The summary of the local catalog, which remote peers use to route queries when they cannot store
//! the full catalog.
//!
//! It covers only public entries and is built on demand, one build at a time. A cached summary may
//! be stale and states its catalog version. It expires sooner if it contains withdrawn terms.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::index::Words;
use node_services::meta::Freshness;
use parking_lot::Mutex;
use protocol_base::limits::{LIST_ROWS_MAX, SUMMARY_NAMES_MAX, SUMMARY_PART_BYTES};
use protocol_base::{Fault, Instant};
use protocol_federation::catalog::{Entry, OverlayResponse};
use protocol_federation::search::SummaryBuilder;
use protocol_metadata::metadata::{Catalog, query};
use tokio::sync::Mutex as AsyncMutex;
use tracing::warn;

use super::FederationContext;
use super::local_catalog::{entry, version};
use super::server::BUSY_MS;

/// A summary is cached for at least this long, or for a multiple of its build time. The multiple is
/// smaller after a withdrawal.
const TTL_MIN: Duration = Duration::from_secs(5);
/// The lifetime of a cached summary as a multiple of its build time. See [`TTL_MIN`].
const TTL_FACTOR: u32 = 100;
/// Replaces [`TTL_FACTOR`] once an entry has been withdrawn from the catalog.
const TTL_FACTOR_WITHDRAWN: u32 = 10;

/// How long a download may pause between two parts, which is what one takes on the slowest link.
const DOWNLOAD_GRACE: Duration = Duration::from_secs(240);

#[derive(Clone, Debug)]
struct CachedSummary {
    /// The catalog state that the summary was built from.
    of: Catalog,
    /// Empty if the summary would exceed the size limit.
    bytes: Bytes,
    at: Instant,
    /// When a part was last requested.
    served_at: Instant,
    /// Build time.
    took: Duration,
}

impl CachedSummary {
    /// Returns whether the summary may still be served, given the current `catalog`.
    fn is_fresh(&self, now: Instant, catalog: &Catalog, is_resuming: bool) -> bool {
        let times =
            if has_only_grown(&self.of, catalog) { TTL_FACTOR } else { TTL_FACTOR_WITHDRAWN };
        now.since(self.at) < TTL_MIN.max(self.took * times)
            || is_resuming && now.since(self.served_at) < DOWNLOAD_GRACE
    }
}

/// Returns whether entries were only added between two states of the catalog.
fn has_only_grown(before: &Catalog, after: &Catalog) -> bool {
    // Only an addition raises both numbers, each by one.
    let changes = after.sequence.checked_sub(before.sequence);
    after.epoch == before.epoch
        && changes.is_some()
        && changes == after.entries.checked_sub(before.entries)
}

/// A shared handle to the cached summary.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalSummary {
    cached: Arc<Mutex<Option<CachedSummary>>>,
    build_lock: Arc<AsyncMutex<()>>,
}

impl LocalSummary {
    /// Returns the part of the summary that starts at byte `from`.
    pub(super) async fn part<E: Env>(
        &self,
        context: &FederationContext<E>,
        from: u64,
    ) -> Result<OverlayResponse, Fault> {
        let Ok(_guard) = self.build_lock.try_lock() else {
            return Ok(OverlayResponse::Busy { retry_after_ms: BUSY_MS });
        };
        let catalog = context.meta.read(Freshness::Local, query::catalog).await?;
        if catalog.entries > SUMMARY_NAMES_MAX.into() {
            return Ok(OverlayResponse::NotFound);
        }
        let now = context.env.now();
        let cached = self.cached.lock().clone();
        let cached = match cached.filter(|cached| cached.is_fresh(now, &catalog, from > 0)) {
            Some(cached) => CachedSummary { served_at: now, ..cached },
            None => build(context, catalog).await?,
        };
        *self.cached.lock() = Some(cached.clone());
        if cached.bytes.is_empty() {
            return Ok(OverlayResponse::NotFound);
        }
        let length = cached.bytes.len();
        let from = usize::try_from(from).unwrap_or(length).min(length);
        let part = cached.bytes.slice(from..length.min(from + SUMMARY_PART_BYTES));
        Ok(OverlayResponse::Summary { version: version(&cached.of), length: length as u64, part })
    }
}

async fn build<E: Env>(
    context: &FederationContext<E>,
    catalog: Catalog,
) -> Result<CachedSummary, Fault> {
    let began = context.env.now();
    let mut builder = SummaryBuilder::default();
    let mut after = None;
    loop {
        let epoch = catalog.epoch;
        let page = context.meta.read(Freshness::Local, move |state| {
            let page = query::published(state, after, LIST_ROWS_MAX)?;
            let entries = page.iter().map(|(version, _)| entry(state, epoch, *version));
            let entries = entries.collect::<Result<Vec<Option<Entry>>, _>>()?;
            Ok((entries, page.last().map(|(version, _)| *version)))
        });
        let (entries, last) = page.await?;
        let Some(last) = last else { break };
        after = Some(last);
        // Publication order keeps similar names adjacent.
        let add = move || {
            let mut words = Words::default();
            for entry in entries.into_iter().flatten() {
                let (name, rest) = words.summary_terms(&entry);
                builder.add(name, rest);
            }
            builder
        };
        builder = context.env.compute(add).await;
    }
    let bytes = context.env.compute(move || builder.encode()).await.unwrap_or_else(|err| {
        warn!(%err, "cannot encode the catalog summary; remote clusters that rely on it cannot search this cluster");
        Bytes::new()
    });
    let at = context.env.now();
    Ok(CachedSummary { of: catalog, bytes, at, served_at: at, took: at.since(began) })
}
