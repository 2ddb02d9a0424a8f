//! Offline disaster recovery: rewrites a stopped peer's metadata as a cluster of one.
//!
//! One atomic batch applies the log's tail, removes every old member and installs the new Raft
//! state. An interrupted recovery therefore changes nothing and can be run again.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_runtime::env::{Batch, Database, Disk, Durability, Map, MapReader};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{ClusterId, Fault, Kind, WallTime};
use protocol_metadata::backup::{BackupHeader, Rows};
use protocol_metadata::metadata::{
    Actor, Command, ControlOp, Draft, FeatureLevel, Member, Op, RequestId, Settings, Source,
    SourceError, StampedCommand, apply, apply_stamped, query, recovery_index,
};
use protocol_metadata::raft::{
    Ballot, Configuration, Content, Identity, LogId, Progress, Record, StoredConfiguration, decode,
    encode,
};

use super::controller::all_members;
use super::log::{COMMITTED, IDENTITY, PURGED, VOTE};
use super::machine::batch_of;
use super::membership_record::MembershipRecord;
use super::snapshot::Pages;
use super::source::{Generation, key_in, read_progress};

/// Log entries read at a time.
const TAIL_PAGE_ENTRIES: usize = 512;

/// The generation that receives the rows of a backup. An empty database uses generation 0 and
/// discards all others when it is opened.
const RESTORED_GENERATION: u32 = 1;

/// Sorts after every key of the Raft log and state.
const LAST_KEY: [u8; 9] = [0xFF; 9];

/// The state that a recovery would start from.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// The cluster's settings.
    pub settings: Settings,
    /// The members, which the recovery removes.
    pub members: Vec<Member>,
    /// The last log entry that this peer has.
    pub last_index: u64,
    /// The number of log entries that this peer has stored but not applied.
    pub tail_entries: u64,
    /// Current objects in all buckets.
    pub objects: u64,
}

/// The inputs of a recovery.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// This peer under a new, random Raft id. If the peer was a member, it keeps its recorded name,
    /// zone and capacity.
    pub member: Member,
    /// The current time.
    pub now: WallTime,
}

/// Reads all of the metadata, to detect corruption, and describes it. Changes nothing.
///
/// # Errors
/// Fails if the metadata is missing, corrupt or from a newer build, or requires encryption that this
/// disk lacks.
pub async fn inspect<D: Disk>(disk: &D) -> Result<Inspection, Fault> {
    let progress = disk.query(Database::Metadata, read_progress).await.map_err(failed)?;
    let view = disk.freeze(Database::Metadata).await.map_err(failed)?;
    let mut pages = Pages::new(&view, progress.generation);
    while !pages.next().await.map_err(failed)?.is_empty() {}
    let is_encrypted = disk.cipher().is_some();
    let describe = move |reader: &dyn MapReader| -> Result<Inspection, Fault> {
        let stored = Generation::new(reader, progress.generation);
        let mut state = Draft::new(&stored);
        let last = apply_tail(reader, &mut state, progress.applied)?;
        check_encryption(&state, is_encrypted)?;
        let applied = progress.applied.map_or(0, |id| id.index);
        let last_index = last.map_or(0, |id| id.index);
        Ok(Inspection {
            settings: settings_of(&state)?,
            members: all_members(&state).map_err(failed)?,
            last_index,
            tail_entries: last_index - applied,
            objects: count_objects(&state).map_err(failed)?,
        })
    };
    disk.query(Database::Metadata, move |reader| Ok(describe(reader))).await.map_err(failed)?
}

/// Calls `read` with the state that a recovery would start from, and its last log index.
///
/// # Errors
/// Fails if the metadata is missing, corrupt or from a newer build.
pub fn read_latest<T>(
    reader: &dyn MapReader,
    read: impl FnOnce(&dyn Source, u64) -> T,
) -> Result<T, Fault> {
    let progress = read_progress(reader).map_err(failed)?;
    let stored = Generation::new(reader, progress.generation);
    let mut state = Draft::new(&stored);
    let last = apply_tail(reader, &mut state, progress.applied)?;
    settings_of(&state)?;
    Ok(read(&state, last.map_or(0, |id| id.index)))
}

