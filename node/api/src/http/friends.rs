//! `/api/v1/friends` and `/api/v1/friend-invites`: links this cluster with others.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use node_peer::cluster::all_members;
use node_runtime::env::{Env, Lookup, Net};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::address::{AddressKind, name_in, parse_host};
use protocol_base::invite::{Ticket, secret_hash};
use protocol_base::{ClusterId, Fault, PeerId};
use protocol_metadata::metadata::accounts::maker::{self, Issued};
use protocol_metadata::metadata::friends::{
    Audience, Friend, FriendName, FriendOp, FriendRefusal, query,
};
use protocol_metadata::metadata::{Outcome, Source};
use utoipa_axum::router::OpenApiRouter;

use super::cluster::ticket_expiry;
use super::documents::{time_text, unexpected_outcome};
use super::link_record::{Evidence, local_name_text, lookup_text};
use super::{connectivity, friend_replies, id_of, link_record, named, proposed, relays};
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services};

/// How long the request that adds a friend waits to see how the new link works.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, add))
        .routes(routes!(rename, remove))
        .routes(routes!(invites, invite))
        .routes(routes!(revoke))
}

/// Lists the friends, and how this peer reaches each.
#[utoipa::path(get, path = "/api/v1/friends", responses((status = 200, body = api::FriendList)))]
async fn list(State(api): State<Arc<Api>>) -> Result<Json<api::FriendList>, Failure> {
    Ok(Json(describe_all(&api, GUARDED).await?))
}

/// Redeems another cluster's ticket or reply, which makes the two clusters friends.
///
/// If the inviting cluster cannot be reached, the error's detail ends with a command for its
/// administrator. Repeating the request is harmless. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/friends", request_body = api::AddFriend,
    responses((status = 201, body = api::AddedFriend)))]
async fn add(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Json(body): Json<api::AddFriend>,
) -> Result<(StatusCode, Json<api::AddedFriend>), Failure> {
    // Everything that can refuse the friend here is checked before the ticket is spent.
    caller.must_be_admin()?;
    let name = Some(&body.name).filter(|name| !name.is_empty());
    let name = name.map(|name| named(FriendName::new(name))).transpose()?;
    let reply = Ticket::from_reply_text(&body.ticket)?;
    let is_reply = reply.is_some();
    let ticket = reply.map_or_else(|| Ticket::from_friend_text(&body.ticket), Ok)?;
    let cluster = ticket.cluster;
    let wanted = name.clone().unwrap_or_else(|| FriendName::of_cluster(cluster, 32));
    let check = move |state: &dyn Source| query::check_addition(state, cluster, &wanted);
    api.node.meta().read(GUARDED, check).await?.map_err(Fault::from)?;

    let theirs = AddressKind::of(&ticket.addresses);
    let meetings = &services.meetings;
    // This is read before the link exists. The new friend may then become a relay, which would not
    // outlast a change of that friend's address.
    let own;
    if is_reply {
        let hash = friend_replies::invitation_of(&api, &ticket).await?;
        set_address(&api, &caller, body.address).await?;
        own = own_kind(&api).await?;
        friend_replies::accept(&api, meetings, &caller, ticket, hash, name).await?;
    } else {
        let unnamed = "the friend needs a name; add `--as NAME`";
        let name = name.ok_or_else(|| Failure::invalid(unnamed))?;
        set_address(&api, &caller, body.address).await?;
        own = own_kind(&api).await?;
        let Some((key, roster)) = Box::pin(api.node.redeem_friend_ticket(&ticket)).await? else {
            let offer = friend_replies::offer(&api, meetings, &caller, ticket, name);
            return Err(Box::pin(offer).await?.into());
        };
        let op = FriendOp::Add { key, name, roster };
        proposed(&api, &caller, &HeaderMap::new(), op.into()).await?;
    }
    let read = move |state: &dyn Source| query::friend(state, cluster);
    if let Some(added) = api.node.meta().read(Freshness::Latest, read).await? {
        let contact = Box::pin(api.node.contact_friend(&added));
        api.node.env().within(SURVEY_TIMEOUT, contact).await.transpose()?;
    }
    let friend = describe(&api, cluster).await?;
    let link = &friend.connectivity;
    let about_names = link.advice.clone().filter(|_| link.state == api::Reach::Direct);
    let warning = about_names.or_else(|| connectivity::link_warning(own, theirs, is_reply));
    Ok((StatusCode::CREATED, Json(api::AddedFriend { friend, warning })))
}

