//! Search inside documents, and access to their extracted text.

use node_runtime::env::Env;
use node_services::index::Visible;
use protocol_base::Fault;
use protocol_federation::search::BestQuery;
use protocol_federation::text::Text;
use protocol_metadata::metadata::{BucketName, ObjectName, ObjectVersion};

use super::Node;
use crate::search::{
    ContentResults, ContentSearch, IndexingStatus, TextStatus, UnreadablePage, UnreadableQuery,
};

impl<E: Env> Node<E> {
    /// Like [`Self::search_within`]. Hits inside documents follow the hits in names.
    ///
    /// # Errors
    /// As for [`Self::search`].
    pub async fn search_contents(
        &self,
        visible: Option<Visible>,
        search: ContentSearch,
    ) -> Result<ContentResults, Fault> {
        self.search.search(&self.subsystems.search, &self.catalogs, visible, search).await
    }

    /// Like [`Self::search_contents`], as one ranked list that includes approximate matches.
    pub async fn search_best(
        &self,
        visible: Option<Visible>,
        search: ContentSearch<BestQuery>,
    ) -> Result<ContentResults, Fault> {
        self.search.search_best(&self.subsystems.search, &self.catalogs, visible, search).await
    }

    /// Returns how far this peer has indexed the contents of the `visible` objects.
    ///
    /// # Errors
    /// This peer has no content index, cannot read it, or is running too many searches.
    pub async fn indexing_status(
        &self,
        visible: Option<Visible>,
        bucket: Option<BucketName>,
    ) -> Result<IndexingStatus, Fault> {
        self.search.indexing_status(&self.subsystems.search, visible, bucket).await
    }

    /// Returns one page of the files whose text could not be read.
    pub async fn unreadable(&self, query: UnreadableQuery) -> Result<UnreadablePage, Fault> {
        self.search.unreadable(&self.subsystems.search, query).await
    }

    /// Returns whether a version's contents are searchable. The caller checks the right to read it.
    ///
    /// # Errors
    /// This peer has no content index, or cannot read its disk.
    pub async fn text_status(
        &self,
        name: &ObjectName,
        version: &ObjectVersion,
    ) -> Result<TextStatus, Fault> {
        self.search.text_status(&self.subsystems.search, name, version).await
    }

    /// Returns a version's text or the reason why it has none, and waits a few seconds for a pending
    /// text. The caller checks the right to read the version.
    ///
    /// # Errors
    /// As for [`Self::text_status`].
    pub async fn text(
        &self,
        name: &ObjectName,
        version: &ObjectVersion,
    ) -> Result<Result<Text, TextStatus>, Fault> {
        self.search.text(&self.subsystems.search, name, version).await
    }
}
