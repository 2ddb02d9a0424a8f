//! Checks the space that is usable with the cluster's replication factor and zones.

use protocol_base::byte_count::format as bytes;

use super::Severity::{Failure, Warning};
use super::{Cause, Check, Concern, Facts, Finding, Rank, Reclaimable, reclaimable, space};
use crate::{CapacityState, Status};

/// Percentage of the usable space that may be in use without a warning.
const USED_PERCENT_MAX: u128 = 85;

pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let Some(capacity) = &status.capacity else { return };
    let (usable, free) = (u128::from(capacity.usable_bytes), u128::from(capacity.free_bytes));
    let grow = match capacity.limited_by.as_slice() {
        [] => "Add a peer".to_owned(),
        peers => format!("Give {} more space, add a peer in the same zone", peers.join(", ")),
    };
    let remedy = format!("{grow}, or {}.", reclaimable::advice(facts));
    // A peer that reports no free space counts at its nominal capacity, which makes the others look small.
    let is_measured = status.peers.iter().all(|member| member.stats.is_some());
    if capacity.state != CapacityState::Available {
        let severity = if capacity.state == CapacityState::Full { Failure } else { Warning };
        let advice = format!("space has run out, so {}", short_advice(facts));
        let finding = check.report(severity, &capacity.summary, &remedy);
        finding.advise(Rank::Urgent, advice).alert_as(Concern::Space);
    } else if usable.saturating_sub(free) * 100 >= usable * USED_PERCENT_MAX {
        mark_shortage(check.report(Warning, &capacity.summary, &remedy), facts);
    } else if is_measured
        && !status.attendance.0.values().any(|member| member.part_time)
        && 2 * usable * u128::from(capacity.replicas) < u128::from(capacity.raw_bytes)
    {
        let raw = bytes(capacity.raw_bytes);
        let message = format!("{} Most of the peers' {raw} cannot be used.", capacity.summary);
        let remedy = format!(
            "{grow}, or lower the replication factor, which deletes copies of all existing data."
        );
        let advice = "one small machine limits the space, so run `shoal doctor`";
        check.report(Warning, message, &remedy).advise(Rank::Layout, advice);
    }
    if let Some(finding) = check.findings.last_mut()
        && finding.rank != Rank::Layout
        && space::needs_cleanup(status, capacity)
    {
        finding.follows_from(Cause::FullDisk);
    }
    check.or_pass(&capacity.summary);
}

/// Marks a finding as a shortage of space that does not stop uploads yet.
pub(super) fn mark_shortage<'a>(finding: &'a mut Finding, facts: &Facts) -> &'a mut Finding {
    let advice = format!("space is running out, so {}", short_advice(facts));
    finding.advise(Rank::Normal, advice).alert_as(Concern::Space)
}

fn short_advice(facts: &Facts) -> String {
    match Reclaimable::of(facts).and_then(Reclaimable::deletion) {
        Some(deletion) => format!("add a disk, or {deletion}"),
        None => "add a disk or delete files".to_owned(),
    }
}
