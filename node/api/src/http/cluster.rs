//! `/api/v1/cluster`: members and join tickets.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use node_peer::cluster::removal;
use node_runtime::env::Env;
use node_services::calls::GetStats;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::topology::Zone;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId, WallTime};
use protocol_metadata::metadata::accounts::token_file;
use protocol_metadata::metadata::{
    Label, Member, MemberState, Op, Outcome, SettingOp, Source, TicketState, query,
};

use super::{PAGE_MAX, documents, id_of, named, proposed};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, Services};
use crate::monitor::cluster;

/// The default lifetime of a join ticket.
const TICKET_TTL_DEFAULT: Duration = Duration::from_secs(24 * 3600);

/// The longest lifetime, so that a forgotten ticket cannot admit a peer years later.
const TICKET_TTL_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

/// How long one request waits for a drain. The client repeats it to wait longer.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(300);

/// How long one request waits for a count of copies, which goes on without it.
const COUNT_WAIT_MAX: Duration = Duration::from_secs(5);

/// The poll interval while waiting for a drain or a count.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The timeout for asking a member whether it is a witness.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the cluster and its members, as this peer sees them.
#[utoipa::path(get, path = "/api/v1/cluster", responses((status = 200, body = api::Cluster)))]
pub(super) async fn show(State(api): State<Arc<Api>>) -> Result<Json<api::Cluster>, Failure> {
    Ok(Json(cluster(&api.node).await?))
}

/// Lists the members. Alias of `GET /api/v1/cluster`.
#[utoipa::path(get, path = "/api/v1/cluster/peers", responses((status = 200, body = api::Cluster)))]
pub(super) async fn peers(State(api): State<Arc<Api>>) -> Result<Json<api::Cluster>, Failure> {
    Ok(Json(cluster(&api.node).await?))
}

/// Looks up a member by the peer id in a request path.
async fn member(api: &Api, peer: &str) -> Result<Member, Failure> {
    let peer = named(peer.parse::<PeerId>())?;
    let read = move |state: &dyn Source| query::member_of(state, peer);
    api.node.meta().read(Freshness::Latest, read).await?.ok_or_else(|| {
        Failure(Fault::new(Kind::NotFound, format!("peer {peer} is not a member of this cluster")))
    })
}

async fn shown(api: &Api, peer: PeerId) -> Result<api::Peer, Failure> {
    let id = peer.to_string();
    let found = cluster(&api.node).await?.peers.into_iter().find(|peer| peer.peer_id == id);
    found.ok_or_else(|| Failure(Fault::new(Kind::NotFound, format!("peer {peer} was removed"))))
}

/// Updates a peer's zone or capacity, or marks it as part-time.
///
/// Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/cluster/peers/{id}", request_body = api::SetPeer,
    responses((status = 200, body = api::Peer)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(id): Path<String>,
    mut headers: HeaderMap,
    Json(set): Json<api::SetPeer>,
) -> Result<Json<api::Peer>, Failure> {
    let member = member(&api, &id).await?;
    let zone = match set.zone {
        Some(name) => Some(
            Zone::new(&name)
                .ok_or_else(|| Failure::invalid(format!("{name:?} is not a valid zone name")))?,
        ),
        None => None,
    };
    let raft_id = member.raft_id;
    let capacity_bytes = set.capacity;
    if member.capacity_bytes == 0 && capacity_bytes > Some(0) {
        caller.must_be_admin()?;
        check_may_store(&api, &member).await?;
    }
    if set.part_time.is_some() {
        caller.must_be_admin()?;
    }
    if set.part_time.is_none() || zone.is_some() || capacity_bytes.is_some() {
        let op = Op::SetMember { raft_id, name: None, zone, capacity_bytes };
        // A second command with the same idempotency key would count as a retry of this one.
        proposed(&api, &caller, &std::mem::take(&mut headers), op).await?;
    }
    if let Some(is_part_time) = set.part_time {
        let op = Op::Setting(SettingOp::PartTime { peer: member.peer, is_part_time });
        proposed(&api, &caller, &headers, op).await?;
        // The client reads the findings next, to say what will stop at night.
        services.monitor.expire().await;
    }
    shown(&api, member.peer).await.map(Json)
}

