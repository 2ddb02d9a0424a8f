//! Kills the leader repeatedly under load, then all peers at once. No acknowledged write is lost.
//!
//! Also measures how soon writes resume, and checks readiness without a quorum.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use reqwest::Method;

use super::context::{Ctx, TestCluster};
use super::outcome::{Response, send};
use super::scale::scaled;
use super::views::leader;
use super::wait::{Stopwatch, TIMEOUT, eventually};
use super::workload::Clients;
use crate::harness::UpOptions;

/// Leader kills in a quick run and in a full run.
const KILLS: (usize, usize) = (6, 20);

const CLIENTS: u64 = 4;

/// The documented p99 target for writes to resume after the leader is killed.
const FAILOVER_TARGET: Duration = Duration::from_secs(3);

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let names = cluster.names();
    let urls: Vec<String> = cluster.urls();
    let clients = Clients::start(&ctx.http, urls.clone(), CLIENTS);

    let (mut soonest, mut all_times) = (Vec::new(), Vec::new());
    let kills = scaled(KILLS.0, KILLS.1);
    for kill in 0..kills {
        let killed = leader(cluster.net()).await?;
        let watch = Stopwatch::start();
        cluster.net().kill(&killed)?;
        let survivors = names.iter().filter(|name| **name != killed);
        let acknowledged = survivors.map(async |name| {
            let url = cluster.url(name)?;
            eventually(async || clients.workload.write(&url).await).await?;
            anyhow::Ok(watch.elapsed())
        });
        let times = try_join_all(acknowledged).await.with_context(|| format!("kill {kill}"))?;
        // Use the fastest survivor, because a client fails over when a peer is slow.
        soonest.extend(times.iter().min());
        all_times.extend(times);
        cluster.net().restart(&killed).await?;
    }
    ctx.note(format!("{kills} leaders killed; writes resumed after {}", figures(&mut soonest)));
    ctx.note(format!("through each of the others after {}", figures(&mut all_times)));
    let workload = clients.end().await?;
    ctx.note(workload.summary());
    workload.ensure_none_wrong()?;
    workload.check_all(&urls).await.context("after the last kill")?;
    let high = percentile(&soonest, 99);
    // Report a miss without failing, because the time also depends on machine load.
    if high > FAILOVER_TARGET {
        ctx.note(format!("this exceeds the target of {} s", FAILOVER_TARGET.as_secs()));
    }

    let all: Vec<&str> = names.iter().map(String::as_str).collect();
    cluster.net().kill_all(&all)?;
    cluster.net().restart_all(&all).await?;
    workload.check_all(&urls).await.context("after all were killed at once")?;
    without_a_majority(ctx, &mut cluster).await.context("peers without a majority")
}

/// Peers promptly report that they are not ready without a quorum, whether or not the leader
/// survived. They become ready again when the quorum returns.
async fn without_a_majority(ctx: &Ctx, cluster: &mut TestCluster) -> anyhow::Result<()> {
    let leads = leader(cluster.net()).await?;
    let names = cluster.names();
    let others: Vec<&str> =
        names.iter().map(String::as_str).filter(|name| **name != leads).collect();
    for gone in [&others[..3], &[leads.as_str(), others[0], others[1]]] {
        let left: Vec<String> =
            names.iter().filter(|name| !gone.contains(&name.as_str())).cloned().collect();
        let urls: Vec<String> =
            left.iter().map(|name| cluster.url(name)).collect::<Result<_, _>>()?;
        for url in &urls {
            ready(ctx, url).await?.expect(200).context("before they are killed")?;
        }
        cluster.net().kill_all(gone)?;
        for url in &urls {
            eventually(async || ready(ctx, url).await?.expect_problem(503, "unavailable"))
                .await
                .with_context(|| format!("without {gone:?}"))?;
            send(ctx.http.request(Method::GET, &format!("{url}/healthz"))).await?.expect(200)?;
        }
        // A peer that starts without a quorum never hears from a leader. `restart` waits only until
        // it serves HTTP.
        let (first, rest) = gone.split_first().context("no peer was killed")?;
        cluster.net().kill_all(&left.iter().map(String::as_str).collect::<Vec<_>>())?;
        cluster.net().restart(first).await.context("the first peer to restart")?;
        let url = cluster.url(first)?;
        ready(ctx, &url).await?.expect_problem(503, "unavailable").context("alone")?;
        for name in left.iter().map(String::as_str).chain(rest.iter().copied()) {
            cluster.net().restart(name).await.with_context(|| format!("{name} is back"))?;
        }
        for name in &names {
            let url = cluster.url(name)?;
            eventually(async || ready(ctx, &url).await?.expect(200))
                .await
                .with_context(|| format!("{name} after all are back"))?;
        }
    }
    Ok(())
}

async fn ready(ctx: &Ctx, url: &str) -> anyhow::Result<Response> {
    Ok(send(ctx.http.request(Method::GET, &format!("{url}/readyz")).timeout(TIMEOUT)).await?)
}

/// Sorts `times` and formats their percentiles.
fn figures(times: &mut [Duration]) -> String {
    times.sort_unstable();
    let [middle, high, most] =
        [50, 99, 100].map(|percent| percentile(times, percent).as_secs_f64());
    format!("{middle:.2} s (p50), {high:.2} s (p99), {most:.2} s (max)")
}

/// Returns the nearest-rank percentile of sorted `times`.
fn percentile(times: &[Duration], percent: usize) -> Duration {
    let rank = (times.len() * percent).div_ceil(100).max(1);
    times.get(rank - 1).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::percentile;
    use core::time::Duration;

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let times: Vec<Duration> = (1..=80).map(Duration::from_secs).collect();
        assert_eq!(percentile(&times, 50), Duration::from_secs(40));
        assert_eq!(percentile(&times, 99), Duration::from_secs(80));
        assert_eq!(percentile(&[Duration::from_secs(7)], 99), Duration::from_secs(7));
        assert_eq!(percentile(&[], 99), Duration::ZERO);
    }
}
