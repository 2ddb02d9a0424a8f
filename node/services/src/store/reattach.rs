//! Puts a volume back in use when it works again, without a restart.
//!
//! The writer treats the volume's files as recovery does at startup. It never appends to them, because a failed sync
//! may have left their last pages in an unknown state.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use node_runtime::env::{Disk, DiskError, Env, Map};
use protocol_base::index::{Segment, segment_key};

use super::command::Command;
use super::error::StoreError;
use super::handle::Store;
use super::recovery::SegmentFile;
use super::segment;
use super::task::Writer;
use super::volumes::AbsentSegments;

impl<E: Env> Store<E> {
    /// Tests a volume that is failed, missing or read-only. Returns whether it now works better.
    pub async fn reattach_disk(&self, volume: usize) -> Result<bool, StoreError> {
        let volumes = &self.shared.volumes;
        if volumes.is_healthy(volume) {
            return Ok(false);
        }
        // The test can hang, so the writer must not run it.
        let read_only = self.shared.env.disk().volume(volume).reattach().await?;
        if read_only.is_some() && volumes.failure(volume).is_none() {
            return Ok(false);
        }
        self.call_writer(|reply| Command::Reattach { volume, read_only, reply }).await?;
        Ok(true)
    }
}

impl<E: Env> Writer<E> {
    pub(super) async fn reattach(
        &mut self,
        volume: usize,
        read_only: Option<String>,
    ) -> Result<(), StoreError> {
        let listed = self.shared.env.disk().volume(volume).list().await?;
        let numbered = |(name, length): (String, u64)| Some((segment::number_of(&name)?, length));
        let files: BTreeMap<u32, u64> = listed.into_iter().filter_map(numbered).collect();
        self.active.take_if(|active| active.volume == volume);
        self.shared.open_files().clear();
        let expected =
            self.shared.volumes.restore(volume, read_only.clone(), files.keys().copied());
        self.table.set_absent(AbsentSegments::default(), 0);
        self.room = None;
        let recovered = self.recover_volume(volume, &expected, &files).await;
        self.shared.changes.touch_all();
        self.publish_usage();
        if let Err(error) = &recovered {
            // Compaction must not delete a segment whose tail has not been replayed.
            self.shared.isolate(volume, &DiskError::Failed { detail: error.fault().detail });
        } else {
            self.shared.returns.fetch_add(1, Ordering::Relaxed);
            let path = &self.shared.volumes.list[volume].path;
            tracing::info!(path, read_only, "a disk works again");
        }
        recovered
    }

    async fn recover_volume(
        &mut self,
        volume: usize,
        expected: &[u32],
        lengths: &BTreeMap<u32, u64>,
    ) -> Result<(), StoreError> {
        self.note_absent().await?;
        let is_rebuilding = self.shared.has_placeholder().await?;
        for &number in expected {
            self.next_number = self.next_number.max(number.saturating_add(1));
            if self.is_doomed(number).await? {
                self.delete_segment_file(number).await?;
            } else {
                let length = lengths.get(&number).copied().unwrap_or(0);
                self.recover_segment(number, SegmentFile { volume, length }, is_rebuilding).await?;
            }
        }
        Ok(())
    }

    /// Returns whether compaction has emptied a segment, but has not deleted its file.
    async fn is_doomed(&self, number: u32) -> Result<bool, StoreError> {
        if self.table.segments().contains_key(&number) {
            return Ok(false);
        }
        let row = self.shared.env.disk().get(Map::Segments, segment_key(number)).await;
        let row = row.map_err(|error| self.shared.disk_error(error))?;
        Ok(row.and_then(|row| Segment::decode(&row)).is_some_and(|segment| segment.doomed))
    }
}
