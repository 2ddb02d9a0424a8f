//! Saying which parts of the hits a query asked for.
//!
//! It is found out from the hits themselves, wherever they came from. Never: leaves a hit out.

use protocol::search::Query;

use super::Searched;
use crate::env::Env;
use crate::index::marks;

/// Marks the hits of a search for this query.
pub(super) async fn mark<E: Env>(env: &E, query: Query, mut found: Searched) -> Searched {
    env.compute(move || {
        let all = marks(&query, found.hits.iter().map(|hit| &hit.document));
        found.hits.iter_mut().zip(all).for_each(|(hit, marks)| hit.marks = marks);
        found
    })
    .await
}
