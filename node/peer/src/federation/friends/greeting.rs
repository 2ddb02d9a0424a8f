//! Both sides of the exchange of rosters between friends.
//!
//! A removed member keeps its cluster's key. A roster therefore counts only if a peer of the stored
//! roster delivers it.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::address::{for_contacts, with_host};
use protocol_base::format::Blob;
use protocol_base::{ClusterId, Fault, Kind, PeerId};
use protocol_federation::catalog::{ClusterKey, Greeting, OverlayRequest, OverlayResponse};
use protocol_metadata::metadata::friends::{self, FriendOp, ROSTER_PEERS_MAX, Roster};
use protocol_metadata::metadata::{Actor, Source, query};

use super::links::Contact;
use crate::federation::local_catalog::key_of;
use crate::federation::{Catalogs, FederationContext, send_request};

/// Contacts in this cluster's roster: a public, a relayed and a private one for about five peers.
const CONTACTS_MAX: usize = 16;

/// The delay before a request is also sent to a cluster's next peer.
const HEDGE_DELAY: Duration = Duration::from_millis(500);

/// Timeout for committing a friend or its roster while the other cluster waits.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(8);

/// Commits a change, and waits until this peer has applied it.
pub(super) async fn commit<E: Env>(
    context: &FederationContext<E>,
    op: FriendOp,
) -> Result<(), Fault> {
    Box::pin(context.meta.propose(op.into(), Actor::System, COMMIT_TIMEOUT)).await?;
    context.meta.read(Freshness::Latest, |_| Ok(())).await
}

/// Returns the peer that a contact leads to.
pub(in crate::federation) fn peer_of(contact: &str) -> Option<PeerId> {
    contact.rsplit_once("/p2p/")?.1.parse().ok()
}

/// Groups contacts by peer, in their order.
pub(in crate::federation) fn by_peer(contacts: &[String]) -> Vec<Vec<String>> {
    let mut groups: Vec<Vec<String>> = Vec::new();
    for contact in contacts.iter().take(CONTACTS_MAX) {
        match groups.iter_mut().find(|group| peer_of(&group[0]) == peer_of(contact)) {
            Some(group) => group.push(contact.clone()),
            None => groups.push(vec![contact.clone()]),
        }
    }
    groups
}

/// Sends staggered requests to a cluster's peers. Returns the first response other than `Busy`, or
/// else `Busy` if any peer responded.
pub(super) async fn ask_any<E: Env>(
    env: &E,
    contacts: &[String],
    request: &OverlayRequest,
) -> Option<(PeerId, OverlayResponse)> {
    let mut requests = FuturesUnordered::new();
    for (turn, addresses) in (0_u32..).zip(by_peer(contacts)) {
        requests.push(async move {
            env.sleep_until(env.now().after(HEDGE_DELAY * turn)).await;
            send_request(env, addresses, request).await
        });
    }
    let mut busy = None;
    while let Some(response) = requests.next().await {
        match response {
            Some((_, OverlayResponse::Busy { .. })) => busy = response,
            Some(_) => return response,
            None => {}
        }
    }
    busy
}

/// Returns this cluster's roster. Members with the same view derive the same one, so friends
/// commit only real changes.
pub(super) async fn own_roster<E: Env>(
    context: &FederationContext<E>,
    freshness: Freshness,
) -> Result<Roster, Fault> {
    let read = |state: &dyn Source| {
        // A recovery can lower the topology's epoch, but it raises the catalog's.
        let topology = query::topology(state)?.map_or(0, |topology| topology.epoch().0);
        let order = (query::catalog(state)?.epoch << 48).saturating_add(topology);
        Ok((
            order,
            query::members(state, None, ROSTER_PEERS_MAX)?,
            friends::query::audience(state)?,
            friends::query::address(state)?,
        ))
    };
    let (order, members, audience, host) = context.meta.read(freshness, read).await?;
    let view = context.peers.view();
    let mut peers = Vec::new();
    // A witness serves no other cluster.
    for member in members.iter().filter(|member| member.capacity_bytes > 0) {
        let live = view.peers().get(&member.peer).map(|info| info.addresses.as_slice());
        let own = live.filter(|it| !it.is_empty()).unwrap_or(&member.addresses);
        peers.push((
            member.peer,
            host.as_ref().map_or_else(|| own.to_vec(), |it| with_host(own, it)),
        ));
    }
    let mut peers: Vec<_> = peers.iter().map(|(peer, at)| (*peer, at.as_slice())).collect();
    // The coordinator runs the follows, so it must be among the contacts that receive changes.
    let coordinator = context.coordinator();
    peers.sort_by_key(|(peer, _)| (Some(*peer) != coordinator, !view.is_online(*peer)));
    let contacts = for_contacts(&peers, CONTACTS_MAX);
    Ok(Roster::new(order, members.iter().map(|member| member.peer).collect(), contacts, audience))
}

