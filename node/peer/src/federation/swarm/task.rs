//! The task of one swarm: it finds the other mirrors, asks what they have, and starts the requests for blocks.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::{Env, Net as _};
use protocol_base::PeerId;
use protocol_base::address::for_contacts;
use protocol_base::limits::{PROVIDE_EVERY, PROVIDER_LOOKUP_TIMEOUT};
use protocol_federation::catalog::OverlayResponse;
use protocol_federation::follow::{
    ADDRESSES_MAX, FileState, MirrorRequest, MirrorResponse, WantedFile,
};

use super::Joined;
use super::server::INTRODUCTION_TTL;
use crate::federation::friends::by_peer;
use crate::federation::{Catalogs, FederationContext, send_request};

/// How often the swarm's deadlines are checked while blocks are wanted, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// The range of the pause between searches for mirrors while blocks are wanted. It doubles.
const SEARCH_PAUSE_MIN: Duration = Duration::from_secs(1);
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Runs until the swarm has had no membership for [`IDLE_INTERVAL`].
pub(super) async fn run<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    joined: Arc<Joined>,
) {
    tokio::select! {
        biased; // only the first ends
        () = exchange(&context, &catalogs, &joined) => {}
        () = Box::pin(search(&context, &catalogs, &joined)) => {}
        () = announce(&context, &joined) => {}
    }
}

async fn exchange<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    joined: &Arc<Joined>,
) {
    let env = &context.env;
    let mut answers = FuturesUnordered::new();
    loop {
        let now = env.now();
        let (requests, questions, is_idle) = {
            let mut swarm = joined.swarm.lock();
            (swarm.requests(now), swarm.questions(now), swarm.is_idle())
        };
        // The import may have been cancelled.
        requests.into_iter().for_each(|(waiter, supplier)| _ = waiter.try_send(supplier).is_ok());
        answers
            .extend(questions.into_iter().map(|(peer, files)| ask(context, joined, peer, files)));
        tokio::select! {
            biased; // answers first, because the next requests depend on them
            Some((peer, answer)) = answers.next() => joined.swarm.lock().on_answer(peer, answer, env.now()),
            () = joined.changed.notified() => {}
            () = env.sleep_until(now.after(if is_idle { IDLE_INTERVAL } else { BUSY_INTERVAL })) => {
                let mut all = catalogs.swarms.joined.lock();
                // Only the list of swarms and this task hold it.
                if Arc::strong_count(joined) == 2 {
                    all.remove(&joined.key);
                    return;
                }
            }
        }
    }
}

async fn ask<E: Env>(
    context: &FederationContext<E>,
    joined: &Joined,
    peer: PeerId,
    files: Vec<WantedFile>,
) -> (PeerId, Option<Vec<FileState>>) {
    let request =
        MirrorRequest::Blocks { swarm: joined.key.0, addresses: own_addresses(context), files };
    let addresses = joined.swarm.lock().addresses(peer);
    match send(&context.env, addresses, &request).await {
        Some(MirrorResponse::Blocks(files)) => (peer, Some(files)),
        Some(_) | None => (peer, None),
    }
}

/// Stays listed at the origin. While blocks are wanted, it also asks the origin and Kademlia for new mirrors.
async fn search<E: Env>(context: &FederationContext<E>, catalogs: &Catalogs, joined: &Joined) {
    let env = &context.env;
    let mut pause = SEARCH_PAUSE_MIN;
    loop {
        let request =
            &MirrorRequest::Join { swarm: joined.key.0, addresses: own_addresses(context) };
        // Each peer of the origin keeps its own list.
        let from_origin =
            by_peer(&catalogs.contacts_of(joined.origin)).into_iter().map(|addresses| async move {
                if let Some(MirrorResponse::Mirrors(found)) = send(env, addresses, request).await {
                    joined.meet(context, found);
                }
            });
        let from_providers = async {
            let is_needed = !joined.swarm.lock().is_idle();
            let Some(_permit) = catalogs.lookups.try_acquire().ok().filter(|_| is_needed) else {
                return;
            };
            let mut found = env.net().providers(joined.key);
            while let Some(address) = found.recv().await {
                joined.meet(context, [address]);
            }
        };
        let both = futures::future::join(join_all(from_origin), from_providers);
        env.within(PROVIDER_LOOKUP_TIMEOUT, both).await;
        let renew_at = env.now().after(INTRODUCTION_TTL / 3);
        env.sleep_until(env.now().after(pause)).await;
        pause = (2 * pause).min(SEARCH_PAUSE_MAX);
        while joined.swarm.lock().is_idle() && env.now() < renew_at {
            env.sleep_until(env.now().after(pause)).await;
        }
    }
}

/// Keeps one provider record for the folder, which leads mirrors to each other without their origin.
async fn announce<E: Env>(context: &FederationContext<E>, joined: &Joined) {
    let env = &context.env;
    loop {
        let is_announced = env.net().provide(joined.key).await;
        let pause = if is_announced { PROVIDE_EVERY } else { SEARCH_PAUSE_MAX };
        env.sleep_until(env.now().after(pause)).await;
    }
}

fn own_addresses<E: Env>(context: &FederationContext<E>) -> Vec<String> {
    let view = context.peers.view();
    let addresses = view.peers().get(&view.own()).map(|it| it.addresses.as_slice());
    for_contacts(&[(view.own(), addresses.unwrap_or_default())], ADDRESSES_MAX)
}

async fn send<E: Env>(
    env: &E,
    addresses: Vec<String>,
    request: &MirrorRequest,
) -> Option<MirrorResponse> {
    match send_request(env, addresses, &request.to_overlay().ok()?).await? {
        (_, OverlayResponse::Block(body)) => MirrorResponse::decode(&body).ok(),
        (_, _) => None,
    }
}
