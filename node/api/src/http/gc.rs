//! Decides whether garbage collection may resume while a disk has newer names than the cluster.

use std::time::Duration;

use futures::future::join_all;
use node_peer::cluster::all_members;
use node_services::calls::GetStats;
use node_services::meta::Freshness;
use protocol_api::PeerDetails;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::lineage::{self, Hold};
use protocol_metadata::metadata::{Actor, ControlOp, Member, Op, Source, query};

use crate::common::Api;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Fails if resuming could free files that only a rescue copy names.
pub(super) async fn check_resume(api: &Api) -> Result<(), Fault> {
    let read = |state: &dyn Source| {
        Ok((query::gc_paused(state)?, lineage::hold(state)?, all_members(state)?))
    };
    let (is_paused, hold, members) = api.node.meta().read(Freshness::Latest, read).await?;
    if !is_paused {
        return Ok(());
    }
    let reports = join_all(members.iter().map(|member| details_of(api, member))).await;
    let reports =
        || members.iter().zip(&reports).filter_map(|(it, report)| Some((it, report.as_ref()?)));
    let held = reports().find_map(|(member, details)| {
        let (disk, names) = details.newer_names.first_key_value()?;
        Some(names.message(disk, member.name.as_ref()))
    });
    let absent = || "a disk was ahead of the cluster's history, and may be offline now".to_owned();
    if let Some(reason) = held.or_else(|| (hold == Hold::Requested).then(absent)) {
        let detail = format!(
            "{reason}. `shoal doctor` says how to get the files back, and \
             `shoal gc --resume --give-up-newer-names` gives them up for good"
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    match reports().find_map(|(member, details)| Some((member, details.uncompared_disks.first()?)))
    {
        Some((Member { name, .. }, disk)) => {
            let detail = format!(
                "{name} has not compared the names on {disk} with the cluster's yet; try again"
            );
            Err(Fault::new(Kind::Unavailable, detail))
        }
        None => Ok(()),
    }
}

/// Tells the peers that hold newer names to release them. A holder that is offline pauses collection again.
pub(super) async fn give_up_newer_names(api: &Api) -> Result<(), Fault> {
    let resume = Op::Control(ControlOp::PauseGc { paused: false });
    api.node.meta().propose(resume, Actor::System, COMMIT_TIMEOUT).await.map(drop)
}

async fn details_of(api: &Api, member: &Member) -> Option<PeerDetails> {
    let view = api.node.peers().view();
    if member.peer == view.own() {
        return Some(api.node.peers().stats().details());
    }
    if !view.is_online(member.peer) {
        return None;
    }
    Some(
        api.node
            .objects()
            .rpc
            .call(member.peer, Class::Control, GetStats, PEER_TIMEOUT)
            .await
            .ok()?
            .details,
    )
}
