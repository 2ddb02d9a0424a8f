//! Checks the space that is usable with the cluster's replication factor and zones.

use protocol_base::byte_count::format as bytes;

use super::Severity::{Failure, Warning};
use super::{Check, Concern, Finding};
use crate::{CapacityState, Status};

/// Percentage of the usable space that may be in use without a warning.
const USED_PERCENT_MAX: u128 = 85;

pub(super) fn check(status: &Status) -> Vec<Finding> {
    let Some(capacity) = &status.capacity else { return Vec::new() };
    let mut check = Check::new("capacity");
    let (usable, free) = (u128::from(capacity.usable_bytes), u128::from(capacity.free_bytes));
    let grow = match capacity.limited_by.as_slice() {
        [] => "Add a peer".to_owned(),
        peers => format!("Give {} more space, add a peer in the same zone", peers.join(", ")),
    };
    let remedy =
        format!("{grow}, or delete data. Deleted data keeps its space for the grace period.");
    // A peer that reports no free space counts at its nominal capacity, which makes the others look small.
    let is_measured = status.peers.iter().all(|member| member.stats.is_some());
    if capacity.state == CapacityState::Full {
        check.report(Failure, &capacity.summary, &remedy);
        check.alert(Concern::Space, None, "");
    } else if capacity.state != CapacityState::Available
        || usable.saturating_sub(free) * 100 >= usable * USED_PERCENT_MAX
    {
        check.report(Warning, &capacity.summary, &remedy);
        check.alert(Concern::Space, None, "");
    } else if is_measured
        && 2 * usable * u128::from(capacity.replicas) < u128::from(capacity.raw_bytes)
    {
        let raw = bytes(capacity.raw_bytes);
        let message = format!("{} Most of the peers' {raw} cannot be used.", capacity.summary);
        check.report(Warning, message, &format!("{grow}, or lower the replication factor, which deletes copies of all existing data."));
    }
    check.or_pass(&capacity.summary)
}
