//! Finds the peers from which a pull can copy a catalog, and sends them its requests.
//!
//! One member fetches each catalog for the whole cluster, and the others ask only that member. The
//! fetching member asks the origin and possible holders at once, because any of them may be off.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{FutureExt as _, ready};
use futures::stream::{self, BoxStream, StreamExt as _};
use node_runtime::env::{Env, Net};
use node_services::calls::CopyCatalog;
use protocol_base::limits::PROVIDER_LOOKUP_TIMEOUT;
use protocol_base::wire::{Class, Metered};
use protocol_base::{ClusterId, PeerId};
use protocol_federation::catalog::{CopyRequest, CopyResponse, OverlayResponse, ProviderKey, Pull};

use super::{ATTEMPTS_MAX, RETRY_DELAY};
use crate::federation::client::{PullMeter, first_responsive, send_pull_request};
use crate::federation::friends::peer_of;
use crate::federation::{Catalogs, FederationContext};

/// Candidates of each kind: other members, random peers of the overlay, and announced providers.
const CANDIDATES_MAX: usize = 3;

/// How long a holder may take to send a digest. Until then, one that is busy is asked again.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(8);
const BUSY_DELAY: Duration = Duration::from_millis(500);

/// How long a holder may take to send a range, so that a slow one cannot keep the pull.
const RANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A peer that may have a catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The member that fetches this catalog for the cluster. It is worth waiting for.
    Fetcher(PeerId),
    Member(PeerId),
    /// A peer of a third cluster, by its address.
    Holder(String),
    /// A peer of the origin, by its address.
    Origin(String),
}

/// A source and its response to a request for the digest. An origin without one has no digest.
pub(super) type Offer = (Source, Option<CopyResponse>);

/// Returns the member that fetches a catalog, unless that is this peer. The coordinator runs the
/// follows, so it fetches those of friends and followed clusters. The others are spread over the members.
pub(super) fn fetcher<E: Env>(
    context: &FederationContext<E>,
    cluster: ClusterId,
    is_preferred: bool,
) -> Option<PeerId> {
    let key = ProviderKey::of_catalog(cluster);
    let fetcher = match is_preferred {
        true => context.coordinator(),
        false => context.storage_members().into_iter().min_by_key(|peer| key.rank(*peer)),
    };
    fetcher.filter(|peer| *peer != context.env.net().local_peer())
}

/// Sends one request, and returns the response unless there is no valid one in time.
pub(super) async fn send<E: Env>(
    context: &FederationContext<E>,
    meter: &mut PullMeter,
    source: &Source,
    request: &CopyRequest,
) -> Option<OverlayResponse> {
    let timeout = if request.range.is_some() { RANGE_TIMEOUT } else { DIGEST_TIMEOUT };
    match source {
        Source::Fetcher(peer) | Source::Member(peer) => {
            let call = Metered(CopyCatalog(request.clone()));
            let response = context.objects.rpc.call(*peer, Class::Background, call, timeout);
            let (response, bytes) = response.await.ok()?;
            meter.bytes += bytes as u64;
            Some(response)
        }
        Source::Holder(address) => {
            let request = request.to_overlay().ok()?;
            let response = send_pull_request(context, meter, address.clone(), &request);
            context.env.within(timeout, response).await?.ok()
        }
        Source::Origin(address) => {
            let request = request.to_overlay().ok()?;
            send_pull_request(context, meter, address.clone(), &request).await.ok()
        }
    }
}

/// Who is asked for a catalog besides its origin.
pub(super) struct Candidates {
    /// The peers that passed on its head. `None` if no other cluster may learn of this catalog.
    pub(super) neighbours: Option<Vec<PeerId>>,
    /// How long the origin has to respond before anyone else is asked.
    pub(super) delay: Duration,
}

