//! Says how this peer and its friends are reached, and what to do. The CLI and the console show the
//! texts as they are.

use node_peer::federation::{FriendLink, FriendStatus};
use node_runtime::env::{self, Lookup};
use protocol_api::{Connectivity, Reach};
use protocol_base::PeerId;
use protocol_base::address::AddressKind::{self, Lasting, Numeric, Private};
use protocol_base::invite::Ticket;

use super::documents::time_text;
use super::link_record::{Evidence, local_name_text, lookup_text};

const OPEN_A_PORT: &str = "Forward Shoal's peer port on the router and give this home's name to \
                           `shoald setup --announce`, run `shoald setup --upnp`, or use a relay.";

/// Returns how friends find this cluster. A server's own public address counts as lasting.
pub(super) fn own_kind(contacts: &[String], reach: &env::Reach) -> AddressKind {
    match AddressKind::of(contacts) {
        Numeric if reach.has_public_interface => Lasting,
        kind @ (Private | Numeric | Lasting) => kind,
    }
}

pub(super) const fn ticket_warning(kind: AddressKind) -> Option<&'static str> {
    match kind {
        Private => Some(
            "This invitation has only private addresses, so it works only on your own network or VPN. \
             For another home, even with a forwarded port, invite again with your home's public \
             name or IP address (`--address`).",
        ),
        Numeric => Some(
            "This invitation has your public IP address, and the link may break when your provider \
             changes it. To prevent that, turn on dynamic DNS in your router, and invite again with \
             that name (`--address`).",
        ),
        Lasting => None,
    }
}

/// Says which change of address a new link would not survive. Two closed routers (`has_met`) each
/// admit only the address that they know.
pub(super) fn link_warning(own: AddressKind, theirs: AddressKind, has_met: bool) -> Option<String> {
    let problem = match (own, theirs) {
        (Lasting, Lasting) | (_, Private) => return None,
        (Lasting, Numeric) if has_met => "If your friend's public address changes",
        (_, Lasting) if has_met => "If your public address changes",
        (Lasting, _) | (_, Lasting) => return None,
        (_, Numeric) if has_met => "If the public address of either home changes",
        (_, Numeric) => "If your friend's public address changes",
    };
    Some(format!(
        "{problem}, this link may not heal. To prevent that, give that home a name from dynamic DNS \
         with `shoal friend invite --address NAME`."
    ))
}

/// Explains why a ticket with these addresses could not be redeemed. The text ends with the command
/// for the inviter. `name` is the name among the addresses, and what its lookup found.
pub(super) fn unreachable_inviter(
    addresses: &[String],
    name: Option<(&str, Lookup)>,
    reply: &Ticket,
) -> String {
    let unresolved = name.and_then(|(name, lookup)| {
        let fix = match lookup {
            Lookup::Failed => "Check this machine's name server, and try again",
            Lookup::Missing => "Ask your friend for an invitation with the right name",
            Lookup::Found(_) => "Ask your friend to check their dynamic DNS, or to get a public address from their provider",
        };
        let fault = match lookup {
            Lookup::Found(_) => local_name_text(name, &lookup)?,
            Lookup::Failed | Lookup::Missing => lookup_text(name, &lookup),
        };
        Some(format!("{fault}. {fix}. If your own home can be reached, they can run this instead"))
    });
    let by_addresses = match (AddressKind::of(addresses), AddressKind::of(&reply.addresses)) {
        (Private, _) => {
            "the invitation has only private addresses. Ask your friend to invite you again with \
             their home's public name: `shoal friend invite --address NAME`. If your own home can \
             be reached, they can run this instead"
        }
        (_, Private) => {
            "if both routers are closed, add your home's public name or IP address with \
             `--address`, and try again. If your friend can reach your network, they can run this \
             instead"
        }
        _ => "both routers may be closed. Leave this machine on, and ask your friend to run this",
    };
    let missing = unresolved.as_deref().unwrap_or(by_addresses);
    let (until, reply) = (time_text(reply.expires), reply.to_reply_text());
    // Clients append their own advice to a detail without a semicolon.
    format!(
        "cannot reach the inviting cluster; {missing}, before {until}: shoal friend add {reply}"
    )
}

/// Explains why the cluster that made `reply` has not been reached yet.
pub(super) fn unreachable_guest(reply: &Ticket, until: &str) -> String {
    let advice = if AddressKind::of(&reply.addresses) == Private {
        "The reply has only private addresses. Ask your friend to repeat their `shoal friend add` \
         with `--address` and their home's public name."
    } else {
        "If your friend's machine has restarted, they must repeat their `shoal friend add`. Otherwise \
         check the address of each home. If a router changes ports, use a relay or forward a port."
    };
    format!("cannot reach the invited cluster yet; Shoal keeps trying until {until}. {advice}")
}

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
    evidence: &Evidence,
    name_of: impl Fn(PeerId) -> String,
) -> Connectivity {
    let mut relays = Vec::new();
    let (state, summary, advice) = match status.link {
        FriendLink::Direct => {
            (Reach::Direct, "connected directly".to_owned(), evidence.name_advice())
        }
        FriendLink::Relayed { relay } => {
            relays.push(name_of(relay));
            let advice = "A relay limits the speed. For a direct connection, one of you can forward \
                          Shoal's peer port on the router.";
            (Reach::Relayed, format!("connected through {}", relays[0]), Some(advice.to_owned()))
        }
        FriendLink::Unreached => {
            let since = status.last_contact.map(|at| format!(" since {}", time_text(at)));
            let next = evidence.cause().unwrap_or_else(|| match own {
                Reach::Direct | Reach::Relayed => {
                    "If so, link the clusters again with `shoal friend invite`.".to_owned()
                }
                Reach::Unreachable | Reach::Unknown => format!(
                    "If so, and each name leads to its home, one of you must become reachable. {OPEN_A_PORT}"
                ),
            });
            let advice = format!("Shoal keeps trying. Check that both of you are online. {next}");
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
