//! The `texts` scenario: extraction jobs, the exchange of texts, thumbnails and sweeps, under faults.
//!
//! Clients write, rename and delete documents, retry failed ones, and turn indexing on and off. The
//! peers have differing tools and parsers that sometimes fail. They have no search index.

mod checks;
pub mod documents;
mod thumbnails;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join_all};
use node_peer::objects::ThumbnailSize;
use protocol_base::Prng;
use protocol_federation::text::Tools;
use protocol_metadata::metadata::{ObjectName, Op};

use super::cluster::{Cluster, Host};
use super::plan::Plan;
use super::storage::{Options, Outcome};
use super::{nemesis, operator};
use crate::properties::Property;
use crate::rng::nanos;
use crate::{CrashKind, FakeExtractor, Oracle, World, world};
use documents::{TIMEOUT, propose, set_indexed};

/// A bucket that is always indexed, one that sometimes is, and one that stays empty.
const INDEXED: &str = "indexed";
const TOGGLED: &str = "toggled";
const EMPTY: &str = "empty";

/// The number of different keys in a bucket.
const KEYS: u64 = 20;

/// The checks after the faults, and the pause before each. Together they outlast a file's backoff.
const SETTLE_ROUNDS: usize = 60;
const SETTLE_PAUSE: Duration = Duration::from_secs(5);

/// Rounds between two sweeps that the scenario triggers.
const SWEEP_ROUNDS: usize = 4;

/// Runs one seed on this thread. The workload of `options` does not apply.
pub fn run(seed: u64, options: &Options) -> std::io::Result<Outcome> {
    world::run(seed, options.verbose, async |world| Box::pin(simulate(world, seed, options)).await)
}

async fn simulate(world: World, seed: u64, options: &Options) -> Outcome {
    let mut prng = world.prng();
    let oracle = Oracle::new(&world);
    // No content is lost, so every text must appear in the end.
    let plan = Plan {
        damageable: Vec::new(),
        encrypts: seed.is_multiple_of(3),
        ..Plan::draw(&mut prng, options.peers)
    };
    let cluster = Cluster::new(&world, &oracle, plan, options.placements.clone());
    let hosts = cluster.hosts();
    hosts.iter().for_each(|host| equip(&world, host, &mut prng));
    let mut thumbnails = 0;
    if operator::form(&cluster).await && create_buckets(&hosts[0]).await {
        hosts
            .iter()
            .for_each(|host| world.spawn(documents::follow(Arc::clone(host), world.clock())));
        let until = world.clock().nanos() + nanos(cluster.plan.fault_phase);
        let clients = (0..cluster.plan.clients).map(|_| run_client(&cluster, prng.fork(), until));
        let clients = join_all(clients.collect::<Vec<_>>());
        let faults = async {
            nemesis::run(Arc::clone(&cluster), prng.fork(), until).await;
            end_faults(&cluster);
        };
        join(clients, faults).await;
        if let Err((property, detail)) = settle(&cluster).await {
            oracle.record_violation(property, detail);
        }
        thumbnails = thumbnails::check_swept(&cluster).await;
    } else {
        oracle.record_violation(Property::Heals, "the cluster did not form".to_owned());
    }
    for failure in world.failures() {
        oracle.record_violation(Property::Sound, failure);
    }
    let extractors = hosts.iter().filter_map(|host| host.machine.extractor());
    let extractions: u64 = extractors.map(|extractor| extractor.finished() as u64).sum();
    let digest = world.digest();
    let peers = hosts.len();
    Outcome {
        summary: format!(
            "seed {seed} digest {digest} peers {peers} extractions {extractions} thumbnails {thumbnails}"
        ),
        violations: oracle.violations(),
        counts: BTreeMap::from([("extractions", extractions), ("thumbnails", thumbnails)]),
        lines: world.lines(),
    }
}

