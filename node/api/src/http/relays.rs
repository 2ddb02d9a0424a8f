//! Describes the relays that this peer's settings name, for the list of friends and the findings.

use node_runtime::env::{self, Env, Net};
use protocol_api::doctor::RelayFacts;
use protocol_api::{Connectivity, Reach};
use protocol_base::PeerId;
use protocol_base::address::is_relayed;
use protocol_metadata::metadata::friends::Friend;

use crate::common::Api;

pub(super) fn facts(api: &Api) -> RelayFacts {
    let net = api.node.env().net();
    let (own, reach) = (net.local_peer(), net.reach());
    let view = api.node.peers().view();
    let mut addresses = view.peers().get(&own).into_iter().flat_map(|it| &it.addresses);
    RelayFacts {
        peer_id: own.to_string(),
        used: reach.named_relays.into_iter().map(|it| (it.address, it.state)).collect(),
        clients: reach.relay_clients,
        address: addresses.find(|address| !is_relayed(address)).cloned(),
    }
}

/// Returns the host of a named relay, which says more to its user than the peer id.
pub(super) fn name_of(reach: &env::Reach, relay: PeerId) -> String {
    let id = relay.to_string();
    let named = reach.named_relays.iter().find(|it| it.address.ends_with(&id));
    named.and_then(|it| it.address.split('/').nth(2)).map_or(id, str::to_owned)
}

/// Gives the reason if a friend is unreachable because no hole could be punched.
pub(super) fn explain(reach: &env::Reach, friend: &Friend, mut link: Connectivity) -> Connectivity {
    let is_unpunched = reach.unpunched.iter().any(|peer| friend.roster.peers.contains(peer));
    if is_unpunched && matches!(link.state, Reach::Unreachable | Reach::Unknown) {
        link.state = Reach::Unreachable;
        link.summary =
            "not reachable: its relay only helps to punch a hole, and that failed".into();
        link.advice = Some(node_peer::federation::UNPUNCHED_ADVICE.to_owned());
    }
    link
}