/// Stores the address that a request gives for this cluster. An empty one clears it. Returns a warning
/// if the address is a name that could not be checked, or that leads to no public address.
async fn set_address(
    api: &Api,
    caller: &Caller,
    given: Option<String>,
) -> Result<Option<String>, Failure> {
    let Some(given) = given else { return Ok(None) };
    let host = Some(given).filter(|host| !host.is_empty());
    let unusable = |why| Failure::invalid(format!("cannot use that address: {why}"));
    let parsed = Vec::from_iter(host.as_deref().map(parse_host).transpose().map_err(unusable)?);
    let mut warning = None;
    if let Some(name) = name_in(&parsed) {
        match api.node.env().net().look_up(name).await {
            found @ Lookup::Found(_) => {
                warning = local_name_text(name, &found).map(|it| format!("Here the name {it}."));
            }
            Lookup::Missing => return Err(unusable(lookup_text(name, &Lookup::Missing))),
            Lookup::Failed => {
                warning = Some(format!("No name server responded, so {name} was not checked."));
            }
        }
    }
    if api.node.meta().read(Freshness::Latest, query::address).await? != host {
        proposed(api, caller, &HeaderMap::new(), FriendOp::SetAddress { host }.into()).await?;
    }
    Ok(warning)
}

/// Returns how friends find this cluster.
async fn own_kind(api: &Api) -> Result<AddressKind, Fault> {
    let contacts = api.node.own_contacts(Freshness::Local).await?;
    Ok(connectivity::own_kind(&contacts, &api.node.env().net().reach()))
}

/// Changes the local name of a friend, given by its name or cluster id.
///
/// Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/friends/{name}", request_body = api::RenameFriend,
    responses((status = 200, body = api::FriendInfo)))]
async fn rename(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(body): Json<api::RenameFriend>,
) -> Result<Json<api::FriendInfo>, Failure> {
    caller.must_be_admin()?;
    let cluster = resolve(&api, name).await?;
    let op = FriendOp::Rename { cluster, name: named(FriendName::new(&body.name))? };
    proposed(&api, &caller, &headers, op.into()).await?;
    Ok(Json(describe(&api, cluster).await?))
}

/// Removes a friend, given by its name or cluster id.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/friends/{name}", responses((status = 204)))]
async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    caller.must_be_admin()?;
    let op = FriendOp::Remove { cluster: resolve(&api, name).await? };
    proposed(&api, &caller, &headers, op.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Creates a ticket with which one other cluster can become a friend. It cannot add a peer.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/friend-invites", request_body = api::InviteFriend,
    responses((status = 201, body = api::FriendTicket)))]
async fn invite(
    State(api): State<Arc<Api>>,
    caller: Caller,
    body: Option<Json<api::InviteFriend>>,
) -> Result<(StatusCode, Json<api::FriendTicket>), Failure> {
    caller.must_be_admin()?;
    let Json(body) = body.unwrap_or_default();
    let name = body.name.map(|name| named(FriendName::new(&name))).transpose()?;
    let expires = ticket_expiry(&api, body.valid_ms)?;
    if let Some(name) = name.clone() {
        // A refused invitation must not change the address.
        let wanted = name.to_string();
        let read = move |state: &dyn Source| query::named(state, &wanted);
        if api.node.meta().read(GUARDED, read).await?.is_some() {
            return Err(Fault::from(FriendRefusal::AlreadyInvited(name)).into());
        }
    }
    let unchecked = set_address(&api, &caller, body.address).await?;
    let ticket = api.node.new_friend_ticket(expires).await?;
    let kind = connectivity::own_kind(&ticket.addresses, &api.node.env().net().reach());
    let op = FriendOp::Invite { secret_hash: secret_hash(&ticket.secret), expires, name };
    let Outcome::Invited { id } = proposed(&api, &caller, &HeaderMap::new(), op.into()).await?
    else {
        return Err(unexpected_outcome().into());
    };
    let ticket = ticket.to_friend_text();
    let invited = api::Invited { id: id.to_string(), ticket, expires: time_text(expires) };
    let warning = connectivity::ticket_warning(kind).map(str::to_owned).or(unchecked);
    Ok((StatusCode::CREATED, Json(api::FriendTicket { invited, warning })))
}

