//! Keeps this peer in contact with friends and followed clusters.
//!
//! An `invitation` makes two clusters friends. Every peer then sends each friend a `greeting`
//! periodically, which exchanges rosters and catalog heads. The coordinator also sends one after each
//! change, because gossip is lossy and is not used for an audience of friends. `links` holds the
//! results, and a `survey` what else this peer sees of each link.

mod followers;
mod greeting;
mod invitation;
mod links;
mod survey;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::{Env, Net};
use node_services::meta::Freshness;
use protocol_base::limits::{NON_MEMBER_REQUEST_TIMEOUT, PROVIDER_LOOKUP_TIMEOUT};
use protocol_base::{ClusterId, Fault};
use protocol_federation::catalog::{OverlayRequest, OverlayResponse, ProviderKey};
use protocol_metadata::metadata::friends::{Friend, Roster};
use protocol_metadata::metadata::{Catalog, Effect, query};
use tracing::{debug, warn};

pub(super) use followers::respond_to_follower;
pub(crate) use followers::{
    NOTICE_INTERVAL, coverage_by, date_of, is_published_by, newest_version, send_notice,
};
pub(super) use greeting::{by_peer, peer_of, respond};
pub(super) use invitation::admit;
pub use invitation::reply_hash;
pub(crate) use invitation::{new_ticket, own_contacts, redeem};
pub(super) use links::Links;
pub use links::{FriendLink, FriendStatus};
pub use survey::{NameRecord, Survey};

use self::greeting::{ask_any, greet, own_greeting, own_roster};
use self::links::Contact;
use self::survey::survey;
use super::provide::online;
use super::{Catalogs, FederationContext, send_request};

/// How often a peer checks for changes and for due greetings. It batches the changes.
const TICK: Duration = Duration::from_secs(1);

/// How often a peer checks whether its addresses must be announced again.
const ANNOUNCE_CHECK: Duration = Duration::from_secs(5);

/// How often unchanged addresses are announced. The peers that store them forget on a restart.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(600);

/// What to do if a relay with small limits connects two peers, but no hole can be punched.
pub const UNPUNCHED_ADVICE: &str = "Check that both of you have set `--relay`. If so, one of the routers changes ports: use a relay that runs Shoal, or forward Shoal's peer port.";

/// What the coordinator last pushed, and to which friends.
type Pushed = (Roster, Catalog, Vec<ClusterId>);

/// Runs until the peer stops.
pub(crate) async fn run_friends<E: Env>(context: FederationContext<E>, catalogs: Catalogs) {
    let env = &context.env;
    let links = &catalogs.links;
    env.spawn("friends.announce", announce(context.clone(), links.clone()));
    if !env.net().reach().named_relays.is_empty() && context.is_open().await {
        warn!("the audience is `everyone`, so the relay can list and fetch what is published");
    }
    let mut effects = context.meta.effects(|effect| matches!(effect, Effect::MembersChanged));
    let mut is_loaded = false;
    let mut pushed = None;
    loop {
        is_loaded = is_loaded || links.load(&context).await.is_ok();
        if let Err(err) = push_changes(&context, &catalogs, &mut pushed).await {
            debug!(%err, "cannot tell friends about a change");
        }
        for (cluster, friend) in links.start_due(env.net(), env.now()) {
            env.spawn("friends.greet", check(context.clone(), catalogs.clone(), cluster, friend));
        }
        tokio::select! {
            biased; // prefer events to the timer
            effect = effects.next() => match effect {
                Some(_) => is_loaded = false,
                None => return,
            },
            () = env.sleep_until(env.now().after(TICK)), if !is_loaded || !links.is_empty() => {}
        }
    }
}

/// On the coordinator, greets each friend's contacts after a change. Periodic greetings repair a loss.
async fn push_changes<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    pushed: &mut Option<Pushed>,
) -> Result<(), Fault> {
    let friends = catalogs.links.responsive_friends();
    if friends.is_empty() || !context.is_coordinator() {
        *pushed = None;
        return Ok(());
    }
    let roster = own_roster(context, Freshness::Local).await?;
    let catalog = context.meta.read(Freshness::Local, query::catalog).await?;
    let current = Some((roster, catalog, friends.iter().map(|friend| friend.cluster).collect()));
    if *pushed == current {
        return Ok(());
    }
    let request = OverlayRequest::Greet(own_greeting(context, catalogs).await?);
    *pushed = current;
    catalogs.links.pushed(context.env.now());
    let peers: Vec<_> = friends.iter().flat_map(|it| by_peer(&it.roster.contacts)).collect();
    let env = context.env.clone();
    context.env.spawn("friends.push", async move {
        let requests = peers.into_iter().map(|addresses| send_request(&env, addresses, &request));
        env.within(NON_MEMBER_REQUEST_TIMEOUT, join_all(requests)).await;
    });
    Ok(())
}

