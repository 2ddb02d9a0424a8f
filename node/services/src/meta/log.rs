//! Stores the Raft log and vote, with recent entries cached in memory.
//!
//! Appended entries are readable at once, and openraft is notified when they are synced. Votes,
//! appends, truncations and purges share one queue, so a crash leaves a state that existed at some
//! earlier moment. openraft's `docs/protocol/io_ordering.md` explains why reordering them loses
//! data.
//!
//! This module owns [`Map::RaftLog`], and the vote and log positions in [`Map::RaftState`]. Reading
//! an entry does not add it to the cache.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Change, Database, Disk, DiskError, Env, Map};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{LogIdOptionExt, OptionalSend};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_metadata::raft::{self, Ballot, Record, decode, encode};
use tokio::sync::oneshot;

use super::convert::{self, entry_bytes, invalid_data};
use super::flusher::{Completion, Flusher, Job};
use super::stall::StallTimer;
use super::types::{Entry, LogId, Types, Vote};

/// Keys of [`Map::RaftState`].
pub(super) const IDENTITY: &[u8] = b"identity";
pub(super) const PROGRESS: &[u8] = b"progress";
pub(super) const VOTE: &[u8] = b"vote";
pub(super) const COMMITTED: &[u8] = b"committed";
pub(super) const PURGED: &[u8] = b"purged";

/// Bytes of synced entries cached for followers that lag slightly: a few seconds of a busy log.
const CACHE_BYTES_MAX: usize = 4 << 20;

/// Bytes of entries read for one message. It still fits in a frame if the largest entry overshoots
/// it.
pub(super) const READ_BYTES_MAX: usize = 512 << 10;

/// Entries read per disk call.
const SCAN_ENTRIES: usize = 512;

/// This peer's Raft log. Clones share it.
#[derive(Debug)]
pub(super) struct Log<E: Env> {
    disk: E::Disk,
    flusher: Flusher,
    state: Arc<Mutex<LogContents>>,
    sync_before_return: bool,
    bugs: Bugs,
}

impl<E: Env> Clone for Log<E> {
    fn clone(&self) -> Self {
        Self {
            disk: self.disk.clone(),
            flusher: self.flusher.clone(),
            state: Arc::clone(&self.state),
            sync_before_return: self.sync_before_return,
            bugs: self.bugs,
        }
    }
}

/// The log as readers see it, including unsynced changes.
#[derive(Debug, Default)]
struct LogContents {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    /// Index of the first entry, or of the next one if the log is empty.
    first: u64,
    last: Option<LogId>,
    /// The entries from `first_cached` to the end. All earlier ones are on disk.
    cache: VecDeque<Entry>,
    first_cached: u64,
    cache_bytes: usize,
    /// Entries before this index are durable.
    durable_until: u64,
    /// Number of truncations. A disk read restarts if this changes.
    truncations: u64,
}

impl LogContents {
    fn append(&mut self, entry: Entry) {
        if self.last.next_index() <= self.first {
            self.first = entry.log_id.index;
        }
        if self.cache.is_empty() {
            self.first_cached = entry.log_id.index;
        }
        self.cache_bytes += entry_bytes(&entry);
        self.last = Some(entry.log_id);
        self.cache.push_back(entry);
    }

    /// Records that the entries before `until` are durable, and shrinks the cache to its limit.
    fn flushed(&mut self, until: u64) {
        self.durable_until = self.durable_until.max(until);
        while self.cache_bytes > CACHE_BYTES_MAX && self.first_cached < self.durable_until {
            self.forget_first();
        }
    }

    fn forget_first(&mut self) {
        if let Some(entry) = self.cache.pop_front() {
            self.cache_bytes -= entry_bytes(&entry);
            self.first_cached = entry.log_id.index + 1;
        }
    }

