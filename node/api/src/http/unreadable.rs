//! `/api/v1/unreadable`: lets a sync find the objects that it must send again despite an equal CID.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use protocol_api as api;
use protocol_base::Kind;
use protocol_blocks::repair::ContentRoots;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{BucketName, ListQuery, Source, query};

use super::{access, info, limit_of, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// The content size at which a page ends: about 16,000 blocks.
const PAGE_BYTES_MAX: u64 = 16 << 30;

/// Lists the objects in a bucket that have a block which no online peer can supply.
///
/// `limit` bounds the objects that are examined, so a page can be empty and still have `next`. Only
/// current versions are examined. Requires the right to list the prefix.
#[utoipa::path(get, path = "/api/v1/unreadable/{bucket}",
    params(("prefix" = Option<String>, Query), ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::UnreadableList), (status = 404, body = api::Problem)))]
pub(super) async fn list_unreadable(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::UnreadableList>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let list = ListQuery {
        prefix: params.take("prefix")?.unwrap_or_default(),
        after: params.take("after")?,
        limit: limit_of(&mut params)?,
        ..ListQuery::default()
    };
    let read = move |state: &dyn Source, rights: &Rights| {
        access::check(rights, &Operation::listing(Action::ListBucket, &list.prefix, None))?;
        let list = ListQuery { limit: rights.page_rows(list.limit), ..list.clone() };
        Ok(query::list(state, &rights.bucket().name, &list)?)
    };
    let page = access::in_bucket(&api, &caller, &bucket, GUARDED, read).await?;
    let mut next = page.next;
    let mut examined = Vec::new();
    let mut roots = Vec::new();
    let mut bytes = 0_u64;
    for found in &page.objects {
        let Some(content) = &found.object.content else { continue };
        examined.push(found);
        roots.push(ContentRoots::of_dag(content.root));
        bytes = bytes.saturating_add(content.size);
        if bytes >= PAGE_BYTES_MAX {
            next = Some(found.name.key.to_string());
            break;
        }
    }
    let faults = Box::pin(api.node.unreadable_roots(&roots)).await?;
    let unreadable =
        examined.into_iter().zip(roots).filter(|(_, it)| faults.contains_key(&it.root));
    let unreadable: Vec<_> = unreadable.map(|(found, _)| found.clone()).collect();
    let describe = move |state: &dyn Source, rights: &Rights| {
        let objects = unreadable.iter().map(|found| info::listed(state, rights, found, false));
        Ok(objects.collect::<Result<_, _>>()?)
    };
    let objects = access::in_bucket(&api, &caller, &bucket, GUARDED, describe).await?;
    let lost = faults.iter().filter(|(_, fault)| fault.kind == Kind::Corrupt);
    let lost = lost.map(|(root, _)| root.to_string()).collect();
    Ok(Json(api::UnreadableList { objects, prefixes: Vec::new(), lost, next }))
}
