//! The Raft identity of a data directory: its cluster and its random Raft id.

use node_runtime::env::{Batch, Database, Disk, Durability, Env, Map};
use protocol_base::{ClusterId, Fault, Kind};
use protocol_metadata::raft::{Identity, decode, encode};

use super::log::IDENTITY;

/// Loads the disk's Raft identity, or creates one.
pub(super) async fn identify<E: Env>(env: &E, cluster: ClusterId) -> Result<Identity, Fault> {
    let found = env
        .disk()
        .query(Database::Metadata, |reader| reader.get(Map::RaftState, IDENTITY))
        .await
        .map_err(unreadable)?;
    if let Some(bytes) = found {
        let identity: Identity = decode("identity", &bytes).map_err(unreadable)?;
        if identity.cluster != *cluster.as_bytes() {
            let theirs = ClusterId::from_bytes(identity.cluster);
            return Err(Fault::new(
                Kind::Conflict,
                format!("this data directory belongs to cluster {theirs}, not to {cluster}"),
            ));
        }
        return Ok(identity);
    }
    let mut random = [0; 8];
    env.fill_secret(&mut random);
    // Zero is reserved, so that an unset field never names a member.
    let raft_id = u64::from_le_bytes(random).max(1);
    let identity = Identity { raft_id, cluster: *cluster.as_bytes() };
    let mut batch = Batch::default();
    batch.put(Map::RaftState, IDENTITY, encode("identity", &identity).map_err(unreadable)?);
    env.disk().write(batch, Durability::Synced).await.map_err(unreadable)?;
    Ok(identity)
}

/// Returns a batch that deletes the Raft identity, so that a disk that never joined its cluster
/// gets a new one.
pub fn forget_identity() -> Batch {
    let mut batch = Batch::default();
    batch.delete(Map::RaftState, IDENTITY);
    batch
}

/// Describes a failure to open the metadata, with the remedy if it is corrupt.
pub(super) fn unreadable(error: impl ToString) -> Fault {
    let mut detail = format!("cannot open the metadata: {}", error.to_string());
    if detail.contains("corrupt") && !detail.contains("--rejoin") {
        detail += "; start this peer with --rejoin TICKET, which keeps its blocks";
    }
    Fault::new(Kind::Internal, detail)
}
