//! Gossips this cluster's catalog head.
//!
//! Only the coordinator gossips, and only if the audience is everyone. A cluster that has never
//! published stays silent. One that narrows its audience sends a *closing head*, which tells the
//! holders of its catalog to stop passing it on.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Env, Net, SideTable};
use node_services::meta::{EffectEvent, Freshness};
use protocol_base::Fault;
use protocol_base::limits::CATALOG_SILENCE_MAX;
use protocol_federation::catalog::{Head, refresh_period};
use protocol_metadata::metadata::friends::Audience;
use protocol_metadata::metadata::{Effect, query};
use tracing::debug;

use super::copies::failed;
use super::local_catalog::catalog_and_audience;
use super::{Catalogs, FederationContext};

/// How long changes are batched into one announcement.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// How often a peer checks whether it has become the coordinator.
const COORDINATOR_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns whether every peer that this one has met belongs to a friend. Greetings keep friends
/// informed, so they need no repeated heads. Any other reader has connected to pull the catalog.
fn has_only_friends<E: Env>(context: &FederationContext<E>, catalogs: &Catalogs) -> bool {
    let links = &catalogs.links;
    let contacts = context.env.net().strangers();
    let is_friend =
        |at: &String| super::friends::peer_of(at).is_some_and(|it| links.is_friend_peer(it));
    !contacts.is_empty()
        && contacts.iter().all(is_friend)
        && catalogs.known().iter().all(|known| links.is_friend(known.cluster))
}

/// Gossips the catalog head shortly after each change and periodically, until the peer stops.
pub(crate) async fn announce_catalog<E: Env>(context: FederationContext<E>, catalogs: Catalogs) {
    let own = catalogs.own();
    let is_relevant = |effect: &Effect| matches!(effect, Effect::ObjectChanged { .. });
    let mut effects = context.meta.effects(is_relevant);
    let mut gossiped = None;
    loop {
        // Read before announcing, so that any later change triggers another announcement.
        let version = context.meta.read(Freshness::Local, query::catalog).await.ok();
        let is_coordinator = context.is_coordinator();
        if is_coordinator {
            match own.head(&context).await {
                Ok(Some(head)) => {
                    let is_needed = gossiped != version || !has_only_friends(&context, &catalogs);
                    if is_needed && context.is_open().await {
                        context.env.net().gossip(head);
                        gossiped = version;
                    }
                }
                Ok(None) => {}
                Err(err) => debug!(%err, "cannot announce the catalog"),
            }
        }
        let refresh = context.env.now().after(refresh_period(catalogs.clusters()));
        // Changes to private objects must not cause an announcement.
        loop {
            tokio::select! {
                biased; // prefer events to the timer
                change = effects.next() => match change {
                    Some(EffectEvent::Effect(_) | EffectEvent::Missed) => {
                        debounce(&context, &mut effects).await;
                        let now = context.meta.read(Freshness::Local, query::catalog).await.ok();
                        if now != version || context.env.now() >= refresh {
                            break;
                        }
                    }
                    None => return,
                },
                () = context.env.sleep_until(refresh.min(context.env.now().after(COORDINATOR_POLL_INTERVAL))) => {
                    // The previous coordinator may have stopped before announcing a change.
                    let has_changed = context.is_coordinator() != is_coordinator;
                    if has_changed || context.env.now() >= refresh {
                        break;
                    }
                }
            }
        }
    }
}

/// Sleeps for the batching delay and discards the events that arrived meanwhile. Receiving them one
/// by one would wake this task on every write.
async fn debounce<E: Env>(
    context: &FederationContext<E>,
    effects: &mut node_services::meta::Effects,
) {
    context.env.sleep_until(context.env.now().after(BATCH_DELAY)).await;
    while effects.try_next().is_some() {}
}

/// Gossips the closing head after the audience has been narrowed, until the peer stops.
///
/// The head is repeated for holders that were offline. After [`CATALOG_SILENCE_MAX`], they stop by
/// themselves.
pub(crate) async fn announce_closing<E: Env>(context: FederationContext<E>, catalogs: Catalogs) {
    let env = &context.env;
    let mut settings = context.meta.effects(|it| matches!(it, Effect::MembersChanged));
    let mut publications = context.meta.effects(|it| matches!(it, Effect::RootPublished { .. }));
    loop {
        let closing = closing_head(&context, &catalogs).await;
        let closing = closing.inspect_err(|err| debug!(%err, "cannot close the catalog")).ok();
        if let Some(first) = closing.flatten().and_then(|it| Head::checked(&it).ok())
            && env.wall().since(first.issued) < CATALOG_SILENCE_MAX
            && context.is_coordinator()
            && let Some(head) = catalogs.own().reissue(&context, first).await
        {
            env.net().gossip(head);
        }
        let published = async {
            publications.next().await;
            debounce(&context, &mut publications).await;
        };
        tokio::select! {
            biased; // after any delay, the head would count changes that are only for friends
            setting = settings.next() => if setting.is_none() {
                return;
            },
            () = published => {}
            () = env.sleep_until(env.now().after(refresh_period(catalogs.clusters()))) => {}
        }
    }
}

/// Keeps [`SideTable::ClosingHead`] in step with the audience, and returns the closing head if
/// there is one. Its version is fixed, so it reveals no later change of the catalog.
async fn closing_head<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
) -> Result<Option<Bytes>, Fault> {
    let (disk, key) = (context.env.disk(), SideTable::ClosingHead.key(&[]));
    let row = disk.get(SideTable::MAP, key.clone()).await.map_err(failed)?;
    let is_marked_open = row.as_ref().is_some_and(Bytes::is_empty);
    let read = async |freshness| {
        let (catalog, audience) = context.meta.read(freshness, catalog_and_audience).await?;
        Ok::<_, Fault>((catalog, audience == Audience::Everyone && catalog.sequence > 0))
    };
    if read(Freshness::Local).await?.1 == is_marked_open {
        return Ok(row.filter(|head| !head.is_empty()));
    }
    // A peer that is replaying the log must not act on a past audience.
    let (catalog, is_open) = read(Freshness::Latest).await?;
    if is_open == is_marked_open {
        return Ok(None);
    }
    let head = if is_open { None } else { catalogs.own().closing_head(context, catalog).await? };
    let mut batch = Batch::default();
    batch.put(SideTable::MAP, key, head.clone().unwrap_or_default());
    disk.write(batch, Durability::Synced).await.map_err(failed)?;
    Ok(head)
}
