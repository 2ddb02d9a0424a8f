//! `/api/v1/classes`: what each storage class would give, and why a conversion waits.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use node_services::meta::Freshness;
use protocol_api::{self as api, ClassFacts, ClassPreview};
use protocol_base::Fault;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_metadata::metadata::{Source, query};

use crate::common::auth::GUARDED;
use crate::common::problem::Failure;
use crate::common::{Api, Services};

/// Lists the storage classes, each with its overhead and the losses that it would tolerate.
///
/// A class that this cluster cannot use has the reason in `refusal`.
#[utoipa::path(get, path = "/api/v1/classes", responses((status = 200, body = api::ClassList)))]
pub(super) async fn list(State(api): State<Arc<Api>>) -> Result<Json<api::ClassList>, Failure> {
    let read = |state: &dyn Source| {
        let layout = query::layout(state)?;
        let mut classes = vec![ClassPreview::new(&layout, StorageClass::Replicated, None)];
        let topology = query::topology(state)?;
        for coding in Coding::all() {
            let class = StorageClass::Coded(coding);
            let refusal = query::check_class(state, class)?.err().map(|it| it.to_string());
            classes.push(
                ClassPreview::new(&layout, class, refusal).with_nights(coding, topology.as_ref()),
            );
        }
        Ok(api::ClassList { classes })
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

/// Fills in what the buckets' conversions wait for.
pub(super) async fn explain_waits(
    api: &Api,
    services: &Services,
    buckets: &mut [api::Bucket],
) -> Result<(), Fault> {
    if buckets.iter().all(|bucket| bucket.conversion.is_none()) {
        return Ok(());
    }
    let facts = api.node.meta().read(Freshness::Local, ClassFacts::read).await?;
    // Only the members themselves know whether they are full.
    let status = services.monitor.status().await?;
    let shortage = api.node.conversion_shortage().await;
    for bucket in buckets {
        if let Some(conversion) = &mut bucket.conversion
            && conversion.pending_versions > 0
            && let Ok(class) = bucket.class.parse()
        {
            conversion.waiting_for =
                facts.waiting_for(class, &status.peers).or_else(|| shortage.clone());
        }
    }
    Ok(())
}
