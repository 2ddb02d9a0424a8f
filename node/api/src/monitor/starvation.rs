//! Measures how late this peer's timers run, and hands the leadership of a starved peer to a voter
//! that is not. Every request waits for the leader, but none waits for one slow follower.

use std::time::Duration;

use futures::future::join_all;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::calls::GetStats;
use node_services::meta::RaftMember;
use protocol_api::STARVED_LAG_MS;
use protocol_base::wire::Class;
use tracing::warn;

use super::{INTERVAL, LOCAL_TIMEOUT};

/// The lag is the median of this many samples, so that a suspend or a single stall does not count.
const SAMPLES: usize = 5;

/// A successor's lag must be this many times lower. If all are as slow, leadership would only circle.
const ADVANTAGE_MIN: u64 = 8;

/// How many samples in a row must find a successor. When every peer is overloaded, one can by chance.
const STREAK_MIN: u32 = 4;

pub(super) async fn watch(node: Node<RealEnv>, is_stopping: impl Fn() -> bool) {
    let (env, mut prng) = (node.env(), node.env().prng());
    let (mut samples, mut streak) = ([Duration::ZERO; SAMPLES], 0);
    while !is_stopping() {
        // With a fixed pause, every timer could fall into the periods in which the process runs.
        let due = env.now().after(INTERVAL / 2 + Duration::from_millis(prng.next_u64() % 1000));
        env.sleep_until(due).await;
        samples.rotate_right(1);
        samples[0] = env.now().since(due);
        let mut sorted = samples;
        let lag = *sorted.select_nth_unstable(SAMPLES / 2).1;
        let lag_ms = u64::try_from(lag.as_millis()).unwrap_or(u64::MAX);
        node.peers().stats().update_details(|details| details.timer_lag_ms = Some(lag_ms));
        node.meta().record_timer_lag(lag);
        let found = if lag_ms >= STARVED_LAG_MS { successor(&node, lag_ms).await } else { None };
        streak = if found.is_some() { streak + 1 } else { 0 };
        if let Some(successor) = found.filter(|_| streak >= STREAK_MIN) {
            warn!(lag_ms, to = %successor.peer, "this leader is short of CPU; handing over");
            node.meta().hand_over_to(successor.raft_id).await;
        }
    }
}

/// Returns the voter that is least behind, if most of those that respond are much faster than this leader.
async fn successor(node: &Node<RealEnv>, own_lag_ms: u64) -> Option<RaftMember> {
    let status = Some(node.meta().status()).filter(|status| status.is_leader)?;
    let voters = status.members.iter().filter(|it| it.is_voter && it.raft_id != status.raft_id);
    let reports = join_all(voters.map(async |voter| {
        let report = node
            .objects()
            .rpc
            .call(voter.peer, Class::Control, GetStats, LOCAL_TIMEOUT)
            .await
            .ok()?;
        // A peer that has just started has too few samples.
        let lag_ms =
            report.details.timer_lag_ms.filter(|_| report.stats.uptime_s > SAMPLES as u64)?;
        Some((lag_ms.max(1) * ADVANTAGE_MIN <= own_lag_ms).then_some(*voter))
    }));
    let reports = Vec::from_iter(reports.await.into_iter().flatten());
    let faster = Vec::from_iter(reports.iter().flatten().copied());
    let has_majority = 2 * faster.len() > reports.len();
    faster.into_iter().min_by_key(|voter| voter.lag.unwrap_or(u64::MAX)).filter(|_| has_majority)
}
