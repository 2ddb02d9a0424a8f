//! `/api/v1/grants`: access to buckets for users who do not own them, and for groups.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use protocol_api::doctor::text::shell_word;
use protocol_api::{self as api, GROUP_PREFIX, GrantAccess};
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::{self, AccountRefusal, GroupGrant, GroupOp};
use protocol_metadata::metadata::path_grant::Recipient;
use protocol_metadata::metadata::policy::Action;
use protocol_metadata::metadata::{
    Access, AccessOp, BucketName, Grant, Op, Principal, Refusal, Source, SourceError, UserName,
    home, query,
};

use super::groups::group_name;
use super::people::{display_names, resolve};
use super::{named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Parses the holder of a grant. The API writes a group as `@NAME`.
fn parse_grantee(text: &str) -> Result<Recipient, Failure> {
    match text.strip_prefix(GROUP_PREFIX) {
        Some(name) => group_name(name).map(Recipient::Group),
        None => named(UserName::new(text)).map(Recipient::User),
    }
}

fn grantee_text(grantee: &Recipient) -> String {
    match grantee {
        Recipient::User(user) => user.to_string(),
        Recipient::Group(group) => format!("{GROUP_PREFIX}{group}"),
    }
}

/// Returns the option that names a recipient in `shoal grant` and `shoal share create`.
pub(super) fn recipient_option(recipient: &Recipient) -> String {
    match recipient {
        Recipient::User(user) => format!("--user={}", shell_word(user.as_str())),
        Recipient::Group(group) => format!("--group={}", shell_word(group.as_str())),
    }
}

/// Lists the grants on a bucket, or of a user or a group (`user=@GROUP`).
///
/// With `bucket`, requires its owner or an administrator. Otherwise lists the caller's own grants;
/// only an administrator can name another `user`. Without `bucket`, a user's grants include those of
/// their groups.
#[utoipa::path(get, path = "/api/v1/grants",
    params(("bucket" = Option<String>, Query), ("user" = Option<String>, Query)),
    responses((status = 200, body = api::Grants)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Grants>, Failure> {
    let mut params = Params::new(query);
    let bucket = params.take("bucket")?.map(|text| named(BucketName::new(&text))).transpose()?;
    let grantee = params.take("user")?.map(|text| parse_grantee(&text)).transpose()?;
    let own = Recipient::User(caller.user().name.clone());
    if bucket.is_none() && grantee.as_ref().is_some_and(|grantee| *grantee != own) {
        caller.must_be_admin()?;
    }
    let read = move |state: &dyn Source| {
        let Some(bucket) = &bucket else { return held_by(state, grantee.as_ref().unwrap_or(&own)) };
        let rights = caller.principal.rights(state, bucket)?;
        let rights = rights.ok_or_else(|| Refusal::NoBucket { bucket: bucket.clone() });
        let allowed = rights.and_then(|rights| rights.check_owner(Action::GetBucketAcl));
        let mut grants = given_on(state, bucket)?;
        grants.retain(|grant| grantee.as_ref().is_none_or(|only| grantee_text(only) == grant.user));
        Ok(allowed.map(|()| grants))
    };
    let mut grants = api.node.meta().read(GUARDED, read).await?.map_err(Fault::from)?;
    grants.sort_by(|one, other| (&one.bucket, &one.user).cmp(&(&other.bucket, &other.user)));
    let users: Vec<String> = grants.iter().map(|grant| grant.user.clone()).collect();
    let read = move |state: &dyn Source| display_names(state, users.iter().map(String::as_str));
    Ok(Json(api::Grants { grants, display_names: api.node.meta().read(GUARDED, read).await? }))
}

fn given_on(state: &dyn Source, bucket: &BucketName) -> Result<Vec<api::Grant>, SourceError> {
    let mut grants: Vec<_> = query::grants_on(state, bucket)?.into_iter().map(of_user).collect();
    for (group, access) in accounts::query::grants_on(state, bucket)? {
        grants.push(document(bucket, &Recipient::Group(group), access));
    }
    Ok(grants)
}

fn held_by(
    state: &dyn Source,
    grantee: &Recipient,
) -> Result<Result<Vec<api::Grant>, Refusal>, SourceError> {
    let mut grants = Vec::new();
    let mut groups = Vec::new();
    match grantee {
        Recipient::User(user) => {
            if query::user(state, user)?.is_none() {
                return Ok(Err(Refusal::NoUser { user: user.clone() }));
            }
            grants.extend(query::grants_of(state, user)?.into_iter().map(of_user));
            groups.extend(accounts::query::groups_of(state, user)?);
        }
        Recipient::Group(group) => {
            if accounts::query::group(state, group)?.is_none() {
                return Ok(Err(AccountRefusal::NoGroup(group.clone()).into()));
            }
            groups.push(group.clone());
        }
    }
    for group in &groups {
        for GroupGrant { bucket, group, access } in accounts::query::grants_of(state, group)? {
            grants.push(document(&bucket, &Recipient::Group(group), access));
        }
    }
    Ok(Ok(grants))
}

/// Returns the buckets of others on which a user has a grant, each with the highest such grant.
pub(super) fn received_buckets(
    state: &dyn Source,
    user: &UserName,
) -> Result<Vec<api::SharedBucket>, SourceError> {
    let direct = query::grants_of(state, user)?.into_iter();
    let mut grants: Vec<_> = direct.map(|it| (it.bucket, Reverse(it.access), None)).collect();
    for group in accounts::query::groups_of(state, user)? {
        let held = accounts::query::grants_of(state, &group)?.into_iter();
        grants.extend(held.map(|it| (it.bucket, Reverse(it.access), Some(it.group))));
    }
    grants.sort();
    grants.dedup_by(|later, first| later.0 == first.0);
    let mut buckets = Vec::new();
    for (name, Reverse(access), group) in grants {
        if let Some(bucket) = query::bucket(state, &name)?.filter(|it| it.owner != *user) {
            buckets.push(api::SharedBucket {
                bucket: name.into(),
                owner: bucket.owner.into(),
                access: access_document(access),
                group: group.map(|group| group.to_string()),
            });
        }
    }
    Ok(buckets)
}

/// Gives a user, or a group written as `@GROUP`, read or write access to a bucket.
///
/// Replaces their earlier grant. Requires the bucket's owner or an administrator.
#[utoipa::path(put, path = "/api/v1/grants/{bucket}/{user}", request_body = api::SetGrant,
    responses((status = 200, body = api::Grant)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, user)): Path<(String, String)>,
    headers: HeaderMap,
    Json(set): Json<api::SetGrant>,
) -> Result<Json<api::Grant>, Failure> {
    if bucket.split_once('/').is_some_and(|(_, key)| !key.is_empty()) {
        let (path, who) = (shell_word(&bucket), recipient_option(&parse_grantee(&user)?));
        let access = if access_of(set.access) == Access::Read { "" } else { " --write" };
        return Err(Failure::invalid(format!(
            "a grant covers a whole bucket; to share a file or folder, run \
             `shoal share create {path} {who}{access}`"
        )));
    }
    let bucket = named(BucketName::new(&bucket))?;
    let grantee = resolve(&api, &caller, parse_grantee(&user)?).await?;
    let access = access_of(set.access);
    let name = bucket.clone();
    let grant = document(&bucket, &grantee, access);
    let op = match grantee.clone() {
        Recipient::User(user) => Op::Access(AccessOp::Grant(Grant { bucket, user, access })),
        Recipient::Group(group) => Op::Group(GroupOp::Grant(GroupGrant { bucket, group, access })),
    };
    proposed(&api, &caller, &headers, op).await?;
    let mut unrestricted = false;
    if let Recipient::User(user) = grantee {
        // Being unrestricted gives no access to a private bucket.
        let read = move |state: &dyn Source| {
            let found = Principal::named(state, &user)?;
            Ok(found.is_some_and(|user| !user.is_restricted()) && !home::is_private(state, &name)?)
        };
        unrestricted = api.node.meta().read(GUARDED, read).await?;
    }
    Ok(Json(api::Grant { unrestricted: Some(unrestricted), ..grant }))
}

