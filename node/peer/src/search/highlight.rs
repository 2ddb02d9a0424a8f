//! Highlights the parts of each hit that match the query.
//!
//! Highlights are computed from the hits themselves, whatever their source. No hit is dropped.

use node_runtime::env::Env;
use node_services::index::{Matcher, marks};
use protocol_federation::search::Query;

use super::Searched;

/// Adds highlights to the hits. A ranked list has a `matcher`, which also knows word forms.
pub(super) async fn highlight<E: Env>(
    env: &E,
    query: Query,
    matcher: Option<Matcher>,
    mut found: Searched,
) -> Searched {
    env.compute(move || {
        let documents = found.hits.iter().map(|hit| &hit.document);
        let all = match matcher {
            Some(matcher) => documents.map(|document| matcher.marks(document)).collect(),
            None => marks(&query, documents),
        };
        found.hits.iter_mut().zip(all).for_each(|(hit, marks)| hit.marks = marks);
        found
    })
    .await
}
