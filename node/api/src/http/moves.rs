//! `/api/v1/moves`: moves many objects within a bucket in one request.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use node_peer::objects::propose;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{BucketName, Op, Outcome, Precondition, Source, Tag};

use super::documents::{time_text, unexpected_outcome};
use super::objects::{name_of, version_of};
use super::{access, named, request_id};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// The moves of one request that are proposed at once, so that they share their log syncs.
const PROPOSALS_MAX: usize = 128;

/// Moves up to 500 objects to free names in their bucket.
///
/// Each move succeeds or is refused by itself. After a 429 or 503, some may have been applied;
/// repeat the request with the same `X-Shoal-Request` to learn every result.
#[utoipa::path(post, path = "/api/v1/moves/{bucket}", request_body = api::MoveBatch,
    responses((status = 200, body = api::MoveResults)))]
pub(super) async fn move_many(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    headers: HeaderMap,
    Json(api::MoveBatch { moves }): Json<api::MoveBatch>,
) -> Result<Json<api::MoveResults>, Failure> {
    let Some(first) = moves.first().filter(|_| moves.len() <= api::MOVES_MAX) else {
        return Err(Failure::invalid(format!("moves must have 1 to {} entries", api::MOVES_MAX)));
    };
    let keys = BTreeSet::from_iter(moves.iter().flat_map(|it| [&it.from, &it.to]));
    if keys.len() < 2 * moves.len() {
        return Err(Failure::invalid("moves run in any order, so no key may appear twice"));
    }
    let ops = moves.iter().map(|it| op_of(&bucket, it)).collect::<Result<Vec<_>, _>>()?;
    // Each commit checks its own rights. This keeps a user who has none from filling the log.
    let key = first.to.clone();
    let check = move |_: &dyn Source, rights: &Rights| {
        access::check(rights, &Operation::on_object(Action::PutObject, &key))
    };
    access::in_bucket(&api, &caller, &named(BucketName::new(&bucket))?, GUARDED, check).await?;
    let (meta, request) = (caller.meta(&api), request_id(&api, &headers)?);
    let send = |op| propose(&meta, request, op, caller.actor()).map(result_of).boxed();
    let results = stream::iter(ops).map(send).buffered(PROPOSALS_MAX).try_collect().await?;
    Ok(Json(api::MoveResults { results }))
}

fn op_of(bucket: &str, request: &api::ObjectMove) -> Result<Op, Failure> {
    Ok(Op::Move {
        from: name_of(bucket, &request.from)?,
        to: name_of(bucket, &request.to)?,
        from_precondition: Precondition::is(Tag::Version(version_of(&request.version)?)),
        to_precondition: Precondition::absent(),
    })
}

/// Fails if the move's outcome is unknown.
fn result_of(outcome: Result<Outcome, Fault>) -> Result<api::MoveResult, Fault> {
    let error = match outcome {
        Ok(Outcome::Written(written)) => {
            let version = Some(written.version.to_string());
            let modified = Some(time_text(written.modified));
            return Ok(api::MoveResult { version, modified, error: None });
        }
        Ok(_) => return Err(unexpected_outcome()),
        Err(fault) if matches!(fault.kind, Kind::Unavailable | Kind::Internal | Kind::Busy) => {
            return Err(fault);
        }
        // The full message names the target's content, which the user may have no right to read.
        Err(fault) if fault.kind == Kind::Precondition => {
            "the object has changed, or its new name is taken".to_owned()
        }
        Err(fault) => fault.detail,
    };
    Ok(api::MoveResult { error: Some(error), ..api::MoveResult::default() })
}
