//! Runs the leader's background tasks, including the one that maintains Raft membership.
//!
//! Every peer starts the tasks, and they run only while it is the leader. Each change is a Raft
//! command or a conditional membership change, so two peers that both believe they lead do no harm.
//! `protocol_metadata::metadata::voters` decides which members should vote.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Instant};
use protocol_metadata::metadata::voters::{
    VoterRules, VoterView, is_confirmed, next_change, voters_min,
};
use protocol_metadata::metadata::{Member, MemberState, Source, SourceError, attendance, query};
use tracing::{debug, info};

use super::due;
use super::handle::Meta;
use super::leases;
use super::pause;
use super::read::Freshness;
use super::role::Role;
use super::status::{MetaStatus, RaftId};

/// Interval between membership checks. It adds to the time needed to replace an offline voter.
const MEMBERSHIP_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn start<E: Env>(meta: &Meta<E>) {
    meta.env().spawn("meta.voters", while_leading(meta.clone(), keep_members));
    meta.env().spawn("meta.leases", while_leading(meta.clone(), leases::expire));
    meta.env().spawn("meta.due", while_leading(meta.clone(), due::purge));
    meta.env().spawn("meta.lifecycle", while_leading(meta.clone(), super::lifecycle::expire));
    meta.env().spawn("meta.bucket_scan", while_leading(meta.clone(), super::bucket_scan::run));
    meta.env().spawn("meta.folders", while_leading(meta.clone(), super::folders::run));
    meta.env().spawn("meta.class_scan", while_leading(meta.clone(), super::class_scan::run));
    meta.env().spawn("meta.usage_count", while_leading(meta.clone(), super::usage_count::run));
    meta.env().spawn("meta.quiet", while_leading(meta.clone(), pause::watch));
    if meta.env().webhooks().is_some() {
        meta.env().spawn("meta.webhooks", while_leading(meta.clone(), super::webhooks::deliver));
    }
}

/// Runs `work` during each term in which this peer leads, and cancels it when that ends.
async fn while_leading<E: Env, F: Future<Output = ()>>(meta: Meta<E>, work: fn(Meta<E>) -> F) {
    while let Some(Role { term, .. }) = meta.role().until(|role| role.is_leader).await {
        let deposed = || meta.role().until(move |role| !role.is_leader || role.term != term);
        tokio::select! {
            biased; // stop as soon as leadership is lost
            _ = deposed() => {}
            () = work(meta.clone()) => {}
        }
        if deposed().await.is_none() {
            return;
        }
    }
}

/// Reconciles the Raft group with the cluster's members, one change at a time.
async fn keep_members<E: Env>(meta: Meta<E>) {
    let since = meta.env().now();
    let mut wanted = None;
    loop {
        match step(&meta, since, &mut wanted).await {
            Ok(true) => continue,
            Ok(false) => {}
            // A concurrent change won or leadership was lost. The next round retries.
            Err(fault) => debug!(err = %fault, "Raft membership change failed"),
        }
        meta.env().sleep_until(meta.env().now().after(MEMBERSHIP_CHECK_INTERVAL)).await;
    }
}

/// Makes at most one membership change, and returns whether it did. `wanted_before` holds the voter
/// that the pending change would demote, and when that change was first needed.
async fn step<E: Env>(
    meta: &Meta<E>,
    leading_since: Instant,
    wanted_before: &mut Option<(Option<u64>, Instant)>,
) -> Result<bool, Fault> {
    let before = wanted_before.take();
    let status = meta.status();
    if status.is_joint {
        meta.finish_change().await?;
        return Ok(true);
    }
    let read = |source: &dyn Source| {
        Ok((all_members(source)?, query::settings(source)?, attendance::part_time(source)?))
    };
    let (members, settings, part_time) = meta.read(Freshness::Latest, read).await?;
    let Some(settings) = settings.filter(|_| !members.is_empty()) else {
        // The cluster is not founded yet, and the founder is the only voter.
        return Ok(false);
    };
    let raft_ids: BTreeSet<u64> =
        status.members.iter().map(|raft_member| raft_member.raft_id.0).collect();
    if let Some(new) = members.iter().find(|member| !raft_ids.contains(&member.raft_id)) {
        info!(raft_id = %RaftId(new.raft_id), peer = %new.peer, name = %new.name, "adding Raft learner");
        meta.add_learner(RaftId(new.raft_id), new.peer).await?;
        return Ok(true);
    }
    let wanted: BTreeMap<u64, &Member> = members.iter().map(|m| (m.raft_id, m)).collect();
    let gone = status.members.iter().find(|raft_member| {
        !raft_member.is_voter
            && !wanted.contains_key(&raft_member.raft_id.0)
            && raft_member.raft_id != status.raft_id
    });
    if let Some(gone) = gone {
        info!(raft_id = %gone.raft_id, "removing Raft member");
        meta.remove_node(gone.raft_id, status.membership).await?;
        return Ok(true);
    }
    let silence = meta.env().now().since(leading_since);
    // The voter policy's thresholds assume a LAN, so divide durations by the preset's factor.
    let factor = meta.timeouts().factor();
    let mut views = views(&status, &wanted, silence);
    views.iter_mut().for_each(|view| view.away /= factor);
    let voters: BTreeSet<u64> = status.voters().iter().map(|id| id.0).collect();
    let part_time = members.iter().filter(|member| part_time.contains(&member.peer));
    let part_time = part_time.map(|member| member.raft_id).collect();
    let rules = VoterRules { voters_min: voters_min(settings.replicas), part_time };
    let change = next_change(&rules, &views, &voters, status.raft_id.0);
    let Some(change) = change else { return Ok(false) };
    let now = meta.env().now();
    // Compare only the demoted voter, because its replacement can differ between rounds.
    let before = before.filter(|(demoted, _)| *demoted == change.demoted());
    let (_, since) = *wanted_before.insert(before.unwrap_or((change.demoted(), now)));
    if !is_confirmed(change, &views, &voters, now.since(since) / factor) {
        return Ok(false);
    }
    let after: BTreeSet<RaftId> = change.applied(&voters).into_iter().map(RaftId).collect();
    let name = |id: &u64| wanted.get(id).map_or("a removed peer", |member| member.name.as_str());
    let promoted = after.iter().find(|id| !voters.contains(&id.0)).map(|id| name(&id.0));
    let demoted = change.demoted().as_ref().map(name);
    info!(promoted, demoted, voters = after.len(), "changing Raft voters");
    meta.change_voters(&after, status.membership).await?;
    Ok(true)
}

/// Describes the members for the voter policy. One that has never responded counts as silent since
/// this peer became leader.
fn views(
    status: &MetaStatus,
    wanted: &BTreeMap<u64, &Member>,
    silence: Duration,
) -> Vec<VoterView> {
    let raft_members = status.members.iter();
    let raft_members = raft_members
        .filter_map(|raft_member| Some((raft_member, *wanted.get(&raft_member.raft_id.0)?)));
    let view = raft_members.map(|(raft_member, member)| VoterView {
        raft_id: member.raft_id,
        zone: member.zone.clone(),
        draining: member.state != MemberState::Active,
        away: raft_member.silent_for.unwrap_or(silence),
        lag: raft_member.lag.unwrap_or(u64::MAX),
    });
    view.collect()
}

pub(super) fn all_members(source: &dyn Source) -> Result<Vec<Member>, SourceError> {
    let mut all: Vec<Member> = Vec::new();
    loop {
        let after = all.last().map(|member| member.raft_id);
        let page = query::members(source, after, LIST_ROWS_MAX)?;
        let is_last = page.len() < LIST_ROWS_MAX;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}