/// Yields the sources that respond, fastest first.
pub(super) fn offers<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    pull: &Pull,
    request: &CopyRequest,
    Candidates { neighbours, delay }: Candidates,
) -> BoxStream<'static, Offer> {
    let origin = ask_origin(context.clone(), pull.clone(), request.clone());
    let (context, catalogs, request) = (context.clone(), catalogs.clone(), request.clone());
    // No peer is asked twice, and the origin's peers are not holders.
    let mut asked: BTreeSet<PeerId> = pull.contacts.iter().filter_map(|it| peer_of(it)).collect();
    asked.extend(context.peers.view().peers().keys());
    let others = async move {
        let env = context.env.clone();
        env.sleep_until(env.now().after(delay)).await;
        let mut members = context.storage_members();
        members.retain(|peer| *peer != env.net().local_peer());
        env.prng().shuffle(&mut members);
        let members = stream::iter(members.into_iter().take(CANDIDATES_MAX).map(Source::Member));
        let holders = match neighbours {
            Some(neighbours) => holders(&env, &catalogs, request.cluster, &neighbours, &asked),
            None => stream::empty().boxed(),
        };
        let is_new = move |at: &String| ready(peer_of(at).is_some_and(|it| asked.insert(it)));
        let sources = members.chain(holders.filter(is_new).map(Source::Holder));
        sources
            .map(move |source| ask_holder(context.clone(), source, request.clone()))
            .buffer_unordered(usize::MAX)
    };
    stream::select(origin.into_stream(), others.flatten_stream()).filter_map(ready).boxed()
}

/// Yields the addresses of the `neighbours`, of some other known peers, and of announced holders.
fn holders(
    env: &impl Env,
    catalogs: &Catalogs,
    cluster: ClusterId,
    neighbours: &[PeerId],
    excluded: &BTreeSet<PeerId>,
) -> BoxStream<'static, String> {
    let is_among =
        |at: &String, peers: &[PeerId]| peer_of(at).is_some_and(|it| peers.contains(&it));
    let (mut likely, mut others): (Vec<String>, Vec<String>) =
        env.net().strangers().into_iter().partition(|at| is_among(at, neighbours));
    let is_alone = likely.is_empty() && others.is_empty();
    others.retain(|at| peer_of(at).is_some_and(|peer| !excluded.contains(&peer)));
    env.prng().shuffle(&mut others);
    likely.extend(others.into_iter().take(CANDIDATES_MAX));
    let permit = catalogs.lookups.clone().try_acquire_owned().ok().filter(|_| !is_alone);
    let Some(permit) = permit else { return stream::iter(likely).boxed() };
    let mut found = env.net().providers(ProviderKey::of_catalog(cluster));
    let providers = stream::poll_fn(move |cx| {
        let _held = &permit;
        found.poll_recv(cx)
    });
    let (env, end) = (env.clone(), env.now().after(PROVIDER_LOOKUP_TIMEOUT));
    // Each provider has a few addresses.
    let providers = providers.take(4 * CANDIDATES_MAX);
    let providers = providers.take_until(async move { env.sleep_until(end).await });
    stream::iter(likely).chain(providers).boxed()
}

async fn ask_holder<E: Env>(
    context: FederationContext<E>,
    source: Source,
    request: CopyRequest,
) -> Option<Offer> {
    let env = &context.env;
    let ask = async {
        loop {
            let response =
                send(&context, &mut PullMeter::new(env.now()), &source, &request).await?;
            // A member that is busy is waiting for this peer.
            if !matches!((&response, &source), (OverlayResponse::Busy { .. }, Source::Holder(_))) {
                return CopyResponse::from_overlay(&response);
            }
            env.sleep_until(env.now().after(BUSY_DELAY)).await;
        }
    };
    let response = env.within(DIGEST_TIMEOUT, ask).await??;
    Some((source, Some(response)))
}

/// Tries the origin's contacts in turn. Returns `None` if all are silent or busy.
async fn ask_origin<E: Env>(
    context: FederationContext<E>,
    Pull { mut contacts, is_unproven, .. }: Pull,
    request: CopyRequest,
) -> Option<Offer> {
    let env = &context.env;
    // Probe first, so that an unresponsive cluster does not hold a pull slot for long.
    if is_unproven {
        let found = first_responsive(env, contacts.clone()).await?;
        contacts.sort_by_key(|contact| *contact != found);
    }
    for (attempt, contact) in (1..=ATTEMPTS_MAX).zip(contacts.iter().cycle()) {
        let source = Source::Origin(contact.clone());
        match send(&context, &mut PullMeter::new(env.now()), &source, &request).await {
            Some(OverlayResponse::Busy { .. }) => {}
            Some(response) => return Some((source, CopyResponse::from_overlay(&response))),
            None if is_unproven && attempt as usize >= contacts.len() => break,
            None => {}
        }
        env.sleep_until(env.now().after(RETRY_DELAY)).await;
    }
    None
}
