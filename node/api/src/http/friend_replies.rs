//! Links two clusters that cannot reach each other alone.
//!
//! The invited cluster opens its router towards the inviter and prints a *reply* with its own
//! addresses. It also stores an invitation that only the inviter can redeem, so the reply itself
//! grants nothing. The inviter checks the reply against its open invitations, dials those addresses
//! and redeems that invitation.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use node_peer::federation::reply_hash;
use node_runtime::env::{Env, Net};
use node_services::meta::Freshness;
use protocol_base::address::name_in;
use protocol_base::invite::{Ticket, secret_hash};
use protocol_base::limits::TICKET_ADDRESSES_MAX;
use protocol_base::{ClusterId, Fault, Kind, PeerId};
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::friends::{FriendName, FriendOp, FriendRefusal, query};
use tokio::sync::oneshot;

use super::cluster::ticket_expiry;
use super::documents::time_text;
use super::{connectivity, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::meetings::Meetings;
use crate::common::problem::Failure;

/// How long the inviter's request waits for the link, within which a client still waits.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(25);

/// How often a meeting is renewed, and its invitation checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between ordinary dials to a cluster that has replied. A meeting needs none.
const REDIAL_INTERVAL: Duration = Duration::from_secs(60);

/// Waits for the inviter of an unreachable `ticket`, and returns the error that holds the reply.
pub(super) async fn offer(
    api: &Arc<Api>,
    meetings: &Meetings,
    caller: &Caller,
    ticket: Ticket,
    name: FriendName,
) -> Result<Fault, Failure> {
    let inviter = ticket.cluster;
    let invitation_hash = secret_hash(&ticket.secret);
    let hash = reply_hash(&invitation_hash, inviter);
    // A ticket for this cluster has its id and addresses, and a day's lifetime at most.
    let expires = ticket.expires.min(ticket_expiry(api, None)?);
    let mut reply = api.node.new_friend_ticket(expires).await?;
    reply.addresses = api.node.own_contacts(GUARDED).await?;
    reply.addresses.truncate(TICKET_ADDRESSES_MAX);
    reply.secret = reply.reply_proof(&invitation_hash);

    let read = move |state: &dyn Source| {
        let earlier = query::invitations(state)?.into_iter().find(|it| it.secret_hash == hash);
        Ok((earlier, query::friend(state, inviter)?.is_some()))
    };
    let (earlier, is_friend) = api.node.meta().read(Freshness::Latest, read).await?;
    let headers = HeaderMap::new();
    if let Some(unused) = earlier.as_ref().filter(|it| it.used_by.is_none()) {
        proposed(api, caller, &headers, FriendOp::Revoke { id: unused.id }.into()).await?;
    }
    if earlier.is_none_or(|it| it.used_by.is_none()) {
        let op =
            FriendOp::Invite { secret_hash: hash, expires, name: (!is_friend).then_some(name) };
        proposed(api, caller, &headers, op.into()).await?;
    }
    let name = match name_in(&ticket.addresses) {
        Some(name) => Some((name, api.node.env().net().look_up(name).await)),
        None => None,
    };
    let detail = connectivity::unreachable_inviter(&ticket.addresses, name, &reply);
    meetings.start(api, hash, wait(Arc::clone(api), ticket, hash));
    Ok(Fault::new(Kind::Unavailable, detail))
}

/// Keeps the router open for the inviter until the invitation `hash` is used or ends.
async fn wait(api: Arc<Api>, ticket: Ticket, hash: [u8; 32]) {
    let env = api.node.env();
    loop {
        env.net().meet(ticket.addresses.clone(), true);
        env.sleep_until(env.now().after(POLL_INTERVAL * 10)).await;
        let now = env.wall();
        let read = move |state: &dyn Source| {
            let all = query::invitations(state)?;
            Ok(all
                .iter()
                .any(|it| it.secret_hash == hash && it.used_by.is_none() && now < it.expires))
        };
        if api.is_stopping() || api.node.meta().read(Freshness::Local, read).await == Ok(false) {
            return;
        }
    }
}

/// Links with the cluster that made `reply`. After a timeout, the attempt continues.
pub(super) async fn accept(
    api: &Arc<Api>,
    meetings: &Meetings,
    caller: &Caller,
    reply: Ticket,
    hash: [u8; 32],
    name: Option<FriendName>,
) -> Result<(), Failure> {
    let detail = connectivity::unreachable_guest(&reply, &time_text(reply.expires));
    let (done, result) = oneshot::channel();
    let (shared, caller) = (Arc::clone(api), caller.clone());
    meetings.start(api, hash, async move {
        let result = Box::pin(link(&shared, &caller, Ticket { secret: hash, ..reply }, name)).await;
        let _has_timed_out = done.send(result).is_err();
    });
    match api.node.env().within(RESPONSE_TIMEOUT, result).await {
        Some(Ok(result)) => result,
        Some(Err(_)) | None => Err(Fault::new(Kind::Unavailable, detail).into()),
    }
}

/// Returns the hash of the open invitation to which `reply` belongs.
pub(super) async fn invitation_of(api: &Api, reply: &Ticket) -> Result<[u8; 32], Fault> {
    let (reply, now) = (reply.clone(), api.node.env().wall());
    if now >= reply.expires {
        let detail = format!(
            "this reply expired at {}; start again with `shoal friend invite`",
            time_text(reply.expires)
        );
        return Err(Fault::new(Kind::Denied, detail));
    }
    let read = move |state: &dyn Source| {
        let mut hashes = query::invitations(state)?.into_iter().map(|it| it.secret_hash);
        match hashes.find(|hash| reply.reply_proof(hash) == reply.secret) {
            Some(hash) if query::is_invited(state, &hash, reply.cluster, now)? => Ok(Some(hash)),
            Some(_) | None => Ok(None),
        }
    };
    let detail = "this reply belongs to no open invitation of this cluster; run it on the cluster that invited, or create a new invitation";
    api.node.meta().read(GUARDED, read).await?.ok_or_else(|| Fault::new(Kind::Denied, detail))
}

/// Meets the other cluster and redeems `ticket`, whose secret is the hash of this one's invitation.
async fn link(
    api: &Api,
    caller: &Caller,
    ticket: Ticket,
    name: Option<FriendName>,
) -> Result<(), Failure> {
    let env = api.node.env();
    // Only the peer that made the reply is waiting.
    let peer_of = |at: &String| at.rsplit('/').next().and_then(|id| id.parse::<PeerId>().ok());
    let waiting = ticket.addresses.first().and_then(peer_of);
    let mut contacts = ticket.addresses.clone();
    contacts.retain(|at| peer_of(at) == waiting);
    let mut redial_at = env.now();
    let (key, roster) = loop {
        if api.is_stopping() || !is_open(api, ticket.secret, ticket.cluster).await {
            return Err(Fault::from(FriendRefusal::InvalidInvitation).into());
        }
        env.net().meet(contacts.clone(), false);
        if env.now() >= redial_at || waiting.is_some_and(|it| env.net().route_to(it).is_some()) {
            match api.node.redeem_friend_ticket(&ticket).await {
                Ok(Some(redeemed)) => break redeemed,
                Err(fault) if fault.kind != Kind::Unavailable => return Err(fault.into()),
                Ok(None) | Err(_) => redial_at = env.now().after(REDIAL_INTERVAL),
            }
        }
        env.sleep_until(env.now().after(POLL_INTERVAL)).await;
    };
    let headers = HeaderMap::new();
    let op = FriendOp::Redeem { secret_hash: ticket.secret, key, roster: roster.clone() };
    proposed(api, caller, &headers, op.into()).await?;
    if let Some(name) = name {
        proposed(api, caller, &headers, FriendOp::Add { key, name, roster }.into()).await?;
    }
    Ok(())
}

/// An invitation that cannot be read counts as open, because redeeming it checks again.
async fn is_open(api: &Api, hash: [u8; 32], cluster: ClusterId) -> bool {
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| query::is_invited(state, &hash, cluster, now);
    api.node.meta().read(Freshness::Local, read).await.unwrap_or(true)
}
