//! `GET /api/v1/changes/{bucket}`: a long poll for the keys that changed after a cursor.
//!
//! A follower needs the right to list its whole prefix, so no change is ever filtered out for lack
//! of permission.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::feed::{Cursor, Page, Position, Reset, Ring, Scope};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName, Source, UserName, query};
use serde_json::json;
use utoipa_axum::router::OpenApiRouter;

use super::{access, info, limit_of, named};
use crate::common::auth::{self, Caller, Credential, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services};

/// The default and maximum wait. It is shorter than the timeouts of common proxies.
const WAIT_MAX: Duration = Duration::from_secs(25);

/// How often a waiting request checks for changes and for shutdown.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Requests that wait at once. Each occupies a connection.
const WAITERS_MAX: usize = 256;

/// The most waiting requests of one user, so that one user cannot lock the others out.
const USER_WAITERS_MAX: usize = 64;

const BUSY_RETRY: Duration = Duration::from_secs(2);

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(follow)).layer(Extension(Arc::new(FeedWaiters::default())))
}

/// Returns the keys that changed after a cursor, and waits if there are none.
///
/// Without `cursor`, returns a new one at once. Get it before listing the bucket. Status 410 means
/// that changes may have been missed: get a new cursor and list again.
#[utoipa::path(get, path = "/api/v1/changes/{bucket}",
    params(("prefix" = Option<String>, Query), ("limit" = Option<usize>, Query),
        ("cursor" = Option<String>, Query, description = "The `cursor` of the previous response"),
        ("wait_ms" = Option<u64>, Query, description = "How long to wait for a change; the default and maximum is 25000")),
    responses((status = 200, body = api::ChangeList), (status = 404, body = api::Problem),
        (status = 410, description = "The feed cannot continue from this cursor", body = api::FeedReset, content_type = "application/problem+json"),
        (status = 429, body = api::Problem)))]
async fn follow(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(waiters): Extension<Arc<FeedWaiters>>,
    Extension(credential): Extension<Credential>,
    mut caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Response, Failure> {
    let mut params = Params::new(query);
    let mut feed = Feed {
        api: &api,
        bucket: named(BucketName::new(&bucket))?,
        prefix: params.take("prefix")?.unwrap_or_default(),
        limit: limit_of(&mut params)?,
    };
    let cursor = params.take("cursor")?.map(|text| named(text.parse::<Cursor>())).transpose()?;
    let wait = params.parse("wait_ms", "a number of milliseconds")?;
    let wait = wait.map_or(WAIT_MAX, Duration::from_millis).min(WAIT_MAX);

    let (scope, _) = feed.describe(&caller, Vec::new()).await?;
    let Some(cursor) = cursor else {
        let head = api.node.meta().with_change_feed(Ring::head);
        return Ok(respond(Vec::new(), Cursor::new(scope, head), false));
    };
    // With stale reads, a peer without quorum would report "no changes" indefinitely.
    let contact = api.node.meta().check_quorum_contact();
    contact.map_err(|reason| Fault::new(Kind::Unavailable, reason.to_string()))?;

    let mut page = cursor.position_in(&scope).and_then(|from| feed.read(from));
    if is_empty(&page) && !wait.is_zero() {
        let _slot = waiters.enter(&caller.user().name)?;
        let end = api.now().after(wait);
        while is_empty(&page) && api.now() < end && !api.is_stopping() {
            api.node.env().sleep_until(api.now().after(POLL_INTERVAL).min(end)).await;
            page = page.and_then(|page| feed.read(page.end));
        }
        let Some(current) = credential.local_caller(&api, &services).await? else {
            return Ok(auth::unauthorized("the token or session is no longer valid"));
        };
        caller = current.with_context(Arc::clone(caller.principal.context()));
    }
    let page = match page {
        Ok(page) => page,
        Err(reset) => return Ok(gone(reset)),
    };
    // The rights may have changed meanwhile.
    let (scope, changes) = feed.describe(&caller, page.keys).await?;
    Ok(match cursor.position_in(&scope) {
        Ok(_) => respond(changes, Cursor::new(scope, page.end), page.has_more),
        Err(reset) => gone(reset),
    })
}

fn is_empty(page: &Result<Page, Reset>) -> bool {
    page.as_ref().is_ok_and(|page| page.keys.is_empty())
}

fn respond(changes: Vec<api::ObjectChange>, cursor: Cursor, more: bool) -> Response {
    Json(api::ChangeList { changes, cursor: cursor.to_string(), more }).into_response()
}

fn gone(reset: Reset) -> Response {
    let fault = Fault::new(Kind::Conflict, reset.to_string());
    let status = StatusCode::GONE;
    let mut problem = json!(api::Problem { status: status.as_u16(), ..api::Problem::from(&fault) });
    problem["reason"] = reset.name().into();
    (status, [(header::CONTENT_TYPE, "application/problem+json")], Json(problem)).into_response()
}

/// The part of a bucket that a request follows.
struct Feed<'a> {
    api: &'a Api,
    bucket: BucketName,
    prefix: String,
    limit: usize,
}