/// Contacts a friend, or a followed cluster that is not one, and schedules the next contact.
async fn check<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    cluster: ClusterId,
    friend: Option<Friend>,
) {
    if let Some(friend) = friend {
        Box::pin(contact_friend(&context, &catalogs, &friend)).await;
    } else if let Some(known) = catalogs.known().iter().find(|known| known.cluster == cluster) {
        Box::pin(probe(&context.env, &catalogs, cluster, &known.contacts)).await;
    }
    catalogs.links.schedule(cluster, context.env.now(), context.peers.view().peers().len());
}

/// Greets a friend, and updates the survey of the link.
pub(crate) async fn contact_friend<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    friend: &Friend,
) {
    if let Err(err) = Box::pin(reach(context, catalogs, friend)).await {
        debug!(cluster = %friend.cluster, %err, "cannot exchange rosters with a friend");
    }
    survey(context, catalogs, friend).await;
}

/// Returns whether one of the contacts was reached only through a relay with small limits.
fn is_unpunched<E: Env>(env: &E, contacts: &[String]) -> bool {
    let unpunched = env.net().reach().unpunched;
    contacts.iter().filter_map(|contact| peer_of(contact)).any(|peer| unpunched.contains(&peer))
}

/// Asks a followed cluster for its head, and records whether it sent one.
async fn probe<E: Env>(env: &E, catalogs: &Catalogs, cluster: ClusterId, contacts: &[String]) {
    let links = &catalogs.links;
    match ask_any(env, contacts, &OverlayRequest::HeadsOf { clusters: Vec::new() }).await {
        Some((peer, OverlayResponse::Heads(heads))) => {
            links.record(cluster, Contact::Reached(peer, env.wall()));
            catalogs.note_announced(env, cluster, heads.first());
            links.offer_head(cluster, heads.into_iter().next());
        }
        Some((_, OverlayResponse::NotFound)) => links.record(cluster, Contact::Refused),
        Some(_) | None => links.record(cluster, Contact::Silent),
    }
}

/// Greets a friend at its stored contacts, and failing that at the addresses that it announces.
async fn reach<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    friend: &Friend,
) -> Result<(), Fault> {
    let cluster = friend.cluster;
    if greet(context, catalogs, cluster, &friend.roster.contacts).await? {
        return Ok(());
    }
    catalogs.links.record(cluster, Contact::Silent);
    let mut found = BTreeSet::new();
    {
        let _permit = catalogs.links.lookups.acquire().await;
        let mut providers = context.env.net().providers(ProviderKey::of_cluster(cluster));
        let lookup = async {
            while let Some(address) = providers.recv().await {
                // Anyone can announce the key.
                if peer_of(&address).is_some_and(|peer| friend.roster.peers.contains(&peer)) {
                    found.insert(address);
                }
            }
        };
        context.env.within(PROVIDER_LOOKUP_TIMEOUT, lookup).await;
    }
    greet(context, catalogs, cluster, &Vec::from_iter(found)).await.map(drop)
}

/// Announces this peer's addresses under the cluster's id, while the cluster has friends.
async fn announce<E: Env>(context: FederationContext<E>, links: Links) {
    let env = &context.env;
    let key = ProviderKey::of_cluster(context.meta.cluster());
    let mut announced = None;
    let mut renew_at = env.now();
    loop {
        env.sleep_until(env.now().after(ANNOUNCE_CHECK)).await;
        let (own, online) = online(&context);
        let addresses = context.peers.view().peers().get(&own).map(|own| own.addresses.clone());
        let is_due = addresses != announced || env.now() >= renew_at;
        if is_due
            && links.has_friends()
            && key.is_announced_by(own, &online)
            && env.net().provide(key).await
        {
            announced = addresses;
            renew_at = env.now().after(ANNOUNCE_EVERY);
        }
    }
}
