//! Deletes, copies or moves a file with one command, and a folder with a folder operation.
//!
//! A member that is refused stays where it was, and so keeps its folders in existence.

use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use node_peer::objects::folders::{self, Begun};
use node_peer::objects::new_request;
use node_services::meta::Freshness;
use protocol_api::dav::DavPath;
use protocol_base::Kind;
use protocol_metadata::metadata::folders::record::{self, Ending, Remark};
use protocol_metadata::metadata::folders::{Folder, FolderAction, FolderRefusal, FolderRequest};
use protocol_metadata::metadata::{ObjectName, Op, Precondition, Refusal};

use super::call::{Call, DavView};
use super::error::{DavError, Result};
use super::lock::{self, FileLock};
use super::multistatus;
use crate::common::auth::GUARDED;
use crate::common::folder_operations;

/// One command, and the lock that ends with it.
pub(super) struct MemberStep {
    op: Op,
    lock: Option<FileLock>,
}

impl MemberStep {
    pub(super) fn delete(
        view: &DavView<'_>,
        path: &DavPath,
        precondition: Precondition,
    ) -> Result<Self> {
        let ObjectName { bucket, key } = path.object()?;
        Ok(Self { op: Op::Delete { bucket, key, precondition }, lock: view.check_unlocked(path)? })
    }

    /// Plans a copy or a move. Each side has its precondition. A lock on the target stays.
    pub(super) fn transfer(
        view: &DavView<'_>,
        is_move: bool,
        (source, from_precondition): (&DavPath, Precondition),
        (target, to_precondition): (&DavPath, Precondition),
    ) -> Result<Self> {
        let from = source.object()?;
        let to = target.object()?;
        view.check_unlocked(target)?;
        if is_move {
            let op = Op::Move { from, to, from_precondition, to_precondition };
            return Ok(Self { op, lock: view.check_unlocked(source)? });
        }
        let version = None;
        let tags = None;
        let content_type = None;
        let op =
            Op::Copy { from, version, to, from_precondition, to_precondition, tags, content_type };
        Ok(Self { op, lock: None })
    }

    /// Makes a copy end the lock on its source, as a move does.
    pub(super) fn unlocking(self, view: &DavView<'_>, source: &DavPath) -> Result<Self> {
        Ok(Self { lock: view.check_unlocked(source)?, ..self })
    }

    pub(super) async fn run(self, call: &Call) -> Result<()> {
        call.propose(self.op).await?;
        lock::discard(call, self.lock).await;
        Ok(())
    }
}

/// The members that a request has left where they were.
#[derive(Default)]
pub(super) struct MemberReport {
    has_changed: bool,
    failures: Vec<(DavPath, DavError)>,
}

impl MemberReport {
    pub(super) fn record(&mut self, path: DavPath, result: Result<()>) {
        match result {
            Ok(()) => self.has_changed = true,
            Err(error) => self.failures.push((path, error)),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Responds with 207 only after a partial change, because some clients take it for success.
    pub(super) fn respond(mut self, success: StatusCode) -> Result<Response> {
        if !self.has_failed() {
            return Ok(success.into_response());
        }
        if !self.has_changed {
            return Err(self.failures.swap_remove(0).1);
        }
        let failures = self.failures.iter().map(|(path, error)| multistatus::failure(path, error));
        Ok(multistatus::whole(&failures.collect::<String>()))
    }
}

pub(super) fn folder_of(path: &DavPath) -> Result<Folder> {
    Ok(Folder { bucket: path.object()?.bucket, prefix: path.key().to_owned() })
}

/// What a request does with the members of a folder.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberUse {
    Read,
    Move,
    Delete,
}

/// Fails if a member or its name below `target` is locked, or if a deletion would reach an object that the
/// client cannot see. Returns the request's own locks on the members that leave.
pub(super) async fn check(
    call: &Call,
    folder: &DavPath,
    usage: MemberUse,
    target: Option<&DavPath>,
) -> Result<Vec<(DavPath, FileLock)>> {
    let (mut locks, mut after) = (Vec::new(), None);
    loop {
        let (folder, target) = (folder.clone(), target.cloned());
        let read = move |view: &DavView<'_>| {
            let listing = view.tree(&folder)?.page(&folder, true, after.as_deref())?;
            let mut held = Vec::new();
            for found in listing.objects {
                let path = folder.with_key(found.name.key);
                if usage == MemberUse::Delete
                    && (!path.has_url() || (path.is_folder() && found.object.size() > 0))
                {
                    let detail = format!(
                        "the folder holds the object {:?}, which WebDAV cannot show; remove it with shoal rm",
                        path.key()
                    );
                    return Err(DavError::new(Kind::Conflict, detail));
                }
                if let Some(target) = &target {
                    let key = path.key().replacen(folder.key(), target.key(), 1);
                    view.check_unlocked(&target.with_key(key))?;
                }
                if usage != MemberUse::Read {
                    held.extend(view.check_unlocked(&path)?.map(|lock| (path, lock)));
                }
            }
            Ok((held, listing.next))
        };
        let held;
        (held, after) = call.read(GUARDED, read).await?;
        locks.extend(held);
        if after.is_none() {
            return Ok(locks);
        }
    }
}

/// Runs an operation to its end, and then ends those of `locks` whose files are gone. Returns `None` if
/// the folder has no member.
pub(super) async fn run(
    call: &Call,
    folder: &DavPath,
    action: FolderAction,
    locks: Vec<(DavPath, FileLock)>,
) -> Result<Option<MemberReport>> {
    let (api, caller) = (&call.api, &call.request.caller);
    let request =
        FolderRequest { respects_locks: true, ..FolderRequest::new(folder_of(folder)?, action) };
    let begun = folder_operations::begin(api, caller, new_request(api.node.env()), request).await;
    let (operation, remarks) = match begun {
        Err(fault) if fault.kind == Kind::NotFound => return Ok(None),
        Err(fault) => return Err(DavError::Fault(fault).with_kind(Kind::Invalid, Kind::Conflict)),
        Ok((Begun::Unrecorded(operation, remarks, _), _)) => (*operation, remarks),
        Ok((Begun::Recorded(id), _)) => {
            let meta = api.node.meta();
            let operation = loop {
                // Each round confirms that the cluster still has a leader.
                let operation = folders::wait(meta, id, Duration::from_secs(5)).await?;
                if operation.ending().is_some() {
                    break operation;
                }
            };
            (operation, meta.read(Freshness::Local, move |state| record::remarks(state, id)).await?)
        }
    };
    let mut report = MemberReport { has_changed: operation.counts.done > 0, failures: Vec::new() };
    for remark in remarks {
        let Remark::Refused(key, refusal) = remark else { continue };
        let path = folder.with_key(key);
        let error = match refusal == Refusal::Folder(FolderRefusal::Locked) {
            true => DavError::Locked(path.clone()),
            false => DavError::from(refusal).with_kind(Kind::Invalid, Kind::Conflict),
        };
        report.record(path, Err(error));
    }
    match operation.ending() {
        Some(Ending::Failed(refusal)) => report.record(folder.clone(), Err(refusal.clone().into())),
        Some(Ending::Stopped) => {
            let error = DavError::new(Kind::Conflict, "the operation was stopped");
            report.record(folder.clone(), Err(error));
        }
        Some(Ending::Finished) | None => {}
    }
    for (path, lock) in locks {
        let is_gone = move |view: &DavView<'_>| Ok(view.tree(&path)?.object(&path)?.is_none());
        if call.read(Freshness::Local, is_gone).await.unwrap_or(false) {
            lock::discard(call, Some(lock)).await;
        }
    }
    Ok(Some(report))
}
