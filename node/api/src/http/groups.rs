//! `/api/v1/groups`: groups and their members. `/api/v1/grants` gives them access to buckets.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::{AccountRefusal, Group, GroupName, GroupOp, query};
use protocol_metadata::metadata::{Op, Source, UserName};
use utoipa_axum::router::OpenApiRouter;

use super::people::display_names;
use super::{documents, named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;
use crate::common::route::routes;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(show, remove))
        .routes(routes!(add_member, remove_member))
}

/// Lists groups.
///
/// Requires an administrator. `GET users/{name}` shows users their own groups.
#[utoipa::path(get, path = "/api/v1/groups", responses((status = 200, body = api::Groups)))]
async fn list(State(api): State<Arc<Api>>, caller: Caller) -> Result<Json<api::Groups>, Failure> {
    caller.must_be_admin()?;
    let groups = api.node.meta().read(GUARDED, query::groups).await?;
    Ok(Json(api::Groups { groups: groups.iter().map(document).collect() }))
}

/// Creates an empty group.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/groups", request_body = api::NewGroup,
    responses((status = 201, body = api::Group)))]
async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(create): Json<api::NewGroup>,
) -> Result<(StatusCode, Json<api::Group>), Failure> {
    let group = group_name(&create.name)?;
    proposed(&api, &caller, &headers, Op::Group(GroupOp::Create { group: group.clone() })).await?;
    Ok((StatusCode::CREATED, details(&api, group, Freshness::Latest).await?))
}

/// Returns a group and its members.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/groups/{name}", responses((status = 200, body = api::Group)))]
async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::Group>, Failure> {
    caller.must_be_admin()?;
    details(&api, group_name(&name)?, GUARDED).await
}

/// Removes a group and its grants. Its members remain as users.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/groups/{name}", responses((status = 204)))]
async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = GroupOp::Remove { group: group_name(&name)? };
    proposed(&api, &caller, &headers, Op::Group(op)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Adds a user to a group.
///
/// Requires an administrator.
#[utoipa::path(put, path = "/api/v1/groups/{name}/members/{user}", responses((status = 204)))]
async fn add_member(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((name, user)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = GroupOp::AddMember { group: group_name(&name)?, user: named(UserName::new(&user))? };
    proposed(&api, &caller, &headers, Op::Group(op)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a user from a group.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/groups/{name}/members/{user}", responses((status = 204)))]
async fn remove_member(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((name, user)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let group = group_name(&name)?;
    let user = named(UserName::new(&user))?;
    proposed(&api, &caller, &headers, Op::Group(GroupOp::RemoveMember { group, user })).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) fn group_name(text: &str) -> Result<GroupName, Failure> {
    named(text.parse::<GroupName>())
}

async fn details(
    api: &Api,
    name: GroupName,
    freshness: Freshness,
) -> Result<Json<api::Group>, Failure> {
    let missing = Fault::from(AccountRefusal::NoGroup(name.clone()));
    let read = move |state: &dyn Source| {
        let members = query::members(state, &name)?;
        let names = display_names(state, members.iter().map(UserName::as_str))?;
        Ok((query::group(state, &name)?, members, names))
    };
    let (group, members, display_names) = api.node.meta().read(freshness, read).await?;
    let members = members.into_iter().map(String::from).collect();
    Ok(Json(api::Group {
        members: Some(members),
        display_names,
        ..document(&group.ok_or(missing)?)
    }))
}

fn document(group: &Group) -> api::Group {
    api::Group {
        name: group.name.to_string(),
        created: documents::time_text(group.created),
        member_count: group.members,
        members: None,
        display_names: BTreeMap::new(),
    }
}