/// Gives a host a parser with random tools, speed and reliability.
fn equip(world: &World, host: &Host, prng: &mut Prng) {
    let tools = Tools::from_bits([0, 0, 1, 1, 2, 3][prng.index(6).unwrap_or(0)]);
    let small = Tools::CURRENT_PARSERS;
    let large = small.union(Tools::AMPLE_MEMORY);
    let parsers = [small, large, large, Tools::NONE][prng.index(4).unwrap_or(0)];
    let extractor = FakeExtractor::new(world, tools.union(parsers));
    extractor.set_overloaded(prng.chance(1, 2));
    extractor.set_delay(Duration::from_millis(2 << prng.below(10)));
    extractor.set_failure_percent([0, 0, 10, 100][prng.index(4).unwrap_or(0)]);
    host.machine.set_extractor(extractor);
}

async fn create_buckets(host: &Host) -> bool {
    let creations =
        [INDEXED, TOGGLED, EMPTY].map(|it| Op::CreateBucket { name: documents::bucket(it) });
    let periods = [INDEXED, TOGGLED].map(|it| operator::short_trash(documents::bucket(it)));
    for op in creations.into_iter().chain(periods).chain([set_indexed(INDEXED, true)]) {
        if host.call(TIMEOUT, |node| propose(node, op)).await != Some(Ok(())) {
            return false;
        }
    }
    true
}

fn draw_name(prng: &mut Prng) -> ObjectName {
    let bucket = if prng.chance(2, 3) { INDEXED } else { TOGGLED };
    numbered_name(bucket, prng.below(KEYS))
}

fn numbered_name(bucket: &str, number: u64) -> ObjectName {
    let extension = if number < 4 { "png" } else { "doc" };
    documents::name(bucket, &format!("{number}.{extension}"))
}

/// Sends random requests until `until`. Any of them may fail.
async fn run_client(cluster: &Cluster, mut prng: Prng, until: u64) {
    let clock = cluster.world.clock();
    let hosts = cluster.hosts();
    loop {
        clock.sleep(Duration::from_millis(prng.below(300))).await;
        if clock.nanos() >= until {
            return;
        }
        let host = &hosts[prng.index(hosts.len()).unwrap_or(0)];
        let name = draw_name(&mut prng);
        let op = match prng.below(50) {
            0 => {
                equip(&cluster.world, host, &mut prng);
                host.crash(CrashKind::Process);
                continue;
            }
            1..=3 => {
                checks::check_safety(cluster, host).await;
                continue;
            }
            4..=6 => set_indexed(TOGGLED, prng.chance(2, 3)),
            7..=12 => documents::delete(name),
            13..=20 => documents::rename(name, draw_name(&mut prng)),
            21..=23 => {
                host.call(TIMEOUT, checks::retry_timeouts).await;
                continue;
            }
            draw @ 24..=25 => {
                let size = if draw == 24 { ThumbnailSize::Small } else { ThumbnailSize::Large };
                thumbnails::view_all(cluster, host, size).await;
                continue;
            }
            _ => {
                let content = checks::content(prng.below(checks::CONTENTS));
                host.call(TIMEOUT, |node| documents::put(node, name, content)).await;
                continue;
            }
        };
        host.call(TIMEOUT, |node| propose(node, op)).await;
    }
}

fn end_faults(cluster: &Cluster) {
    cluster.world.network().clear_faults(&cluster.world);
    if cluster.plan.ends_in_blackout {
        cluster.blackout();
    }
    for host in cluster.hosts() {
        host.reset_disk();
        if let Some(extractor) = host.machine.extractor() {
            extractor.set_failure_percent(0);
            extractor.set_overloaded(false);
        }
        host.boot();
    }
}

/// Waits until every cache holds exactly the used texts, or returns what is still wrong.
async fn settle(cluster: &Cluster) -> Result<(), (Property, String)> {
    let hosts = cluster.hosts();
    for round in 0..SETTLE_ROUNDS {
        hosts.iter().for_each(Host::boot);
        cluster.world.clock().sleep(SETTLE_PAUSE).await;
        if checks::check_settled(cluster).await.is_ok() {
            return Ok(());
        }
        // One peer's retries must cure all peers, including those that missed an earlier retry.
        hosts[0].call(TIMEOUT, checks::retry_timeouts).await;
        // A change of the indexed buckets starts a sweep sooner than its timer would.
        let op = set_indexed(EMPTY, (round / SWEEP_ROUNDS).is_multiple_of(2));
        hosts[0].call(TIMEOUT, |node| propose(node, op)).await;
    }
    checks::check_settled(cluster).await
}
