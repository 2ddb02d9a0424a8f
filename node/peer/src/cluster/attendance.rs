//! The leader's duty to commit when members go offline and return.
//!
//! `protocol_metadata::metadata::attendance` turns these reports into each member's allowance.

use std::collections::BTreeMap;
use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::membership::Liveness;
use protocol_base::{Fault, PeerId};
use protocol_metadata::metadata::attendance::Attendance;
use protocol_metadata::metadata::{Actor, Op, SettingOp};

use super::ClusterContext;

/// Shorter absences, such as restarts, are not worth two log entries.
const ABSENCE_MIN: Duration = Duration::from_secs(60);

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Proposes a command for each member whose record in `records` is out of date.
pub(super) async fn record<E: Env>(
    context: &ClusterContext<E>,
    records: &BTreeMap<PeerId, Attendance>,
) -> Result<(), Fault> {
    let Some(now) = context.meta.cluster_time().await? else { return Ok(()) };
    let view = context.peers.view();
    for (&peer, info) in view.peers() {
        let record = records.get(&peer).cloned().unwrap_or_default();
        let is_online = match info.liveness {
            Liveness::Alive => true,
            Liveness::Dead if context.env.now().since(info.since) >= ABSENCE_MIN => false,
            // A leader that has just started knows less than the record does.
            Liveness::Suspect | Liveness::Dead | Liveness::Left => !record.is_offline,
        };
        if record.after(is_online, now) != record {
            let op = Op::Setting(SettingOp::Presence { peer, is_online });
            context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
        }
    }
    Ok(())
}
