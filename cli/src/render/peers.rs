//! Shows machines by name on a terminal: the table of `shoal cluster peers`, and names in other text.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Cluster, Peer};
use protocol_base::byte_count;

use super::status::{name, zone};

/// Names are a convenience, so a slow peer delays a command only briefly.
const NAMES_TIMEOUT: Duration = Duration::from_secs(5);

/// The members whose ids a terminal shows as names.
#[derive(Debug, Default)]
pub(crate) struct MachineNames(Vec<Peer>);

impl MachineNames {
    /// Has no names if ids are wanted, or if the members cannot be read.
    pub(crate) async fn fetch(endpoints: &Endpoints) -> Self {
        if output::shows_ids() {
            return Self::default();
        }
        let request = ApiRequest::get("cluster", "read the names of the machines");
        let request = request.timeout(NAMES_TIMEOUT).no_unavailable_retries();
        let cluster = request.send::<Cluster>(endpoints).await;
        Self(cluster.map(|cluster| cluster.peers).unwrap_or_default())
    }

    /// Replaces each member's id in `text` with its name.
    pub(crate) fn apply(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, peer| {
            let name = name(peer);
            text.replace(&peer.peer_id, name).replace(&format!("{name} ({name})"), name)
        })
    }
}

/// Returns whether to list ids: on request, or because a name alone would not select each peer.
pub(crate) fn needs_ids<'a>(mut peers: impl Iterator<Item = &'a Peer>) -> bool {
    let mut names = BTreeSet::new();
    output::shows_ids() || !peers.all(|peer| names.insert(name(peer)))
}

/// Names the peer that a command has changed.
pub(crate) fn label(peer: &Peer) -> String {
    if output::shows_ids() {
        return format!("{}  {}", peer.peer_id, peer.name);
    }
    name(peer).to_owned()
}

pub(crate) fn state(peer: &Peer) -> &str {
    match peer.state.as_str() {
        "draining" if peer.drained => "drained",
        _ if peer.resting => "off",
        state => state,
    }
}

/// Prints a table and its totals. Ids and full addresses follow on lines that can be copied.
pub(crate) fn print(peers: &[Peer]) -> Result<(), Failure> {
    let mut peers: Vec<_> = peers.iter().collect();
    peers.sort_by_key(|peer| name(peer));
    let rows = peers.iter().map(|peer| {
        let [used, capacity] = [peer.used, peer.capacity].map(byte_count::format);
        [name(peer), state(peer), &peer.raft, zone(peer), &used, &capacity, &addresses(peer)]
            .map(str::to_owned)
    });
    let headings = ["NAME", "STATE", "ROLE", "ZONE", "USED", "CAPACITY", "ADDRESS"];
    output::narrowing_table(&headings, &rows.collect::<Vec<_>>(), &["ROLE"])?;
    if peers.len() > 1 {
        let used = peers.iter().map(|peer| peer.used).fold(0, u64::saturating_add);
        let online = peers.iter().filter(|peer| peer.is_online()).count();
        let machines = human::count(peers.len() as u64, "machine");
        output::line(&format!("{machines}, {online} online, {} used", byte_count::format(used)))?;
    }
    if needs_ids(peers.iter().copied()) {
        for peer in peers {
            let heading = format!("{}  {}  {}", peer.peer_id, peer.name, state(peer));
            output::whole_line(&format!("\n{}", output::plain(&heading)))?;
            for address in &peer.addrs {
                output::whole_line(&format!("  {}", output::plain(address)))?;
            }
        }
    }
    Ok(())
}

/// Shows multiaddresses as `host:port`, and loopback addresses only if there are no others.
fn addresses(peer: &Peer) -> String {
    let parts =
        peer.addrs.iter().filter_map(|address| match address.split('/').collect::<Vec<_>>()[..] {
            ["", _, host, _, port, ..] if !address.contains("p2p-circuit") => Some((host, port)),
            _ => None,
        });
    let is_loopback = |host: &str| host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let (local, remote): (BTreeSet<_>, BTreeSet<_>) =
        parts.partition(|(host, _)| is_loopback(host));
    let shown = if remote.is_empty() { local } else { remote }.into_iter().map(|(host, port)| {
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    });
    shown.collect::<Vec<_>>().join(" ")
}
