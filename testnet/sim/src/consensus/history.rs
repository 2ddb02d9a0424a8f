//! Records applied entries, reads and writes, and checks them for divergence and linearizability.
//!
//! All peers must apply the same entry at each log index. A write takes effect at its index. A read
//! must return a value at least as recent as every write and read that completed before it began.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_services::meta::Observed;
use parking_lot::Mutex;
use protocol_metadata::metadata::Op;
use sha2::{Digest, Sha256};

use crate::properties::{Property, Violation};
use crate::world::World;

/// The register's value before the first write.
pub(super) const INITIAL: u64 = 1;

/// Counters of a run. The pairs are successes and failures.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) writes: (u64, u64),
    pub(super) reads: (u64, u64),
    pub(super) entries: u64,
    pub(super) snapshots: u64,
}

/// The history of a run. Clones share it.
#[derive(Clone, Debug)]
pub struct History {
    world: World,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    /// For each index, the digest of the entry that was first applied there.
    log: BTreeMap<u64, [u8; 32]>,
    /// The log index of each register value. A retried write can appear twice in the log. Only the
    /// first entry takes effect.
    values: BTreeMap<u64, u64>,
    /// The lowest log index that a request starting now must observe.
    floor: u64,
    counts: Counts,
    violations: Vec<Violation>,
}

impl History {
    pub fn new(world: &World) -> Self {
        Self { world: world.clone(), shared: Arc::default() }
    }

    /// Records a property violation.
    pub(super) fn record_violation(&self, property: Property, detail: String) {
        self.world.record(format_args!("violation {detail}"), &[]);
        let at_millis = self.world.clock().nanos() / 1_000_000;
        self.shared.lock().violations.push(Violation { property, at_millis, detail });
    }

    /// Records an entry that a peer applied, or a snapshot that it installed.
    pub(super) fn observe(&self, peer: usize, observed: Observed<'_>) {
        match observed {
            Observed::Applied { index, bytes, op } => {
                self.world.record(format_args!("applied {peer} {index}"), &[bytes]);
                let digest: [u8; 32] = Sha256::digest(bytes).into();
                let mut shared = self.shared.lock();
                let first = *shared.log.entry(index).or_insert(digest);
                shared.counts.entries = shared.log.len() as u64;
                if let Some(Op::SetCluster { grace_ms: Some(value), .. }) = op {
                    shared.values.entry(*value).or_insert(index);
                }
                drop(shared);
                if first != digest {
                    let detail =
                        format!("n{peer} applied a different entry at {index} than other peers");
                    self.record_violation(Property::Agreed, detail);
                }
            }
            Observed::Installed { applied } => {
                self.world.record(format_args!("installed {peer} {applied}"), &[]);
                self.shared.lock().counts.snapshots += 1;
            }
        }
    }

    /// Returns the lowest log index that a request starting now must observe.
    pub(super) fn floor(&self) -> u64 {
        self.shared.lock().floor
    }

    /// Checks an acknowledged write. `floor` is the value of [`Self::floor`] when it began.
    pub(super) fn check_write(&self, value: u64, floor: u64) {
        self.world.record(format_args!("written {value}"), &[]);
        let violation = {
            let mut shared = self.shared.lock();
            shared.counts.writes.0 += 1;
            match shared.values.get(&value).copied() {
                None => Some(format!("write of {value} was acknowledged but never applied")),
                Some(index) if index <= floor => Some(format!(
                    "write of {value} took effect at {index}, before it was requested at {floor}"
                )),
                Some(index) => {
                    shared.floor = shared.floor.max(index);
                    None
                }
            }
        };
        violation.into_iter().for_each(|detail| self.record_violation(Property::Named, detail));
    }

    /// Checks a linearizable read. `floor` is the value of [`Self::floor`] when it began.
    pub(super) fn check_read(&self, value: u64, floor: u64) {
        self.world.record(format_args!("read {value}"), &[]);
        let violation = {
            let mut shared = self.shared.lock();
            shared.counts.reads.0 += 1;
            let index = shared.values.get(&value).copied();
            let index = index.or((value == INITIAL).then_some(0));
            match index {
                None => Some(format!("{value} was read but never written")),
                Some(index) if index < floor => Some(format!(
                    "stale read: {value} is from index {index}, but index {floor} was already acknowledged"
                )),
                Some(index) => {
                    shared.floor = shared.floor.max(index);
                    None
                }
            }
        };
        violation.into_iter().for_each(|detail| self.record_violation(Property::Named, detail));
    }

    /// Counts a write whose outcome is unknown.
    pub(super) fn write_failed(&self) {
        self.shared.lock().counts.writes.1 += 1;
    }

    pub(super) fn read_failed(&self) {
        self.shared.lock().counts.reads.1 += 1;
    }

    pub(super) fn counts(&self) -> Counts {
        self.shared.lock().counts
    }

    pub fn violations(&self) -> Vec<Violation> {
        self.shared.lock().violations.clone()
    }
}