pub(super) async fn signing_key<E: Env>(
    context: &FederationContext<E>,
) -> Result<ClusterKey, Fault> {
    let detail = "this cluster cannot have friends, because it was recovered without its signing key; move the files to a new cluster";
    key_of(context).await?.ok_or_else(|| Fault::new(Kind::Conflict, detail))
}

/// Signs the roster. The read is linearizable, so a lagging or removed peer cannot undo a change.
pub(super) async fn own_greeting<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
) -> Result<Greeting, Fault> {
    // Read the head first, so that the audience is at least as recent.
    let head = catalogs.own().head(context).await?.map(Blob);
    let roster = own_roster(context, Freshness::Latest).await?;
    Greeting::sign(&signing_key(context).await?, &roster, head)
        .map_err(|error| Fault::new(Kind::Internal, error.to_string()))
}

/// Greets a friend, and returns whether it responded.
pub(super) async fn greet<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    cluster: ClusterId,
    contacts: &[String],
) -> Result<bool, Fault> {
    let request = OverlayRequest::Greet(own_greeting(context, catalogs).await?);
    let is_accepted = match ask_any(&context.env, contacts, &request).await {
        Some((peer, OverlayResponse::Greeted(greeting))) if greeting.key.cluster() == cluster => {
            accept(context, catalogs, peer, greeting).await?
        }
        Some((_, OverlayResponse::NotFound)) => false,
        Some(_) | None => return Ok(false),
    };
    if !is_accepted {
        catalogs.links.record(cluster, Contact::Refused);
    }
    Ok(true)
}

/// Responds to a greeting.
pub(in crate::federation) async fn respond<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    sender: PeerId,
    greeting: Greeting,
) -> Result<OverlayResponse, Fault> {
    if !accept(context, catalogs, sender, greeting).await? {
        return Ok(OverlayResponse::NotFound);
    }
    own_greeting(context, catalogs).await.map(OverlayResponse::Greeted)
}

/// Stores a friend's roster and passes on its head. Returns false if `sender` is not that friend's.
async fn accept<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    sender: PeerId,
    greeting: Greeting,
) -> Result<bool, Fault> {
    let cluster = greeting.key.cluster();
    let read = move |state: &dyn Source| friends::query::friend(state, cluster);
    let friend = context.meta.read(Freshness::Local, read).await?;
    let Some(friend) = friend.filter(|friend| friend.roster.peers.contains(&sender)) else {
        return Ok(false);
    };
    let Some(roster) = greeting.roster_from(sender) else { return Ok(false) };
    if roster.order < friend.roster.order {
        return Ok(false);
    }
    let links = &catalogs.links;
    let audience = roster.audience;
    if roster != friend.roster && links.may_commit(cluster, context.env.now()) {
        commit(context, FriendOp::SetRoster { cluster, sender, roster }).await?;
        links.load(context).await?;
    }
    links.record(cluster, Contact::Reached(sender, context.env.wall()));
    catalogs.note_announced(&context.env, cluster, greeting.head.as_ref());
    // New entries must not be copied or passed on under an earlier, wider audience.
    if links.audience(cluster) == Some(audience) {
        links.offer_head(cluster, greeting.head);
    }
    Ok(true)
}
