//! Checks that an alert would reach the owner.

use std::collections::BTreeMap;

use super::Severity::Warning;
use super::https::reports;
use super::text::name;
use super::{Check, Facts, Rank};
use crate::Status;
use crate::alerts::LONE_MACHINE;
use crate::health::list;

/// Reports each receiver that some peer's last attempt has not reached.
pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let receivers = check.read(&facts.receivers);
    let mut failures: BTreeMap<&str, (Vec<String>, &str)> = BTreeMap::new();
    for (peer, details) in reports(status) {
        for (id, problem) in &details.alert_problems {
            failures.entry(id).or_insert((Vec::new(), problem)).0.push(name(peer).to_owned());
        }
    }
    for (id, (peers, problem)) in failures {
        let label = receivers.map(|it| it.labels.get(&id.parse().ok()?));
        // A peer forgets a removed receiver only in its next round.
        let Some(label) = label.map_or(Some(id), |it| it.map(String::as_str)) else { continue };
        let message = format!("{} cannot send alerts to {label}: {problem}", list(peers, "and"));
        let remedy = format!(
            "Check the receiver and the network, then test it with `shoal alert test {id}`. If the URL is wrong, add the right one and run `shoal alert rm {id}`."
        );
        check.report(Warning, message, &remedy).about(id);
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