/// Turns the metadata on this disk into a cluster whose only member is `survivor`.
///
/// # Errors
/// As [`inspect`], or the disk fails.
pub async fn recover<D: Disk>(disk: &D, survivor: Survivor) -> Result<(), Fault> {
    let progress = disk.query(Database::Metadata, read_progress).await.map_err(failed)?;
    commit(disk, progress.generation, progress.applied, survivor).await
}

/// Checks that a peer may restore these rows of a backup. Changes nothing.
///
/// # Errors
/// [`Kind::Conflict`] if they require encryption and the peer does not encrypt. Also fails if
/// they are from a newer build.
pub fn check_rows(rows: &Rows, is_encrypted: bool) -> Result<(), Fault> {
    let state: BTreeMap<_, _> = rows.iter().cloned().collect();
    // The header of a backup that an older client saved states only that client's level.
    query::level(&state).map_err(failed)?.check_supported().map_err(failed)?;
    check_encryption(&state, is_encrypted)
}

fn check_encryption(state: &dyn Source, is_encrypted: bool) -> Result<(), Fault> {
    if is_encrypted || !query::requires_encryption(state).map_err(failed)? {
        return Ok(());
    }
    let detail = "the cluster requires encryption, but this data directory is not encrypted; \
                  recover into one that is, with --encryption-key-file";
    Err(Fault::new(Kind::Conflict, detail))
}

/// Stores rows of a backup in an empty metadata database. They count only after [`finish_restore`].
pub async fn restore_rows<D: Disk>(disk: &D, rows: Rows) -> Result<(), Fault> {
    let mut batch = Batch::default();
    for (key, value) in rows {
        batch.put(Map::Metadata, key_in(RESTORED_GENERATION, &key), value);
    }
    disk.write(batch, Durability::Buffered).await.map_err(failed)
}

/// Turns the rows of a verified backup into a cluster whose only member is `survivor`.
pub async fn finish_restore<D: Disk>(
    disk: &D,
    header: &BackupHeader,
    survivor: Survivor,
) -> Result<(), Fault> {
    let applied = LogId { term: 0, leader: 0, index: header.index };
    commit(disk, RESTORED_GENERATION, Some(applied), survivor).await
}

async fn commit<D: Disk>(
    disk: &D,
    generation: u32,
    applied: Option<LogId>,
    survivor: Survivor,
) -> Result<(), Fault> {
    let is_encrypted = disk.cipher().is_some();
    let build = move |reader: &dyn MapReader| {
        Ok(recovery_batch(reader, generation, applied, survivor.clone(), is_encrypted))
    };
    let batch = disk.query(Database::Metadata, build).await.map_err(failed)??;
    disk.write(batch, Durability::Synced).await.map_err(failed)
}

fn recovery_batch(
    reader: &dyn MapReader,
    generation: u32,
    applied: Option<LogId>,
    Survivor { mut member, now }: Survivor,
    is_encrypted: bool,
) -> Result<Batch, Fault> {
    let stored = Generation::new(reader, generation);
    let mut state = Draft::new(&stored);
    let last = apply_tail(reader, &mut state, applied)?;
    check_encryption(&state, is_encrypted)?;
    let cluster = settings_of(&state)?.cluster;
    if let Some(known) = query::member_of(&state, member.peer).map_err(failed)? {
        member = Member { raft_id: member.raft_id, ..known };
    }
    let raft_id = member.raft_id;
    let key = *member.peer.public_key();
    let id = LogId {
        term: last.map_or(0, |last| last.term) + 1,
        leader: raft_id,
        index: recovery_index(last.map_or(0, |last| last.index), now),
    };
    // The random Raft id makes this request id unique.
    let request = RequestId(u128::from(raft_id).to_be_bytes());
    let op = Op::Control(ControlOp::Recover { survivor: member, level: FeatureLevel::LATEST });
    let command = Command { request, at: now, actor: Actor::System, op };
    apply(&mut state, id.index, &command).map_err(failed)??;

    let configuration =
        Configuration { voters: vec![[raft_id].into()], members: [(raft_id, key)].into() };
    let configured = StoredConfiguration { at: Some(id), configuration };
    let progress = Progress { generation, applied: Some(id), configured };
    let progress = encode("progress", &progress).map_err(failed)?;
    let mut batch = raft_state(cluster, id)?;
    batch.changes.extend(batch_of(generation, &state.into_changes(), progress).changes);
    Ok(batch)
}

