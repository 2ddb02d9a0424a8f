//! `/api/v1/file-grants` and `/api/v1/shared`: files and folders that are shared with users and groups.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use futures::stream;
use node_peer::objects::{WriteTerms, dry_run, propose, put_object_late};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::path_grant::{self, PathGrant, PathGrantOp, Received, Recipient};
use protocol_metadata::metadata::s3::{self, Versioning};
use protocol_metadata::metadata::share::ShareRefusal;
use protocol_metadata::metadata::{
    Access, BucketName, ListQuery, ObjectName, Op, Precondition, Refusal, Source, SourceError,
    UserName, query,
};
use utoipa_axum::router::OpenApiRouter;

use super::grants::{access_document, access_of, received_buckets, recipient_option};
use super::groups::group_name;
use super::objects::name_of;
use super::people::{display_names, resolve};
use super::{documents, id_of, limit_of, named, proposed, request_id};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, file_details};

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(revoke))
        .routes(routes!(received))
        .routes(routes!(hide, unhide))
}

/// Shares a file or folder with a user or a group, or changes their access to it.
///
/// The recipient uses the same bucket and key, and sees nothing beside them. Requires the bucket's
/// owner, a grant on the bucket or an administrator.
#[utoipa::path(post, path = "/api/v1/file-grants", request_body = api::CreateFileGrant,
    responses((status = 200, body = api::FileGrantInfo)))]
async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(body): Json<api::CreateFileGrant>,
) -> Result<Json<api::FileGrantInfo>, Failure> {
    let recipient = match (&body.user, &body.group) {
        (Some(user), None) => Recipient::User(named(UserName::new(user))?),
        (None, Some(group)) => Recipient::Group(group_name(group)?),
        (Some(_), Some(_)) | (None, None) => {
            return Err(Failure::invalid("exactly one of user and group is required"));
        }
    };
    if body.key.is_empty() {
        let bucket = named(BucketName::new(&body.bucket))?;
        let (who, access) = (recipient_option(&recipient), access_of(body.access));
        let access = if access == Access::Read { "--read" } else { "--write" };
        return Err(Failure::invalid(format!(
            "a share must name a file or folder; to give access to the whole bucket, run \
             `shoal grant {bucket} {who} {access}`"
        )));
    }
    let name = name_of(&body.bucket, &body.key)?;
    let recipient = resolve(&api, &caller, recipient).await?;
    let ObjectName { bucket, key } = name.clone();
    let op = Op::from(PathGrantOp::Set { bucket, key, recipient, access: access_of(body.access) });
    let meta = caller.meta(&api);
    let request = request_id(&api, &headers)?;
    if body.key.ends_with('/') {
        // A refused request must not leave a marker.
        dry_run(&meta, request, std::slice::from_ref(&op), &caller.actor()).await?;
        ensure_marker(&api, &caller, name).await?;
    }
    let outcome = propose(&meta, request, op, caller.actor()).await?;
    let id = outcome.created_id().ok_or_else(documents::unexpected_outcome)?;
    let read = move |state: &dyn Source| {
        path_grant::query::grant(state, id)?.map(|grant| describe(state, &grant)).transpose()
    };
    // A change of access keeps the id, so the id is not the log index to wait for.
    let found = api.node.meta().read(Freshness::Latest, read).await?;
    Ok(Json(found.ok_or_else(|| Fault::from(Refusal::from(ShareRefusal::NoGrant(id))))?))
}

/// Gives a folder its marker object, so that the share outlasts the folder's last file. A caller
/// who cannot write one can still share the folder.
async fn ensure_marker(api: &Api, caller: &Caller, folder: ObjectName) -> Result<(), Fault> {
    let bucket = folder.bucket.clone();
    let first = ListQuery { prefix: folder.key.to_string(), limit: 1, ..ListQuery::default() };
    let read = move |state: &dyn Source| query::list(state, &bucket, &first);
    let listing = api.node.meta().read(Freshness::Latest, read).await?;
    // A change of access must not bring a deleted folder back.
    if listing.objects.first().is_none_or(|first| first.name == folder) {
        return Ok(());
    }
    let terms = ready(Ok::<_, Fault>(WriteTerms {
        precondition: Precondition::absent(),
        content_type: file_details::marker_type(),
        ..WriteTerms::default()
    }));
    let context = caller.objects(api);
    let nothing = stream::empty::<Result<Bytes, Fault>>();
    match Box::pin(put_object_late(&context, caller.actor(), folder, nothing, terms)).await {
        Err(fault) if [Kind::Precondition, Kind::Denied, Kind::Full].contains(&fault.kind) => {
            Ok(())
        }
        written => written.map(drop),
    }
}

