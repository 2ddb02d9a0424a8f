//! COPY and MOVE.
//!
//! The target is never deleted first. A file replaces a file in one command, which keeps the
//! target's history. What else the target held is deleted only after everything has arrived.

use axum::http::StatusCode;
use axum::response::Response;
use protocol_api::dav::{DavPath, DavUrl, Properties};
use protocol_base::Kind;
use protocol_metadata::metadata::Precondition;
use protocol_metadata::metadata::folders::{FolderAction, Merge};
use protocol_metadata::metadata::policy::Action;

use super::call::{Call, DavView, Depth};
use super::conditions::unchanged;
use super::error::{DavError, Result};
use super::members::{self, MemberReport, MemberStep, MemberUse};
use super::{aliases, folder, put};
use crate::common::auth::GUARDED;
use crate::common::folder_links;

/// What a COPY or MOVE writes at its target.
enum TransferWork {
    File(Box<MemberStep>),
    Members {
        is_move: bool,
    },
    /// A folder without its members.
    Marker,
}

struct TransferPlan {
    source: DavPath,
    target: DavPath,
    work: TransferWork,
    /// The properties of the target's marker, if no member creates the folder.
    properties: Properties,
    /// The file or folder that currently has the target's name.
    replaced: Option<DavPath>,
    /// Deletes a file that a folder replaces.
    removal: Option<MemberStep>,
    implicit_parent: Option<DavPath>,
}

pub(super) async fn serve(call: Call) -> Result<Response> {
    let TransferPlan { source, target, work, properties, replaced, removal, implicit_parent } =
        call.read(GUARDED, plan).await?;
    let mut locks = Vec::new();
    let replaced_folder = replaced.as_ref().filter(|path| path.is_folder());
    if let Some(old) = replaced_folder {
        locks = members::check(&call, old, MemberUse::Delete, None).await?;
    }
    let mut report = None;
    match work {
        TransferWork::File(step) => {
            step.run(&call).await?;
            report = Some(MemberReport::default());
        }
        TransferWork::Members { is_move } => {
            let usage = if is_move { MemberUse::Move } else { MemberUse::Read };
            locks.extend(members::check(&call, &source, usage, Some(&target)).await?);
            let to = members::folder_of(&target)?;
            let merge = if replaced.is_some() { Merge::Overwrite } else { Merge::Never };
            let action = match is_move {
                true => FolderAction::Move { to, merge },
                false => FolderAction::Copy { to, merge, tags: None, content_type: None },
            };
            report = members::run(&call, &source, action, std::mem::take(&mut locks)).await?;
            // Only a shared folder can exist without any member.
            if report.is_none() && !aliases::is_root(&call.request.path) {
                return Err(DavError::new(Kind::NotFound, format!("{source} no longer exists")));
            }
        }
        TransferWork::Marker => {}
    }
    // A file or an empty folder has no operation that deletes the folder which it replaces.
    let is_empty_folder = report.is_none();
    if let Some(old) = replaced_folder.filter(|_| is_empty_folder || !target.is_folder()) {
        report = members::run(&call, old, FolderAction::Delete, locks).await?;
    }
    let mut report = report.unwrap_or_default();
    if is_empty_folder && !report.has_failed() {
        put::empty(&call, &target, properties, Precondition::default()).await?;
    }
    if !report.has_failed() {
        report.record(target.clone(), Ok(()));
        if let Some(step) = removal {
            report.record(target.as_file(), step.run(&call).await);
        }
    }
    folder::keep(&call, implicit_parent).await;
    report.respond(if replaced.is_some() { StatusCode::NO_CONTENT } else { StatusCode::CREATED })
}

