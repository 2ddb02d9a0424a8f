//! `/api/v1/locks` and `/api/v1/file-locks`: exclusive locks, granted in FIFO order.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_peer::objects::{Acquire, acquire_lock, lock_name, propose};
use node_services::meta::Freshness;
use protocol_api::dav::{self, is_lock_name};
use protocol_api::{self as api, LockAnswer, LockOp, LockState};
use protocol_base::Fault;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{Access, Actor, Lock, LockName, Op, Outcome, Source, query};

use super::objects::name_of;
use super::{access, documents, limit_of, request_id};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, file_locks};

/// The default lease time of a lock.
const TTL_DEFAULT: Duration = Duration::from_secs(30);

/// The shortest lease time, which leaves room for a renewal to commit.
const TTL_MIN: Duration = Duration::from_millis(500);
/// The longest lease time, so that a crashed holder cannot block a lock forever.
const TTL_MAX: Duration = Duration::from_secs(24 * 3600);

/// The same for a file's lock, whose holder renews it while the file is open.
const FILE_TTL_MAX: Duration = Duration::from_secs(300);

/// How long one request may wait, because proxies time out longer ones. Repeating the request keeps
/// the position in the queue.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// Acquires, renews or releases a lock.
///
/// A restricted user needs a name of the form `BUCKET/NAME`, and write access to that bucket.
#[utoipa::path(post, path = "/api/v1/locks/{*name}", request_body = api::LockRequest,
    responses((status = 200, body = LockAnswer), (status = 202, body = LockAnswer),
        (status = 409, body = api::Problem)))]
pub(super) async fn change(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(request): Json<api::LockRequest>,
) -> Result<(StatusCode, Json<LockAnswer>), Failure> {
    let (name, owner) = (usable_name(&caller, &name)?, lock_name(&request.owner)?);
    let claim = Claim { actor: caller.actor(), name, owner, ttl_max: TTL_MAX };
    apply(&api, &caller, &headers, claim, &request).await
}

/// Acquires, renews or releases the advisory lock of a file.
///
/// Requires the right to write the file, which need not exist. The lock excludes only other such locks and WebDAV's.
#[utoipa::path(post, path = "/api/v1/file-locks/{bucket}/{*key}", request_body = api::LockRequest,
    responses((status = 200, body = LockAnswer), (status = 202, body = LockAnswer),
        (status = 409, body = api::Problem)))]
pub(super) async fn change_for_file(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    headers: HeaderMap,
    Json(request): Json<api::LockRequest>,
) -> Result<(StatusCode, Json<LockAnswer>), Failure> {
    let file = name_of(&bucket, &key)?;
    let may_write = move |_: &dyn Source, rights: &Rights| {
        access::check(rights, &Operation::on_object(Action::PutObject, &key))
    };
    access::in_bucket(&api, &caller, &file.bucket, Freshness::Latest, may_write).await?;
    // The state machine knows no right to a single lock, so the peer proposes. The owner therefore includes the user.
    let name = dav::lock_name(&file)?;
    let client = lock_name(&request.owner)?;
    let owner = file_locks::advisory_owner(&api, &name, &caller.user().name, &client).await?;
    if matches!(request.op, LockOp::Acquire) {
        file_locks::release_orphaned(&api, &file).await?;
    }
    let claim = Claim { actor: Actor::System, name, owner, ttl_max: FILE_TTL_MAX };
    apply(&api, &caller, &headers, claim, &request).await
}

/// Who asks for which lock.
struct Claim {
    actor: Actor,
    name: LockName,
    owner: LockName,
    ttl_max: Duration,
}

