//! Finds the member that a name or an ID means.

use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Cluster, Peer};
use protocol_base::{Fault, Kind};

pub(crate) async fn read(endpoints: &Endpoints) -> Result<Cluster, Fault> {
    ApiRequest::get("cluster", "read the cluster status").send(endpoints).await
}

/// Finds a peer by its id, its name or an id prefix.
///
/// # Errors
/// [`Kind::NotFound`] if there is none, [`Kind::Conflict`] if there are several.
pub(crate) async fn find(endpoints: &Endpoints, name_or_id: &str) -> Result<Peer, Fault> {
    choose(read(endpoints).await?.peers, name_or_id)
}

pub(crate) fn choose(peers: Vec<Peer>, name_or_id: &str) -> Result<Peer, Fault> {
    let matches: [fn(&Peer, &str) -> bool; 3] = [
        |peer, name_or_id| peer.peer_id == name_or_id,
        |peer, name_or_id| peer.name == name_or_id,
        |peer, name_or_id| peer.peer_id.starts_with(name_or_id),
    ];
    if name_or_id.is_empty() {
        return Err(Fault::new(Kind::Invalid, "the peer name is empty"));
    }
    for matches in matches {
        let mut found = peers.iter().filter(|peer| matches(peer, name_or_id));
        let Some(peer) = found.next() else { continue };
        let others: Vec<_> = found.map(|peer| peer.peer_id.as_str()).collect();
        if others.is_empty() {
            return Ok(peer.clone());
        }
        let detail = format!(
            "peer {name_or_id:?} is ambiguous; use a full ID: {} or {}",
            peer.peer_id,
            others.join(" or ")
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    let detail =
        format!("no peer {name_or_id:?} in the cluster; list peers with `shoal cluster peers`");
    Err(Fault::new(Kind::NotFound, detail))
}
