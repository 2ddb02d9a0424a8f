//! The routes through which a client reports that it moved, replaced or restored a whole folder.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_metadata::metadata::files::sharing;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::trash::late_edit::EditBase;
use protocol_metadata::metadata::trash::{lineage, renamed_folder};
use protocol_metadata::metadata::{Access, BucketName, ObjectKey, Source};
use utoipa_axum::router::OpenApiRouter;

use super::trash::past_time;
use super::{access, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::folder_links::BucketShares;
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(follow))
        .routes(routes!(end))
        .routes(routes!(restore))
        .routes(routes!(renamed))
}

/// Checks actions on `key`. Also returns whether the caller may learn what others have shared.
async fn authorize<'a>(
    api: &'a Api,
    caller: &'a Caller,
    bucket: &str,
    key: &str,
    actions: &[Action],
) -> Result<(BucketShares<'a>, bool), Failure> {
    let bucket = named(BucketName::new(bucket))?;
    let key = key.to_owned();
    let actions = actions.to_vec();
    let check = move |_: &dyn Source, rights: &Rights| {
        for action in &actions {
            access::check(rights, &Operation::on_object(*action, &key))?;
        }
        Ok(rights.base_access() >= Some(Access::Write))
    };
    let is_told = access::in_bucket(api, caller, &bucket, Freshness::Latest, check).await?;
    Ok((BucketShares { api, caller, bucket }, is_told))
}

fn told(is_told: bool, notices: Vec<String>) -> Json<api::ShareNotices> {
    let mut body = api::ShareNotices::default();
    if is_told {
        body.notices = notices;
    }
    Json(body)
}

const MOVE_ACTIONS: &[Action] = &[Action::DeleteObject, Action::GetObject];

/// Makes the links, drop boxes and shares with people of a moved folder follow it.
///
/// Send this after moving all of the folder's files. Requires permission to read and delete them.
/// With `Prefer: return=representation`, the response names those that did not follow.
/// The cluster also records a rename that its own records of moves confirm.
#[utoipa::path(post, path = "/api/v1/shares/follow", request_body = api::MovedFolder,
    responses((status = 204), (status = 200, body = api::ShareNotices)))]
async fn follow(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(body): Json<api::MovedFolder>,
) -> Result<Response, Failure> {
    for prefix in body.to.iter().filter(|to| !to.is_empty()).chain([&body.from]) {
        check_folder(prefix)?;
    }
    let (shares, is_told) =
        authorize(&api, &caller, &body.bucket, &body.from, MOVE_ACTIONS).await?;
    let notices = shares.follow(&body.from, body.to.as_deref()).await?;
    Ok(match headers.get("prefer").is_some_and(|value| value == "return=representation") {
        true => told(is_told, notices).into_response(),
        false => StatusCode::NO_CONTENT.into_response(),
    })
}

fn check_folder(prefix: &str) -> Result<(), Failure> {
    if !named(ObjectKey::new(prefix))?.as_str().ends_with('/') {
        return Err(Failure::invalid("the name of a folder must end in a slash"));
    }
    Ok(())
}

/// Ends the shares, links and publications of a file, or of a folder and everything in it.
///
/// Send this before writing another file or folder under that name. Requires permission to read and
/// delete the old one.
#[utoipa::path(post, path = "/api/v1/shares/end", request_body = api::ReplacedItem,
    responses((status = 200, body = api::ShareNotices)))]
async fn end(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(body): Json<api::ReplacedItem>,
) -> Result<Json<api::ShareNotices>, Failure> {
    named(ObjectKey::new(&body.key))?;
    let (shares, is_told) = authorize(&api, &caller, &body.bucket, &body.key, MOVE_ACTIONS).await?;
    Ok(told(is_told, shares.end(&body.key).await?))
}

/// Takes shares and links back to the names that they had at an earlier time.
///
/// Send this after the last step of a restore. One returns only if its present name is gone, its
/// earlier name has exactly the content of that time, and the caller could have moved it.
#[utoipa::path(post, path = "/api/v1/shares/restore", request_body = api::RestoredPrefix,
    responses((status = 200, body = api::ShareNotices)))]
async fn restore(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(body): Json<api::RestoredPrefix>,
) -> Result<Json<api::ShareNotices>, Failure> {
    let to = past_time(&body.at, api.node.env().wall())?;
    let (shares, is_told) =
        authorize(&api, &caller, &body.bucket, &body.prefix, &[Action::PutObject]).await?;
    Ok(told(is_told, shares.restore(&body.prefix, to).await?))
}

/// Says where the files of a folder that no longer exists were moved.
///
/// With `member`, it instead follows the recorded renames of the folder that held that version.
#[utoipa::path(get, path = "/api/v1/renamed/{bucket}",
    params(("prefix" = String, Query, description = "The folder's old prefix, with its final slash"),
        ("member" = Option<String>, Query, description = "`VERSION/KEY` of a file that the folder held")),
    responses((status = 200, body = api::RenamedFolder)))]
async fn renamed(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::RenamedFolder>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let prefix = params.take("prefix")?.unwrap_or_default();
    let member = params.parse::<EditBase>("member", "VERSION/KEY")?;
    check_folder(&prefix)?;
    let read = move |state: &dyn Source, rights: &Rights| {
        let action = if member.is_some() { Action::ListBucket } else { Action::ListBucketVersions };
        access::check(rights, &Operation::listing(action, &prefix, None))?;
        let may_list =
            |to: &String| rights.allows(&Operation::listing(Action::ListBucket, to, None));
        let mut folder = api::RenamedFolder::default();
        if let Some(member) = &member {
            let since = rights.shared_since(state, member.key.as_str())?;
            let name = renamed_folder::new_name(state, rights.bucket(), &prefix, member, since)?;
            folder.recorded = name.filter(may_list);
        } else if !sharing::exists(state, &rights.bucket().name, &prefix)? {
            folder.to = lineage::renamed_to(state, rights.bucket(), &prefix)?.filter(may_list);
        }
        Ok(folder)
    };
    access::in_bucket(&api, &caller, &bucket, GUARDED, read).await.map(Json)
}
