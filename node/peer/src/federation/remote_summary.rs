//! Fetches and caches the summaries of catalogs that are too large to store.
//!
//! Summaries are held in memory and refetched after a restart.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use node_runtime::env::Env;
use parking_lot::MutexGuard;
use protocol_base::format::FormatError;
use protocol_base::limits::SUMMARY_BYTES_MAX;
use protocol_base::{ClusterId, Instant};
use protocol_federation::catalog::{
    CatalogVersion, OverlayRequest, OverlayResponse, Pull, PullOutcome,
};
use protocol_federation::search::{Summaries, Summary};
use tracing::{debug, info, warn};

use super::client::{PullMeter, first_responsive, send_pull_request};
use super::pull::PullResult;
use super::{Catalogs, FederationContext};

/// Retries per summary. The download restarts if the remote peer rebuilds the summary.
const ATTEMPTS_MAX: u32 = 8;

/// Retry delay while the remote peer builds its summary.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Fetches and caches a catalog's summary.
pub(super) async fn fetch_summary<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    mut pull: Pull,
) -> PullResult {
    let cluster = pull.cluster;
    // Probe first, so that an unresponsive cluster does not hold a pull slot for long.
    if pull.is_unproven {
        let Some(found) = first_responsive(&context.env, pull.contacts.clone()).await else {
            return PullResult::new(cluster, PullOutcome::Unreached, 0);
        };
        pull.contacts.sort_by_key(|contact| *contact != found);
    }
    let mut meter = PullMeter::new(context.env.now());
    let mut pulled = PullOutcome::Unreached;
    for contact in &pull.contacts {
        if let Some(ended) = fetch(&context, &catalogs, cluster, contact, &mut meter).await {
            pulled = ended;
            break;
        }
    }
    catalogs.summaries().settle(cluster);
    PullResult::new(cluster, pulled, meter.bytes)
}

/// Fetches from one contact. Returns `None` if the next contact should be tried.
async fn fetch<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    cluster: ClusterId,
    contact: &str,
    meter: &mut PullMeter,
) -> Option<PullOutcome> {
    let (mut all, mut of): (BytesMut, Option<(CatalogVersion, u64)>) = (BytesMut::new(), None);
    let mut tries = 0;
    loop {
        if !meter.may_continue(context.env.now()) {
            return None;
        }
        let request = OverlayRequest::Summary { cluster, from: all.len() as u64 };
        let response = send_pull_request(context, meter, contact.to_owned(), &request).await;
        let Ok(OverlayResponse::Summary { version, length, part }) = response else {
            tries += 1;
            if tries > ATTEMPTS_MAX || !matches!(response, Ok(OverlayResponse::Busy { .. })) {
                return None;
            }
            context.env.sleep_until(context.env.now().after(RETRY_DELAY)).await;
            continue;
        };
        let bytes = usize::try_from(length).unwrap_or(usize::MAX);
        if bytes > SUMMARY_BYTES_MAX || part.len() > bytes.saturating_sub(all.len()) {
            warn!(%cluster, bytes, "catalog summary exceeds its size limit");
            return Some(PullOutcome::Invalid);
        }
        if of.is_some_and(|of| of != (version, length)) || part.is_empty() {
            tries += 1;
            if tries > ATTEMPTS_MAX {
                return None;
            }
            all.clear();
            of = None;
            continue;
        }
        of = Some((version, length));
        if !catalogs.summaries().expect(cluster, bytes, context.env.now()) {
            info!(%cluster, bytes, "catalog summary does not fit in the summary cache");
            return Some(PullOutcome::Crowded);
        }
        all.extend_from_slice(&part);
        if all.len() == bytes {
            let all = all.freeze();
            let _turn = catalogs.decoding.lock().await;
            return match context.env.compute(move || Summary::decode(all)).await {
                Ok(summary) => {
                    debug!(%cluster, bytes, names = summary.names(), "catalog summary fetched");
                    let is_stored = catalogs.summaries().keep(cluster, summary, context.env.now());
                    let summed = PullOutcome::Summed { version, bytes: length };
                    Some(if is_stored { summed } else { PullOutcome::Crowded })
                }
                // A newer format is not misbehaviour.
                Err(FormatError::Version { .. }) => Some(PullOutcome::Crowded),
                Err(err) => {
                    warn!(%cluster, %err, "cannot decode catalog summary");
                    Some(PullOutcome::Invalid)
                }
            };
        }
    }
}

impl Catalogs {
    pub(super) fn summaries(&self) -> MutexGuard<'_, Summaries> {
        self.summaries.lock()
    }

    /// Returns the summary of an oversized catalog, and how often the cluster returned fewer hits
    /// than the summary predicted.
    pub(crate) fn summary(&self, cluster: ClusterId, now: Instant) -> Option<(Arc<Summary>, u32)> {
        self.summaries().get(cluster, now)
    }

    /// Returns whether a summary is stored in place of this cluster's oversized catalog.
    #[must_use]
    pub fn is_summed(&self, cluster: ClusterId) -> bool {
        self.summaries().has(cluster)
    }

    /// Returns whether searches should skip a cluster because it has recently been too slow.
    pub(crate) fn is_late(&self, cluster: ClusterId, now: Instant) -> bool {
        self.summaries().is_late(cluster, now)
    }

    /// Records how long a search waited for a cluster, whether or not it responded.
    pub(crate) fn waited(&self, cluster: ClusterId, time: Duration, now: Instant) {
        self.summaries().waited(cluster, time, now);
    }

    /// Records a cluster's hit count and whether it met its summary's prediction.
    pub(crate) fn record_hits(
        &self,
        cluster: ClusterId,
        had: usize,
        met_prediction: bool,
        now: Instant,
    ) {
        self.summaries().judge(cluster, had, met_prediction, now);
    }
}
