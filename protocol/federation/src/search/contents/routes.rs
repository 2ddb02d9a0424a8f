//! A bounded cache of remote content summaries, and the choice of the clusters that a search probes.

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{ClusterId, Instant};

use super::{ContentSummary, ContentTerms, Prospect, SummaryDigest};
use crate::catalog::ClusterStatus;
use crate::search::summaries::DelayBudget;

/// Memory for the cache: about 30 of the largest summaries.
pub(super) const CACHE_BYTES_MAX: usize = 16 << 20;
/// Memory charged per cluster besides its summary. It also bounds the number of clusters.
const ROUTE_BYTES: usize = 1 << 10;

/// Clusters that one search probes.
pub(super) const PROBES_MAX: usize = 64;

/// Concurrent summary downloads.
pub(super) const DOWNLOADS_MAX: usize = 8;

/// How long a cluster without published text is not probed again.
const NO_TEXT_TTL: Duration = Duration::from_secs(1);

/// What earlier searches learned about one cluster.
#[derive(Debug, Default)]
struct ContentRoute {
    summary: Option<ContentSummary>,
    probed_at: Instant,
    /// The size of the cluster's catalog at `probed_at`.
    entries: u64,
    /// When the cluster last reported that it has no published text.
    no_text_at: Option<Instant>,
    delay: DelayBudget,
}

impl ContentRoute {
    fn memory(&self) -> usize {
        ROUTE_BYTES + self.summary.as_ref().map_or(0, ContentSummary::bytes)
    }
}

/// The routing state of content searches. Nothing in it affects the exchange of catalogs.
#[derive(Debug, Default)]
pub struct ContentRoutes {
    routes: BTreeMap<ClusterId, ContentRoute>,
    downloading: BTreeSet<ClusterId>,
}

impl ContentRoutes {
    /// Returns the clusters to probe, in order. Up to half of the probes go to clusters whose cached
    /// summaries match. The others go to new or resized catalogs, and then to all clusters in turn.
    #[must_use]
    pub fn to_probe(
        &self,
        mut clusters: Vec<ClusterStatus>,
        terms: &ContentTerms,
    ) -> Vec<ClusterStatus> {
        let prospect = |known: &ClusterStatus| {
            let summary = self.routes.get(&known.cluster).and_then(|route| route.summary.as_ref());
            summary.map_or(Prospect::NoMatch, |summary| summary.prospect(terms))
        };
        clusters.sort_by_cached_key(|known| Reverse(prospect(known)));
        let matching = clusters.partition_point(|known| prospect(known) != Prospect::NoMatch);
        clusters[matching.min(PROBES_MAX / 2)..].sort_by_cached_key(|known| {
            let route = self.routes.get(&known.cluster);
            route.filter(|route| route.entries == known.entries).map(|route| route.probed_at)
        });
        clusters.truncate(PROBES_MAX);
        clusters
    }

    /// Records the start of a probe, and adds the cluster to the cache.
    pub fn begin_probe(&mut self, known: &ClusterStatus, now: Instant) {
        let is_new = !self.routes.contains_key(&known.cluster);
        let route = self.routes.entry(known.cluster).or_default();
        route.probed_at = now;
        route.entries = known.entries;
        if is_new {
            self.evict();
        }
    }

    /// Records that a cluster has no published text, or runs a build without content search.
    pub fn note_no_text(&mut self, cluster: ClusterId, now: Instant) {
        if let Some(route) = self.routes.get_mut(&cluster) {
            route.summary = None;
            route.no_text_at = Some(now);
        }
    }

    /// Returns whether a cluster has just reported that it has no published text.
    #[must_use]
    pub fn has_no_text(&self, cluster: ClusterId, now: Instant) -> bool {
        let reported_at = self.routes.get(&cluster).and_then(|route| route.no_text_at);
        reported_at.is_some_and(|at| now.since(at) < NO_TEXT_TTL)
    }

    /// Records how long a cluster held up a search.
    pub fn waited(&mut self, cluster: ClusterId, time: Duration, now: Instant) {
        if let Some(route) = self.routes.get_mut(&cluster) {
            route.delay.add(time, now);
        }
    }

    /// Returns whether searches should skip a cluster because it has recently been too slow.
    #[must_use]
    pub fn is_late(&self, cluster: ClusterId, now: Instant) -> bool {
        self.routes.get(&cluster).is_some_and(|route| route.delay.is_too_long(now))
    }

    /// Returns a cluster's cached summary if it has this digest. A stale summary could hide a new
    /// document.
    #[must_use]
    pub fn summary(&self, cluster: ClusterId, digest: SummaryDigest) -> Option<ContentSummary> {
        self.routes.get(&cluster)?.summary.clone().filter(|summary| summary.digest() == digest)
    }

    /// Returns whether the caller should download the summary with this digest. If so, the caller
    /// must call [`Self::end_download`] afterwards.
    pub fn begin_download(&mut self, cluster: ClusterId, digest: SummaryDigest) -> bool {
        self.summary(cluster, digest).is_none()
            && self.downloading.len() < DOWNLOADS_MAX
            && self.downloading.insert(cluster)
    }

    /// Ends a download, and caches the summary if one arrived.
    pub fn end_download(&mut self, cluster: ClusterId, summary: Option<ContentSummary>) {
        self.downloading.remove(&cluster);
        if let Some(summary) = summary
            && let Some(route) = self.routes.get_mut(&cluster)
        {
            route.summary = Some(summary);
            self.evict();
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.routes.values().map(ContentRoute::memory).sum()
    }

    /// Drops the least recently probed clusters until the cache is within its limit.
    fn evict(&mut self) {
        let mut excess = self.memory().saturating_sub(CACHE_BYTES_MAX);
        if excess == 0 {
            return;
        }
        let by_age = self.routes.iter().map(|(cluster, route)| (route.probed_at, *cluster));
        let mut by_age: BTreeSet<(Instant, ClusterId)> = by_age.collect();
        while excess > 0
            && let Some((_, cluster)) = by_age.pop_first()
            && let Some(route) = self.routes.remove(&cluster)
        {
            excess = excess.saturating_sub(route.memory());
        }
    }
}
