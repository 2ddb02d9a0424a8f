//! Creates folders: on MKCOL, and when one would vanish with its last member.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use node_services::meta::Freshness;
use protocol_api::dav::{DavPath, Properties};
use protocol_base::Kind;
use protocol_metadata::metadata::{BucketName, Op, Precondition};
use tracing::debug;

use super::call::{Call, DavView};
use super::error::{DavError, Result};
use super::put;
use super::tree::Tree;
use crate::common::auth::GUARDED;
use crate::common::bucket_defaults::set_bucket_defaults;

pub(super) async fn create(call: &Call) -> Result<Response> {
    call.read(GUARDED, check_free).await?;
    let path = call.request.path.as_folder();
    match path.bucket().filter(|_| path.key().is_empty()) {
        Some(name) => create_bucket(call, name.clone()).await?,
        None => {
            match put::empty(call, &path, Properties::default(), Precondition::absent()).await {
                Err(error) if error.is(Kind::Precondition) => return Err(exists(&path)),
                result => _ = result?,
            }
        }
    }
    Ok(StatusCode::CREATED.into_response())
}

async fn create_bucket(call: &Call, name: BucketName) -> Result<()> {
    if let Err(error) = call.propose(Op::CreateBucket { name: name.clone() }).await {
        // Another request of this client may have created it.
        call.read(Freshness::Latest, check_free).await?;
        return Err(error);
    }
    let caller = &call.request.caller;
    set_bucket_defaults(&caller.meta(&call.api), caller.actor(), &name).await?;
    Ok(())
}

/// Clients create a file's folder before each upload and expect 405 if it exists, even where they
/// may not write.
fn check_free(view: &DavView<'_>) -> Result<()> {
    let path = &view.request.path.as_folder();
    let is_taken = match view.tree(path) {
        Ok(tree) => tree.has_folder(path)?,
        Err(error @ DavError::Unreadable(_)) => return Err(error),
        Err(_) => path.bucket().is_none(),
    };
    if is_taken || (!path.key().is_empty() && view.tree_for_write(path)?.occupant(path)?.is_some())
    {
        return Err(exists(path));
    }
    view.check_conditions(None).map(drop)
}

fn exists(path: &DavPath) -> DavError {
    DavError::Status(StatusCode::METHOD_NOT_ALLOWED, format!("{path} already exists"))
}

/// Returns the folder of `member` if it has no marker, and so exists only through its members.
pub(super) fn implicit_parent(tree: &Tree<'_>, member: &DavPath) -> Result<Option<DavPath>> {
    let parent = member.parent();
    let is_implicit = !parent.key().is_empty() && tree.object(&parent)?.is_none();
    Ok((is_implicit && tree.may_list(&parent) && tree.check_write(&parent).is_ok())
        .then_some(parent))
}

/// Gives a folder a marker if its last member has left. A client expects the folder to stay. The
/// request has already succeeded, so a failure is only logged.
pub(super) async fn keep(call: &Call, folder: Option<DavPath>) {
    let Some(folder) = folder else { return };
    let path = folder.clone();
    let read = move |view: &DavView<'_>| view.tree(&path)?.has_folder(&path);
    let result = match call.read(Freshness::Latest, read).await {
        Ok(false) => {
            put::empty(call, &folder, Properties::default(), Precondition::absent()).await.map(drop)
        }
        result => result.map(drop),
    };
    if let Err(error) = result {
        debug!(%folder, err = error.detail(), "cannot keep an empty folder");
    }
}
