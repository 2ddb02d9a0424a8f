//! Measures the trash and old versions for advice about a shortage of space. Nothing runs unless a caller asks.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::doctor::Reclaimable;
use protocol_base::{Fault, Instant};
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::query::{self, HistoryCount};

use super::ObjectContext;

/// The most pages that one call reads, and the time after which it starts no more. Later calls continue the count.
const PAGES_MAX: u32 = 50;
const WORK_TIME: Duration = Duration::from_millis(300);

/// How long a caller waits for a slow disk.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How long a result is reused, for each page that it took. This bounds the load however large the cluster is.
const REUSE_PER_PAGE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct HistoryCache {
    /// The last complete count, and when the next one may start.
    result: Option<(HistoryCount, Instant)>,
    running: HistoryCount,
    pages: u32,
}

impl<E: Env> ObjectContext<E> {
    /// Returns a recent count, or else the part that is known so far.
    pub async fn reclaimable(&self) -> Result<Reclaimable, Fault> {
        let measure = async {
            let count = self.count_history().await?;
            let settings = self.meta.read(Freshness::Local, query::settings).await?;
            Ok(Reclaimable { count, grace_ms: settings.map_or(0, |settings| settings.grace_ms) })
        };
        self.env.in_time(TIMEOUT, measure).await
    }

    async fn count_history(&self) -> Result<HistoryCount, Fault> {
        let until = self.env.now().after(WORK_TIME);
        let mut cache = self.state.history.lock().await;
        for _ in 0..PAGES_MAX {
            let now = self.env.now();
            if now >= until || cache.result.as_ref().is_some_and(|(_, expiry)| now < *expiry) {
                break;
            }
            let count = cache.running.clone();
            let advance = move |state: &dyn Source| count.clone().advance(state);
            cache.running = self.meta.read(Freshness::Local, advance).await?;
            cache.pages += 1;
            if cache.running.is_complete() {
                let expiry = now.after(REUSE_PER_PAGE * std::mem::take(&mut cache.pages));
                cache.result = Some((std::mem::take(&mut cache.running), expiry));
            }
        }
        Ok(cache.result.as_ref().map_or(&cache.running, |(count, _)| count).clone())
    }
}
