//! `/api/v1/shares`: creates, lists and revokes share links. The `visitor` module serves them to the people
//! who open them.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::limits::{DROP_BYTES_DEFAULT, DROP_FILES_DEFAULT, LIST_ROWS_MAX};
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::policy::Action;
use protocol_metadata::metadata::share::query::{self as share_query, Index};
use protocol_metadata::metadata::share::{
    NewShare, Scope, Share, ShareOp, ShareRefusal, ShareSecret, Volume,
};
use protocol_metadata::metadata::{
    BucketName, Command, Label, ListQuery, ObjectKey, Op, Refusal, RequestParams, Source,
    SourceError, query,
};
use utoipa_axum::router::OpenApiRouter;

use super::{access, documents, home, id_of, limit_of, named, proposed, request_id, visitor};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services, passwords};
use protocol_metadata::metadata::policy::Rights;

/// The timeout for committing a share link. It covers a leader election with some margin.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(revoke))
        .merge(super::share_moves::routes())
}

/// Creates a share link to a file or folder, or a drop box.
///
/// The link has the caller's access for as long as the caller has it.
#[utoipa::path(post, path = "/api/v1/shares", request_body = api::CreateShare,
    params(("X-Shoal-Request" = Option<String>, Header)),
    responses((status = 201, body = api::ShareInfo)))]
async fn create(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    headers: HeaderMap,
    Json(body): Json<api::CreateShare>,
) -> Result<(StatusCode, Json<api::ShareInfo>), Failure> {
    let env = api.node.env();
    let mut new = NewShare {
        secret: ShareSecret::default(),
        bucket: named(BucketName::new(&body.bucket))?,
        scope: scope_of(body.key, body.upload)?,
        label: named(Label::new(&body.label))?,
        ttl_ms: body.expires_in_ms,
        password: None,
    };
    check_reach(&api, &caller, &new, body.whole_home).await?;
    env.fill_secret(&mut new.secret.0);
    if let Some(password) = &body.password {
        passwords::check_new(password)?;
        new.password = Some(services.passwords.hash(env, password).await?);
    }
    // A retry has another secret and salt. Leaving them out of its id gives it the first link.
    let actor = caller.actor();
    let stable = Op::Share(ShareOp::create(new.redacted(), body.fixed));
    let request = named(request_id(&api, &headers)?.to(&actor, &RequestParams::Change(&stable)))?;
    let op = Op::Share(ShareOp::create(new, body.fixed));
    let command = Command { request, at: WallTime::default(), actor, op };
    let outcome = caller.meta(&api).submit(command, COMMIT_TIMEOUT).await?;
    let id = outcome.created_id().ok_or_else(documents::unexpected_outcome)?;
    let now = env.wall();
    let read = move |state: &dyn Source| {
        share_query::share(state, id)?.map(|share| describe(state, &caller, share, now)).transpose()
    };
    let created = api.node.meta().read(Freshness::Since(id), read).await?;
    let created = created.ok_or_else(|| Fault::from(Refusal::from(ShareRefusal::NoShare(id))))?;
    Ok((StatusCode::CREATED, Json(created)))
}

/// Refuses a link that would show more than its maker is likely to mean.
async fn check_reach(
    api: &Api,
    caller: &Caller,
    new: &NewShare,
    allows_whole_home: bool,
) -> Result<(), Failure> {
    if new.scope == Scope::Folder(String::new()) && !allows_whole_home {
        home::refuse_whole(api, caller, &new.bucket, "link").await?;
    }
    let scope = new.scope.clone();
    let would_publish = move |state: &dyn Source, rights: &Rights| {
        Ok(rights.base_access().is_some() && scope.would_publish(state, &rights.bucket().name)?)
    };
    if access::in_bucket(api, caller, &new.bucket, Freshness::Latest, would_publish).await? {
        return Err(Failure::invalid(
            "that folder is published, so whatever visitors send would be public; choose another",
        ));
    }
    Ok(())
}

fn scope_of(key: String, upload: Option<api::DropLimits>) -> Result<Scope, Failure> {
    Ok(match upload {
        Some(api::DropLimits { max_bytes, max_files }) => {
            let bytes = max_bytes.unwrap_or(DROP_BYTES_DEFAULT);
            let limit = Volume { bytes, files: max_files.unwrap_or(DROP_FILES_DEFAULT) };
            Scope::DropBox { prefix: key, limit }
        }
        None if key.is_empty() || key.ends_with('/') => Scope::Folder(key),
        None => Scope::File(named(ObjectKey::new(&key))?),
    })
}

