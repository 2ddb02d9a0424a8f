//! Highlights the parts of each hit that match the query.
//!
//! Highlights are computed from the hits themselves, whatever their source. No hit is dropped.

use node_runtime::env::Env;
use node_services::index::marks;
use protocol_federation::search::Query;

use super::Searched;

/// Adds highlights to the hits.
pub(super) async fn highlight<E: Env>(env: &E, query: Query, mut found: Searched) -> Searched {
    env.compute(move || {
        let all = marks(&query, found.hits.iter().map(|hit| &hit.document));
        found.hits.iter_mut().zip(all).for_each(|(hit, marks)| hit.marks = marks);
        found
    })
    .await
}
