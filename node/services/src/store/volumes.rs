//! Tracks which volume holds each segment, and which volumes have failed.
//!
//! The segments of a failed or missing volume are *absent*. The index still points at them, so their
//! blocks are back as soon as that volume is. Until then, everything that asks
//! whether a block is held must consult [`AbsentSegments`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{DiskError, Env, Map, MapReader, Volume};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use protocol_base::index::BlockLocation;

use super::handle::Shared;

/// The volumes of one store.
#[derive(Debug)]
pub(super) struct Volumes {
    /// The volumes as they were at startup.
    pub(super) list: Vec<Volume>,
    state: RwLock<VolumesState>,
}

#[derive(Debug)]
struct VolumesState {
    /// Why each volume is out of use.
    failures: Vec<Option<String>>,
    /// Why each volume cannot be written.
    read_only: Vec<Option<String>>,
    /// The bytes of small blocks that each volume has a copy of, if it is to have all of them.
    copied_bytes: BTreeMap<usize, u64>,
    /// The volume of each segment file that was found or created.
    homes: BTreeMap<u32, usize>,
    absent: AbsentSegments,
}

/// A snapshot of the absent segments. Only the writer removes any.
#[derive(Clone, Debug, Default)]
pub(super) struct AbsentSegments(pub(super) Arc<BTreeSet<u32>>);

impl AbsentSegments {
    pub(super) fn contains(&self, number: u32) -> bool {
        self.0.contains(&number)
    }

    /// Returns whether `location` is in an absent segment.
    pub(super) fn covers(&self, location: BlockLocation) -> bool {
        matches!(location, BlockLocation::Segment { number, .. } if self.contains(number))
    }

    /// Returns whether the block at `location` can be read.
    pub(super) fn is_held(&self, location: BlockLocation) -> bool {
        location.is_held() && !self.covers(location)
    }

    /// Returns a view of the index in which absent blocks are marked corrupt.
    pub(super) fn mask<'a>(&'a self, reader: &'a dyn MapReader) -> impl MapReader + 'a {
        Masked { absent: self, reader }
    }
}

struct Masked<'a> {
    absent: &'a AbsentSegments,
    reader: &'a dyn MapReader,
}

impl Masked<'_> {
    fn apply(&self, map: Map, value: &mut Bytes) {
        if map == Map::Blocks
            && !self.absent.0.is_empty()
            && BlockLocation::decode(value).is_some_and(|location| self.absent.covers(location))
        {
            *value = BlockLocation::Corrupt.encode();
        }
    }
}

impl MapReader for Masked<'_> {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        let mut found = self.reader.get(map, key)?;
        found.iter_mut().for_each(|value| self.apply(map, value));
        Ok(found)
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let mut rows = self.reader.scan(map, from, until, limit)?;
        rows.iter_mut().for_each(|(_, value)| self.apply(map, value));
        Ok(rows)
    }
}

impl Volumes {
    pub(super) fn new(list: Vec<Volume>) -> Self {
        let failures = list.iter().map(|volume| volume.missing.clone()).collect();
        let read_only = list.iter().map(|volume| volume.read_only.clone()).collect();
        let state = VolumesState {
            failures,
            read_only,
            copied_bytes: BTreeMap::new(),
            homes: BTreeMap::new(),
            absent: AbsentSegments::default(),
        };
        Self { list, state: RwLock::new(state) }
    }