/// Lists share links.
///
/// Users see their own and administrators see all. With `bucket`, its owner sees all links into it.
/// Only a link's creator gets its `path`.
#[utoipa::path(get, path = "/api/v1/shares",
    params(("bucket" = Option<String>, Query, description = "List only links into this bucket"),
        ("key" = Option<String>, Query, description = "With `bucket`: list only links that name this key or prefix, or let visitors read it"),
        ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::ShareList)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::ShareList>, Failure> {
    let mut params = Params::new(query);
    let filter = Filter {
        bucket: params.take("bucket")?.map(|text| named(BucketName::new(&text))).transpose()?,
        key: params.take("key")?,
        after: params.take("after")?.map(|text| id_of(&text, "a link")).transpose()?,
        limit: limit_of(&mut params)?,
    };
    if filter.key.is_some() && filter.bucket.is_none() {
        return Err(Failure::invalid("key requires bucket"));
    }
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| {
        let found = filter.select(state, &caller)?;
        let last = found.last().filter(|_| found.len() == filter.limit);
        let next = last.map(|share| share.id.to_string());
        let shares = found.into_iter().map(|share| describe(state, &caller, share, now));
        Ok(api::ShareList { shares: shares.collect::<Result<_, _>>()?, next })
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

struct Filter {
    bucket: Option<BucketName>,
    key: Option<String>,
    after: Option<u64>,
    limit: usize,
}

impl Filter {
    /// Cost: with a filter, up to one read for each link of the caller or the bucket.
    fn select(&self, state: &dyn Source, caller: &Caller) -> Result<Vec<Share>, SourceError> {
        let is_manager = |bucket: &BucketName| -> Result<bool, SourceError> {
            let rights = caller.principal.rights(state, bucket)?;
            Ok(rights.is_some_and(|rights| rights.check_owner(Action::GetBucketAcl).is_ok()))
        };
        let index = match &self.bucket {
            Some(bucket) if caller.is_admin() || is_manager(bucket)? => Index::Bucket(bucket),
            None if caller.is_admin() => Index::All,
            Some(_) | None => Index::User(&caller.user().name),
        };
        let mut found = Vec::new();
        let mut after = self.after;
        while found.len() < self.limit {
            let page = share_query::shares(state, index, after, LIST_ROWS_MAX)?;
            let Some(last) = page.last() else { break };
            after = Some(last.id);
            found.extend(page.into_iter().filter(|share| {
                self.bucket.as_ref().is_none_or(|bucket| *bucket == share.bucket)
                    && self.key.as_deref().is_none_or(|key| share.scope.covers(key))
            }));
        }
        found.truncate(self.limit);
        Ok(found)
    }
}

/// Revokes a share link.
///
/// Requires its creator, the owner of its bucket or an administrator.
#[utoipa::path(delete, path = "/api/v1/shares/{id}",
    params(("X-Shoal-Request" = Option<String>, Header)), responses((status = 204)))]
async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::Share(ShareOp::Revoke { id: id_of(&id, "a link")? });
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Describes a share link, in the state that a visitor at the caller's address would find.
fn describe(
    state: &dyn Source,
    caller: &Caller,
    share: Share,
    now: WallTime,
) -> Result<api::ShareInfo, SourceError> {
    let status = match share.rights(state, caller.principal.context(), now)? {
        Err(inactive) => inactive.name(),
        Ok(_) if is_missing(state, &share)? => "missing",
        Ok(_) if share.room().is_some_and(|room| room.bytes == 0 || room.files == 0) => "full",
        Ok(_) => "active",
    };
    let Volume { bytes, files } = share.received;
    let upload = if let Scope::DropBox { limit, .. } = &share.scope {
        Some(api::DropUsage { bytes, files, max_bytes: limit.bytes, max_files: limit.files })
    } else {
        None
    };
    Ok(api::ShareInfo {
        id: share.id.to_string(),
        kind: share.scope.kind().to_owned(),
        bucket: share.bucket.to_string(),
        key: share.key_for(state, &caller.principal)?,
        path: (share.creator == caller.user().name).then(|| visitor::path_of(&share)),
        creator: share.creator.to_string(),
        label: share.label.to_string(),
        created: documents::time_text(share.created),
        expires: share.expires.map(documents::time_text),
        password: share.password.is_some(),
        state: status.to_owned(),
        upload,
        fixed: share.is_fixed(state)?,
    })
}

/// Returns whether the shared file or folder was deleted or moved.
fn is_missing(state: &dyn Source, share: &Share) -> Result<bool, SourceError> {
    if let Scope::File(key) = &share.scope {
        return Ok(query::object(state, &share.bucket, key)?.is_none());
    }
    let first =
        ListQuery { prefix: share.scope.key().to_owned(), limit: 1, ..ListQuery::default() };
    Ok(matches!(&share.scope, Scope::Folder(prefix) if !prefix.is_empty())
        && query::list(state, &share.bucket, &first)?.objects.is_empty())
}