fn plan(view: &DavView<'_>) -> Result<TransferPlan> {
    let request = view.request;
    let (destination, may_overwrite) = destination(view)?;
    // A shared file stays with its owner, so an editor's rename to a backup name copies it.
    let is_backup = request.method == "MOVE"
        && aliases::is_root(&request.path)
        && !request.path.is_folder()
        && aliases::is_draft(&destination);
    let is_move = request.method == "MOVE" && !is_backup;
    let from = view.tree(&request.path)?;
    let source = from.get(&request.path)?;
    if source.path.key().is_empty() {
        return Err(DavError::new(Kind::Denied, "a bucket cannot be copied, moved or renamed"));
    }
    if is_move {
        aliases::check_removable(&source.path)?;
        from.check(Action::DeleteObject, &source)?;
    } else if is_backup {
        from.check_write(&source.path)?;
    }
    let is_folder = source.path.is_folder();
    if is_folder || destination.is_folder() {
        aliases::check_removable(&destination)?;
    }
    let mut target = view.stored_path(&destination.as_file())?;
    if is_move && target == source.path.as_file() {
        // The rename changes only the name's Unicode form.
        target = target.with_key(format!("{}{}", target.parent().key(), destination.name()));
    }
    let target = if is_folder { target.as_folder() } else { target };
    let to = view.tree_for_write(&target)?;
    if target.overlaps(&source.path) {
        let detail = "the source and the destination are the same, or one contains the other";
        return Err(DavError::new(Kind::Denied, detail));
    }
    let replaced = to.occupant(&target)?;
    let from_precondition = view.check_conditions(Some(&source))?;
    let is_save = aliases::is_draft(&source.path) && aliases::is_root(&target);
    if let Some(old) = replaced.as_ref().filter(|_| !may_overwrite)
        && !(is_save && view.has_backup(old)?)
    {
        return Err(DavError::new(
            Kind::Precondition,
            format!("{target} exists and Overwrite is F"),
        ));
    }
    if is_folder && replaced.as_ref().is_some_and(|old| old.path.is_folder()) {
        check_unshared(view, &target)?;
    }
    let work = match (is_folder, request.depth()?) {
        (false, _) => {
            let to_precondition = match !may_overwrite || request.if_header.tests_etag() {
                true => unchanged(replaced.as_ref()),
                false => Precondition::default(),
            };
            let seen = if is_move { unchanged(Some(&source)) } else { from_precondition };
            let from = (&source.path, seen);
            let to = (&target, to_precondition);
            let step = MemberStep::transfer(view, is_move, from, to)?;
            let step = if is_backup { step.unlocking(view, &source.path)? } else { step };
            TransferWork::File(Box::new(step))
        }
        (true, Depth::Infinity) => TransferWork::Members { is_move },
        (true, Depth::Zero) if !is_move => TransferWork::Marker,
        (true, Depth::Zero | Depth::One) => {
            return Err(DavError::new(Kind::Invalid, "Depth must be infinity, or 0 for a copy"));
        }
    };
    let removal = match &replaced {
        Some(old) if is_folder && !old.path.is_folder() => {
            Some(MemberStep::delete(view, &old.path, unchanged(Some(old)))?)
        }
        Some(_) | None => None,
    };
    let implicit_parent = folder::implicit_parent(&from, &source.path)?.filter(|_| is_move);
    let properties = source.properties;
    let replaced = replaced.map(|old| old.path);
    Ok(TransferPlan {
        source: source.path,
        target,
        work,
        properties,
        replaced,
        removal,
        implicit_parent,
    })
}

/// Refuses to replace a folder whose shares or links would reveal its replacement. The caller may
/// lack the right to revoke them.
fn check_unshared(view: &DavView<'_>, folder: &DavPath) -> Result<()> {
    let bucket = folder.object()?.bucket;
    if folder_links::has_readers(view.state, &bucket, folder.key(), view.request.received)? {
        let detail = format!(
            "cannot replace {folder}, because it or something in it is shared; \
             rename or delete it first, or revoke its shares and links"
        );
        return Err(DavError::new(Kind::Conflict, detail));
    }
    Ok(())
}

/// Parses `Destination` and `Overwrite`.
fn destination(view: &DavView<'_>) -> Result<(DavPath, bool)> {
    let request = view.request;
    let invalid = |detail: &str| DavError::new(Kind::Invalid, detail);
    let url = request.header("destination")?.ok_or_else(|| invalid("Destination is required"))?;
    let path = DavUrl::parse(url).map_err(DavError::Fault).and_then(|url| view.resolve(&url));
    let path = path.map_err(|error| error.with_kind(Kind::NotFound, Kind::Denied))?;
    match request.header("overwrite")? {
        Some("T" | "t") | None => Ok((path, true)),
        Some("F" | "f") => Ok((path, false)),
        Some(_) => Err(invalid("Overwrite must be T or F")),
    }
}
