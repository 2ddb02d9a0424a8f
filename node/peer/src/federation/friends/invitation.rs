//! Both sides of redeeming the ticket that makes two clusters friends.

use std::time::Duration;

use node_runtime::env::{Env, Net};
use node_services::meta::Freshness;
use protocol_base::invite::{Ticket, secret_hash};
use protocol_base::limits::TICKET_ADDRESSES_MAX;
use protocol_base::{ClusterId, Fault, Kind, PeerId, WallTime};
use protocol_federation::catalog::{Greeting, OverlayRequest, OverlayResponse, PublicKey};
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::friends::{FriendOp, FriendRefusal, Roster, query};

use super::greeting::{ask_any, commit, own_greeting, own_roster, peer_of, respond, signing_key};
use super::links::Contact;
use crate::federation::{Catalogs, FederationContext};

/// Timeout for redeeming a ticket, within which a client still waits.
const REDEEM_TIMEOUT: Duration = Duration::from_secs(25);

fn check_enabled(catalogs: &Catalogs) -> Result<(), Fault> {
    if catalogs.is_on() {
        return Ok(());
    }
    let detail = "this peer does not exchange files with other clusters; use another peer, or turn on its `federate` setting";
    Err(Fault::new(Kind::Conflict, detail))
}

/// Creates a ticket, which is valid once the hash of its secret is committed.
pub(crate) async fn new_ticket<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    expires: WallTime,
) -> Result<Ticket, Fault> {
    check_enabled(catalogs)?;
    // This read comes first, because a lagging peer may not have the key yet.
    let mut addresses = own_roster(context, Freshness::Latest).await?.contacts;
    let cluster = signing_key(context).await?.public().cluster();
    addresses.truncate(TICKET_ADDRESSES_MAX);
    if addresses.is_empty() {
        let detail = "cannot create a ticket: no peer address is known yet; try again shortly";
        return Err(Fault::new(Kind::Unavailable, detail));
    }
    let mut secret = [0; 32];
    context.env.fill_secret(&mut secret);
    Ok(Ticket { cluster, addresses, secret, expires })
}

/// Presents a ticket to its cluster, and returns that cluster's verified key and roster, or `None`
/// if it cannot be reached. The same cluster can repeat this until the ticket expires.
pub(crate) async fn redeem<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    ticket: &Ticket,
) -> Result<Option<(PublicKey, Roster)>, Fault> {
    check_enabled(catalogs)?;
    let greeting = own_greeting(context, catalogs).await?;
    let request = OverlayRequest::Befriend { secret: ticket.secret, greeting };
    let response = ask_any(&context.env, &ticket.addresses, &request);
    let forged = "the peer in the ticket does not belong to the inviting cluster; ask your friend for a new ticket";
    let (kind, detail) = match context.env.within(REDEEM_TIMEOUT, response).await.flatten() {
        Some((peer, OverlayResponse::Greeted(greeting))) => match greeting.roster_from(peer) {
            Some(roster) if greeting.key.cluster() == ticket.cluster => {
                // A friend that is linked again no longer counts as refusing.
                catalogs.links.record(ticket.cluster, Contact::Reached(peer, context.env.wall()));
                return Ok(Some((greeting.key, roster)));
            }
            Some(_) | None => (Kind::Invalid, forged),
        },
        Some((_, OverlayResponse::NotFound)) => return Err(FriendRefusal::InvalidInvitation.into()),
        Some((_, OverlayResponse::Declined)) => (
            Kind::Conflict,
            "the inviting cluster has too many friends, or one with the name that it chose for this cluster; ask your friend to remove or rename one",
        ),
        Some(_) => (Kind::Unavailable, "the inviting cluster is busy or has no quorum; try again"),
        None if context.env.wall() >= ticket.expires => {
            return Err(FriendRefusal::InvalidInvitation.into());
        }
        None if super::is_unpunched(&context.env, &ticket.addresses) => {
            let detail = "cannot reach the inviting cluster: its relay only helps to punch a hole, and that failed";
            let detail = format!("{detail}. {}", super::UNPUNCHED_ADVICE.trim_end_matches('.'));
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        None => return Ok(None),
    };
    Err(Fault::new(kind, detail))
}

/// Returns the hash under which a cluster that has replied to an invitation stores one of its own.
/// Only `inviter` can redeem that, with the hash of its invitation as the secret.
#[must_use]
pub fn reply_hash(invitation_hash: &[u8; 32], inviter: ClusterId) -> [u8; 32] {
    secret_hash(&[&invitation_hash[..], inviter.as_bytes()].concat())
}

/// Returns this cluster's contacts, led by those of this peer.
pub(crate) async fn own_contacts<E: Env>(
    context: &FederationContext<E>,
    freshness: Freshness,
) -> Result<Vec<String>, Fault> {
    let mut contacts = own_roster(context, freshness).await?.contacts;
    let own = context.env.net().local_peer();
    contacts.sort_by_cached_key(|it| peer_of(it) != Some(own));
    Ok(contacts)
}

/// Adds the cluster that presents an invitation's secret as a friend.
pub(in crate::federation) async fn admit<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    sender: PeerId,
    secret: [u8; 32],
    greeting: Greeting,
) -> Result<OverlayResponse, Fault> {
    let key = greeting.key;
    let wall = context.env.wall();
    let read = move |state: &dyn Source| {
        for hash in [secret_hash(&secret), reply_hash(&secret, key.cluster())] {
            if query::is_invited(state, &hash, key.cluster(), wall)? {
                return Ok(Some(hash));
            }
        }
        Ok(None)
    };
    let Some(secret_hash) = context.meta.read(Freshness::Latest, read).await? else {
        return Ok(OverlayResponse::NotFound);
    };
    let Some(roster) = greeting.roster_from(sender) else { return Ok(OverlayResponse::NotFound) };
    match commit(context, FriendOp::Redeem { secret_hash, key, roster }).await {
        // A repeated ticket changes no roster, so the sender must still be checked against it.
        Ok(()) => respond(context, catalogs, sender, greeting).await,
        Err(fault) if fault.kind == Kind::Denied => Ok(OverlayResponse::NotFound),
        Err(fault) if matches!(fault.kind, Kind::Full | Kind::Conflict) => {
            Ok(OverlayResponse::Declined)
        }
        Err(fault) => Err(fault),
    }
}
