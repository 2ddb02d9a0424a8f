//! Both sides of joining a cluster with a ticket.
//!
//! The metadata state machine validates the ticket, so all peers reach the same decision.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::LogLimiter;
use node_runtime::env::{Env, GuestProtocol, GuestRequest, Net};
use node_services::meta::{Freshness, Meta};
use protocol_base::invite::{
    JOIN_ENCRYPTED, JOIN_PART_TIME, JoinOptions, JoinRequest, Ticket, WELCOME_PEERS_MAX, Welcome,
    decode_answer, encode_answer, secret_hash,
};
use protocol_base::limits::SUPPORTED_PEERS_MAX;
use protocol_base::{ClusterId, Fault, Kind, PeerId};
use protocol_metadata::metadata::{
    Actor, DisplayName, FeatureLevel, Member, MemberState, Op, Outcome, SettingOp, Source,
    TicketState, attendance, query,
};
use tokio::sync::mpsc;
use tracing::{info, warn};

use super::probe::serve_probe;
use super::{ClusterContext, Probe, ProbeResponse, adoption};

/// Timeout for committing a new member.
const JOIN_TIMEOUT: Duration = Duration::from_secs(8);

/// The number of join attempts. One can fail because the cluster is electing a leader.
const JOIN_ATTEMPTS: u32 = 5;
/// The delay between join attempts.
const JOIN_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Sends a join request to the peers in the ticket.
///
/// # Errors
/// The cluster's rejection, or [`Kind::Unavailable`] if none of those peers responds.
pub(super) async fn request_join<E: Env>(
    env: &E,
    ticket: &Ticket,
    request: &JoinRequest,
    options: JoinOptions,
    is_part_time: bool,
) -> Result<Welcome, Fault> {
    let part_time = is_part_time.then_some(JOIN_PART_TIME);
    let marks =
        Vec::from_iter(part_time.into_iter().chain(env.is_encrypted().then_some(JOIN_ENCRYPTED)));
    send(env, ticket, [&marks, &request.encode_with(options)[..]].concat().into()).await
}

async fn send<E: Env>(env: &E, ticket: &Ticket, payload: Bytes) -> Result<Welcome, Fault> {
    let mut last = Fault::new(Kind::Unavailable, "no peer in the ticket was contacted");
    for attempt in 0..JOIN_ATTEMPTS {
        if attempt > 0 {
            env.sleep_until(env.now().after(JOIN_RETRY_DELAY)).await;
        }
        match env
            .net()
            .ask_guest(GuestProtocol::Join, ticket.addresses.clone(), payload.clone())
            .await
        {
            Ok((_, response)) => match decode_answer(&response) {
                Err(fault) if matches!(fault.kind, Kind::Unavailable | Kind::Busy) => last = fault,
                decided => return decided,
            },
            Err(error) => {
                let at = ticket.addresses.join(", ");
                let detail = format!(
                    "cannot reach any peer in the ticket ({at}): {error}; check that one is running and reachable"
                );
                last = Fault::new(Kind::Unavailable, detail);
            }
        }
    }
    if let Some(clock) = protocol_api::clock_error(env.wall()) {
        last.detail = format!("cannot join the cluster: {clock}");
    }
    Err(last)
}

/// Serves join requests and probes one at a time until the network stops.
pub(crate) async fn serve_joins<E: Env>(
    context: ClusterContext<E>,
    cluster: ClusterId,
    mut requests: mpsc::Receiver<GuestRequest>,
) {
    let ClusterContext { env, meta, .. } = context.clone();
    let mut limiter = LogLimiter::new();
    while let Some(GuestRequest { from, payload, reply }) = requests.recv().await {
        if let Some(probe) = Probe::decode(&payload) {
            let response = serve_probe(&meta, probe).await.map(ProbeResponse::encode);
            drop(reply.send(response.unwrap_or_else(|fault| encode_answer(&Err(fault)))));
            continue;
        }
        if let Some(request) = payload.strip_prefix(&[adoption::KEY_REQUEST]) {
            drop(reply.send(adoption::respond(&context, request).await));
            continue;
        }
        let outcome = admit(&meta, cluster, from, &payload).await;
        match &outcome {
            Ok(_) => info!(peer = %from, "peer joined"),
            // Non-members can trigger this message, so it is rate-limited.
            Err(fault) if limiter.may_log(from, env.now()) => {
                warn!(peer = %from, err = %fault, "join request rejected");
            }
            Err(_) => {}
        }
        // If the requester has disconnected, its retry gets the same response.
        drop(reply.send(encode_answer(&outcome)));
    }
}

