//! A long mixed workload of downloads, uploads, deletions and listings while peers are killed and
//! restarted.
//!
//! 80% of requests go to 20% of the objects. Each client knows three of the five peers. No request
//! may fail or return inconsistent data, and no acknowledged write may be lost.

mod client;
mod latencies;
mod memory;
mod objects;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use protocol_base::Prng;
use reqwest::Method;
use tokio::task::JoinSet;

use self::client::{Client, World};
use self::memory::Memory;
use self::objects::BUCKET;
use super::context::{Ctx, TestCluster};
use super::outcome::send;
use super::scale::scaled;
use super::wait::{Stopwatch, pause};
use crate::harness::UpOptions;

/// Objects in a quick run and in a full run.
const OBJECTS: [u32; 2] = [500, 10_000];
/// Requests after the objects have been created.
const REQUESTS: [u64; 2] = [8_000, 1_000_000];

const CLIENTS: u64 = 32;

/// Short, so that GC runs during the workload.
const GRACE: &str = "30s";

/// Small, so that the warm-up fills the change feed. The default takes most of a full run to fill, which would look
/// like a leak.
const FEED_SIZE: &str = "2MiB";

/// How long a killed peer stays down.
const DOWNTIME: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];
/// How long all peers run between kills.
const UPTIME: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(20)];

/// The warm-up adds a tenth to the number of requests.
const WARM_UP_PART: u64 = 10;

/// Intervals for which mean memory use is reported.
const PARTS: usize = 10;

/// In a full run, memory may grow by 1/20 from the first interval to the last.
const DRIFT_PART: u64 = 20;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = ["--grace", GRACE, "--change-feed-size", FEED_SIZE];
    let mut cluster = ctx.start_cluster(&UpOptions::default().flags(&flags)).await?;
    let urls = cluster.urls();
    let bucket = format!("{}/api/v1/buckets/{BUCKET}", urls[0]);
    let settings = serde_json::json!({ "keep_versions": 1, "keep_deleted_ms": 0 });
    send(ctx.http.request(Method::PUT, &bucket).json(&settings)).await?.expect(201)?;
    let world = Arc::new(World::new(&ctx.http, urls, scaled(OBJECTS[0], OBJECTS[1])));
    create_all(&world).await?;
    // Read through every peer, so that the block caches are full before measuring.
    for shift in 0..world.urls.len() {
        verify_all(&world, shift).await?;
    }
    let requests = scaled(REQUESTS[0], REQUESTS[1]);
    // Warm up, so that the index caches and the change feed fill too. `a0` is never killed.
    let pid = cluster.node("a0")?.pid;
    let warming = Memory::of(pid);
    warming.watch(run_phase(&mut cluster, &world, requests / WARM_UP_PART)).await?;
    world.reset_stats();

    let url = cluster.urls()[0].clone();
    let before = kept(ctx, &url).await?;
    let watch = Stopwatch::start();
    let memory = Memory::of(pid);
    let kills = memory.watch(run_phase(&mut cluster, &world, requests)).await?;
    let took = watch.elapsed();
    let after = kept(ctx, &url).await?;
    verify_all(&world, 0).await?;

    let again = world.retries.load(Ordering::Relaxed);
    ctx.note(format!(
        "{requests} requests in {:.0} s, {kills} peers killed; {again} retries, none failed",
        took.as_secs_f64(),
    ));
    world.latencies.lines().into_iter().for_each(|line| ctx.note(line));
    let means = memory.means(PARTS);
    let describe = |means: &[u64]| {
        means.iter().map(|bytes| (bytes >> 20).to_string()).collect::<Vec<_>>().join(", ")
    };
    ctx.note(format!("mean memory of a0 in each tenth of that time: {} MiB", describe(&means)));
    ctx.note(format!("and while it warmed up: {} MiB", describe(&warming.means(1))));
    ctx.note(format!("of it, in caches and write buffers: {before} MiB before, {after} MiB after"));
    let (first, last) = (means[0], means[PARTS - 1]);
    let is_flat = last <= first + first / DRIFT_PART;
    ensure!(!super::scale::is_full() || is_flat, "a0 grew from {first} to {last} bytes");
    Ok(())
}

async fn create_all(world: &Arc<World>) -> anyhow::Result<()> {
    let makers = (0..CLIENTS).map(|number| {
        let mut client = Client::new(world, number);
        async move {
            let keys = (0..world.objects.count()).filter(|key| u64::from(*key) % CLIENTS == number);
            for key in keys {
                if let Some(change) = world.objects.begin(key) {
                    client.change_key(key, change).await.map_err(|error| anyhow!(error))?;
                }
            }
            anyhow::Ok(())
        }
    });
    try_join_all(makers).await.map(|_| ())
}

/// Runs `requests` requests while killing peers, and returns the number of kills.
async fn run_phase(
    cluster: &mut TestCluster,
    world: &Arc<World>,
    requests: u64,
) -> anyhow::Result<usize> {
    // Set the budget before the fault loop reads it.
    world.allow(requests);
    // The last tenth runs without kills.
    let kills = kill_some(cluster, world, requests / 10);
    let (kills, ()) = futures::future::try_join(kills, work(world, requests)).await?;
    Ok(kills)
}

/// Returns the MiB in a peer's caches and write buffers, all of which are bounded.
async fn kept(ctx: &Ctx, url: &str) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for name in
        ["shoal_cache_held_bytes", "shoal_disk_cache_bytes", "shoal_disk_write_buffers_bytes"]
    {
        bytes += ctx.http.metric(url, name).await?;
    }
    Ok(bytes >> 20)
}

/// Runs the clients until the budget is spent. `requests` only varies their seeds.
async fn work(world: &Arc<World>, requests: u64) -> anyhow::Result<()> {
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        clients.spawn(Client::new(world, number ^ requests).run());
    }
    while let Some(ended) = clients.join_next().await {
        ended.context("a client panicked")?.map_err(|error| anyhow!(error))?;
    }
    Ok(())
}

/// Kills and restarts random peers other than `a0` until fewer than `left` requests remain. Returns
/// the number of kills.
async fn kill_some(cluster: &mut TestCluster, world: &World, left: u64) -> anyhow::Result<usize> {
    let mut prng = Prng::new(4);
    let mut kills = 0;
    let outcome = async {
        loop {
            pause(scaled(UPTIME[0], UPTIME[1])).await;
            if world.left() < left {
                return anyhow::Ok(());
            }
            let name = format!("a{}", 1 + prng.below(4));
            cluster.net().kill(&name)?;
            kills += 1;
            pause(scaled(DOWNTIME[0], DOWNTIME[1])).await;
            cluster.net().restart(&name).await?;
        }
    };
    let outcome = outcome.await;
    if outcome.is_err() {
        world.abort();
    }
    outcome.map(|()| kills)
}

/// Verifies every object. `shift` rotates which peer serves each one.
async fn verify_all(world: &Arc<World>, shift: usize) -> anyhow::Result<()> {
    let keys = stream::iter(0..world.objects.count()).map(|key| async move {
        let mut client = Client::new(world, u64::from(key) + shift as u64);
        client.read_key(key).await.map_err(|error| anyhow!(error))
    });
    keys.buffer_unordered(usize::try_from(CLIENTS)?).try_collect::<()>().await
}
