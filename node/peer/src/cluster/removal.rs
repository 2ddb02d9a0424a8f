//! Safety checks for removing a member.
//!
//! An online peer must be drained first, unless the operator accepts data loss. A removed peer is
//! disconnected immediately, but the leader revokes its vote only afterwards. Removal therefore
//! waits until the online voters form a quorum without it. Otherwise back-to-back removals, or a
//! removal while voters are offline, could lose the quorum permanently.

use std::collections::BTreeSet;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::membership::Liveness;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::voters::may_leave;
use protocol_metadata::metadata::{Member, MemberState, Op, query};

use super::ClusterContext;
use super::members::all_members;

/// Timeout for the leader to adjust the voters, which may take several single-member commits.
const VOTER_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Poll interval for the voter set.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the command that removes a member, once the remaining voters form a quorum. `force`
/// accepts the loss of blocks that only this member holds.
///
/// # Errors
/// [`Kind::Conflict`] if the member is not drained and is online or holds single copies, or if the quorum
/// still needs it after the timeout. [`Kind::Unavailable`] if there is no quorum now.
pub async fn removal<E: Env>(
    context: &ClusterContext<E>,
    member: &Member,
    force: bool,
) -> Result<Op, Fault> {
    let is_online = live(context, std::slice::from_ref(member)).contains(&member.raft_id);
    if is_online && !force && member.state != MemberState::Drained {
        let detail = format!(
            "{} is online and still holds files; move them off first with \
             `shoal cluster drain {peer}`, or skip the check for only copies with \
             `shoal cluster remove {peer} --force`",
            member.name,
            peer = member.peer
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    let end = context.env.now().after(context.meta.timeouts().scale(VOTER_CHANGE_TIMEOUT));
    loop {
        if !force && member.state != MemberState::Drained {
            check_no_single_copies(context, member).await?;
        }
        let members = context.meta.read(Freshness::Latest, |state| all_members(state)).await?;
        let voters: BTreeSet<u64> = context.meta.status().voters().iter().map(|id| id.0).collect();
        let live = live(context, &members);
        if may_leave(member.raft_id, &live, &voters) {
            return Ok(Op::RemoveMember { raft_id: member.raft_id });
        }
        if context.env.now() >= end {
            let left = voters.iter().filter(|id| live.contains(id) && **id != member.raft_id);
            let detail = format!(
                "{} is needed for the quorum, as only {} of {} voters would be online without it; \
                 drain it first, and restart or remove the offline voters",
                member.name,
                left.count(),
                voters.len()
            );
            return Err(Fault::new(Kind::Conflict, detail));
        }
        context.env.sleep_until(context.env.now().after(POLL_INTERVAL)).await;
    }
}

async fn check_no_single_copies<E: Env>(
    context: &ClusterContext<E>,
    member: &Member,
) -> Result<(), Fault> {
    let marks = context.meta.read(Freshness::Latest, query::single_copies).await?;
    if !marks.contains_key(&member.peer) {
        return Ok(());
    }
    let detail = format!(
        "{} holds the only copy of files that were written while another peer was offline; start \
         it and wait for repair, or accept their loss with `shoal cluster remove {} --force`",
        member.name, member.peer
    );
    Err(Fault::new(Kind::Conflict, detail))
}

/// Returns whether the cluster appears to keep its quorum without a member. Other departing members
/// count only if no active member remains.
///
/// # Errors
/// [`Kind::Unavailable`] if there is no quorum now.
pub(crate) async fn has_quorum_without<E: Env>(
    context: &ClusterContext<E>,
    raft_id: u64,
) -> Result<bool, Fault> {
    let members = context.meta.read(Freshness::Latest, |state| all_members(state)).await?;
    let voters: BTreeSet<u64> = context.meta.status().voters().iter().map(|id| id.0).collect();
    let stays = |member: &&Member| member.state == MemberState::Active;
    let staying: Vec<Member> = members.iter().filter(stays).cloned().collect();
    let counted = if staying.is_empty() { members } else { staying };
    Ok(may_leave(raft_id, &live(context, &counted), &voters))
}

/// Returns the Raft IDs of the members that appear online.
fn live<E: Env>(context: &ClusterContext<E>, members: &[Member]) -> BTreeSet<u64> {
    let view = context.peers.view();
    let is_live = |member: &&Member| {
        let info = view.peers().get(&member.peer);
        member.peer == view.own() || info.is_some_and(|info| view.liveness(info) == Liveness::Alive)
    };
    members.iter().filter(is_live).map(|member| member.raft_id).collect()
}