impl Feed<'_> {
    fn read(&self, from: Position) -> Result<Page, Reset> {
        let meta = self.api.node.meta();
        meta.with_change_feed(|ring| ring.read(from, &self.bucket, &self.prefix, self.limit))
    }

    /// Checks the caller's rights, and returns their scope and the current state of `keys`. Lowers
    /// the limit to the number of keys that one read may check.
    async fn describe(
        &mut self,
        caller: &Caller,
        keys: Vec<ObjectKey>,
    ) -> Result<(Scope, Vec<api::ObjectChange>), Failure> {
        let cluster = self.api.node.meta().cluster();
        let user = caller.user().name.clone();
        let prefix = self.prefix.clone();
        let limit = self.limit;
        let read = move |state: &dyn Source, rights: &Rights| {
            access::check(rights, &Operation::listing(Action::ListBucket, &prefix, None))?;
            let mut changes = Vec::with_capacity(keys.len());
            for key in &keys {
                let name = ObjectName { bucket: rights.bucket().name.clone(), key: key.clone() };
                let current = query::object(state, &name.bucket, key)?;
                let object = current.map(|found| info::object(state, rights, &name, &found, true));
                changes
                    .push(api::ObjectChange { key: key.to_string(), object: object.transpose()? });
            }
            Ok((Scope::of(state, cluster, &user, rights)?, changes, rights.page_rows(limit)))
        };
        let (scope, changes, limit) =
            access::in_bucket(self.api, caller, &self.bucket, GUARDED, read).await?;
        self.limit = limit;
        Ok((scope, changes))
    }
}

/// The number of waiting requests of each user who has any.
#[derive(Debug, Default)]
struct FeedWaiters(Mutex<BTreeMap<UserName, usize>>);

impl FeedWaiters {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<UserName, usize>> {
        self.0.lock()
    }

    fn enter(&self, user: &UserName) -> Result<WaiterSlot<'_>, Fault> {
        let mut counts = self.lock();
        if counts.get(user).is_some_and(|count| *count >= USER_WAITERS_MAX)
            || counts.values().sum::<usize>() >= WAITERS_MAX
        {
            let detail = format!(
                "too many requests are waiting for changes (a peer allows {WAITERS_MAX}, and \
                 {USER_WAITERS_MAX} per user); use another peer, or poll with wait_ms=0"
            );
            return Err(Fault::busy(detail, BUSY_RETRY));
        }
        *counts.entry(user.clone()).or_default() += 1;
        Ok(WaiterSlot { waiters: self, user: user.clone() })
    }
}

/// Counts a request until it has finished waiting or its client disconnects.
#[derive(Debug)]
struct WaiterSlot<'a> {
    waiters: &'a FeedWaiters,
    user: UserName,
}

impl Drop for WaiterSlot<'_> {
    fn drop(&mut self) {
        let mut counts = self.waiters.lock();
        if let Some(count) = counts.remove(&self.user).filter(|count| *count > 1) {
            counts.insert(self.user.clone(), count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_metadata::metadata::UserName;

    use super::{FeedWaiters, USER_WAITERS_MAX, WAITERS_MAX};

    #[test]
    fn waiters_are_limited_per_user_and_per_peer() {
        let waiters = FeedWaiters::default();
        let user = |number: usize| UserName::new(&format!("user{number}")).unwrap();
        let enter = |at: usize| waiters.enter(&user(at / USER_WAITERS_MAX));
        let mut slots: Vec<_> = (0..USER_WAITERS_MAX).map(|at| enter(at).unwrap()).collect();
        assert!(enter(0).is_err());
        slots.extend((USER_WAITERS_MAX..WAITERS_MAX).map(|at| enter(at).unwrap()));
        assert!(enter(WAITERS_MAX).is_err());
        slots.pop();
        assert!(enter(WAITERS_MAX).is_ok());
        drop(slots);
        assert!(waiters.lock().is_empty());
    }
}
