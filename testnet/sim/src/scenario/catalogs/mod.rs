//! The `catalogs` scenario: small clusters publish and withdraw objects under crashes, partitions
//! and whole-cluster outages.
//!
//! Each machine runs the whole daemon. Its index of remote catalogs is in memory and survives
//! crashes. A removed entry must never reappear at a peer, and every peer must have the current
//! catalogs once faults stop.
//!
//! With an even seed the clusters are strangers. With an odd one they also add and remove friends,
//! change their audiences, and each follows a folder of the next. Every fourth seed, from 2, instead
//! tests how a catalog can `spread` without its origin, and every eighth, from 4, a `swarm` of mirrors.

mod checker;
pub mod clients;
mod follows;
mod friends;
mod nemesis;
mod spread;
mod swarm;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{join, join_all};
use node_services::peers::Placements;
use protocol_base::Prng;
use protocol_base::topology::{ReplicaCount, Zone};

use self::checker::CatalogChecker;
use self::follows::FollowedFolder;
use self::friends::Home;
use self::spread::Liar;
use self::swarm::Cheats;
use super::cluster::Cluster;
use super::operator;
use super::plan::Plan;
use crate::oracle::Oracle;
use crate::properties::{Property, Violation};
use crate::world::{self, World};

/// Duration of the fault phase.
const FAULT_PHASE: Duration = Duration::from_secs(60);

/// Settings of a run that the seed does not choose.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Whether to keep the text of every trace event.
    pub verbose: bool,
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The seed of the run.
    pub seed: u64,
    /// The trace digest. Runs with the same seed and options have the same digest.
    pub digest: String,
    /// The property violations found.
    pub violations: Vec<Violation>,
    /// Number of peers in each cluster.
    pub peers: Vec<usize>,
    /// Acknowledged catalog changes.
    pub changes: u64,
    /// Faults injected.
    pub faults: u64,
    /// Virtual duration of the run.
    pub duration: Duration,
    /// Lines of the trace. Empty unless the run is verbose.
    pub lines: Vec<String>,
}

impl Outcome {
    /// Returns a one-line summary.
    #[must_use]
    pub fn summary(&self) -> String {
        let Self { seed, digest, peers, changes, faults, duration, .. } = self;
        let seconds = duration.as_secs();
        format!(
            "seed {seed} digest {digest} peers {peers:?} changes {changes} faults {faults} virtual {seconds} s"
        )
    }
}

/// Runs one seed on the current thread.
pub fn run(seed: u64, options: &Options) -> std::io::Result<Outcome> {
    world::run(seed, options.verbose, async |world| simulate(world, seed).await)
}

async fn simulate(world: World, seed: u64) -> Outcome {
    let mut prng = world.prng();
    let liar = (seed % 4 == 2).then(Arc::<Liar>::default);
    let cheats = (seed % 8 == 4).then(Arc::<Cheats>::default);
    let peers: Vec<usize> = if let Some(liar) = &liar {
        world.network().set_tamperer(Arc::<Liar>::clone(liar));
        spread::PEERS.to_vec()
    } else if let Some(cheats) = &cheats {
        world.network().set_tamperer(Arc::<Cheats>::clone(cheats));
        swarm::PEERS.to_vec()
    } else {
        (0..2 + prng.below(2)).map(|_| [1, 3][prng.index(2).unwrap_or(0)]).collect()
    };
    let clusters = form_clusters(&world, &mut prng, &peers).await;
    let counts = match (liar, cheats) {
        (_, Some(cheats)) => Box::pin(swarm::run(&clusters, &cheats, &mut prng)).await,
        (Some(liar), None) => {
            world.spawn(CatalogChecker::new(&clusters).poll());
            Box::pin(spread::run(&clusters, &liar, &mut prng)).await
        }
        (None, None) => Some(Box::pin(run_faults(&clusters, prng, !seed.is_multiple_of(2))).await),
    };
    if counts.is_none() {
        clusters[0].oracle.record_violation(Property::Heals, "a round did not end".to_owned());
    }
    let (changes, faults) = counts.unwrap_or_default();

    let oracle = &clusters[0].oracle;
    for failure in world.failures() {
        oracle.record_violation(Property::Sound, failure);
    }
    Outcome {
        seed,
        digest: world.digest(),
        violations: clusters.iter().flat_map(|cluster| cluster.oracle.violations()).collect(),
        peers,
        changes,
        faults,
        duration: Duration::from_nanos(world.clock().nanos()),
        lines: world.lines(),
    }
}

/// Changes the catalogs under faults, and returns the number of changes and of faults.
async fn run_faults(clusters: &[Arc<Cluster>], mut prng: Prng, has_follows: bool) -> (u64, u64) {
    let world = &clusters[0].world;
    let mut folders = match has_follows {
        true => Box::pin(start_follows(clusters, &mut prng)).await,
        false => Vec::new(),
    };
    let checker = CatalogChecker::new(clusters);
    world.spawn(checker.clone().poll());
    let until = world.clock().nanos() + u64::try_from(FAULT_PHASE.as_nanos()).unwrap_or(u64::MAX);
    let changes = Arc::new(AtomicU64::new(0));
    for cluster in clusters {
        let (cluster, changes) = (Arc::clone(cluster), Arc::clone(&changes));
        world.spawn(clients::run_client(cluster, prng.fork(), until, changes));
    }
    let workload = join_all(folders.iter_mut().map(|folder| folder.run(until)));
    let (faults, _) = join(nemesis::run(clusters, prng.fork(), until), workload).await;
    nemesis::clear_faults(clusters);
    join_all(folders.iter_mut().map(FollowedFolder::finish)).await;
    checker.check_convergence().await;
    (changes.load(Ordering::Relaxed), faults)
}

/// Makes each cluster follow the next. There are at most three, so every pair becomes friends.
async fn start_follows(clusters: &[Arc<Cluster>], prng: &mut Prng) -> Vec<FollowedFolder> {
    let homes: Vec<Home> = clusters.iter().filter_map(Home::of).collect();
    let mut folders = Vec::new();
    for (follower, origin) in homes.iter().zip(homes.iter().cycle().skip(1)) {
        folders.extend(FollowedFolder::start(origin.clone(), follower.clone(), prng.fork()).await);
    }
    if folders.len() < clusters.len() {
        clusters[0].oracle.record_violation(Property::Heals, "a follow did not start".to_owned());
    }
    folders
}

/// Starts one cluster for each size in `peers`, without faults, and publishes its initial objects.
pub async fn form_clusters(world: &World, prng: &mut Prng, peers: &[usize]) -> Vec<Arc<Cluster>> {
    let placements = Placements::default();
    let (mut clusters, mut first_machine) = (Vec::new(), 0);
    for peers in peers {
        let plan = plan(prng, *peers, first_machine);
        first_machine += u32::try_from(*peers).unwrap_or(0);
        let oracle = Oracle::new(world);
        let cluster = Cluster::new(world, &oracle, plan, placements.clone());
        if !operator::form(&cluster).await {
            oracle.record_violation(Property::Heals, "the cluster did not form".to_owned());
        }
        clients::publish(&cluster).await;
        clusters.push(cluster);
    }
    clusters
}

/// Returns the plan of one cluster. Block durability is not under test, so it has one replica and
/// loses no disks.
fn plan(prng: &mut Prng, peers: usize, first_machine: u32) -> Plan {
    Plan {
        first_machine,
        federates: true,
        zones: vec![Zone::default(); peers],
        replicas: ReplicaCount::MIN,
        damageable: Vec::new(),
        drained: None,
        disk_loss_from: None,
        ..Plan::draw(prng, Some(peers))
    }
}
