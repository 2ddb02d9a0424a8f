//! LOCK and UNLOCK: exclusive write locks on files, held as replicated locks.
//!
//! The state machine grants locks by role and grant, but a policy can give or take the right to
//! write one key. This module therefore checks that right and proposes the command as the peer.
//! Locks bind only WebDAV requests, which check them just before they commit.

use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use node_peer::objects::{new_request, propose};
use node_runtime::env::Env;
use protocol_api::dav::{DavPath, Holder, LockRequest, Properties, lock_name, lock_seconds};
use protocol_base::Kind;
use protocol_metadata::metadata::{Actor, LockName, Op, Outcome, Precondition, query};
use tracing::debug;

use super::call::{Call, DavView, Depth};
use super::error::{DavError, Result};
use super::{multistatus, put};
use crate::common::auth::GUARDED;
use crate::common::file_locks;
use crate::common::headers::insert;

const TOKEN_HEADER: &str = "lock-token";

/// A lock that is held.
pub(super) struct FileLock {
    pub(super) holder: Holder,
    name: LockName,
    /// The stored form of `holder`.
    owner: LockName,
    fence: u64,
}

impl FileLock {
    /// Returns the lock's `activelock` element. Only the leader knows how much of a lease is left, so the
    /// timeout is given only for one that has just started.
    pub(super) fn describe(&self, path: &DavPath, seconds: Option<u64>) -> String {
        let timeout = seconds.map(|seconds| format!("<D:timeout>Second-{seconds}</D:timeout>"));
        format!(
            "<D:activelock><D:lockscope><D:exclusive/></D:lockscope>\
             <D:locktype><D:write/></D:locktype><D:depth>0</D:depth><D:owner>{}</D:owner>{}\
             <D:locktoken><D:href>{}</D:href></D:locktoken>\
             <D:lockroot><D:href>{}</D:href></D:lockroot></D:activelock>",
            self.holder.owner(),
            timeout.unwrap_or_default(),
            self.holder.token(),
            path.href(),
        )
    }

    fn response(&self, status: StatusCode, path: &DavPath, seconds: u64) -> Response {
        let lock = self.describe(path, Some(seconds));
        multistatus::document(status, "prop", &format!("<D:lockdiscovery>{lock}</D:lockdiscovery>"))
    }

    async fn release(self, call: &Call) -> Result<()> {
        let Self { name, owner, fence, .. } = self;
        as_peer(call, Op::LockRelease { name, owner, fence }).await.map(drop)
    }
}

impl DavView<'_> {
    /// Returns a file's lock, unless its user may no longer write the file.
    pub(super) fn lock(&self, path: &DavPath) -> Result<Option<FileLock>> {
        let Some(lock) = self.stored_lock(path)? else { return Ok(None) };
        let binds = file_locks::binds(self.state, &path.object()?, lock.holder.user(), lock.fence)?;
        Ok(binds.then_some(lock))
    }

    fn stored_lock(&self, path: &DavPath) -> Result<Option<FileLock>> {
        if path.is_folder() {
            return Ok(None);
        }
        let Some(lock) = query::lock(self.state, &lock_name(&path.object()?)?)? else {
            return Ok(None);
        };
        let name = lock.name;
        let owner = lock.holder.owner;
        let fence = lock.holder.fence;
        Ok(Holder::decode(&owner).map(|holder| FileLock { holder, name, owner, fence }))
    }

    fn lock_token(&self) -> Result<Option<&str>> {
        Ok(self.request.header(TOKEN_HEADER)?.map(|text| text.trim_matches(['(', '<', '>', ')'])))
    }

    /// Checks that the request may change a file. Returns the lock if the request holds one.
    pub(super) fn check_unlocked(&self, path: &DavPath) -> Result<Option<FileLock>> {
        let Some(lock) = self.lock(path)? else { return Ok(None) };
        let token = lock.holder.token();
        // Word sends its token in the header that is meant for UNLOCK.
        let is_submitted =
            self.request.if_header.submits(&token) || self.lock_token()? == Some(token.as_str());
        let is_held = *lock.holder.user() == self.request.caller.user().name && is_submitted;
        if is_held { Ok(Some(lock)) } else { Err(DavError::Locked(path.clone())) }
    }
}

async fn as_peer(call: &Call, op: Op) -> Result<Outcome> {
    let node = &call.api.node;
    Ok(propose(node.meta(), new_request(node.env()), op, Actor::System).await?)
}

/// Ends a lock that no client will release, such as that of a deleted file. If that fails, the
/// lock ends with its lease.
pub(super) async fn discard(call: &Call, lock: Option<FileLock>) {
    let Some(lock) = lock else { return };
    if let Err(error) = lock.release(call).await {
        debug!(err = error.detail(), "cannot release a WebDAV lock");
    }
}