async fn admit<E: Env>(
    meta: &Meta<E>,
    cluster: ClusterId,
    from: PeerId,
    payload: &[u8],
) -> Result<Welcome, Fault> {
    let part_time = payload.strip_prefix(&[JOIN_PART_TIME]);
    let payload = part_time.unwrap_or(payload);
    let encrypted = payload.strip_prefix(&[JOIN_ENCRYPTED]);
    let (request, options) = JoinRequest::decode_with_options(encrypted.unwrap_or(payload))?;
    if request.cluster != cluster {
        return Err(Fault::new(
            Kind::Denied,
            format!(
                "the ticket is for cluster {}, but this peer belongs to cluster {cluster}",
                request.cluster
            ),
        ));
    }
    let name = DisplayName::new(&request.name)
        .map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    let mut member = Member {
        raft_id: request.raft_id,
        peer: from,
        name,
        zone: request.zone,
        capacity_bytes: request.capacity_bytes,
        addresses: request.addresses,
        state: MemberState::Active,
        joined: protocol_base::WallTime::default(),
    };
    check_level(meta, options.level).await?;
    let secret_hash = secret_hash(&request.secret);
    let raft_id = member.raft_id;
    check_room(meta, from, secret_hash).await?;
    let mut is_part_time = part_time.is_some();
    if options.rejoin {
        let earlier = move |state: &dyn Source| attendance::of(state, from);
        is_part_time |= meta.read(Freshness::Local, earlier).await?.is_part_time;
        remove_predecessor(meta, secret_hash, &mut member, encrypted.is_some()).await?;
    }
    let op = match encrypted.is_some() {
        true => Op::Setting(SettingOp::JoinEncrypted { secret_hash, member: Box::new(member) }),
        false => Op::Join { secret_hash, member },
    };
    let outcome = meta.propose(op, Actor::System, JOIN_TIMEOUT).await?;
    if !matches!(outcome, Outcome::Joined { .. }) {
        return Err(Fault::new(Kind::Internal, "unexpected result type for a metadata command"));
    }
    // The level may have been raised between the check and the commit.
    if let Err(fault) = check_level(meta, options.level).await {
        if fault.kind == Kind::Denied {
            meta.propose(Op::RemoveMember { raft_id }, Actor::System, JOIN_TIMEOUT).await?;
        }
        return Err(fault);
    }
    if is_part_time {
        let op = Op::Setting(SettingOp::PartTime { peer: from, is_part_time });
        meta.propose(op, Actor::System, JOIN_TIMEOUT).await?;
    }
    let own = meta.env().net().local_peer();
    let (settings, responder, members) = meta
        .read(Freshness::Local, move |state| {
            let members = query::members(state, None, WELCOME_PEERS_MAX + 1)?;
            Ok((query::settings(state)?, query::member_of(state, own)?, members))
        })
        .await?;
    // This peer may be the only one that the new member can reach.
    let others = members.into_iter().filter(|member| member.peer != from && member.peer != own);
    let peers = responder.into_iter().chain(others);
    let peers =
        peers.map(|member| (member.peer, member.addresses)).take(WELCOME_PEERS_MAX).collect();
    let cluster_name = settings.map(|settings| settings.name.to_string()).unwrap_or_default();
    Ok(Welcome { cluster_name, peers })
}

/// Rejects a new peer if the cluster is full.
///
/// This check is outside the state machine, because existing logs must replay unchanged. Concurrent
/// joins through different peers can therefore exceed the limit slightly.
async fn check_room<E: Env>(
    meta: &Meta<E>,
    peer: PeerId,
    secret_hash: [u8; 32],
) -> Result<(), Fault> {
    if check_size(meta.read(Freshness::Local, query::totals).await?.members).is_ok() {
        return Ok(());
    }
    let read = move |state: &dyn Source| {
        // A rejoin or a retry adds no member. Without a ticket, the join itself fails.
        let adds_member = query::member_of(state, peer)?.is_none()
            && query::ticket(state, &secret_hash)?.is_some();
        Ok((adds_member, query::totals(state)?.members))
    };
    let (adds_member, members) = meta.read(Freshness::Latest, read).await?;
    if adds_member { check_size(members) } else { Ok(()) }
}

fn check_size(members: u64) -> Result<(), Fault> {
    if members < SUPPORTED_PEERS_MAX as u64 {
        return Ok(());
    }
    let detail = format!(
        "the cluster has {members} peers, and Shoal supports at most {SUPPORTED_PEERS_MAX}; remove one with `shoal cluster remove`, or start another cluster"
    );
    Err(Fault::new(Kind::Denied, detail))
}

/// Rejects a peer that could not apply the cluster's log.
async fn check_level<E: Env>(meta: &Meta<E>, supported: FeatureLevel) -> Result<(), Fault> {
    // Only a peer older than this one can be below the cluster's level, so only that rare case
    // needs a linearizable read.
    let freshness =
        if supported < meta.supported_level() { Freshness::Latest } else { Freshness::Local };
    let level = meta.read(freshness, query::level).await?.max(meta.floor());
    if supported >= level {
        return Ok(());
    }
    let detail = format!(
        "the cluster is at feature level {level}, but the joining peer supports only level {supported}; install a newer version of Shoal on it"
    );
    Err(Fault::new(Kind::Denied, detail))
}

/// Removes the earlier Raft identity of a rejoining peer, whose zone is kept by default.
///
/// The connection proves that the peer holds that member's key. A request that the join will refuse
/// removes nothing.
async fn remove_predecessor<E: Env>(
    meta: &Meta<E>,
    secret_hash: [u8; 32],
    member: &mut Member,
    is_encrypted: bool,
) -> Result<(), Fault> {
    let peer = member.peer;
    let read = move |state: &dyn Source| {
        if !is_encrypted && query::requires_encryption(state)? {
            return Ok(None);
        }
        Ok(query::member_of(state, peer)?.zip(query::ticket(state, &secret_hash)?))
    };
    let Some((old, ticket)) = meta.read(Freshness::Latest, read).await? else { return Ok(()) };
    let is_valid = ticket.state == TicketState::Open && meta.env().wall() < ticket.expires;
    if old.raft_id != member.raft_id && is_valid {
        let op = Op::RemoveMember { raft_id: old.raft_id };
        meta.propose(op, Actor::System, JOIN_TIMEOUT).await?;
        if member.zone.name().is_empty() {
            member.zone = old.zone;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Kind, check_size};

    #[test]
    fn a_full_cluster_refuses_a_join_and_states_the_limit() {
        assert!(check_size(255).is_ok());
        let fault = check_size(256).unwrap_err();
        assert_eq!(fault.kind, Kind::Denied);
        assert!(fault.detail.contains("at most 256"), "{fault}");
    }
}
