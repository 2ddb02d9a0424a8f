//! Says how this peer and its friends are reached, and what to do. The CLI and the console show the
//! texts as they are.

use node_peer::federation::{FriendLink, FriendStatus};
use node_runtime::env;
use protocol_api::{Connectivity, Reach};
use protocol_base::PeerId;

use super::documents::time_text;

const OPEN_A_PORT: &str = "Forward Shoal's peer port on the router, run `shoald setup --upnp`, or \
                           add a friend who is reachable and can relay.";

pub(super) fn of_this_peer(reach: &env::Reach, name_of: impl Fn(PeerId) -> String) -> Connectivity {
    let mut relays: Vec<_> = reach.relays.iter().copied().map(name_of).collect();
    relays.sort();
    relays.dedup();
    let (state, summary) = match (reach.direct, &reach.upnp) {
        (Some(true), _) => (Reach::Direct, "reachable directly".to_owned()),
        (None, Some(Ok(address))) => {
            (Reach::Direct, format!("forwarded by its router at {address} (UPnP)"))
        }
        _ if !relays.is_empty() => {
            (Reach::Relayed, format!("reachable through {}", relays.join(", ")))
        }
        (Some(false), _) => (Reach::Unreachable, "not reachable from other networks".to_owned()),
        (None, _) => (Reach::Unknown, "not tested from another network yet".to_owned()),
    };
    let advice = match (&reach.upnp, state) {
        (_, Reach::Direct) | (None, Reach::Relayed | Reach::Unknown) => None,
        (None, Reach::Unreachable) => Some(OPEN_A_PORT.to_owned()),
        (Some(Ok(address)), _) => Some(format!(
            "The router forwards {address}, but no connection arrives. Check this machine's firewall."
        )),
        (Some(Err(reason)), _) => Some(format!("UPnP failed: {reason}.")),
    };
    Connectivity { state, relays, summary, advice }
}

/// `own` is the state of this peer.
pub(super) fn of_friend(
    status: &FriendStatus,
    own: Reach,
    name_of: impl Fn(PeerId) -> String,
) -> Connectivity {
    let mut relays = Vec::new();
    let (state, summary, advice) = match status.link {
        FriendLink::Direct => (Reach::Direct, "connected directly".to_owned(), None),
        FriendLink::Relayed { relay } => {
            relays.push(name_of(relay));
            let advice = "A relay limits the speed. For a direct connection, one of you can forward \
                          Shoal's peer port on the router.";
            (Reach::Relayed, format!("connected through {}", relays[0]), Some(advice.to_owned()))
        }
        FriendLink::Unreached => {
            let since = status.last_contact.map(|at| format!(" since {}", time_text(at)));
            let next = match own {
                Reach::Direct | Reach::Relayed => {
                    "link the clusters again with `shoal friend invite`.".to_owned()
                }
                Reach::Unreachable | Reach::Unknown => {
                    format!("one of you must become reachable. {OPEN_A_PORT}")
                }
            };
            let advice = format!(
                "Shoal keeps trying. Check that both of you are online. If that does not help, {next}"
            );
            (
                Reach::Unreachable,
                format!("not reachable{}", since.unwrap_or_default()),
                Some(advice),
            )
        }
        FriendLink::Refused => {
            let advice = "They removed you, or do not know this machine. Link the clusters again with \
                          a new ticket, or remove this friend.";
            (Reach::Unreachable, "refusing this cluster".to_owned(), Some(advice.to_owned()))
        }
        FriendLink::Connecting => {
            (Reach::Unknown, "connecting".to_owned(), Some("Look again in a minute.".to_owned()))
        }
    };
    Connectivity { state, relays, summary, advice }
}