    fn read(&self) -> RwLockReadGuard<'_, VolumesState> {
        self.state.read()
    }

    fn write(&self) -> RwLockWriteGuard<'_, VolumesState> {
        self.state.write()
    }

    pub(super) fn are_several(&self) -> bool {
        self.list.len() > 1
    }

    /// Returns why a volume is out of use.
    pub(super) fn failure(&self, volume: usize) -> Option<String> {
        self.read().failures[volume].clone()
    }

    /// Returns the volumes that are in use.
    pub(super) fn working(&self) -> Vec<usize> {
        let state = self.read();
        (0..self.list.len()).filter(|volume| state.failures[*volume].is_none()).collect()
    }

    /// Returns why a volume cannot be written.
    pub(super) fn read_only(&self, volume: usize) -> Option<String> {
        self.read().read_only[volume].clone()
    }

    /// Returns whether a volume can be read and written.
    pub(super) fn is_healthy(&self, volume: usize) -> bool {
        let state = self.read();
        state.failures[volume].is_none() && state.read_only[volume].is_none()
    }

    /// Fails, naming a disk, if none can be written.
    pub(super) fn check_any_healthy(&self) -> Result<(), DiskError> {
        if (0..self.list.len()).any(|volume| self.is_healthy(volume)) {
            return Ok(());
        }
        let reason = self.failure(0).or_else(|| self.read_only(0)).unwrap_or_default();
        Err(DiskError::Failed { detail: format!("{}: {reason}", self.list[0].path) })
    }

    /// Returns whether a volume takes new records, space permitting.
    pub(super) fn is_writable(&self, volume: usize) -> bool {
        !self.list[volume].is_draining && self.is_healthy(volume)
    }

    /// Returns whether a segment is on a read-only volume.
    pub(super) fn is_read_only(&self, number: u32) -> bool {
        let state = self.read();
        state.read_only.iter().any(Option::is_some)
            && state.homes.get(&number).is_some_and(|home| state.read_only[*home].is_some())
    }

    /// Puts a volume back in use with the segments that were `found` on it. Returns all that it should have.
    pub(super) fn restore(
        &self,
        volume: usize,
        read_only: Option<String>,
        found: impl Iterator<Item = u32>,
    ) -> Vec<u32> {
        let state = &mut *self.write();
        (state.failures[volume], state.read_only[volume]) = (None, read_only);
        for number in found {
            state.homes.entry(number).or_insert(volume);
        }
        let is_own = |number: &u32| state.homes.get(number) == Some(&volume);
        Arc::make_mut(&mut state.absent.0).retain(|number| !is_own(number));
        state.homes.keys().copied().filter(is_own).collect()
    }

    pub(super) fn set_copied_bytes(&self, volume: usize, bytes: u64) {
        self.write().copied_bytes.insert(volume, bytes);
    }

    /// Returns the space that a volume still needs for its copy of `small_bytes` of small blocks.
    pub(super) fn uncopied_bytes(&self, volume: usize, small_bytes: u64) -> u64 {
        self.read().copied_bytes.get(&volume).map_or(0, |bytes| small_bytes.saturating_sub(*bytes))
    }

    /// Returns the first volume that is out of use.
    pub(super) fn first_failed(&self) -> Option<&Volume> {
        self.read().failures.iter().position(Option::is_some).map(|volume| &self.list[volume])
    }

    pub(super) fn home(&self, number: u32) -> Option<usize> {
        self.read().homes.get(&number).copied()
    }

    /// Returns the highest segment number, or 0 if there is no segment.
    pub(super) fn last_segment(&self) -> u32 {
        self.read().homes.last_key_value().map_or(0, |(number, _)| *number)
    }

    /// Returns the oldest segment on a volume.
    pub(super) fn first_segment_on(&self, volume: usize) -> Option<u32> {
        self.read().homes.iter().find(|(_, home)| **home == volume).map(|(number, _)| *number)
    }

    pub(super) fn set_home(&self, number: u32, volume: usize) {
        let state = &mut *self.write();
        state.homes.insert(number, volume);
        // A reader may have isolated the volume while the writer created this segment.
        if state.failures[volume].is_some() {
            Arc::make_mut(&mut state.absent.0).insert(number);
        }
    }

    /// Forgets a segment whose file was deleted.
    pub(super) fn forget(&self, number: u32) {
        self.write().homes.remove(&number);
    }

    pub(super) fn absent(&self) -> AbsentSegments {
        self.read().absent.clone()
    }

    pub(super) fn add_absent(&self, numbers: impl IntoIterator<Item = u32>) {
        Arc::make_mut(&mut self.write().absent.0).extend(numbers);
    }
}

impl<E: Env> Shared<E> {
    /// Takes a volume out of use after `error`. Returns `false` if the store cannot do without it,
    /// because it is the last one and shares the fate of the databases.
    pub(super) fn isolate(&self, volume: usize, error: &DiskError) -> bool {
        let absent = {
            let VolumesState { failures, homes, absent, .. } = &mut *self.volumes.write();
            if failures[volume].is_some() {
                return true;
            }
            let is_last = failures.iter().filter(|failure| failure.is_none()).count() == 1;
            if is_last && !self.volumes.list[volume].is_separate {
                return false;
            }
            failures[volume] = Some(match error {
                DiskError::Failed { detail } => detail.clone(),
                DiskError::Full
                | DiskError::Missing { .. }
                | DiskError::Corrupt { .. }
                | DiskError::Closed => error.to_string(),
            });
            let lost = homes.iter().filter(|(_, home)| **home == volume);
            Arc::make_mut(&mut absent.0).extend(lost.map(|(number, _)| *number));
            absent.clone()
        };
        self.error_ledger().counts_mut(&self.volumes.list[volume].id).dropouts += 1;
        self.changes.touch_all();
        for number in absent.0.iter() {
            self.open_files().pop(number);
        }
        tracing::error!(
            path = self.volumes.list[volume].path,
            err = %error,
            "a disk failed; the peer continues without it until it works again"
        );
        true
    }
}