/// Takes a lock, or refreshes one if the request has no body.
pub(super) async fn lock(call: Call, body: Bytes) -> Result<Response> {
    let request = &call.request;
    let path = &call.request.path;
    let seconds = lock_seconds(request.header("timeout")?.unwrap_or_default());
    if body.trim_ascii().is_empty() {
        return refresh(&call, seconds).await;
    }
    let wanted = LockRequest::parse(&body)?;
    if request.depth()? == Depth::One {
        return Err(DavError::new(Kind::Invalid, "the Depth of a lock must be 0 or infinity"));
    }
    if !wanted.is_exclusive {
        return Err(DavError::new(Kind::Denied, "shared locks are not supported"));
    }
    let exists = call.read(GUARDED, check_lockable).await?;
    file_locks::release_orphaned(&call.api, &path.object()?).await?;
    let mut random = [0; 16];
    call.api.node.env().fill_secret(&mut random);
    let holder = Holder::new(random, request.caller.user().name.clone(), &wanted);
    let lock = acquire(&call, holder, seconds).await?;
    let mut status = StatusCode::OK;
    // A lock on a free name creates an empty file (RFC 4918, section 7.3).
    if !exists {
        match put::empty(&call, path, Properties::default(), Precondition::absent()).await {
            Ok(_) => status = StatusCode::CREATED,
            Err(error) if error.is(Kind::Precondition) => {}
            Err(error) => {
                discard(&call, Some(lock)).await;
                return Err(error);
            }
        }
    }
    let mut response = lock.response(status, &request.as_sent(path), seconds);
    insert(
        &mut response,
        HeaderName::from_static(TOKEN_HEADER),
        &format!("<{}>", lock.holder.token()),
    );
    Ok(response)
}

/// Checks that the name can be locked, and returns whether its file exists.
fn check_lockable(view: &DavView<'_>) -> Result<bool> {
    let path = &view.request.path;
    let found = view.tree_for_write(path)?.occupant(path)?;
    if path.is_folder() || found.as_ref().is_some_and(|found| found.path.is_folder()) {
        return Err(DavError::new(Kind::Denied, "folders cannot be locked; lock their files"));
    }
    view.check_conditions(found.as_ref())?;
    match view.lock(path)? {
        Some(_) => Err(DavError::Locked(path.clone())),
        None => Ok(found.is_some()),
    }
}

async fn acquire(call: &Call, holder: Holder, seconds: u64) -> Result<FileLock> {
    let path = &call.request.path;
    let name = lock_name(&path.object()?)?;
    let owner = holder.encode()?;
    let op = Op::LockAcquire { name: name.clone(), owner: owner.clone(), ttl_ms: seconds * 1000 };
    let mut outcome = as_peer(call, op.clone()).await?;
    // Another request won the race. A WebDAV client does not wait, so leave the queue.
    if matches!(outcome, Outcome::Queued { .. }) {
        match as_peer(call, Op::LockWithdraw { name: name.clone(), owner: owner.clone() }).await {
            // The lock was granted in between.
            Err(error) if error.is(Kind::Invalid) => outcome = as_peer(call, op).await?,
            result => _ = result?,
        }
    }
    let Outcome::Granted { fence, .. } = outcome else {
        return Err(DavError::Locked(path.clone()));
    };
    Ok(FileLock { holder, name, owner, fence })
}

async fn refresh(call: &Call, seconds: u64) -> Result<Response> {
    let read = |view: &DavView<'_>| -> Result<Option<FileLock>> {
        let path = &view.request.path;
        let found = view.tree_for_write(path)?.find(path)?;
        view.check_conditions(found.as_ref())?;
        view.check_unlocked(path)
    };
    let path = &call.request.path;
    let lock = call.read(GUARDED, read).await?.ok_or_else(|| {
        DavError::new(Kind::Precondition, format!("{path} has no lock to refresh; lock it again"))
    })?;
    let name = lock.name.clone();
    let owner = lock.owner.clone();
    let fence = lock.fence;
    let renewed = as_peer(call, Op::LockRenew { name, owner, fence, ttl_ms: seconds * 1000 }).await;
    renewed.map_err(|error| error.with_kind(Kind::Conflict, Kind::Precondition))?;
    Ok(lock.response(StatusCode::OK, &call.request.as_sent(path), seconds))
}

pub(super) async fn unlock(call: &Call) -> Result<Response> {
    call.read(GUARDED, find_own).await?.release(call).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the lock that `Lock-Token` names. An administrator may end any user's lock.
fn find_own(view: &DavView<'_>) -> Result<FileLock> {
    let caller = &view.request.caller;
    let path = &view.request.path;
    let token = view.lock_token()?;
    let token =
        token.ok_or_else(|| DavError::new(Kind::Invalid, "UNLOCK needs a Lock-Token header"))?;
    let tree = view.tree(path)?;
    match view.stored_lock(path)?.filter(|lock| lock.holder.token() == token) {
        Some(lock) if *lock.holder.user() == caller.user().name || caller.is_admin() => Ok(lock),
        Some(_) if view.lock(path)?.is_some() => {
            Err(DavError::new(Kind::Denied, format!("another user has locked {path}")))
        }
        Some(_) | None => {
            tree.check_write(path)?;
            view.check_write_conditions(&tree, path)?;
            Err(DavError::new(Kind::Conflict, format!("{path} has no lock with this token")))
        }
    }
}