/// Lists the shares that the caller gave to users and groups.
///
/// With `bucket`, its owner and administrators also see those that others gave.
#[utoipa::path(get, path = "/api/v1/file-grants",
    params(("bucket" = Option<String>, Query, description = "List only shares in this bucket"),
        ("key" = Option<String>, Query, description = "With `bucket`: list only shares of this key or prefix, or of a folder above it"),
        ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::FileGrantList)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::FileGrantList>, Failure> {
    let mut params = Params::new(query);
    let bucket = params.take("bucket")?.map(|text| named(BucketName::new(&text))).transpose()?;
    let key = params.take("key")?;
    let after = params.take("after")?.map(|text| id_of(&text, "a share")).transpose()?;
    let limit = limit_of(&mut params)?;
    if key.is_some() && bucket.is_none() {
        return Err(Failure::invalid("key requires bucket"));
    }
    let read = move |state: &dyn Source| {
        let mut found = path_grant::query::given(state, &caller.principal, bucket.as_ref(), None)?;
        found.retain(|it| Some(it.id) > after && key.as_deref().is_none_or(|key| covers(it, key)));
        let next = (found.len() > limit).then(|| found[limit - 1].id.to_string());
        let grants = found.iter().take(limit).map(|grant| describe(state, grant));
        let grants: Vec<_> = grants.collect::<Result<_, _>>()?;
        let users = grants.iter().flat_map(|it| it.user.iter().chain([&it.creator]));
        let display_names = display_names(state, users.map(String::as_str))?;
        Ok(api::FileGrantList { grants, next, display_names })
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

fn covers(grant: &PathGrant, key: &str) -> bool {
    key.strip_prefix(grant.key.as_str()).is_some_and(|rest| rest.is_empty() || grant.is_folder())
}

/// Ends a share with a user or a group.
///
/// Requires the user who gave or received it, the owner of its bucket or an administrator.
#[utoipa::path(delete, path = "/api/v1/file-grants/{id}", responses((status = 204)))]
async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::from(PathGrantOp::Revoke { id: id_of(&id, "a share")? });
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists the files and folders that are shared with the caller or their groups, and the buckets
/// that are granted to them.
#[utoipa::path(get, path = "/api/v1/shared", responses((status = 200, body = api::SharedList)))]
async fn received(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::SharedList>, Failure> {
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| {
        let found = path_grant::query::received(state, &caller.principal)?;
        let hidden = path_grant::query::hidden(state, &caller.user().name)?;
        let buckets = received_buckets(state, &caller.user().name)?;
        let givers = found.iter().map(|it| it.grant.giver.as_str());
        let owners = buckets.iter().map(|it| it.owner.as_str());
        let display_names = display_names(state, givers.chain(owners))?;
        let shared = found.into_iter().map(|share| item(share, &hidden, now)).collect();
        Ok(api::SharedList { shared, buckets, display_names })
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

/// Hides a received share from the caller's timeline, searches and WebDAV listing.
#[utoipa::path(put, path = "/api/v1/shared/{id}/hidden", responses((status = 204)))]
async fn hide(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::from(PathGrantOp::Hide { id: id_of(&id, "a share")?, is_hidden: true });
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Shows a hidden share again.
#[utoipa::path(delete, path = "/api/v1/shared/{id}/hidden", responses((status = 204)))]
async fn unhide(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::from(PathGrantOp::Hide { id: id_of(&id, "a share")?, is_hidden: false });
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn item(share: Received, hidden: &BTreeMap<u64, PathGrant>, now: WallTime) -> api::SharedItem {
    let moving = share.is_moving(now);
    let Received { name, grant, .. } = share;
    let is_group = matches!(grant.recipient, Recipient::Group(_));
    api::SharedItem {
        id: grant.id.to_string(),
        origin: (grant.origin() != grant.id).then(|| grant.origin().to_string()),
        group: is_group.then(|| grant.recipient.name().to_owned()),
        name,
        bucket: grant.bucket.to_string(),
        key: grant.key.to_string(),
        kind: grant.kind().to_owned(),
        access: access_document(grant.access),
        owner: grant.giver.to_string(),
        moving,
        hidden: hidden.contains_key(&grant.origin()),
    }
}

fn describe(state: &dyn Source, grant: &PathGrant) -> Result<api::FileGrantInfo, SourceError> {
    let is_group = matches!(grant.recipient, Recipient::Group(_));
    let recipient = grant.recipient.name();
    let mode = s3::query::config(state, &grant.bucket)?.versioning;
    Ok(api::FileGrantInfo {
        id: grant.id.to_string(),
        bucket: grant.bucket.to_string(),
        key: grant.key.to_string(),
        kind: grant.kind().to_owned(),
        user: (!is_group).then(|| recipient.to_owned()),
        group: is_group.then(|| recipient.to_owned()),
        access: access_document(grant.access),
        creator: grant.giver.to_string(),
        created: documents::time_text(grant.created),
        state: grant.state(state)?.name().to_owned(),
        no_trash: grant.access == Access::Write
            && matches!(mode, Versioning::Unversioned | Versioning::Suspended),
    })
}
