//! DELETE of a file, a folder or an empty bucket.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use protocol_api::dav::DavPath;
use protocol_base::Kind;
use protocol_metadata::metadata::Op;
use protocol_metadata::metadata::policy::Action;

use super::call::{Call, Depth, View};
use super::error::{DavError, Result};
use super::folder;
use super::members::{self, Job, Report, Step};
use crate::common::auth::GUARDED;

struct Plan {
    path: DavPath,
    /// `None` for a folder.
    file: Option<Step>,
    implicit_parent: Option<DavPath>,
}

pub(super) async fn serve(call: Call) -> Result<Response> {
    let Plan { path, file, implicit_parent } = call.read(GUARDED, plan).await?;
    if let Some(name) = path.bucket().filter(|_| path.key().is_empty()) {
        call.propose(Op::RemoveBucket { name: name.clone() }).await?;
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let mut report = Report::default();
    match file {
        Some(step) => _ = step.run(&call).await?,
        None => {
            members::check(&call, &path, &Job::DELETE_ALL).await?;
            members::run(&call, &path, &Job::DELETE_ALL, &mut report).await;
        }
    }
    folder::keep(&call, implicit_parent).await;
    report.respond(StatusCode::NO_CONTENT)
}

fn plan(view: &View<'_>) -> Result<Plan> {
    let tree = view.tree(&view.request.path)?;
    let entry = tree.get(&view.request.path)?;
    if !entry.path.key().is_empty() {
        tree.check(Action::DeleteObject, &entry)?;
    }
    let precondition = view.check_conditions(Some(&entry))?;
    let path = entry.path;
    let file = match path.is_folder() {
        false => Some(Step::delete(view, &path, precondition)?),
        true if view.request.depth()? == Depth::Infinity => None,
        true => {
            return Err(DavError::new(Kind::Invalid, "a folder is deleted with Depth: infinity"));
        }
    };
    Ok(Plan { implicit_parent: folder::implicit_parent(&tree, &path)?, path, file })
}