    /// Removes the entries after `last`.
    fn truncate(&mut self, last: Option<LogId>) {
        let from = last.next_index();
        if self.last.next_index() <= from {
            return;
        }
        while self.cache.back().is_some_and(|entry| entry.log_id.index >= from) {
            if let Some(entry) = self.cache.pop_back() {
                self.cache_bytes -= entry_bytes(&entry);
            }
        }
        self.first_cached = self.first_cached.min(from);
        self.first = self.first.min(from);
        self.durable_until = self.durable_until.min(from);
        self.last = last;
        self.truncations += 1;
    }

    /// Removes the entries up to and including `upto`.
    fn purge(&mut self, upto: LogId) {
        while self.cache.front().is_some_and(|entry| entry.log_id.index <= upto.index) {
            self.forget_first();
        }
        self.first_cached = self.first_cached.max(upto.index + 1);
        self.first = self.first.max(upto.index + 1);
        self.purged = Some(upto);
        // An installed snapshot may reach beyond the log.
        if self.last.is_none_or(|last| last.index < upto.index) {
            self.last = Some(upto);
        }
    }

    /// Returns the cached entries of a range.
    fn cached(&self, from: u64, until: u64) -> impl Iterator<Item = &Entry> {
        let skipped = usize::try_from(from.saturating_sub(self.first_cached)).unwrap_or(usize::MAX);
        self.cache.iter().skip(skipped).take_while(move |entry| entry.log_id.index < until)
    }
}

impl<E: Env> Log<E> {
    /// Opens the log on disk. Writes go through `flusher`.
    ///
    /// # Errors
    /// If the disk fails or the log is corrupt.
    pub(super) async fn open(
        env: &E,
        flusher: Flusher,
        sync_before_return: bool,
        bugs: Bugs,
    ) -> Result<Self, DiskError> {
        let disk = env.disk().clone();
        let stored = disk
            .query(Database::Metadata, |reader| {
                let vote = reader.get(Map::RaftState, VOTE)?;
                let committed = reader.get(Map::RaftState, COMMITTED)?;
                let purged = reader.get(Map::RaftState, PURGED)?;
                Ok([vote, committed, purged])
            })
            .await?;
        let [vote, committed, purged] = stored;
        let vote = vote.map(|bytes| decode::<Ballot>("vote", &bytes)).transpose();
        let decode_id = |bytes: Option<Bytes>| {
            bytes.map(|bytes| decode::<raft::LogId>("place", &bytes)).transpose().map_err(corrupt)
        };
        let mut state = LogContents {
            vote: vote.map_err(corrupt)?.map(convert::vote),
            committed: decode_id(committed)?.map(convert::log_id),
            purged: decode_id(purged)?.map(convert::log_id),
            ..LogContents::default()
        };
        state.last = state.purged;
        let state = Arc::new(Mutex::new(state));
        let log = Self { disk, flusher, state, sync_before_return, bugs };
        log.find_end().await?;
        log.check_committed().await?;
        Ok(log)
    }

    /// Discards the saved commit position unless its entry is in the log. The hint can become
    /// durable before that entry does, or before the entry replaces a conflicting one.
    async fn check_committed(&self) -> Result<(), DiskError> {
        let (committed, purged) = {
            let state = self.lock();
            (state.committed, state.purged)
        };
        let Some(committed) = committed.filter(|committed| Some(*committed) > purged) else {
            return Ok(());
        };
        let found = self.read_disk(committed.index, committed.index + 1, 1).await?;
        if found.first().is_none_or(|entry| entry.log_id != committed) {
            self.lock().committed = None;
        }
        Ok(())
    }

