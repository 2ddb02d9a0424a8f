//! The `links` check: the round-trip time and route between each pair of peers.

use std::collections::BTreeSet;

use super::text::name;
use super::{Check, Facts};
use crate::{Link, Status};

/// The most links to list. The status API has the rest.
const LISTED_MAX: usize = 15;

/// Lists relayed links first, then the slowest. A relayed link works, so it is not a warning.
pub(super) fn check(check: &mut Check, status: &Status, _: &Facts) {
    let name_of = |id: &str| {
        let member = status.peers.iter().find(|member| member.peer.peer_id == id);
        member.map_or(id, |member| name(&member.peer)).to_owned()
    };
    let mut pairs = BTreeSet::new();
    let mut links: Vec<(&str, &Link)> = Vec::new();
    for member in &status.peers {
        let from = member.peer.peer_id.as_str();
        for link in member.stats.iter().flat_map(|stats| &stats.links) {
            let to = link.peer_id.as_str();
            if pairs.insert((from.min(to), from.max(to))) {
                links.push((from, link));
            }
        }
    }
    let rtt = |link: &Link| link.rtt_ms.unwrap_or(0.0);
    links.sort_by(|(_, a), (_, b)| b.relayed.cmp(&a.relayed).then(rtt(b).total_cmp(&rtt(a))));
    let listed = links.iter().take(LISTED_MAX).map(|(from, link)| {
        let route = match &link.relay {
            Some(relay) => format!("relayed by {}", name_of(relay)),
            None if link.relayed => "relayed".to_owned(),
            None => "direct".to_owned(),
        };
        let rtt = link.rtt_ms.map(|ms| format!(", {ms:.1} ms")).unwrap_or_default();
        format!("{} to {}: {route}{rtt}", name_of(from), name_of(&link.peer_id))
    });
    let omitted = links.len().saturating_sub(LISTED_MAX);
    let more = (omitted > 0).then(|| format!("{omitted} more are in GET /api/v1/status"));
    listed.chain(more).for_each(|message| check.note(message));
}
