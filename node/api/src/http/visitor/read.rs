//! Serves file and folder links: their pages, bytes, thumbnails and archives.

use axum::http::StatusCode;
use axum::response::Response;
use node_services::meta::Freshness;
use protocol_api::dav::Properties;
use protocol_base::Kind;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::share::Scope;
use protocol_metadata::metadata::{
    Content, ListQuery, NamedObject, ObjectKey, ObjectName, ObjectVersion, Source, SourceError,
    query, s3,
};

use super::media::{Media, preview_type};
use super::pages::{self, FileRow, FolderPage};
use super::{Visit, guest_of, unavailable};
use crate::common::entity::Entity;
use crate::common::problem::Failure;
use crate::http::thumbnails;
use crate::http::zip::{self, Budget, Plan, Selection};

/// Files and folders on one page.
const PAGE_ROWS: usize = 500;

/// The freshness of a visitor's reads. Opening the link has already caught up with the leader.
const CAUGHT_UP: Freshness = Freshness::Local;

pub(super) async fn respond(visit: &Visit, budget: &Budget) -> Result<Response, Failure> {
    // Keys are never normalised, so no path can lead out of the prefix.
    let key = format!("{}{}", visit.share.scope.key(), visit.path);
    let is_folder_link = matches!(visit.share.scope, Scope::Folder(_));
    if !is_folder_link && !visit.path.is_empty() {
        return Err(unavailable());
    }
    if key.is_empty() || key.ends_with('/') {
        folder(visit, budget, key).await
    } else {
        file(visit, &key).await
    }
}

async fn file(visit: &Visit, key: &str) -> Result<Response, Failure> {
    let key = ObjectKey::new(key).map_err(|_| unavailable())?;
    let name = ObjectName { bucket: visit.share.bucket.clone(), key };
    let wanted = name.clone();
    let share = visit.share.clone();
    // Another file may have taken the name while the link's password was being checked.
    let read = move |state: &dyn Source| {
        let ObjectName { bucket, key } = &wanted;
        let served = share.served_version(state, key)?;
        served.map(|object| s3::query::with_attributes(state, bucket, key, object)).transpose()
    };
    let found = visit.api.node.meta().read(CAUGHT_UP, read).await?;
    let found = found.filter(|found| zip::obstacle(&visit.rights, &name.key, found).is_none());
    let version = found.ok_or_else(unavailable)?;
    let object = &version.object;
    let content = object.content.as_ref().ok_or_else(unavailable)?;
    let file_name = name.key.as_str().rsplit('/').next().unwrap_or_default();
    let entity_of =
        |content: &Content| Entity::object(&name, content, object.modified).known_as(file_name);
    let content_type = preview_type(file_name, &content.content_type);
    let has = |parameter: &str| !visit.params().take_all(parameter).is_empty();
    let thumbnail_size = visit.params().take("thumbnail")?;
    let entity = if has("download") {
        entity_of(content).with_download_name(&mut visit.params())?
    } else if let Some(size) = thumbnail_size {
        thumbnail(visit, content, &size).await?
    } else if has("preview") && Media::of(&content_type).is_some() {
        entity_of(&Content { content_type, ..content.clone() })
    } else {
        return Ok(pages::file(visit, file_name, &with_file_date(version)).respond(StatusCode::OK));
    };
    entity.serve(&visit.api, &visit.request.method, &visit.request.headers).await
}

/// Browsers revalidate a thumbnail, so revoking the link also ends the use of cached ones.
async fn thumbnail(visit: &Visit, content: &Content, size: &str) -> Result<Entity, Failure> {
    if !matches!(size, "" | "large") {
        return Err(Failure::invalid("thumbnail must have no value, or the value large"));
    }
    match thumbnails::entity(&visit.api, content, size == "large").await {
        // The reason can name the peer's tools, which guests must not see.
        Err(fault) if fault.kind == Kind::Invalid => {
            Err(Failure::invalid("this file has no thumbnail"))
        }
        result => result.map_err(Failure::from),
    }
}

/// Returns a version as pages show it: with the file's own date, if its upload recorded one.
fn with_file_date(version: s3::Version) -> ObjectVersion {
    let date = Properties::from(version.attributes.metadata).modified();
    ObjectVersion { modified: date.unwrap_or(version.object.modified), ..version.object }
}

async fn folder(visit: &Visit, budget: &Budget, prefix: String) -> Result<Response, Failure> {
    if !visit.rights.allows(&Operation::listing(Action::ListBucket, &prefix, Some("/"))) {
        return Err(unavailable());
    }
    let rights = visit.rights.clone();
    let mut params = visit.params();
    if params.take("download")?.is_some() {
        let disposition = zip::default_disposition(&visit.share.bucket, &prefix);
        let selection = Selection::new(prefix, Vec::new())?;
        let reserved = budget.reserve(&guest_of(&visit.request).0)?;
        let plan = Plan::build(&visit.api, reserved, rights, selection).await?;
        return Ok(zip::respond(&visit.api, plan, &disposition, &visit.request.method));
    }
    if params.take("thumbnail")?.is_some() {
        return Err(Failure::invalid("a folder has no thumbnail"));
    }
    let after = params.take("after")?.map(|name| format!("{prefix}{name}"));
    let delimiter = Some("/".to_owned());
    let limit = rights.page_rows(PAGE_ROWS);
    let list = ListQuery { prefix, delimiter, after, limit, ..ListQuery::default() };
    let read = move |state: &dyn Source| folder_page(state, &rights, &list);
    let page = visit.api.node.meta().read(CAUGHT_UP, read).await?.ok_or_else(unavailable)?;
    Ok(pages::folder(visit, &page).respond(StatusCode::OK))
}

/// Returns `None` if the folder does not exist.
fn folder_page(
    state: &dyn Source,
    rights: &Rights,
    list: &ListQuery,
) -> Result<Option<FolderPage>, SourceError> {
    let bucket = &rights.bucket().name;
    let is_first = list.after.is_none();
    if rights.omits(&list.prefix) {
        return Ok(None);
    }
    let mut listing = query::list(state, bucket, list)?;
    listing.prefixes.retain(|prefix| !rights.omits(prefix));
    let is_empty = listing.objects.is_empty() && listing.prefixes.is_empty();
    if is_empty && is_first && !list.prefix.is_empty() {
        return Ok(None);
    }
    let relative = |key: &str| key[list.prefix.len()..].to_owned();
    let mut files = Vec::new();
    for NamedObject { name, object } in listing.objects {
        // This is the folder's own marker.
        if name.key.as_str() == list.prefix {
            continue;
        }
        let version = s3::query::with_attributes(state, bucket, &name.key, object)?;
        let is_available = zip::obstacle(rights, &name.key, &version).is_none();
        // User metadata needs the right to read the file.
        let object = if is_available { with_file_date(version) } else { version.object };
        files.push(FileRow { name: relative(name.key.as_str()), object, is_available });
    }
    let folders = listing.prefixes.iter().map(String::as_str).map(relative).collect();
    Ok(Some(FolderPage { folders, files, is_first, next: listing.next.as_deref().map(relative) }))
}