    /// Scans the log on disk to find its first and last entries. Snapshots bound its length.
    async fn find_end(&self) -> Result<(), DiskError> {
        let mut from = self.lock().purged.next_index();
        let mut first = None;
        loop {
            let page = self.read_disk(from, u64::MAX, SCAN_ENTRIES).await?;
            let full = page.len() == SCAN_ENTRIES;
            first = first.or_else(|| page.first().map(|entry| entry.log_id.index));
            if let Some(last) = page.last() {
                from = last.log_id.index + 1;
                self.lock().last = Some(last.log_id);
            }
            if !full {
                break;
            }
        }
        let mut state = self.lock();
        state.first = first.unwrap_or(from);
        state.first_cached = from;
        state.durable_until = from;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, LogContents> {
        self.state.lock()
    }

    pub(super) const fn bugs(&self) -> Bugs {
        self.bugs
    }

    /// Half of [`Bug::LeaderRestoreOn`]: a former leader campaigns in its old term. In the other
    /// half, `network` counts the followers of that term as votes.
    pub(super) fn forget_last_term_as_leader(&self, raft_id: u64) {
        let mut state = self.lock();
        let as_leader =
            state.vote.as_mut().filter(|it| it.committed && it.leader_id.node_id == raft_id);
        if let Some(vote) = as_leader {
            vote.leader_id.term = vote.leader_id.term.saturating_sub(1);
        }
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.lock().committed
    }

    pub(super) fn pace(&self) -> &super::pace::Pace {
        self.flusher.pace()
    }

    pub(super) fn stall_timer(&self) -> &StallTimer {
        self.flusher.stall_timer()
    }

    /// Returns whether this peer has never voted or stored an entry.
    pub(super) fn is_pristine(&self) -> bool {
        let state = self.lock();
        state.vote.is_none() && state.last.is_none()
    }

    /// Returns whether this peer has never stored an entry, and so knows no members. It may have
    /// voted.
    pub(super) fn is_empty(&self) -> bool {
        self.lock().last.is_none()
    }

    /// Reads up to `limit` consecutive entries from disk, starting at the first at or after `from`.
    async fn read_disk(
        &self,
        from: u64,
        until: u64,
        limit: usize,
    ) -> Result<Vec<Entry>, DiskError> {
        let ends = (key(from), key(until));
        let page = self.disk.scan(Map::RaftLog, ends.0, Some(ends.1), limit).await?;
        let entries = page.into_iter().map(|(_, bytes)| {
            let record: Record = decode("log entry", &bytes).map_err(corrupt)?;
            convert::entry(record).map_err(corrupt)
        });
        let entries: Vec<Entry> = entries.collect::<Result<_, _>>()?;
        let gap = entries.windows(2).find(|pair| pair[0].log_id.index + 1 != pair[1].log_id.index);
        match gap {
            None => Ok(entries),
            Some(pair) => {
                Err(corrupt(format!("the Raft log has a gap after entry {}", pair[0].log_id)))
            }
        }
    }

    /// Returns the entries in a range, and stops early once they total `bytes` or more.
    async fn read(&self, from: u64, until: u64, bytes: usize) -> Result<Vec<Entry>, DiskError> {
        let mut begun = None;
        let mut entries: Vec<Entry> = Vec::new();
        let mut size = 0;
        let mut next = from;
        loop {
            let page_until = {
                let state = self.lock();
                if *begun.get_or_insert(state.truncations) != state.truncations {
                    // The entries read so far may have been truncated and replaced.
                    (begun, size, next) = (Some(state.truncations), 0, from);
                    entries.clear();
                }
                if next < state.first {
                    // A purge has passed this position, and with it all entries read so far.
                    (size, next) = (0, state.first);
                    entries.clear();
                }
                let until = until.min(state.last.next_index());
                if next >= until || size >= bytes {
                    return Ok(within(entries.into_iter(), bytes));
                }
                if next >= state.first_cached {
                    entries.extend(within(state.cached(next, until).cloned(), bytes - size));
                    return Ok(within(entries.into_iter(), bytes));
                }
                until.min(state.first_cached)
            };
            let page = self.read_disk(next, page_until, SCAN_ENTRIES).await?;
            match page.first() {
                Some(first) if first.log_id.index == next => {
                    next += page.len() as u64;
                    size += page.iter().map(entry_bytes).sum::<usize>();
                    entries.extend(page);
                }
                // A purge or truncation overtook the read. The next iteration handles it.
                Some(_) | None if self.has_lost(next, begun) => {}
                Some(_) | None => {
                    return Err(corrupt(format!("entry {next} is missing from the Raft log")));
                }
            }
        }
    }

    /// Returns whether `index` has been purged, or the truncation count has changed from `begun`.
    fn has_lost(&self, index: u64, begun: Option<u64>) -> bool {
        let state = self.lock();
        index < state.first || Some(state.truncations) != begun
    }

    fn put(&self, name: &'static [u8], value: Bytes) -> Change {
        Change::Put { map: Map::RaftState, key: Bytes::from_static(name), value }
    }

    fn note_flushed(&self, until: u64) -> impl FnOnce() + Send + 'static {
        let state = Arc::clone(&self.state);
        move || state.lock().flushed(until)
    }
}

