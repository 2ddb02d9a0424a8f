//! The `relays` check: the relays that this peer's settings name, and the one that it offers.

use protocol_base::address::RelayState;

use super::Severity::{Unknown, Warning};
use super::{Check, Facts};
use crate::{Audience, Status};

/// The responding peer's use of the `relay` and `relay-for` settings.
#[derive(Clone, Debug, Default)]
pub struct RelayFacts {
    pub peer_id: String,
    /// The address and state of each relay that the peer uses.
    pub used: Vec<(String, RelayState)>,
    /// How many peers may use it as their relay.
    pub clients: usize,
    /// Its own best address, without its peer id.
    pub address: Option<String>,
}

pub(super) fn check(check: &mut Check, _: &Status, facts: &Facts) {
    let RelayFacts { peer_id, used, clients, address } = &facts.relays;
    for (relay, state) in used {
        match state {
            RelayState::Relays => check.note(format!("the relay {relay} works")),
            RelayState::PunchesOnly => check.note(format!(
                "the relay {relay} works; its limits are small, so it only helps to punch holes"
            )),
            RelayState::Connecting => {
                let message = format!("the relay {relay} has not responded yet");
                check.report(Unknown, message, "Look again in a minute.").about(relay);
            }
            RelayState::Refused => {
                let remedy = format!(
                    "If it runs Shoal, ask its owner to run `sudo shoald setup --relay-for {peer_id}`. Any other relay must have room, and know its own public address."
                );
                let message = format!("the relay {relay} refuses this machine");
                check.report(Warning, message, &remedy).about(relay);
            }
            RelayState::Unreachable => {
                let remedy = "Check this machine's internet connection, and ask the relay's owner whether it is running. To use another, run `sudo shoald setup --relay ADDRESS`.";
                let message = format!("the relay {relay} cannot be reached");
                check.report(Warning, message, remedy).about(relay);
            }
        }
    }
    let is_open = matches!(&facts.friends, Some(Ok(list)) if list.audience == Audience::Everyone);
    if is_open && !used.is_empty() {
        let message = "the audience is `everyone`, so a relay and its other users can list and fetch what you publish";
        let remedy = "To keep it among friends, run `shoal cluster config --audience friends`.";
        check.report(Warning, message, remedy).about("audience");
    }
    if let Some(address) = address.as_ref().filter(|_| *clients > 0) {
        check.note(format!(
            "this machine is a relay (machines admitted: {clients}); each runs `sudo shoald setup --relay {address}/p2p/{peer_id}`"
        ));
    }
}
