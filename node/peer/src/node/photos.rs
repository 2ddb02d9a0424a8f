//! The timeline of photos and videos.

use node_runtime::env::Env;
use node_services::index::{TimelineCounts, TimelineFilter, TimelinePage, TimelinePosition};
use protocol_base::Fault;

use super::Node;

impl<E: Env> Node<E> {
    /// Returns whether the timeline may lack files because this peer is building its index.
    #[must_use]
    pub fn is_timeline_building(&self) -> bool {
        !self.search.is_built()
    }

    /// Counts the photos and videos of each month.
    ///
    /// # Errors
    /// This peer has no search index, cannot read it, or is running too many searches.
    pub async fn timeline_counts(&self, filter: TimelineFilter) -> Result<TimelineCounts, Fault> {
        self.search.timeline_counts(&self.subsystems.search, filter).await
    }

    /// Returns up to `limit` photos and videos, newest first.
    ///
    /// # Errors
    /// As for [`Self::timeline_counts`].
    pub async fn timeline_page(
        &self,
        filter: TimelineFilter,
        after: Option<TimelinePosition>,
        limit: usize,
    ) -> Result<TimelinePage, Fault> {
        self.search.timeline_page(&self.subsystems.search, filter, after, limit).await
    }
}