/// Lists the unused tickets for friends. A ticket's label is the name that its friend will get.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/friend-invites", responses((status = 200, body = api::Invites)))]
async fn invites(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::Invites>, Failure> {
    caller.must_be_admin()?;
    let now = api.node.env().wall();
    let read = |state: &dyn Source| {
        let mut usable = Vec::new();
        for invitation in query::invitations(state)? {
            if maker::is_active(state, Issued::Id(invitation.id))? {
                usable.push(invitation);
            }
        }
        Ok(usable)
    };
    let mut found = api.node.meta().read(GUARDED, read).await?;
    found.retain(|invitation| invitation.used_by.is_none() && now < invitation.expires);
    let invites = found.into_iter().map(|open| api::Invite {
        id: open.id.to_string(),
        label: open.name.map(|name| name.to_string()).unwrap_or_default(),
        expires: time_text(open.expires),
    });
    Ok(Json(api::Invites { invites: invites.collect() }))
}

/// Revokes a ticket for a friend.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/friend-invites/{id}", responses((status = 204)))]
async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = FriendOp::Revoke { id: id_of(&id, "a ticket")? };
    proposed(&api, &caller, &headers, op.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) fn audience_document(audience: Audience) -> api::Audience {
    if audience == Audience::Everyone { api::Audience::Everyone } else { api::Audience::Friends }
}

async fn resolve(api: &Api, name: String) -> Result<ClusterId, Fault> {
    let missing = FriendRefusal::NoFriend(name.clone());
    let read = move |state: &dyn Source| query::named(state, &name);
    Ok(api.node.meta().read(GUARDED, read).await?.ok_or(missing)?.cluster)
}

async fn describe(api: &Api, cluster: ClusterId) -> Result<api::FriendInfo, Fault> {
    let id = cluster.to_string();
    let mut friends = describe_all(api, Freshness::Latest).await?.friends.into_iter();
    Ok(friends.find(|friend| friend.id == id).ok_or(FriendRefusal::NoFriend(id))?)
}

pub(super) async fn describe_all(
    api: &Api,
    freshness: Freshness,
) -> Result<api::FriendList, Fault> {
    let read = |state: &dyn Source| {
        let options = (query::audience(state)?, query::address(state)?);
        Ok((options, query::friends(state)?, all_members(state)?))
    };
    let ((audience, address), mut friends, members) = api.node.meta().read(freshness, read).await?;
    friends.sort_by_key(|friend| friend.name.as_str().to_ascii_lowercase());
    let reach = api.node.env().net().reach();
    let name_of = |relay: PeerId| {
        if let Some(member) = members.iter().find(|member| member.peer == relay) {
            return member.name.to_string();
        }
        let friend = friends.iter().find(|friend| friend.roster.peers.contains(&relay));
        friend.map_or_else(|| relays::name_of(&reach, relay), |friend| friend.name.to_string())
    };
    let own = connectivity::of_this_peer(&reach, name_of);
    let own_contacts = &api.node.own_contacts(Freshness::Local).await?;
    let own_kind = connectivity::own_kind(own_contacts, &reach);
    let document = |friend: &Friend| {
        let status = api.node.friend_status(friend);
        let (survey, contacts) = (&status.survey, &friend.roster.contacts);
        let evidence = Evidence { survey, contacts, own_contacts, own_kind };
        let link = connectivity::of_friend(&status, own.state, &evidence, name_of);
        api::FriendInfo {
            name: friend.name.to_string(),
            id: friend.cluster.to_string(),
            audience: audience_document(friend.roster.audience),
            connectivity: relays::explain(&reach, friend, link),
            seen: link_record::document(survey),
        }
    };
    let friends = friends.iter().map(document).collect();
    Ok(api::FriendList { audience: audience_document(audience), own, friends, address })
}