/// Revokes the grant of a user or a group on a bucket.
///
/// Requires the bucket's owner or an administrator.
#[utoipa::path(delete, path = "/api/v1/grants/{bucket}/{user}", responses((status = 204)))]
pub(super) async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, user)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let op = match resolve(&api, &caller, parse_grantee(&user)?).await? {
        Recipient::User(user) => Op::Access(AccessOp::Revoke { bucket, user }),
        Recipient::Group(group) => Op::Group(GroupOp::Revoke { bucket, group }),
    };
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn of_user(Grant { bucket, user, access }: Grant) -> api::Grant {
    document(&bucket, &Recipient::User(user), access)
}

fn document(bucket: &BucketName, grantee: &Recipient, access: Access) -> api::Grant {
    let access = access_document(access);
    api::Grant {
        bucket: bucket.to_string(),
        user: grantee_text(grantee),
        access,
        unrestricted: None,
    }
}

pub(super) const fn access_of(access: GrantAccess) -> Access {
    match access {
        GrantAccess::Read => Access::Read,
        GrantAccess::Write => Access::Write,
    }
}

pub(super) const fn access_document(access: Access) -> GrantAccess {
    match access {
        Access::Read => GrantAccess::Read,
        Access::Write | Access::Manage => GrantAccess::Write,
    }
}