/// Refuses to give capacity to a witness. Only the member itself knows whether it is one.
async fn check_may_store(api: &Api, member: &Member) -> Result<(), Fault> {
    let node = &api.node;
    let is_witness = if member.peer == node.peers().view().own() {
        Ok(node.peers().stats().details().witness)
    } else {
        let report =
            node.objects().rpc.call(member.peer, Class::Control, GetStats, DETAILS_TIMEOUT).await;
        report.map(|report| report.details.witness)
    };
    // In other clusters, an offline member can be given capacity.
    let expects_witness = node.meta().read(Freshness::Local, query::allows_degraded_writes).await?;
    let problem = match is_witness {
        Ok(true) => "is a witness and stores no blocks; restart it without --witness first",
        Err(_) if expects_witness => "is offline and may be a witness; start it first",
        Ok(false) | Err(_) => return Ok(()),
    };
    Err(Fault::new(Kind::Conflict, format!("peer {} {problem}", member.name)))
}

/// Removes a peer from the cluster.
///
/// The peer is disconnected at once, and can rejoin only with an empty data directory and a new
/// ticket. Fails if the cluster would lose quorum. Unless `force` is set, an online peer must be drained
/// first, and every file must be readable without an offline one. Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/cluster/peers/{id}", params(("force" = Option<bool>, Query)),
    responses((status = 204)))]
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(id): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let mut params = Params::new(query);
    let force = params.flag("force")?.unwrap_or(false);
    caller.must_be_admin()?;
    let member = member(&api, &id).await?;
    let mut op = removal(api.node.membership(), &member, force).await?;
    if !force && member.state != MemberState::Drained {
        Box::pin(check_copies_without(&api, &services, &member)).await?;
        // The member may have returned meanwhile, or a voter may have left.
        op = removal(api.node.membership(), &member, force).await?;
    }
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Refuses to remove an offline member unless a count has found every file on the others.
async fn check_copies_without(
    api: &Api,
    services: &Services,
    member: &Member,
) -> Result<(), Fault> {
    let (env, Member { name, peer, .. }) = (api.node.env(), member);
    let until = api.now().after(COUNT_WAIT_MAX);
    while api.now() < until {
        let status = services.monitor.fresh_status().await?;
        let is_member = |it: &&api::PeerStatus| it.peer.peer_id == peer.to_string();
        let is_off = status.peers.iter().find(is_member).is_none_or(|it| !it.peer.is_online());
        match status.safety.as_ref().and_then(|it| it.counted.as_ref()).filter(|_| is_off) {
            Some(counted) if counted.has_unreadable => {
                let detail = format!(
                    "this could lose files, which `shoal fsck` lists; turn on the machines that are \
                     off, or give the files up with `shoal cluster remove {peer} --force`"
                );
                return Err(Fault::new(Kind::Conflict, detail));
            }
            Some(_) => return Ok(()),
            None => env.sleep_until(env.now().after(DRAIN_POLL_INTERVAL)).await,
        }
    }
    let detail = format!("Shoal is still checking that the other peers have the files of {name}");
    Err(Fault::busy(detail, COUNT_WAIT_MAX))
}

/// Says which members have the token in `admin-token`, and whether their removal revokes it.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/cluster/admin-token",
    responses((status = 200, body = api::AdminTokenFile)))]
pub(super) async fn admin_token(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::AdminTokenFile>, Failure> {
    caller.must_be_admin()?;
    Ok(Json(api.node.meta().read(GUARDED, admin_token_file).await?))
}

pub(super) fn admin_token_file(
    state: &dyn Source,
) -> Result<api::AdminTokenFile, protocol_metadata::metadata::SourceError> {
    let mut file = api::AdminTokenFile::default();
    if let Some(binding) = token_file::binding(state)?
        && token_file::issued(state)?.iter().any(|token| token.id == binding.token)
    {
        file.id = Some(binding.token.to_string());
        file.peer_ids = binding.peers.iter().map(ToString::to_string).collect();
        file.bound = true;
    } else if let Some(token) = token_file::founding(state)? {
        let members = query::members(state, None, PAGE_MAX)?;
        let founder = members.iter().find(|member| member.joined == token.created);
        file.id = Some(token.id.to_string());
        file.peer_ids.extend(founder.map(|member| member.peer.to_string()));
    }
    Ok(file)
}

/// Moves a peer's blocks to other peers.
///
/// Responds with 202 while draining, and with 200 once the peer can be removed. Fails with 409 if the
/// other peers lack the space, unless `force` is set. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/cluster/peers/{id}/drain",
    params(("wait_ms" = Option<u64>, Query), ("force" = Option<bool>, Query)),
    responses((status = 200, body = api::Peer), (status = 202, body = api::Peer)))]
