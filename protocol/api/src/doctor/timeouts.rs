//! The `timeouts` check: whether the cluster's timeout preset suits its round-trip times.

use std::collections::BTreeMap;

use protocol_base::timeouts::{LAN_ROUND_TRIP_MAX, TimeoutPreset};

use super::checks::names;
use super::{Check, Facts, Severity};
use crate::{STARVED_LAG_MS, Status};

pub(super) fn check(check: &mut Check, status: &Status, _: &Facts) {
    // Both ends measure a link. The lower result is less likely to include a passing stall.
    let mut round_trips: BTreeMap<(&str, &str), f64> = BTreeMap::new();
    for member in &status.peers {
        for link in member.stats.iter().flat_map(|stats| &stats.links) {
            let Some(rtt_ms) = link.rtt_ms else { continue };
            let (from, to) = (member.peer.peer_id.as_str(), link.peer_id.as_str());
            let lowest = round_trips.entry((from.min(to), from.max(to))).or_insert(rtt_ms);
            *lowest = lowest.min(rtt_ms);
        }
    }
    let slowest_ms = round_trips.into_values().fold(0.0, f64::max);
    let limit_ms = LAN_ROUND_TRIP_MAX.as_secs_f64() * 1_000.0;
    let starved = names(status, |member| {
        let details = status.peer_details.get(&member.peer.peer_id);
        details.is_some_and(|it| it.timer_lag_ms >= Some(STARVED_LAG_MS))
    });
    if let Some(starved) = starved.filter(|_| slowest_ms > limit_ms) {
        let message = format!("responses are slow, because {starved} is short of CPU");
        check.report(
            Severity::Warning,
            message,
            "Stop other programs there, or raise the daemon's CPU limit.",
        );
    } else if status.timeouts == TimeoutPreset::Lan && slowest_ms > limit_ms {
        let message = format!(
            "the slowest round trip is {slowest_ms:.0} ms, but the lan preset is meant for up to {limit_ms:.0} ms"
        );
        check.report(Severity::Warning, message, "Run `shoal cluster config --timeouts wan`.");
    }
}
