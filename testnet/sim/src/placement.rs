//! Measures block placement at several cluster sizes: balance, data movement, zone diversity and
//! computation time.
//!
//! It uses only `protocol`, and is deterministic except for the timings. The results are in
//! `docs/internals/benchmarks.md`.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::Context;
use protocol_base::limits::PARTITIONS;
use protocol_base::placement::{Partition, Placement, moved};
use protocol_base::topology::{Epoch, ReplicaCount, Topology, TopologyPeer, Zone};
use protocol_base::{PeerId, Prng};

const REPLICAS: u8 = 3;
const PEERS: [usize; 4] = [10, 100, 1_000, 10_000];

/// Target: the load of the fullest peer, relative to its fair share.
const LOAD_RATIO_MAX: f64 = 1.05;
/// Target: the data moved by one join or leave, relative to the minimum.
const MOVED_MAX: f64 = 1.10;

/// Joins and leaves to average over. Each starts from the initial placement.
const CHANGES: u64 = 8;

/// One row of the table.
#[derive(Debug, Default)]
struct Row {
    max_load: f64,
    max_load_after: f64,
    join: f64,
    leave: f64,
    sets_in_shared_zones: usize,
    distinct_sets: usize,
    full: Duration,
    incremental: Duration,
}

/// Prints the results for every size. Returns whether all targets are met.
pub fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    writeln!(
        out,
        "placement: {PARTITIONS} partitions, {REPLICAS} replicas; means over {CHANGES} joins and leaves"
    )?;
    writeln!(
        out,
        "targets: fullest <= {LOAD_RATIO_MAX}, moved <= {MOVED_MAX}, shared zones = 0, sets <= {PARTITIONS}"
    )?;
    writeln!(
        out,
        "{:>6} {:>8} {:>5} | {:>7} {:>7} | {:>6} {:>6} | {:>6} {:>7} | {:>9} {:>11} |",
        "peers",
        "capacity",
        "zones",
        "fullest",
        "after",
        "join",
        "leave",
        "shared",
        "sets",
        "full",
        "incremental"
    )?;
    let mut all_met = true;
    for count in PEERS {
        for capacity_ratio in [1, 8] {
            for zones in [1, 5] {
                let row = measure(count, capacity_ratio, zones)?;
                let is_met = meets_targets(&row, zones);
                all_met &= is_met;
                writeln!(
                    out,
                    "{count:>6} {:>8} {zones:>5} | {:>7.3} {:>7.3} | {:>6.3} {:>6.3} | {:>6} {:>7} | {:>7.3} s {:>8.1} ms | {}",
                    if capacity_ratio == 1 { "equal" } else { "1:8" },
                    row.max_load,
                    row.max_load_after,
                    row.join,
                    row.leave,
                    row.sets_in_shared_zones,
                    row.distinct_sets,
                    row.full.as_secs_f64(),
                    row.incremental.as_secs_f64() * 1e3,
                    if is_met { "ok" } else { "MISSED" }
                )?;
                out.flush()?;
            }
        }
    }
    writeln!(
        out,
        "fullest: load of the fullest peer / its fair share, initially; after: the mean after one join or leave"
    )?;
    writeln!(
        out,
        "join, leave: replicas moved / the new peer's fair share, and / the departing peer's replicas"
    )?;
    writeln!(
        out,
        "shared: replica sets with two copies in one zone (counted with 3 or more zones)"
    )?;
    writeln!(out, "{}", if all_met { "all targets met" } else { "a target was missed" })?;
    Ok(all_met)
}

fn meets_targets(row: &Row, zones: usize) -> bool {
    row.max_load <= LOAD_RATIO_MAX
        && row.join <= MOVED_MAX
        && row.leave <= MOVED_MAX
        && (zones < usize::from(REPLICAS) || row.sets_in_shared_zones == 0)
        && row.distinct_sets <= PARTITIONS as usize
}

