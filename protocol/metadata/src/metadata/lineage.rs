//! Compares a snapshot of the metadata with the cluster's history, to find the files that only it names.
//!
//! Log positions cannot order two histories, because a rollback reuses them and a recovery skips ahead. The
//! evidence is in rows that every history has: the random request ids of the last [`REQUESTS_REMEMBERED`] log
//! entries, and the checkpoints of the clock. Two histories that share such a row share every entry up to it.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use protocol_base::limits::REQUESTS_REMEMBERED;
use protocol_base::{Cid, WallTime};

use super::clock::{checkpoints, clock_key, cluster_clock};
use super::keys::table::{OBJECT, PIN, REQUEST_SLOT, VERSION};
use super::keys::{self, RECOVERY};
use super::{
    Actor, AuditEntry, ControlOp, ObjectVersion, Op, Pin, Source, SourceError, query, table,
};
use crate::backup::Rows;

/// The newest checkpoints of a snapshot that are compared. A busy cluster writes one per hour.
const CHECKPOINTS_MAX: usize = 10_000;

/// The bytes that follow the object's name in the key of a version.
const VERSION_SUFFIX_BYTES: usize = 9;

/// The rows of a snapshot that identify its history.
#[derive(Debug, Default)]
pub struct Lineage {
    /// The clock, the last recovery and the request ids.
    rows: BTreeMap<Bytes, Bytes>,
    checkpoints: VecDeque<(Bytes, Bytes)>,
}

impl Lineage {
    /// Takes the evidence from the snapshot's next rows.
    pub fn extend(&mut self, rows: Rows) {
        let (clock, checkpoints) = (clock_key(), checkpoints().end());
        for (key, value) in rows {
            let is_slot = key.first() == Some(&REQUEST_SLOT)
                && table::number_in(&key).is_ok_and(|slot| key == slot_of(slot));
            if is_slot || key == clock || key == RECOVERY {
                self.rows.insert(key, value);
            } else if key.starts_with(&checkpoints) {
                self.checkpoints.push_back((key, value));
                self.checkpoints.drain(..self.checkpoints.len().saturating_sub(CHECKPOINTS_MAX));
            }
        }
    }

    /// Returns whether `state` has certainly applied the snapshot's last change.
    pub fn is_contained_in(&self, state: &dyn Source) -> Result<bool, SourceError> {
        cluster_clock(&self.rows)?.map_or(Ok(false), |clock| self.shares(state, clock.last_change))
    }

    /// Returns whether `state` has forgotten the snapshot's request ids, and agrees with all other evidence.
    /// This is how the disk of a peer that was offline for a long time looks.
    pub fn is_outlived_by(&self, state: &dyn Source) -> Result<bool, SourceError> {
        let (Some(own), Some(other)) = (cluster_clock(&self.rows)?, cluster_clock(state)?) else {
            return Ok(false);
        };
        let Some((key, value)) = self.checkpoints.back() else { return Ok(false) };
        Ok(other.last_change.saturating_sub(own.last_change) >= REQUESTS_REMEMBERED
            && query::recovery(&self.rows)? == query::recovery(state)?
            && state.get(key)?.as_ref() == Some(value))
    }

    /// Returns the log index of the last checkpoint that `state` shares.
    pub fn shared_checkpoint(&self, state: &dyn Source) -> Result<u64, SourceError> {
        for (key, value) in self.checkpoints.iter().rev() {
            if state.get(key)?.as_ref() == Some(value) {
                return Ok(table::number_in(key)?);
            }
        }
        Ok(0)
    }

    /// Returns the times of the versions and pins in `rows` that `state` lacks, except for the versions that
    /// it has deleted. `shared` is the result of [`Self::shared_checkpoint`].
    pub fn lacking(
        &self,
        state: &dyn Source,
        shared: u64,
        rows: &Rows,
    ) -> Result<Vec<WallTime>, SourceError> {
        let mut times = Vec::new();
        for (key, value) in rows {
            match NameRow::decode(key, value)? {
                Some(NameRow::Version(version)) => {
                    let Some(content) = &version.content else { continue };
                    let is_known = version.version <= shared
                        || self.shares(state, version.version)?
                        || has_content(state, key, &content.root)?;
                    times.extend((!is_known).then_some(version.modified));
                }
                Some(NameRow::Pin(pin)) if query::pins_of(state, &pin.root, 1)?.is_empty() => {
                    times.push(pin.created);
                }
                Some(NameRow::Pin(_) | NameRow::Current) | None => {}
            }
        }
        Ok(times)
    }

    /// Returns whether `state` has applied the snapshot's command at `index`, or a later one in its slot.
    fn shares(&self, state: &dyn Source, index: u64) -> Result<bool, SourceError> {
        let slot = slot_of(index);
        let Some(request) = self.rows.get(&slot[..]) else { return Ok(false) };
        Ok(state.get(&slot)?.as_ref() == Some(request))
    }
}

fn slot_of(index: u64) -> Vec<u8> {
    keys::request_slot(index % REQUESTS_REMEMBERED)
}

/// Returns whether the version with this key, or else its object's current version, has this content.
fn has_content(state: &dyn Source, version_key: &[u8], root: &Cid) -> Result<bool, SourceError> {
    let name = version_key.get(1..version_key.len().saturating_sub(VERSION_SUFFIX_BYTES));
    for key in [version_key, &[&[OBJECT], name.unwrap_or_default()].concat()] {
        let content = table::get::<ObjectVersion>(state, key)?.and_then(|it| it.content);
        if content.is_some_and(|content| content.root == *root) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A row that names content.
#[derive(Debug)]
pub enum NameRow {
    /// An object's current version, which also has a row of the next kind.
    Current,
    Version(ObjectVersion),
    Pin(Pin),
}

impl NameRow {
    /// The first key byte of [`Self::Version`].
    pub const VERSION_TABLE: u8 = VERSION;

    /// Returns `None` for a row of any other table.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Option<Self>, SourceError> {
        Ok(match key.first() {
            Some(&OBJECT) => Some(Self::Current),
            Some(&VERSION) => Some(Self::Version(table::value(key, value)?)),
            Some(&PIN) => Some(Self::Pin(table::value(key, value)?)),
            Some(_) | None => None,
        })
    }
}

/// The last decision about newer names since the last recovery.
///
/// It is a pause or a resumption of garbage collection whose actor is the system. The audit log records the
/// actor at every feature level that has rescue copies, so every peer knows of a holder that is offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    None,
    /// A peer has paused collection for the names on its disk.
    Requested,
    /// An administrator gave up the names that were held at this log index.
    GivenUp(u64),
}

/// Reads the [`Hold`]. Cost: at most the administrators' part of the audit log.
pub fn hold(state: &dyn Source) -> Result<Hold, SourceError> {
    const PAGE_ROWS: usize = 256;
    let (prefix, mut from) = (keys::audits(keys::AuditClass::Admin).end(), None);
    loop {
        let page = table::rows(state, &prefix, from.as_deref(), PAGE_ROWS)?;
        for (key, value) in &page {
            let AuditEntry { index, actor, op, .. } = table::value(key, value)?;
            match (actor, op) {
                (Actor::System, Op::Control(ControlOp::PauseGc { paused })) => {
                    return Ok(if paused { Hold::Requested } else { Hold::GivenUp(index) });
                }
                (_, Op::Control(ControlOp::Recover { .. })) => return Ok(Hold::None),
                _ => {}
            }
        }
        let Some((last, _)) = page.get(PAGE_ROWS - 1) else { return Ok(Hold::None) };
        from = Some(keys::next(last.to_vec()));
    }
}