async fn apply(
    api: &Api,
    caller: &Caller,
    headers: &HeaderMap,
    Claim { actor, name, owner, ttl_max }: Claim,
    request: &api::LockRequest,
) -> Result<(StatusCode, Json<LockAnswer>), Failure> {
    let ttl = request.ttl_ms.map_or(TTL_DEFAULT, Duration::from_millis);
    if !(TTL_MIN..=ttl_max).contains(&ttl) {
        return Err(Failure::invalid(format!(
            "ttl_ms={} must be between {} and {}",
            ttl.as_millis(),
            TTL_MIN.as_millis(),
            ttl_max.as_millis()
        )));
    }
    let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let outcome = match request.op {
        LockOp::Acquire => {
            let wait = request.wait_ms.map_or(Duration::ZERO, Duration::from_millis).min(WAIT_MAX);
            let wanted = Acquire { actor, name, owner, ttl, wait };
            acquire_lock(api.node.objects(), wanted).await?
        }
        LockOp::Renew => {
            let fence = request.fence.ok_or_else(|| {
                Failure::invalid("renew requires fence, the fencing token of the grant")
            })?;
            let op = Op::LockRenew { name, owner, fence, ttl_ms };
            propose(&caller.meta(api), request_id(api, headers)?, op, actor).await?
        }
        LockOp::Release => {
            let op = match request.fence {
                Some(fence) => Op::LockRelease { name, owner, fence },
                // A waiter has no fencing token.
                None => Op::LockWithdraw { name, owner },
            };
            propose(&caller.meta(api), request_id(api, headers)?, op, actor).await?
        }
    };
    let mut response =
        LockAnswer { state: LockState::Granted, fence: None, expires_in_ms: None, position: None };
    if let Outcome::Granted { fence, ttl_ms } = outcome {
        (response.fence, response.expires_in_ms) = (Some(fence), Some(ttl_ms));
    } else if let Outcome::Leased { .. } = outcome {
        (response.fence, response.expires_in_ms) = (request.fence, Some(ttl_ms));
    } else if let Outcome::Queued { position } = outcome {
        (response.state, response.position) = (LockState::Queued, Some(position.into()));
        return Ok((StatusCode::ACCEPTED, Json(response)));
    } else if outcome == Outcome::Done {
        response.state = LockState::Released;
    } else {
        return Err(documents::unexpected_outcome().into());
    }
    Ok((StatusCode::OK, Json(response)))
}

/// Returns the holder of a lock and the number of waiters.
#[utoipa::path(get, path = "/api/v1/locks/{*name}", responses((status = 200, body = api::Lock)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::Lock>, Failure> {
    let name = usable_name(&caller, &name)?;
    let wanted = name.clone();
    let read = move |state: &dyn Source| {
        let allowed = caller.principal.authorize_lock(state, &wanted, Access::Read)?;
        let lock = query::lock(state, &wanted)?;
        Ok(allowed.map(|()| lock))
    };
    let found = api.node.meta().read(GUARDED, read).await?.map_err(Fault::from)?;
    Ok(Json(match found {
        Some(lock) => document(&lock),
        None => api::Lock { name: name.to_string(), owner: None, fence: None, waiting: 0 },
    }))
}

/// Lists the locks that are held, sorted by name.
#[utoipa::path(get, path = "/api/v1/locks", responses((status = 200, body = api::Locks)),
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Locks>, Failure> {
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| lock_name(&text)).transpose()?;
    let limit = limit_of(&mut params)?;
    let is_admin = caller.is_admin();
    let read = move |state: &dyn Source| caller.principal.locks(state, after.as_ref(), limit);
    let found = api.node.meta().read(GUARDED, read).await?;
    let next = found.last().filter(|_| found.len() == limit).map(|last| last.name.to_string());
    let visible = found.iter().filter(|lock| is_admin || !is_lock_name(lock.name.as_str()));
    Ok(Json(api::Locks { locks: visible.map(document).collect(), next }))
}

/// Parses a lock's name. WebDAV checks the right to each file before it locks, so only an
/// administrator may reach its locks from here.
fn usable_name(caller: &Caller, name: &str) -> Result<LockName, Failure> {
    if is_lock_name(name) {
        caller.must_be_admin()?;
    }
    Ok(lock_name(name)?)
}

fn document(lock: &Lock) -> api::Lock {
    api::Lock {
        name: lock.name.to_string(),
        owner: Some(lock.holder.owner.to_string()),
        fence: Some(lock.holder.fence),
        waiting: lock.waiting.into(),
    }
}
