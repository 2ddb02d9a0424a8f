//! Saves a sample of the overlay's peers, so that a restarted peer needs no bootstrap peer.
//!
//! One saved peer that responds is enough, because Kademlia then refills the routing table. The
//! sample takes peers from every network in turn, so that one host cannot fill it with its own ids.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use node_runtime::env::{Batch, Disk, Durability, Env, Net, SideTable};
use protocol_base::wire::is_address;
use tracing::debug;

use super::client::probe_all;

const CONTACTS_MAX: usize = 32;
const DIALS_MAX: usize = 8;

/// How often the sample is compared with the peers that are known. It is written only if it changes.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// The longest pause between attempts, while no saved peer responds.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// Rejoins the overlay through the saved peers, and keeps the sample current until the peer stops.
pub(crate) async fn keep_contacts<E: Env>(env: E) {
    let row = env.disk().get(SideTable::MAP, SideTable::OverlayContacts.key(&[])).await;
    let row = row.inspect_err(|err| debug!(%err, "cannot read the saved peers of the overlay"));
    let text = String::from_utf8_lossy(&row.ok().flatten().unwrap_or_default()).into_owned();
    let lines = text.lines().filter(|line| is_address(line)).take(CONTACTS_MAX);
    let saved: Vec<String> = lines.map(str::to_owned).collect();
    tokio::join!(rejoin(&env, saved.clone()), save_changes(&env, saved));
}

async fn rejoin<E: Env>(env: &E, saved: Vec<String>) {
    let mut retry_after = Duration::from_secs(2);
    while !saved.is_empty() {
        // The registry asks the first peers that connect for their heads.
        let requests =
            futures::stream::iter(saved.clone()).map(|it| probe_all(env, vec![it]).count());
        requests.buffer_unordered(DIALS_MAX).count().await;
        env.sleep_until(env.now().after(retry_after)).await;
        if env.net().strangers().iter().any(|known| saved.iter().any(|it| id(it) == id(known))) {
            return;
        }
        retry_after = (2 * retry_after).min(RETRY_AFTER_MAX);
    }
}

async fn save_changes<E: Env>(env: &E, mut saved: Vec<String>) {
    loop {
        env.sleep_until(env.now().after(SAVE_INTERVAL)).await;
        let next = sample(env.net().strangers(), &saved);
        if next == saved {
            continue;
        }
        let mut batch = Batch::default();
        batch.put(SideTable::MAP, SideTable::OverlayContacts.key(&[]), next.join("\n"));
        match env.disk().write(batch, Durability::Buffered).await {
            Ok(()) => saved = next,
            Err(err) => debug!(%err, "cannot save the peers of the overlay; will retry"),
        }
    }
}

/// Returns the sorted sample. Within a network it prefers peers that are both `known` and `saved`,
/// which keeps the sample stable, then new ones, and then those not seen since the start.
fn sample(mut known: Vec<String>, saved: &[String]) -> Vec<String> {
    known.sort_by_key(|address| !saved.contains(address));
    let unseen = saved.iter().filter(|address| known.iter().all(|it| id(it) != id(address)));
    let mut turns: BTreeMap<String, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for address in known.iter().chain(unseen) {
        let turn = turns.entry(network(address)).or_default();
        *turn += 1;
        ranked.push((*turn, address));
    }
    ranked.sort_by_key(|(turn, _)| *turn);
    let mut sample: Vec<String> = ranked.iter().take(CONTACTS_MAX).map(|it| it.1.clone()).collect();
    sample.sort_unstable();
    sample
}

fn id(address: &str) -> Option<&str> {
    address.rsplit('/').next()
}

/// Returns the IPv4 /16 or IPv6 /32 of a multiaddress. All names count as one network, because
/// they cost nothing.
fn network(address: &str) -> String {
    match address.split('/').nth(2).and_then(|host| host.parse().ok()) {
        Some(std::net::IpAddr::V4(ip)) => format!("4 {:?}", &ip.octets()[..2]),
        Some(std::net::IpAddr::V6(ip)) => format!("6 {:?}", &ip.octets()[..4]),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::{CONTACTS_MAX, sample};

    #[test]
    fn one_network_cannot_push_the_others_out_of_a_stable_sample() {
        let flood = (0..256).map(|it| format!("/ip4/203.0.113.{it}/tcp/1/p2p/flood{it}"));
        let mut known: Vec<String> = flood.chain(["/ip6/2001:db8::1/tcp/1/p2p/a".into()]).collect();
        let earlier = ["/ip4/192.0.2.1/tcp/1/p2p/b".into(), "/ip4/10.0.0.1/tcp/1/p2p/a".into()];
        let saved = sample(known.clone(), &earlier);
        assert_eq!(saved.len(), CONTACTS_MAX);
        assert!(saved.contains(&earlier[0]) && saved.contains(&known[256]));
        assert!(!saved.contains(&earlier[1]), "that peer has moved");
        known.reverse();
        assert_eq!(sample(known, &saved), saved);
        assert_eq!(sample(Vec::new(), &saved), saved);
    }
}
