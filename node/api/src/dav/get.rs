//! GET and HEAD.

use axum::http::header;
use axum::response::{IntoResponse, Response};
use protocol_api::dav::DavPath;
use protocol_metadata::metadata::policy::Action;
use protocol_metadata::metadata::{Content, ContentType, Refusal, SettingRefusal};

use super::call::{Call, DavView};
use super::error::Result;
use crate::common::auth::GUARDED;
use crate::common::entity::Entity;
use crate::common::file_details::guess_type;

const FOLDER_TEXT: &str = "This is a WebDAV folder. Open its address in a WebDAV client.\n";

pub(super) async fn serve(call: &Call) -> Result<Response> {
    let Some(entity) = call.read(GUARDED, find).await? else {
        return Ok(FOLDER_TEXT.into_response());
    };
    let mut headers = call.request.headers.clone();
    // Clients set modification times, so an earlier one does not mean that the file is unchanged.
    let modified = entity.validators.last_modified().map(httpdate::fmt_http_date);
    if headers.get(header::IF_MODIFIED_SINCE).and_then(|it| it.to_str().ok()) != modified.as_deref()
    {
        headers.remove(header::IF_MODIFIED_SINCE);
    }
    Ok(entity.serve(&call.api, &call.request.method, &headers).await?)
}

/// Returns `None` for a folder.
fn find(view: &DavView<'_>) -> Result<Option<Entity>> {
    let path = &view.request.path;
    if path.bucket().is_none() {
        return Ok(None);
    }
    let tree = view.tree(path)?;
    let entry = tree.get(path)?;
    view.check_if_header(Some(&entry))?;
    let Some(content) = entry.content() else { return Ok(None) };
    tree.check(Action::GetObject, &entry)?;
    if entry.has_customer_key {
        return Err(Refusal::from(SettingRefusal::CustomerKey).into());
    }
    let content_type = media_type(path, &content.content_type);
    let content = Content { content_type, ..content.clone() };
    Ok(Some(Entity::object(&path.object()?, &content, entry.modified)))
}

/// Replaces the default type with a guess from the name. Drives send no type, and an editor's
/// temporary file has the wrong name when it is stored.
pub(super) fn media_type(path: &DavPath, stated: &ContentType) -> ContentType {
    if *stated != ContentType::default() {
        return stated.clone();
    }
    guess_type(path.name())
}