/// Takes entries until they total `bytes` or more.
fn within(entries: impl Iterator<Item = Entry>, bytes: usize) -> Vec<Entry> {
    let mut size = 0;
    let fits = entries.take_while(|entry| {
        let has_room = size < bytes;
        size += entry_bytes(entry);
        has_room
    });
    fits.collect()
}

fn key(index: u64) -> Bytes {
    Bytes::copy_from_slice(&index.to_be_bytes())
}

fn corrupt(error: impl ToString) -> DiskError {
    DiskError::Corrupt { detail: error.to_string() }
}

pub(super) fn io_error(error: DiskError) -> io::Error {
    io::Error::other(error)
}

impl<E: Env> RaftLogReader<Types> for Log<E> {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(from) => from.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let until = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(until) => *until,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, until, usize::MAX).await.map_err(io_error)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read(start, end, READ_BYTES_MAX).await.map_err(io_error)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.lock().vote)
    }
}

impl<E: Env> RaftLogStorage<Types> for Log<E> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let state = self.lock();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let ballot = convert::ballot(*vote);
        self.flusher.pace().record_vote(ballot);
        let value = encode("vote", &ballot).map_err(invalid_data)?;
        let (done, durable) = oneshot::channel();
        let job = Job {
            changes: vec![self.put(VOTE, value)],
            synced: !self.bugs.has(Bug::VoteNotSynced),
            completion: Completion::Signal(done),
        };
        self.flusher.queue(job).await?;
        durable.await.map_err(io::Error::other)??;
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.lock().committed = committed;
        let Some(committed) = committed else { return Ok(()) };
        // This is only a hint that speeds up a restart, so it waits for the next write.
        let value = encode("place", &convert::stored_log_id(committed)).map_err(invalid_data)?;
        self.flusher.hint(self.put(COMMITTED, value));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut changes = Vec::new();
        let until = {
            let entries: Vec<Entry> = entries.into_iter().collect();
            for entry in &entries {
                let value = encode("log entry", &convert::record(entry)).map_err(invalid_data)?;
                changes.push(Change::Put {
                    map: Map::RaftLog,
                    key: key(entry.log_id.index),
                    value,
                });
            }
            let mut state = self.lock();
            entries.into_iter().for_each(|entry| state.append(entry));
            state.last.next_index()
        };
        let flushed = Box::new(self.note_flushed(until));
        if self.sync_before_return {
            let (done, durable) = oneshot::channel();
            let job = Job { changes, synced: true, completion: Completion::Signal(done) };
            self.flusher.queue(job).await?;
            let outcome = durable.await.map_err(io::Error::other)?;
            flushed();
            callback.io_completed(outcome);
            return Ok(());
        }
        let completion = Completion::Raft { callback, flushed };
        self.flusher.queue(Job { changes, synced: true, completion }).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        self.lock().truncate(last);
        let changes = vec![Change::DeleteRange {
            map: Map::RaftLog,
            from: key(last.next_index()),
            until: key(u64::MAX),
        }];
        self.flusher.queue(Job { changes, synced: false, completion: Completion::Ignore }).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        self.lock().purge(upto);
        let value = encode("place", &convert::stored_log_id(upto)).map_err(invalid_data)?;
        let purged = Change::DeleteRange {
            map: Map::RaftLog,
            from: key(0),
            until: key(upto.index.saturating_add(1)),
        };
        let changes = vec![self.put(PURGED, value), purged];
        self.flusher.queue(Job { changes, synced: false, completion: Completion::Ignore }).await
    }
}

#[cfg(test)]
mod tests;
