//! Routes that list what a user has shared, and pass all that they have to another user.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use node_peer::objects::{dry_run, new_request};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::{self as api, GROUP_PREFIX, GivenShare};
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::handover::{Cursor, Holding, plan};
use protocol_metadata::metadata::path_grant::{self, GrantState, Recipient};
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::share::query::{self as links, Index};
use protocol_metadata::metadata::{
    Access, Op, Principal, Refusal, Source, SourceError, UserName, follows, query,
};
use utoipa_axum::router::OpenApiRouter;

use super::{named, proposed};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::route::routes;

/// The user stays active during a handover, so that their links work. The second pass takes what
/// they added during the first.
const PASSES: usize = 2;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(list_given)).routes(routes!(hand_over))
}

/// Lists the shares, links and follows that would end if a user were removed without a handover.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/users/{name}/shares",
    responses((status = 200, body = api::GivenShares)))]
async fn list_given(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::GivenShares>, Failure> {
    caller.must_be_admin()?;
    let user = named(UserName::new(&name))?;
    let given = given_by(&api, user.clone()).await?;
    let given = given.ok_or_else(|| Fault::from(Refusal::NoUser { user }))?;
    Ok(Json(api::GivenShares { shares: given.into_iter().map(|(_, share)| share).collect() }))
}

/// Passes a user's buckets, pins, follows, shares and links to another user, and removes the user.
///
/// The links of a disabled user end instead. After a failure, repeat the request to pass on the rest. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/users/{name}/handover", request_body = api::HandoverRequest,
    responses((status = 200, body = api::Handover)))]
async fn hand_over(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(body): Json<api::HandoverRequest>,
) -> Result<Json<api::Handover>, Failure> {
    caller.must_be_admin()?;
    let user = named(UserName::new(&name))?;
    let to = named(UserName::new(&body.to))?;
    let mut report = api::Handover::default();
    // Without the user, the removal gives the answer: its stored one if this request is a retry.
    if let Some(mut given) = given_by(&api, user.clone()).await? {
        given.extend(given_by(&api, to.clone()).await?.unwrap_or_default());
        // A mistyped name must not remove even a user who has nothing.
        let nothing = [step(&user, &to, Holding::Pins(Vec::new()))];
        dry_run(&caller.meta(&api), new_request(api.node.env()), &nothing, &caller.actor()).await?;
        let name = user.clone();
        let read = move |state: &dyn Source| Principal::named(state, &name);
        let leaver = api.node.meta().read(Freshness::Local, read).await?;
        report.was_disabled = leaver.is_some_and(|it| !it.is_active());
        // Under an active heir, the links of a disabled user would work again.
        for (id, _) in given.iter().filter(|(_, it)| it.kind == "link" && it.giver == user.as_str())
        {
            if report.was_disabled {
                let revoke = Op::Share(ShareOp::Revoke { id: *id });
                proposed(&api, &caller, &HeaderMap::new(), revoke).await?;
            }
        }
        for _ in 0..PASSES {
            pass_all(&api, &caller, &user, &to, &mut report).await.map_err(|Failure(fault)| {
                let detail = format!("{}; then repeat the handover to finish it", fault.detail);
                Fault { detail, ..fault }
            })?;
        }
        let now = api.node.env().wall();
        let read = move |state: &dyn Source| {
            let mut report = report.clone();
            for (id, old) in &given {
                match describe(state, *id, now)? {
                    Some(new) => report.passed.extend((new.giver != old.giver).then_some(new)),
                    None => report.ended.push(old.clone()),
                }
            }
            Ok(report)
        };
        report = api.node.meta().read(Freshness::Latest, read).await?;
    }
    proposed(&api, &caller, &headers, Op::RemoveUser { name: user }).await?;
    Ok(Json(report))
}

fn step(user: &UserName, to: &UserName, holding: Holding) -> Op {
    AccountOp::HandOver { user: user.clone(), to: to.clone(), holding }.into()
}

async fn pass_all(
    api: &Api,
    caller: &Caller,
    user: &UserName,
    to: &UserName,
    report: &mut api::Handover,
) -> Result<(), Failure> {
    let mut next = Some(Cursor::default());
    while let Some(cursor) = next {
        let name = user.clone();
        let read = move |state: &dyn Source| plan(state, &name, &cursor);
        let (holdings, rest) = api.node.meta().read(Freshness::Latest, read).await?;
        for holding in holdings {
            match holding.clone() {
                Holding::Pins(roots) => report.pins += roots.len(),
                Holding::Charges(_) => {}
                Holding::Bucket(name) => {
                    let read = move |state: &dyn Source| query::bucket(state, &name);
                    let bucket = api.node.meta().read(Freshness::Local, read).await?;
                    let owned = bucket.filter(|bucket| bucket.owner == *user);
                    report.buckets.extend(owned.map(|bucket| bucket.name.to_string()));
                }
            }
            proposed(api, caller, &HeaderMap::new(), step(user, to, holding)).await?;
        }
        next = rest;
    }
    Ok(())
}

/// Returns a user's shares, links and follows by id, or `None` if the user does not exist.
async fn given_by(api: &Api, user: UserName) -> Result<Option<Vec<(u64, GivenShare)>>, Failure> {
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| {
        let grants = path_grant::query::of_giver(state, &user)?;
        let links = links::shares(state, Index::User(&user), None, usize::MAX)?;
        let follows = follows::query::follows(state)?.into_iter().filter(|it| it.user == user);
        let ids = grants.iter().map(|it| it.id).chain(links.iter().map(|it| it.id));
        let mut given = Vec::new();
        for id in ids.chain(follows.map(|it| it.id)) {
            given.extend(describe(state, id, now)?.map(|share| (id, share)));
        }
        Ok(query::user(state, &user)?.and(Some(given)))
    };
    Ok(api.node.meta().read(Freshness::Latest, read).await?)
}

fn describe(state: &dyn Source, id: u64, now: WallTime) -> Result<Option<GivenShare>, SourceError> {
    if let Some(link) = links::share(state, id)? {
        return Ok(Some(GivenShare {
            id: id.to_string(),
            kind: "link".to_owned(),
            bucket: link.bucket.to_string(),
            key: link.scope.key().to_owned(),
            recipient: None,
            giver: link.creator.to_string(),
            active: link.rights(state, &Arc::default(), now)?.is_ok(),
        }));
    }
    if let Some(follow) = follows::query::follow(state, id)? {
        let user = Principal::named(state, &follow.user)?.filter(Principal::is_active);
        let rights = user.map(|it| it.rights(state, &follow.to.bucket)).transpose()?.flatten();
        return Ok(Some(GivenShare {
            id: id.to_string(),
            kind: "follow".to_owned(),
            bucket: follow.to.bucket.to_string(),
            key: follow.to.prefix,
            recipient: None,
            giver: follow.user.to_string(),
            active: rights.is_some_and(|it| it.highest_access() >= Access::Write),
        }));
    }
    let Some(grant) = path_grant::query::grant(state, id)? else { return Ok(None) };
    Ok(Some(GivenShare {
        id: id.to_string(),
        kind: "share".to_owned(),
        bucket: grant.bucket.to_string(),
        key: grant.key.to_string(),
        recipient: Some(match &grant.recipient {
            Recipient::User(user) => user.to_string(),
            Recipient::Group(group) => format!("{GROUP_PREFIX}{group}"),
        }),
        giver: grant.giver.to_string(),
        active: grant.state(state)? == GrantState::Active,
    }))
}