pub(super) async fn drain(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(id): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<(StatusCode, Json<api::Peer>), Failure> {
    let mut params = Params::new(query);
    let wait = params.parse("wait_ms", "a number of milliseconds")?.map(Duration::from_millis);
    let force = params.flag("force")?.unwrap_or(false);
    caller.must_be_admin()?;
    let member = member(&api, &id).await?;
    if member.state == MemberState::Active {
        if !force {
            check_room(&services, member.peer).await?;
        }
        proposed(&api, &caller, &headers, Op::Drain { raft_id: member.raft_id }).await?;
    }
    let env = api.node.env();
    let until = env.now().after(wait.unwrap_or_default().min(DRAIN_WAIT_MAX));
    loop {
        let peer = shown(&api, member.peer).await?;
        if peer.drained {
            return Ok((StatusCode::OK, Json(peer)));
        }
        if env.now() >= until {
            return Ok((StatusCode::ACCEPTED, Json(peer)));
        }
        env.sleep_until(env.now().after(DRAIN_POLL_INTERVAL)).await;
    }
}

/// Refuses a drain that would fill the other peers and then stall, because it cannot be cancelled.
async fn check_room(services: &Services, leaving: PeerId) -> Result<(), Fault> {
    let status = services.monitor.fresh_status().await?;
    let Some(shortage) = api::Capacity::shortage_without(&status, &leaving.to_string()) else {
        return Ok(());
    };
    let detail = format!(
        "{shortage}; the drain was not started. Add a disk or delete files first, or start it \
         anyway with `shoal cluster drain {leaving} --force`"
    );
    Err(Fault::new(Kind::Conflict, detail))
}

/// Creates a join ticket.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/cluster/invites", request_body = api::CreateInvite,
    responses((status = 201, body = api::Invited)))]
pub(super) async fn invite(
    State(api): State<Arc<Api>>,
    caller: Caller,
    body: Option<Json<api::CreateInvite>>,
) -> Result<(StatusCode, Json<api::Invited>), Failure> {
    let Json(create) = body.unwrap_or_default();
    let expires = ticket_expiry(&api, create.valid_ms)?;
    let (secret, ticket) = api.node.new_ticket(expires)?;
    let label = named(Label::new(&create.label))?;
    let op =
        Op::Invite { secret_hash: protocol_base::invite::secret_hash(&secret), expires, label };
    let Outcome::Invited { id } = proposed(&api, &caller, &HeaderMap::new(), op).await? else {
        return Err(documents::unexpected_outcome().into());
    };
    let expires = documents::time_text(expires);
    let invited = api::Invited { id: id.to_string(), ticket: ticket.to_text(), expires };
    Ok((StatusCode::CREATED, Json(invited)))
}

/// Returns when a ticket with the requested lifetime expires.
pub(super) fn ticket_expiry(api: &Api, valid_ms: Option<u64>) -> Result<WallTime, Failure> {
    let valid = valid_ms.map_or(TICKET_TTL_DEFAULT, Duration::from_millis);
    if valid.is_zero() || valid > TICKET_TTL_MAX {
        let days = TICKET_TTL_MAX.as_secs() / 86_400;
        return Err(Failure::invalid(format!(
            "valid_ms must be between 1 millisecond and {days} days"
        )));
    }
    let valid_ms = u64::try_from(valid.as_millis()).unwrap_or(u64::MAX);
    Ok(WallTime::from_unix_millis(api.node.env().wall().as_unix_millis() + valid_ms))
}

/// Creates a join ticket. Alias of `POST /api/v1/cluster/invites`.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/cluster/peers", request_body = api::CreateInvite,
    responses((status = 201, body = api::Invited)))]
pub(super) async fn add(
    api: State<Arc<Api>>,
    caller: Caller,
    body: Option<Json<api::CreateInvite>>,
) -> Result<(StatusCode, Json<api::Invited>), Failure> {
    invite(api, caller, body).await
}

/// Lists the valid join tickets.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/cluster/invites", responses((status = 200, body = api::Invites)))]
pub(super) async fn invites(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::Invites>, Failure> {
    caller.must_be_admin()?;
    let found =
        api.node.meta().read(GUARDED, |state| query::tickets(state, None, PAGE_MAX)).await?;
    let now = api.node.env().wall();
    let open =
        found.iter().filter(|ticket| ticket.state == TicketState::Open && ticket.expires > now);
    Ok(Json(api::Invites { invites: open.map(documents::invite).collect() }))
}

/// Revokes a join ticket.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/cluster/invites/{id}", responses((status = 204)))]
pub(super) async fn withdraw(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::RevokeTicket { id: id_of(&id, "a ticket")? };
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}
