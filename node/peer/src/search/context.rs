//! The services that search depends on.

use node_runtime::env::Env;
use node_services::meta::Meta;

use super::{ContentMetrics, IndexerMetrics, SearchMetrics};
use crate::texts::Texts;

/// Service handles for search. Clones share the same services.
#[derive(Clone, Debug)]
pub(crate) struct SearchContext<E: Env> {
    pub(crate) env: E,
    pub(crate) meta: Meta<E>,
    pub(crate) texts: Texts<E>,
    pub(crate) metrics: SearchMetrics,
    pub(crate) indexer_metrics: IndexerMetrics,
    pub(crate) content_metrics: ContentMetrics,
}