fn measure(count: usize, capacity_ratio: u64, zones: usize) -> anyhow::Result<Row> {
    let mut prng = Prng::new(count as u64 ^ capacity_ratio << 32 ^ (zones as u64) << 48);
    let peers = (0..count).map(|index| peer(&mut prng, index, capacity_ratio, zones));
    let peers: Vec<TopologyPeer> = peers.collect::<anyhow::Result<_>>()?;
    let replicas = ReplicaCount::new(REPLICAS).context("the replica count is out of range")?;
    let topology = Topology::new(Epoch(1), replicas, peers.clone());
    let (initial, full) = timed(|| Placement::new(&topology));
    let mut row = Row { max_load: max_load(&initial), full, ..Row::default() };
    count_sets(&initial, zones, &mut row);
    let mut changed = Duration::ZERO;
    for change in 0..CHANGES {
        // Successive new peers cycle through the capacities and zones.
        let new_peer = peer(&mut prng, count + usize::try_from(change)?, capacity_ratio, zones)?;
        let id = new_peer.id;
        let (joined, took) = timed(|| initial.with_peer(Epoch(2), new_peer));
        changed += took;
        let load = joined.loads().into_iter().find(|load| load.peer == id);
        let fair = load.map_or(0.0, |load| load.fair_copies_q16 as f64 / 65_536.0);
        row.join += moved(&initial, &joined).copies_moved() as f64 / fair;

        let departing = &peers[prng.index(peers.len()).context("no peers")?];
        let (left, took) = timed(|| initial.without_peer(Epoch(2), departing.id));
        changed += took;
        let held = initial.partitions_of(departing.id).count();
        row.leave += moved(&initial, &left).copies_moved() as f64 / held as f64;
        row.max_load_after += (max_load(&joined) + max_load(&left)) / 2.0;
        // Also count zone collisions after each change, but not distinct sets.
        let mut after = Row::default();
        count_sets(&joined, zones, &mut after);
        count_sets(&left, zones, &mut after);
        row.sets_in_shared_zones += after.sets_in_shared_zones;
    }
    row.join /= CHANGES as f64;
    row.leave /= CHANGES as f64;
    row.max_load_after /= CHANGES as f64;
    row.incremental = changed / (2 * u32::try_from(CHANGES)?);
    Ok(row)
}

/// Creates a peer. Zones and capacities are assigned round-robin by `index`, with different
/// periods.
fn peer(
    prng: &mut Prng,
    index: usize,
    capacity_ratio: u64,
    zones: usize,
) -> anyhow::Result<TopologyPeer> {
    let mut key = [0; 32];
    for part in key.chunks_exact_mut(8) {
        part.copy_from_slice(&prng.next_u64().to_be_bytes());
    }
    let zone = Zone::new(&format!("zone-{}", index % zones)).context("invalid zone name")?;
    let capacity_bytes = (1 + index as u64 % capacity_ratio) << 40;
    Ok(TopologyPeer { id: PeerId::from_public_key(key), zone, capacity_bytes })
}

fn max_load(placement: &Placement) -> f64 {
    let ratio = |copies: u32, fair: u64| f64::from(copies) * 65_536.0 / fair as f64;
    let loads = placement.loads();
    loads.iter().map(|load| ratio(load.copies, load.fair_copies_q16)).fold(0.0, f64::max)
}

/// Counts distinct replica sets, and those with two copies in one zone.
fn count_sets(placement: &Placement, zones: usize, row: &mut Row) {
    let mut sets = BTreeSet::new();
    for partition in Partition::all() {
        let mut set: Vec<PeerId> = placement.replica_set(partition).collect();
        if zones >= usize::from(REPLICAS) {
            let topology = placement.topology();
            let in_zones: BTreeSet<&Zone> =
                set.iter().filter_map(|id| topology.peer(*id)).map(|peer| &peer.zone).collect();
            row.sets_in_shared_zones += usize::from(in_zones.len() < set.len());
        }
        set.sort_unstable();
        sets.insert(set);
    }
    row.distinct_sets = sets.len();
}

#[expect(clippy::disallowed_methods, reason = "measures real computation time")]
fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let started = Instant::now();
    let result = work();
    (result, started.elapsed())
}
