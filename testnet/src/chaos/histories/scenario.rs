//! Runs the clients while injecting faults, then checks their histories.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_base::Prng;
use reqwest::Method;
use todc_utils::specifications::Specification;
use tokio::task::JoinSet;

use super::super::context::Ctx;
use super::super::outcome::call;
use super::super::wait::{Stopwatch, until};
use super::checker::is_linearizable;
use super::client::{BUCKET, Client, World};
use super::directory::{self, Directory};
use super::faults::{Faults, round};
use super::lock::{self, Lock};
use super::record::Event;
use crate::harness::UpOptions;
use crate::harness::cables::has_entered;

/// Time limit for the operations between two rounds of faults.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(300);

/// Four clients per peer, so that killing a peer leaves few outcomes unknown.
const CLIENTS: u64 = 20;

/// Minimum operations between rounds of faults. This keeps faults frequent while at most 1% of
/// operations are interrupted. A long run has about `ROUNDS` rounds.
const BETWEEN_MIN: u64 = 700;
const ROUNDS: u64 = 60;

/// Histories that also get an injected violation, to show that the checker detects it.
const FALSIFIED_MAX: usize = 10;

pub(crate) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { cables: has_entered(), ..UpOptions::default() };
    let mut cluster = ctx.start_cluster(&options).await?;
    let urls: Vec<String> = cluster.urls();
    let bucket = format!("{}/api/v1/buckets/{BUCKET}", cluster.url("a0")?);
    call(ctx.http.request(Method::PUT, &bucket)).await.done().context("creating the bucket")?;

    let watch = Stopwatch::start();
    let world = Arc::new(World::new(&ctx.http, urls, ctx.operations()));
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        clients.spawn(Client::new(Arc::clone(&world), number).run());
    }
    let (mut prng, mut faults) = (Prng::new(1), Faults::default());
    let between = (ctx.operations() / ROUNDS).max(BETWEEN_MIN);
    while world.left() > 0 {
        round(&mut cluster, &mut prng, &mut faults).await?;
        let target = world.left().saturating_sub(between);
        until(PROGRESS_TIMEOUT, async || {
            ensure!(world.left() <= target, "operations are not making progress");
            Ok(())
        })
        .await?;
    }
    while let Some(ended) = clients.join_next().await {
        ended.context("a client panicked")?;
    }
    Client::new(Arc::clone(&world), CLIENTS).read_all().await;

    let (done, unknown) = world.counts();
    ctx.note(format!(
        "{done} operations in {:.0} s, {unknown} with an unknown outcome; killed {}, paused {}, stopped {}, partitioned {}, \
         {} of them leaders",
        watch.elapsed().as_secs_f64(),
        faults.killed,
        faults.paused,
        faults.ended,
        faults.cut,
        faults.leaders
    ));
    if !has_entered() {
        ctx.skip("partitions need network namespaces, which are not available");
    }
    let unexpected_responses = world.unexpected_responses();
    ensure!(
        unexpected_responses.is_empty(),
        "{} unexpected responses: {:?}",
        unexpected_responses.len(),
        unexpected_responses.first()
    );
    ensure!(unknown * 100 <= done, "more than 1 % of the outcomes are unknown");
    check(ctx, &world).await
}

async fn check(ctx: &Ctx, world: &World) -> anyhow::Result<()> {
    let watch = Stopwatch::start();
    let prefixes = world.prefixes.all().into_iter().map(|p| (p.number, p.record.events()));
    let prefixes = check_all::<Directory>(prefixes.collect(), directory::falsified).await?;
    let locks = world.locks.all().into_iter().map(|lock| (lock.number, lock.record.events()));
    let locks = check_all::<Lock>(locks.collect(), lock::falsified).await?;
    ctx.note(format!(
        "{} prefixes and {} locks checked in {:.1} s, the longest history in {:.2} s; {} and {} injected violations detected",
        prefixes.histories,
        locks.histories,
        watch.elapsed().as_secs_f64(),
        prefixes.longest_s.max(locks.longest_s),
        prefixes.falsified,
        locks.falsified
    ));
    ensure!(prefixes.falsified > 0, "too few operations to inject a violation");
    let wrong: Vec<String> = prefixes.wrong.into_iter().chain(locks.wrong).collect();
    ensure!(wrong.is_empty(), "{} histories are not linearizable: {wrong:#?}", wrong.len());
    Ok(())
}

#[derive(Debug, Default)]
struct Verdict {
    histories: usize,
    falsified: usize,
    longest_s: f64,
    wrong: Vec<String>,
}

/// A history and its number.
type Numbered<T> = (u64, Vec<Event<T>>);

/// Injects a violation into a history, if possible.
type Falsify<T> = fn(&[Event<T>]) -> Option<Vec<Event<T>>>;

/// Checks the histories and their falsified copies. Uses all cores, since the clients have
/// finished.
async fn check_all<S>(
    histories: Vec<Numbered<S::Operation>>,
    falsified: Falsify<S::Operation>,
) -> anyhow::Result<Verdict>
where
    S: Specification<Operation: Send + 'static>,
{
    let mut verdict = Verdict { histories: histories.len(), ..Verdict::default() };
    let mut judging = JoinSet::new();
    for (at, (number, events)) in histories.into_iter().enumerate() {
        judging.spawn_blocking(move || {
            let watch = Stopwatch::start();
            let is_right = is_linearizable::<S>(&events);
            let took_s = watch.elapsed().as_secs_f64();
            let lie = (at < FALSIFIED_MAX).then(|| falsified(&events)).flatten();
            let is_found = lie.map(|lie| !is_linearizable::<S>(&lie));
            (number, events, is_right, is_found, took_s)
        });
    }
    while let Some(judged) = judging.join_next().await {
        let (number, events, is_right, is_found, took_s) =
            judged.context("the linearizability checker failed")?;
        verdict.longest_s = verdict.longest_s.max(took_s);
        if !is_right {
            verdict.wrong.push(format!("{number}: {events:?}"));
        }
        ensure!(
            is_found != Some(false),
            "the checker missed the violation injected into history {number}"
        );
        verdict.falsified += usize::from(is_found.is_some());
    }
    Ok(verdict)
}
