//! The parameters of a simulated cluster and its faults, drawn from the seed.

use std::collections::BTreeSet;
use std::time::Duration;

use node_peer::HealSettings;
use node_services::meta::Observer;
use node_services::store::StoreSettings;
use protocol_base::Prng;
use protocol_base::limits::REPAIR_AWAY;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_blocks::repair::ScrubSettings;
use protocol_blocks::transfer::ForwardPolicy;

use crate::{DiskProfile, LinkProfile};

/// The capacity that each peer advertises. It is large enough that only a full device rejects
/// writes.
const CAPACITY_BYTES: u64 = 1 << 30;

/// The cluster layout, workload and fault mix of one run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of the cluster's first machine. Machine numbers are unique across clusters.
    pub first_machine: u32,
    /// Whether the cluster exchanges catalogs with others.
    pub federates: bool,
    /// The zone of each peer.
    pub zones: Vec<Zone>,
    /// Replicas per block.
    pub replicas: ReplicaCount,
    /// The block store settings.
    pub store: StoreSettings,
    /// The number of disks that each peer starts with. With several, they can also fail one by one.
    pub disks: usize,
    /// Whether the peers compress blocks. The second peer never does.
    pub compresses: bool,
    /// Whether all peers encrypt their data.
    pub encrypts: bool,
    /// Peers whose disks may be corrupted or lost. Together with the loss from `disk_loss_from`,
    /// they are fewer than the write quorum.
    pub damageable: Vec<usize>,
    /// The peer that the operator drains during the fault phase, and shuts down as soon as the
    /// drain completes.
    pub drained: Option<usize>,
    /// The acknowledgements, counted from 1, after which every machine loses power.
    pub blackouts: BTreeSet<u64>,
    /// From this acknowledgement on, the first gateway to acknowledge an under-replicated upload
    /// loses its disk immediately.
    pub disk_loss_from: Option<u64>,
    /// Size of the block cache. Zero in seeded runs, because a cache would hide data loss.
    pub cache_bytes: u64,
    /// Repair timing, shortened to keep runs brief.
    pub heal: HealSettings,
    pub scrub: ScrubSettings,
    /// When replicas relay an upload's blocks to each other.
    pub spread: ForwardPolicy,
    /// Grace period of deleted content. It is short, so that garbage collection runs during the
    /// faults.
    pub grace_ms: u64,
    /// Number of concurrent clients.
    pub clients: usize,
    /// Duration of the fault phase.
    pub fault_phase: Duration,
    /// Mean pause between two faults.
    pub fault_interval: Duration,
    /// Whether the fault phase ends with a power cut on every machine.
    pub ends_in_blackout: bool,
    /// Receives applied log entries in place of the oracle.
    pub observer: Option<Observer>,
}

impl Plan {
    /// Draws a plan. `peers` overrides the seed's choice of their number.
    pub fn draw(prng: &mut Prng, peers: Option<usize>) -> Self {
        let drawn = 3 + usize::try_from(prng.below(5)).unwrap_or(0);
        let peers = peers.unwrap_or(drawn);
        let zone_count = 1 + prng.below(3);
        let zones = (0..peers as u64)
            .map(|peer| Zone::new(&format!("z{}", peer % zone_count)).unwrap_or_default())
            .collect();
        // Mostly 2 or 3, since a single replica exercises little.
        let wanted = [1, 2, 2, 3, 3, 3][prng.index(6).unwrap_or(5)];
        let replicas = ReplicaCount::new(wanted.min(u8::try_from(peers).unwrap_or(u8::MAX)))
            .expect("at least one peer");
        let mut order: Vec<usize> = (0..peers).collect();
        prng.shuffle(&mut order);
        let mut losses = replicas.write_quorum() - 1;
        let mut disk_loss_from = None;
        if losses > 0 && prng.chance(1, 2) {
            losses -= 1;
            disk_loss_from = Some(1 + prng.below(10));
        }
        order.truncate(losses);
        let mut plan = Self {
            first_machine: 0,
            federates: false,
            zones,
            replicas,
            store: store_settings(prng),
            disks: 1,
            compresses: false,
            encrypts: false,
            damageable: if prng.chance(2, 3) { order } else { Vec::new() },
            drained: None,
            blackouts: BTreeSet::new(),
            disk_loss_from,
            cache_bytes: 0,
            heal: repair_settings(peers),
            // A pass is short enough to find corruption during the fault phase.
            scrub: ScrubSettings { pass: Duration::from_secs(10), ..ScrubSettings::default() },
            spread: forward_policy(peers),
            grace_ms: 200 + prng.below(5_000),
            clients: 2 + usize::try_from(prng.below(3)).unwrap_or(0),
            fault_phase: Duration::from_millis(8_000 + prng.below(20_000)),
            fault_interval: Duration::from_millis(300 + prng.below(3_000)),
            ends_in_blackout: prng.chance(1, 2),
            observer: None,
        };
        for _ in 0..prng.below(3) {
            plan.blackouts.insert(1 + prng.below(12));
        }
        // Drain only if the remaining peers can hold all replicas and provide three voters, since a
        // disk may be lost as well.
        if peers > replicas.get().max(3) && prng.chance(1, 2) {
            plan.drained = prng.index(peers).filter(|number| !plan.damageable.contains(number));
        }
        plan
    }

