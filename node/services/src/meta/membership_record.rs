//! The durable record of which cluster a data directory belongs to, and whether it has finished
//! founding or joining it.
//!
//! The record is written before anything else, so that an interrupted attempt resumes with the same
//! cluster id and Raft id.

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, Durability, Env, Map};
use protocol_base::format::{FORMAT_VERSION, FormatError, decode, encode};
use protocol_base::invite::Welcome;
use protocol_base::limits::JOIN_RESPONSE_BYTES_MAX;
use protocol_base::{ClusterId, Fault, Kind, PeerId};
use serde::{Deserialize, Serialize};

/// The record's key in `Map::RaftState`.
const RECORD_KEY: &[u8] = b"home";

/// The key under which a cluster's secret seed is kept during founding.
const SEED_KEY: &[u8] = b"seed";

/// The record's version once its peer has started. Its body is unchanged. Version 0.1 ignores the
/// `format` file but reads this record before anything else, and so refuses the directory.
const LOCKED_VERSION: u8 = 2;

/// The record's name in error messages.
const RECORD_NAME: &str = "the cluster membership record";

/// Size limit of the record. It exceeds that of a join response.
const BYTES_MAX: usize = 2 * JOIN_RESPONSE_BYTES_MAX;

/// How far a peer has got in becoming a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It is founding the cluster, and may already have committed that.
    Founding,
    /// It is joining with a ticket, and may already have been admitted.
    Joining,
    /// It is a member. Holds the public keys and addresses from its join response, which are its
    /// only contacts until it receives the metadata.
    Member(Vec<([u8; 32], Vec<String>)>),
}

/// A data directory's membership record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipRecord {
    pub cluster: ClusterId,
    pub stage: Stage,
}

impl MembershipRecord {
    /// Loads the record, or returns `None` if the directory has no cluster yet.
    ///
    /// # Errors
    /// The disk fails or the record is corrupt.
    pub async fn load<E: Env>(env: &E) -> Result<Option<Self>, Fault> {
        let found =
            env.disk().get(Map::RaftState, Bytes::from_static(RECORD_KEY)).await.map_err(failed)?;
        let Some(bytes) = found else { return Ok(None) };
        let bytes = match bytes.split_first() {
            Some((&LOCKED_VERSION, body)) => [&[FORMAT_VERSION][..], body].concat().into(),
            Some(_) | None => bytes,
        };
        let (cluster, stage) = decode(RECORD_NAME, &bytes, BYTES_MAX).map_err(format_error)?;
        Ok(Some(Self { cluster: ClusterId::from_bytes(cluster), stage }))
    }

    /// Writes the record durably.
    pub async fn save<E: Env>(&self, env: &E) -> Result<(), Fault> {
        self.save_with(env, Batch::default()).await
    }

    /// Writes the record durably, together with other changes.
    pub async fn save_with<E: Env>(&self, env: &E, mut batch: Batch) -> Result<(), Fault> {
        let record = (self.cluster.as_bytes(), &self.stage);
        let bytes = encode(RECORD_NAME, &record, BYTES_MAX).map_err(format_error)?;
        batch.put(Map::RaftState, RECORD_KEY, bytes);
        env.disk().write(batch, Durability::Synced).await.map_err(failed)
    }

    /// Adds the record of a cluster's only member after a disaster recovery.
    pub(crate) fn put_recovered(cluster: ClusterId, batch: &mut Batch) -> Result<(), Fault> {
        let record = (cluster.as_bytes(), Stage::Member(Vec::new()));
        batch.put(
            Map::RaftState,
            RECORD_KEY,
            locked(&encode(RECORD_NAME, &record, BYTES_MAX).map_err(format_error)?),
        );
        Ok(())
    }

    /// Returns a batch that stores a new cluster's seed until it is committed to the metadata.
    pub fn with_seed(seed: &[u8; 32]) -> Batch {
        let mut batch = Batch::default();
        batch.put(Map::RaftState, SEED_KEY, Bytes::copy_from_slice(seed));
        batch
    }

    /// Returns a batch that deletes the seed.
    pub fn without_seed() -> Batch {
        let mut batch = Batch::default();
        batch.delete(Map::RaftState, SEED_KEY);
        batch
    }

    /// Returns the seed of the cluster being founded, or `None` if an older build started the
    /// founding.
    pub async fn seed<E: Env>(env: &E) -> Result<Option<[u8; 32]>, Fault> {
        let found = env.disk().get(Map::RaftState, Bytes::from_static(SEED_KEY)).await;
        Ok(found.map_err(failed)?.and_then(|bytes| bytes[..].try_into().ok()))
    }

    /// Returns the record of a peer that has been admitted.
    pub fn joined(cluster: ClusterId, welcome: &Welcome) -> Self {
        let peers = welcome.peers.iter();
        let peers = peers.map(|(peer, addresses)| (*peer.public_key(), addresses.clone()));
        Self { cluster, stage: Stage::Member(peers.collect()) }
    }

    /// Returns the peers from the join response.
    pub fn first_peers(&self) -> Vec<(PeerId, Vec<String>)> {
        match &self.stage {
            Stage::Founding | Stage::Joining => Vec::new(),
            Stage::Member(peers) => peers
                .iter()
                .map(|(key, addresses)| (PeerId::from_public_key(*key), addresses.clone()))
                .collect(),
        }
    }
}

/// Makes a member's data directory unreadable to version 0.1, which would not enforce permissions.
pub async fn lock_out_version_0_1<E: Env>(env: &E) -> Result<(), Fault> {
    let found =
        env.disk().get(Map::RaftState, Bytes::from_static(RECORD_KEY)).await.map_err(failed)?;
    let Some(record) = found.filter(|record| record.first() == Some(&FORMAT_VERSION)) else {
        return Ok(());
    };
    let mut batch = Batch::default();
    batch.put(Map::RaftState, RECORD_KEY, locked(&record));
    env.disk().write(batch, Durability::Synced).await.map_err(failed)
}

fn locked(record: &[u8]) -> Bytes {
    [&[LOCKED_VERSION][..], &record[1..]].concat().into()
}

fn format_error(error: FormatError) -> Fault {
    Fault::new(Kind::Internal, error.to_string())
}

fn failed(error: DiskError) -> Fault {
    Fault::new(Kind::Internal, format!("{RECORD_NAME}: {error}"))
}
