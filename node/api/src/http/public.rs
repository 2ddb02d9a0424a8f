//! `/public`: published objects and the lists of published folders, served without a token.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::files::{desktop_trash, sharing};
use protocol_metadata::metadata::friends::{self, Audience};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{
    BucketName, ListQuery, NamedObject, ObjectKey, ObjectName, ObjectVersion, Source, SourceError,
    query, s3,
};

use crate::common::client::context_of;
use crate::common::entity::Entity;
use crate::common::guests::{Guest, redact};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, Services, index_page};

/// Shared caches may keep a response but must revalidate it, so unpublishing takes effect at once.
const CACHE_CONTROL: &str = "public, no-cache";

/// What a public URL leads to.
enum Found {
    File(NamedObject),
    Page(String),
    FolderWithoutSlash,
}

/// Downloads the current version of a published object, without a token.
///
/// If `key` ends in a slash and lies in a published folder or bucket, the response is an HTML list of its files.
/// Private and missing objects give the same 404, as do all objects while the audience is `friends`.
/// Bandwidth is limited by `--guest-rate`. Unknown query parameters are ignored, because
/// shared links pick up tracking parameters.
#[utoipa::path(get, path = "/public/{bucket}/{*key}", security(()),
    params(("download" = Option<String>, Query),
        ("after" = Option<String>, Query, description = "The name after which a list continues")),
    responses((status = 200, body = Vec<u8>), (status = 206, body = Vec<u8>), (status = 304),
        (status = 404, body = api::Problem), (status = 429, body = api::Problem)))]
pub(super) async fn read(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    Parts { method, uri, headers, extensions, .. }: Parts,
) -> Result<Response, Failure> {
    let slot = services.guests.admit(api.node.env(), &Guest::of(&extensions, &bucket)).await?;
    let not_found = || Fault::new(Kind::NotFound, "no public object exists at this URL");
    let bucket = BucketName::new(&bucket).map_err(|_| not_found())?;
    let mut params = Params::new(query);
    let (client, after) = (context_of(&extensions), params.take("after")?);
    let read = move |state: &dyn Source| {
        let is_open = friends::query::audience(state)? == Audience::Everyone;
        match Rights::of_anonymous(state, &bucket, Arc::clone(&client))?.filter(|_| is_open) {
            Some(rights) => find(state, &rights, &key, after.as_deref()),
            None => Ok(None),
        }
    };
    // The local state could still show an object that is no longer published.
    let found = api.node.meta().read(Freshness::Latest, read).await;
    let response = match found.map_err(|fault| redact(fault.into()))?.ok_or_else(not_found)? {
        Found::File(NamedObject { name, object }) => {
            let content = object.content.ok_or_else(not_found)?;
            let mut entity = Entity::object(&name, &content, object.modified);
            entity.cache_control = CACHE_CONTROL;
            let entity = entity.with_download_name(&mut params)?;
            entity.serve(&api, &method, &headers).await.map_err(redact)?
        }
        Found::Page(page) => {
            let headers = [
                ("cache-control", CACHE_CONTROL.to_owned()),
                ("content-length", page.len().to_string()),
            ];
            (index_page::HEADERS, headers, page).into_response()
        }
        Found::FolderWithoutSlash => index_page::add_slash(&uri),
    };
    Ok(response.map(|body| services.guests.pace(api.node.env(), body, slot)))
}

/// Lists the files of a published bucket as HTML, without a token.
#[utoipa::path(get, path = "/public/{bucket}/", security(()),
    params(("after" = Option<String>, Query, description = "The name after which the list continues")),
    responses((status = 200, body = String, content_type = "text/html"),
        (status = 404, body = api::Problem), (status = 429, body = api::Problem)))]
pub(super) async fn list(
    api: State<Arc<Api>>,
    services: Extension<Arc<Services>>,
    Path(bucket): Path<String>,
    query: Query<Vec<(String, String)>>,
    parts: Parts,
) -> Result<Response, Failure> {
    read(api, services, Path((bucket, String::new())), query, parts).await
}

fn find(
    state: &dyn Source,
    rights: &Rights,
    key: &str,
    after: Option<&str>,
) -> Result<Option<Found>, SourceError> {
    let bucket = &rights.bucket().name;
    if (key.is_empty() || key.ends_with('/')) && is_listable(state, rights, key)? {
        return Ok(Some(Found::Page(page(state, rights, key, after)?)));
    }
    let Ok(key) = ObjectKey::new(key) else { return Ok(None) };
    let name = ObjectName { bucket: bucket.clone(), key };
    if let Some(object) = query::object(state, bucket, &name.key)?
        && is_served(state, rights, &name, &object)?
    {
        return Ok(Some(Found::File(NamedObject { name, object })));
    }
    Ok(is_listable(state, rights, &format!("{}/", name.key))?.then_some(Found::FolderWithoutSlash))
}

fn is_served(
    state: &dyn Source,
    rights: &Rights,
    name: &ObjectName,
    object: &ObjectVersion,
) -> Result<bool, SourceError> {
    let get = Operation::on_object(Action::GetObject, name.key.as_str());
    Ok(query::is_object_public(state, name, object)?
        && s3::query::attributes(state, &name.bucket, &name.key, object.version)?
            .sealed_key()
            .is_none()
        && !rights.denies(&get.with_existing_tags(Some(&object.tags))))
}

/// A folder whose files were published one by one has no list, because it may hold private ones.
fn is_listable(state: &dyn Source, rights: &Rights, prefix: &str) -> Result<bool, SourceError> {
    let bucket = &rights.bucket().name;
    Ok(query::is_in_publication(state, bucket, prefix)?
        && !desktop_trash::contains(prefix)
        && (prefix.is_empty() || sharing::exists(state, bucket, prefix)?)
        && !rights.denies(&Operation::listing(Action::ListBucket, prefix, Some("/"))))
}

fn page(
    state: &dyn Source,
    rights: &Rights,
    prefix: &str,
    after: Option<&str>,
) -> Result<String, SourceError> {
    let bucket = &rights.bucket().name;
    let range = ListQuery {
        prefix: prefix.to_owned(),
        delimiter: Some("/".to_owned()),
        after: after.map(|name| format!("{prefix}{name}")),
        owner: None,
        limit: rights.page_rows(LIST_ROWS_MAX),
    };
    let listing = query::list(state, bucket, &range)?;
    let above = prefix.strip_suffix('/');
    let has_parent = above.map(|it| query::is_in_publication(state, bucket, it)).transpose()?;
    let mut page =
        index_page::head(&format!("{bucket}/{prefix}"), "Bytes", has_parent == Some(true));
    for folder in listing.prefixes.iter().filter(|it| !desktop_trash::contains(it)) {
        page += &index_page::row(&folder[prefix.len()..], None);
    }
    for NamedObject { name, object } in &listing.objects {
        if name.key.as_str() != prefix && is_served(state, rights, name, object)? {
            let content = object.content.as_ref().map(|it| (it.size, it.root));
            page += &index_page::row(&name.key.as_str()[prefix.len()..], content);
        }
    }
    page.extend(listing.next.map(|last| index_page::next_page(&last[prefix.len()..])));
    Ok(page + index_page::TAIL)
}
