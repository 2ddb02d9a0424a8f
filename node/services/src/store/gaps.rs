//! Gaps: the ranges of segments in which a replay found no intact record.
//!
//! A gap is usually a write that a power cut interrupted. It looks the same if the disk misread an acknowledged
//! record, so the store keeps its bytes and replays it again. It frees a gap only after a working disk has returned
//! the same bytes, without an error, for [`STABLE_FOR`].

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError, Durability, Env, Map};
use protocol_base::index::{self, GAP_KEYS, Gap};

use super::command::Command;
use super::error::StoreError;
use super::handle::{Shared, Store};
use super::recovery::SegmentFile;
use super::task::Writer;
use super::update::IndexUpdate;

const STABLE_FOR: Duration = Duration::from_secs(3600);

impl<E: Env> Shared<E> {
    /// Returns the first gap after `after` whose key starts with `prefix`.
    pub(super) async fn next_gap(
        &self,
        prefix: Bytes,
        after: Option<Gap>,
    ) -> Result<Option<Gap>, StoreError> {
        let (first, until) = index::range_of(&prefix);
        let from = after.map_or(first, |gap| index::key_after(&gap.key()));
        let rows = self.env.disk().scan(Map::Segments, from, until, 1).await;
        let rows = rows.map_err(|error| self.disk_error(error))?;
        let invalid = || DiskError::Corrupt { detail: "the row of a gap is invalid".into() }.into();
        rows.first().map(|(key, value)| Gap::decode(key, value).ok_or_else(invalid)).transpose()
    }
}

impl<E: Env> Store<E> {
    /// Returns whether the segments may hold blocks that the index lacks, because they could not be read.
    pub async fn has_gaps(&self) -> Result<bool, StoreError> {
        Ok(self.shared.next_gap(GAP_KEYS.into(), None).await?.is_some())
    }

    /// Replays the first gap after `after` again. Returns it and whether a part of it remains, or `None` after the
    /// last one.
    pub async fn retry_gap(&self, after: Option<Gap>) -> Result<Option<(Gap, bool)>, StoreError> {
        if !self.has_gaps().await? {
            return Ok(None);
        }
        self.call_writer(|reply| Command::RetryGap { after, reply }).await
    }
}

impl<E: Env> Writer<E> {
    pub(super) async fn retry_gap(
        &mut self,
        after: Option<Gap>,
    ) -> Result<Option<(Gap, bool)>, StoreError> {
        let Some(gap) = self.shared.next_gap(GAP_KEYS.into(), after).await? else {
            return Ok(None);
        };
        let length = self.table.segment(gap.number).indexed;
        let remains = match self.shared.volumes.home(gap.number) {
            _ if self.shared.volumes.absent().contains(gap.number) => true,
            Some(volume) if gap.until <= length => {
                self.replay_gap(gap, SegmentFile { volume, length }).await?
            }
            // The file is gone. If it returns, recovery replays all of it.
            Some(_) | None => self.replace_gap(gap, None).await?,
        };
        Ok(Some((gap, remains)))
    }

    async fn replay_gap(&mut self, gap: Gap, found: SegmentFile) -> Result<bool, StoreError> {
        let mut replay = match self.start_replay(gap.number, found, gap.index_lost).await {
            Ok(replay) => replay,
            Err(DiskError::Corrupt { .. } | DiskError::Missing { .. }) => return Ok(true),
            Err(error) => return Err(self.file_error(found.volume, error)),
        };
        let mut step = self.replay_step(&mut replay, gap.from..gap.until).await?;
        if step.records.is_empty() {
            return self.note_empty_gap(gap, found.volume, replay.checksum.unwrap_or(0)).await;
        }
        step.gaps.extend((step.end < gap.until).then_some(step.end..gap.until));
        let mut update = IndexUpdate::new(&self.table);
        update.delete_gap(gap);
        self.index_step(&mut update, &replay, &step).await?;
        let changes = update.finish();
        self.commit(changes, Durability::Synced).await?;
        self.step_committed(&replay, &step);
        self.shared.returns.fetch_add(1, Ordering::Relaxed);
        let records = step.records.len();
        tracing::info!(number = gap.number, records, "records of a segment are readable again");
        Ok(!step.gaps.is_empty())
    }

    /// Records what a gap without records contained, or frees it. Returns whether it remains.
    async fn note_empty_gap(
        &mut self,
        gap: Gap,
        volume: usize,
        checksum: u64,
    ) -> Result<bool, StoreError> {
        let now = self.shared.env.now();
        if checksum != gap.checksum {
            self.gaps_changed_at = now;
            return self.replace_gap(gap, Some(Gap { checksum, ..gap })).await;
        }
        if checksum == 0 || now.since(self.gaps_changed_at) < STABLE_FOR {
            return Ok(true);
        }
        // A faulty adapter can return zeros for every read.
        self.shared.env.disk().volume(volume).reattach().await?;
        self.shared.metrics.torn_bytes.inc_by(gap.until - gap.from);
        self.replace_gap(gap, None).await
    }

    /// Replaces or deletes a gap's row. Returns whether it remains.
    async fn replace_gap(&mut self, old: Gap, new: Option<Gap>) -> Result<bool, StoreError> {
        let mut update = IndexUpdate::new(&self.table);
        match new {
            Some(new) => update.put_gap(new),
            None => update.delete_gap(old),
        }
        let changes = update.finish();
        self.commit(changes, Durability::Buffered).await?;
        self.reconsider(old.number);
        Ok(new.is_some())
    }
}
