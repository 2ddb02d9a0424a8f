//! DELETE of a file, a folder or an empty bucket.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use protocol_api::dav::DavPath;
use protocol_base::Kind;
use protocol_metadata::metadata::Op;
use protocol_metadata::metadata::folders::FolderAction;
use protocol_metadata::metadata::policy::Action;

use super::call::{Call, DavView, Depth};
use super::error::{DavError, Result};
use super::members::{self, MemberStep, MemberUse};
use super::{aliases, folder};
use crate::common::auth::GUARDED;

struct DeletePlan {
    path: DavPath,
    /// `None` for a folder.
    file: Option<MemberStep>,
    implicit_parent: Option<DavPath>,
}

pub(super) async fn serve(call: Call) -> Result<Response> {
    let DeletePlan { path, file, implicit_parent } = call.read(GUARDED, plan).await?;
    if let Some(name) = path.bucket().filter(|_| path.key().is_empty()) {
        call.propose(Op::RemoveBucket { name: name.clone() }).await?;
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let report = match file {
        Some(step) => step.run(&call).await.map(|()| None)?,
        None => {
            let locks = members::check(&call, &path, MemberUse::Delete, None).await?;
            members::run(&call, &path, FolderAction::Delete, locks).await?
        }
    };
    folder::keep(&call, implicit_parent).await;
    report.unwrap_or_default().respond(StatusCode::NO_CONTENT)
}

fn plan(view: &DavView<'_>) -> Result<DeletePlan> {
    aliases::check_removable(&view.request.path)?;
    let tree = view.tree(&view.request.path)?;
    let entry = tree.get(&view.request.path)?;
    if !entry.path.key().is_empty() {
        tree.check(Action::DeleteObject, &entry)?;
    }
    let precondition = view.check_conditions(Some(&entry))?;
    let path = entry.path;
    let file = match path.is_folder() {
        false => Some(MemberStep::delete(view, &path, precondition)?),
        true if view.request.depth()? == Depth::Infinity => None,
        true => {
            return Err(DavError::new(Kind::Invalid, "a folder is deleted with Depth: infinity"));
        }
    };
    Ok(DeletePlan { implicit_parent: folder::implicit_parent(&tree, &path)?, path, file })
}
