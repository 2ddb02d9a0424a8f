//! Gives federation access to the local indexes, to serve the searches of remote clusters.

use node_runtime::env::Env;
use node_services::index::ContentIndex;
use protocol_base::{Cid, Fault};
use protocol_federation::search::Query;
use protocol_federation::text::Text;

use super::{BUSY_PAUSE, Search, SearchContext, no_index};
use crate::federation::PublicSearch;

/// Serves the searches of remote clusters from the local indexes.
#[derive(Clone, Debug)]
pub(crate) struct PublicIndex<E: Env> {
    pub(crate) context: SearchContext<E>,
    pub(crate) search: Search,
}

impl<E: Env> PublicSearch for PublicIndex<E> {
    async fn search_public(&self, query: Query, limit: usize) -> Result<Vec<u64>, Fault> {
        self.search.search_public(&self.context, query, limit).await
    }

    fn content_index(&self) -> Result<ContentIndex, Fault> {
        let index = self.search.contents().ok_or_else(no_index)?;
        if !self.search.is_content_built() {
            return Err(Fault::busy("the content index is being built; retry later", BUSY_PAUSE));
        }
        Ok(index.clone())
    }

    async fn text(&self, root: Cid) -> Result<Option<Text>, Fault> {
        Ok(self.context.texts.get(root).await?.and_then(|extraction| extraction.outcome.ok()))
    }
}