/// Returns the changes that discard the Raft log and state, and start new ones at `id`.
fn raft_state(cluster: ClusterId, id: LogId) -> Result<Batch, Fault> {
    let mut batch = Batch::default();
    for map in [Map::RaftLog, Map::RaftState] {
        batch.delete_range(map, Bytes::new(), LAST_KEY.to_vec());
    }
    let identity = Identity { raft_id: id.leader, cluster: *cluster.as_bytes() };
    let vote = Ballot { term: id.term, node: id.leader, committed: true };
    batch.put(Map::RaftState, IDENTITY, encode("identity", &identity).map_err(failed)?);
    batch.put(Map::RaftState, VOTE, encode("vote", &vote).map_err(failed)?);
    for key in [COMMITTED, PURGED] {
        batch.put(Map::RaftState, key, encode("place", &id).map_err(failed)?);
    }
    MembershipRecord::put_recovered(cluster, &mut batch)?;
    Ok(batch)
}

/// Applies the entries after `last` and returns the final position. Uncommitted entries are
/// included, because the lost majority may have committed and acknowledged them.
fn apply_tail(
    reader: &dyn MapReader,
    state: &mut Draft<'_, Generation<'_>>,
    mut last: Option<LogId>,
) -> Result<Option<LogId>, Fault> {
    query::level(state).map_err(failed)?.check_supported().map_err(failed)?;
    loop {
        let next = |last: Option<LogId>| last.map_or(0, |last| last.index + 1);
        let from = next(last).to_be_bytes();
        let page = reader.scan(Map::RaftLog, &from, None, TAIL_PAGE_ENTRIES).map_err(failed)?;
        if page.is_empty() {
            return Ok(last);
        }
        for (_, bytes) in page {
            let Record { at, content } = decode("log entry", &bytes).map_err(failed)?;
            // Entries that a snapshot superseded can outlive it until the log is purged.
            if at.index != next(last) || last.is_some_and(|last| at.term < last.term) {
                return Ok(last);
            }
            if let Content::Command(bytes) = content {
                let command = StampedCommand::decode(&bytes).map_err(failed)?;
                // A rejected command is a normal part of the log.
                drop(apply_stamped(state, at.index, &command).map_err(failed)?);
                state.take_effects();
            }
            last = Some(at);
        }
    }
}

fn settings_of(state: &dyn Source) -> Result<Settings, Fault> {
    let missing = || Fault::new(Kind::NotFound, "this data directory has no cluster metadata");
    query::settings(state).map_err(failed)?.ok_or_else(missing)
}

fn count_objects(state: &dyn Source) -> Result<u64, SourceError> {
    let mut objects = 0;
    let mut after = None;
    loop {
        let mut page = query::buckets(state, after.as_ref(), LIST_ROWS_MAX)?;
        objects += page.iter().map(|bucket| bucket.objects).sum::<u64>();
        let Some(last) = page.pop() else { return Ok(objects) };
        after = Some(last.name);
    }
}

fn failed(error: impl ToString) -> Fault {
    Fault::new(Kind::Internal, error.to_string())
}
