//! Checks that an alert would reach the owner.

use super::Severity::Warning;
use super::https::reports;
use super::text::name;
use super::{Check, Facts, Rank};
use crate::Status;
use crate::alerts::LONE_MACHINE;

/// Reports each peer whose last attempt to reach a receiver failed.
pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let receivers = check.read(&facts.receivers);
    // A peer forgets a removed receiver only in its next round.
    let exists = |id: &str| {
        let mut ids = receivers.iter().flat_map(|it| it.messages.iter().chain(&it.heartbeats));
        receivers.is_none() || ids.any(|known| known.to_string() == id)
    };
    for (peer, details) in reports(status) {
        for (id, problem) in details.alert_problems.iter().filter(|(id, _)| exists(id)) {
            let message = format!("{} cannot send to alert receiver {id}: {problem}", name(peer));
            let remedy = format!(
                "Check the receiver and that machine's network, then run `shoal alert test {id}`. If the URL is wrong, add the right one and run `shoal alert rm {id}`."
            );
            check.report(Warning, message, &remedy).on(peer).about(id);
        }
    }
}

pub(super) fn lone_machine(check: &mut Check, status: &Status, facts: &Facts) {
    let Some(Ok(receivers)) = &facts.receivers else { return };
    if status.peers.len() == 1 && !receivers.messages.is_empty() && receivers.heartbeats.is_empty()
    {
        let message = "no alert can report the death of the only machine";
        check.report(Warning, message, LONE_MACHINE).rank = Rank::Layout;
    }
}
