//! What WebDAV locks and the advisory locks of files share: a lock binds only while its user may
//! write the file. An *orphaned* lock has outlasted that right, and the next claim releases it.

use node_peer::objects::{lock_name, new_request, propose};
use node_services::meta::Freshness;
use protocol_api::dav::{self, Holder};
use protocol_base::limits::LOCK_WAITERS_MAX;
use protocol_base::{Cid, Codec, Fault, Kind};
use protocol_metadata::metadata::{
    Actor, Lock, LockName, ObjectName, Op, Principal, Source, SourceError, UserName, files, query,
};

use super::Api;
use super::auth::GUARDED;

/// Returns whether the lock that `user` was granted at the log index `fence` still binds.
pub(crate) fn binds(
    state: &dyn Source,
    ObjectName { bucket, key }: &ObjectName,
    user: &UserName,
    fence: u64,
) -> Result<bool, SourceError> {
    let Some(holder) = Principal::named(state, user)?.filter(Principal::is_active) else {
        return Ok(false);
    };
    Ok(files::have_existed_since(state, user, bucket, fence)?
        && holder.rights(state, bucket)?.is_some_and(|rights| rights.could_write(key.as_str())))
}

/// Returns the stored owner of an advisory lock: `HASH USER`, where the hash covers the user and
/// the client's own name.
///
/// A stored lock can have only the hash, and its holder keeps that form until it ends.
pub(crate) async fn advisory_owner(
    api: &Api,
    name: &LockName,
    user: &UserName,
    client: &LockName,
) -> Result<LockName, Fault> {
    let hash = Cid::of(Codec::Raw, format!("{user} {client}").as_bytes()).to_string();
    let name = name.clone();
    let lock = api.node.meta().read(GUARDED, move |state| query::lock(state, &name)).await?;
    if lock.is_some_and(|it| it.holder.owner.as_str() == hash) {
        return lock_name(&hash);
    }
    lock_name(&format!("{hash} {user}"))
}

/// Returns the user in the stored owner of either kind of lock.
fn user_of(owner: &LockName) -> Option<UserName> {
    match Holder::decode(owner) {
        Some(holder) => Some(holder.user().clone()),
        None => UserName::new(owner.as_str().split_once(' ')?.1).ok(),
    }
}

/// Releases a file's lock if it is orphaned.
pub(crate) async fn release_orphaned(api: &Api, file: &ObjectName) -> Result<(), Fault> {
    let name = dav::lock_name(file)?;
    let file = file.clone();
    let find = move |state: &dyn Source| -> Result<Option<Lock>, SourceError> {
        let Some(lock) = query::lock(state, &name)? else { return Ok(None) };
        let Some(user) = user_of(&lock.holder.owner) else { return Ok(None) };
        Ok((!binds(state, &file, &user, lock.holder.fence)?).then_some(lock))
    };
    let meta = api.node.meta();
    // A release grants the lock to the next waiter, who may have lost the right too.
    for _ in 0..=LOCK_WAITERS_MAX {
        let orphaned = meta.read(Freshness::Latest, find.clone()).await?;
        let Some(Lock { name, holder, .. }) = orphaned else { break };
        let op = Op::LockRelease { name, owner: holder.owner, fence: holder.fence };
        match propose(meta, new_request(api.node.env()), op, Actor::System).await {
            // The lease has expired, or another request has released it.
            Err(fault) if fault.kind == Kind::Conflict => {}
            result => _ = result?,
        }
    }
    Ok(())
}
