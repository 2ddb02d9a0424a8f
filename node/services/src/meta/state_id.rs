//! Identifies the exact contents of the metadata on disk, so that derived data can refer to them.

use std::fmt;

use node_runtime::env::{Database, Disk, Env, Map, MapReader};
use protocol_base::WallTime;
use protocol_metadata::metadata::query;
use protocol_metadata::raft::{Identity, decode};

use super::log::IDENTITY;
use super::source::{Generation, read_progress};

/// One state of one peer's metadata. A log position alone can be reused by another history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateId {
    /// The number of applied entries.
    pub applied: u64,
    term: u64,
    /// Changes when the peer rejoins or is recovered.
    raft_id: u64,
    /// Cluster time. It differs if a sole voter lost the end of its log, and then reused the term.
    clock_ms: u64,
}

impl StateId {
    /// Returns `None` if the metadata is empty or cannot be read. Raft need not be running.
    pub async fn read(env: &impl Env) -> Option<Self> {
        let read = |reader: &dyn MapReader| Ok(Self::of(reader));
        env.disk().query(Database::Metadata, read).await.ok()?
    }

    fn of(reader: &dyn MapReader) -> Option<Self> {
        let identity = reader.get(Map::RaftState, IDENTITY).ok()??;
        let Identity { raft_id, .. } = decode("identity", &identity).ok()?;
        let progress = read_progress(reader).ok()?;
        let last = progress.applied?;
        let clock = query::cluster_clock(&Generation::new(reader, progress.generation)).ok()?;
        let clock_ms = clock.map(|clock| clock.now).map_or(0, WallTime::as_unix_millis);
        Some(Self { applied: last.index + 1, term: last.term, raft_id, clock_ms })
    }
}

impl fmt::Display for StateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { applied, term, raft_id, clock_ms } = self;
        write!(f, "{raft_id}/{term}/{applied}/{clock_ms}")
    }
}