    /// Draws the number of disks and whether to compress. It uses an RNG of its own, so the rest of
    /// the plan does not depend on it. Every third seed encrypts.
    #[must_use]
    pub fn with_varied_stores(self, seed: u64) -> Self {
        let mut prng = Prng::new(!seed);
        let disks = [1, 1, 2, 3][prng.index(4).unwrap_or(0)];
        Self { disks, compresses: prng.chance(1, 2), encrypts: seed.is_multiple_of(3), ..self }
    }
}

/// Returns the repair timing. Clusters of even size replace an offline peer's replicas within the
/// fault phase.
fn repair_settings(peers: usize) -> HealSettings {
    HealSettings {
        away: if peers.is_multiple_of(2) { Duration::from_secs(5) } else { REPAIR_AWAY },
        settle: Duration::from_secs(5),
        interval: Duration::from_secs(20),
    }
}

/// Returns the relay rule. Uploads are small, so most cluster sizes relay from the first byte.
fn forward_policy(peers: usize) -> ForwardPolicy {
    if peers.is_multiple_of(3) {
        return ForwardPolicy::default();
    }
    ForwardPolicy { after_bytes: 0, block_bytes_min: 0, ..ForwardPolicy::default() }
}

/// Draws a small segment size and small-block limit, so that small objects exercise both storage
/// paths.
fn store_settings(prng: &mut Prng) -> StoreSettings {
    StoreSettings {
        segment_bytes: [256 << 10, 1 << 20, 4 << 20][prng.index(3).unwrap_or(0)],
        small_block_bytes: [512, 4 << 10, 64 << 10][prng.index(3).unwrap_or(0)],
        reserve_bytes: Some(128 << 10),
        ..StoreSettings::with_capacity(CAPACITY_BYTES)
    }
}

/// Draws random faults for one direction of a link.
pub fn random_link_profile(prng: &mut Prng) -> LinkProfile {
    let mut up_to = |max: u64| if prng.chance(1, 2) { 0 } else { prng.below(max) };
    let (losses, repeats, overtaken) = (up_to(30_000), up_to(50_000), up_to(50_000));
    let (resets, garbles) = (up_to(3_000), up_to(20_000));
    let min = Duration::from_micros(100 + up_to(5_000));
    LinkProfile {
        delay: (min, min + Duration::from_micros(up_to(45_000))),
        bytes_per_second: 1 << (20 + prng.below(9)),
        losses,
        repeats,
        overtaken,
        resets,
        garbles,
    }
}

/// Returns the profile of a disk with a random slowdown.
pub fn slow_disk(prng: &mut Prng) -> DiskProfile {
    let slowness = 10 + u32::try_from(prng.below(90)).unwrap_or(0);
    DiskProfile { slowness, ..DiskProfile::default() }
}
