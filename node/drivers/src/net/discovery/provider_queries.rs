//! Announces this peer as a content provider in Kademlia, and looks up other providers.
//!
//! Both kinds of query are limited in number. A lookup reports each provider as soon as it is
//! found, without checking that the provider has the content.

use std::collections::BTreeSet;

use libp2p::kad::store::RecordStore as _;
use libp2p::kad::{self, GetProvidersOk, InboundRequest, QueryId, QueryResult, RecordKey};
use libp2p::{Multiaddr, PeerId};
use protocol_base::limits::{PROVIDER_SEARCHES_MAX, PROVIDING_MAX};
use protocol_federation::catalog::ProviderKey;
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::kademlia::{self, Kademlia};
use crate::net::addresses::{best_contact, usable_with_relays};
use crate::net::sessions::Sessions;

/// The running provider queries and their callers.
#[derive(Debug, Default)]
pub(in crate::net) struct ProviderQueries {
    announcements: Vec<(QueryId, oneshot::Sender<bool>)>,
    lookups: Vec<(QueryId, mpsc::Sender<String>)>,
}

impl ProviderQueries {
    /// Announces this peer as a provider of `name`. `done` receives whether that succeeded.
    pub(in crate::net) fn announce(
        &mut self,
        kad: &mut Kademlia,
        name: ProviderKey,
        done: oneshot::Sender<bool>,
    ) {
        // Otherwise `done` is dropped, which the caller treats as failure.
        if self.announcements.len() < PROVIDING_MAX
            && let Ok(query) = kad.start_providing(RecordKey::new(&name.0))
        {
            self.announcements.push((query, done));
        }
    }

    /// Starts a lookup that sends the addresses of providers to `found`.
    pub(in crate::net) fn find(
        &mut self,
        kad: &mut Kademlia,
        name: ProviderKey,
        found: mpsc::Sender<String>,
    ) {
        self.cancel_abandoned(kad);
        if self.lookups.len() < PROVIDER_SEARCHES_MAX {
            let query = kad.get_providers(RecordKey::new(&name.0));
            self.lookups.push((query, found));
        }
    }

    /// Cancels lookups whose callers have gone.
    pub(in crate::net) fn cancel_abandoned(&mut self, kad: &mut Kademlia) {
        self.lookups.retain(|(query, found)| {
            if found.is_closed()
                && let Some(mut query) = kad.query_mut(query)
            {
                query.finish();
            }
            !found.is_closed()
        });
    }

    /// Stores inbound provider records, and passes query results to their callers.
    pub(super) fn on_event(
        &mut self,
        kad: &mut Kademlia,
        sessions: &mut Sessions,
        own: PeerId,
        event: kad::Event,
    ) {
        if let kad::Event::InboundRequest {
            request: InboundRequest::AddProvider { record: Some(mut record) },
        } = event
        {
            record.addresses = usable_with_relays(record.addresses);
            if let Err(err) = kad.store_mut().add_provider(record) {
                debug!(%err, "cannot store provider record");
            }
            return;
        }
        let kad::Event::OutboundQueryProgressed { id, result, step, stats } = event else { return };
        if let QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, key })) =
            &result
            && let Some((_, found)) = self.lookups.iter().find(|(query, _)| *query == id)
        {
            for peer in providers.iter().filter(|peer| **peer != own).collect::<BTreeSet<_>>() {
                let addresses = addresses_of(kad, key, *peer);
                let address = best_contact(&addresses).map(|at| format!("{at}/p2p/{peer}"));
                // The reported address may be out of date, so a dial also tries the others.
                if !sessions.admits(peer) {
                    sessions.add_addresses(*peer, addresses);
                }
                // A full channel means that the caller has enough providers.
                address.into_iter().for_each(|address| drop(found.try_send(address)));
            }
        }
        if step.last {
            self.lookups.retain(|(query, _)| *query != id);
            if let Some(at) = self.announcements.iter().position(|(query, _)| *query == id) {
                let (_, done) = self.announcements.swap_remove(at);
                // The library reports success even if it has reached nobody.
                let is_received = matches!(result, QueryResult::StartProviding(Ok(_)))
                    && stats.num_successes() > 0;
                // The caller may have stopped waiting.
                let _has_gone = done.send(is_received).is_err();
            }
        }
    }
}

/// Returns the addresses of a provider that a stored record or a Kademlia response named.
fn addresses_of(kad: &mut Kademlia, key: &RecordKey, peer: PeerId) -> Vec<Multiaddr> {
    let addresses = kademlia::addresses_of(kad, peer);
    let stored = kad.store_mut().providers(key).into_iter().filter(|it| it.provider == peer);
    let stored = stored.flat_map(|record| record.addresses);
    usable_with_relays(stored.chain(addresses).collect())
}
