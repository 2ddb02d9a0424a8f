//! The services that search depends on.

use super::{IndexerMetrics, SearchMetrics};
use crate::env::Env;
use crate::meta::Meta;

/// Service handles for search. Clones share the same services.
#[derive(Clone, Debug)]
pub(crate) struct SearchContext<E: Env> {
    pub(crate) env: E,
    pub(crate) meta: Meta<E>,
    pub(crate) metrics: SearchMetrics,
    pub(crate) indexer_metrics: IndexerMetrics,
}
