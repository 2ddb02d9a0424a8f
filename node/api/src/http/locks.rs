//! `/api/v1/locks`: exclusive locks, granted in FIFO order.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_peer::objects::{Acquire, acquire_lock, lock_name};
use protocol_api::dav::is_lock_name;
use protocol_api::{self as api, LockAnswer, LockOp, LockState};
use protocol_base::Fault;
use protocol_metadata::metadata::{Access, Lock, LockName, Op, Outcome, Source, query};

use super::{documents, limit_of, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// The default lease time of a lock.
const TTL_DEFAULT: Duration = Duration::from_secs(30);

/// The shortest lease time, which leaves room for a renewal to commit.
const TTL_MIN: Duration = Duration::from_millis(500);
/// The longest lease time, so that a crashed holder cannot block a lock forever.
const TTL_MAX: Duration = Duration::from_secs(24 * 3600);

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
    let name = usable_name(&caller, &name)?;
    let owner = lock_name(&request.owner)?;
    let ttl = request.ttl_ms.map_or(TTL_DEFAULT, Duration::from_millis);
    if !(TTL_MIN..=TTL_MAX).contains(&ttl) {
        return Err(Failure::invalid(format!(
            "ttl_ms={} must be between {} and {}",
            ttl.as_millis(),
            TTL_MIN.as_millis(),
            TTL_MAX.as_millis()
        )));
    }
    let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let outcome = match request.op {
        LockOp::Acquire => {
            let wait = request.wait_ms.map_or(Duration::ZERO, Duration::from_millis).min(WAIT_MAX);
            let wanted = Acquire { actor: caller.actor(), name, owner, ttl, wait };
            acquire_lock(api.node.objects(), wanted).await?
        }
        LockOp::Renew => {
            let fence = request.fence.ok_or_else(|| {
                Failure::invalid("renew requires fence, the fencing token of the grant")
            })?;
            proposed(&api, &caller, &headers, Op::LockRenew { name, owner, fence, ttl_ms }).await?
        }
        LockOp::Release => match request.fence {
            Some(fence) => {
                proposed(&api, &caller, &headers, Op::LockRelease { name, owner, fence }).await?
            }
            // A waiter has no fencing token.
            None => proposed(&api, &caller, &headers, Op::LockWithdraw { name, owner }).await?,
        },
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
