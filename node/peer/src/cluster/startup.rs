//! Makes a starting peer a member, by founding a cluster or joining one with a ticket.
//!
//! Each step is durable before the next one starts, and all are safe to repeat after a crash. An
//! existing member skips them.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError, Env, Map};
use node_services::meta::membership_record::{MembershipRecord, Stage};
use node_services::meta::{self, Freshness, Meta};
use protocol_base::invite::{JoinOptions, JoinRequest, Ticket};
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Fault, Kind, PeerId};
use protocol_federation::catalog::{ClusterKey, ClusterSeed};
use protocol_metadata::metadata::{
    Actor, Command, ControlOp, DisplayName, Member, MemberState, Op, RequestId, SettingOp, query,
};
use tracing::info;

use super::join::request_join;

/// Timeout of each command that the founder proposes after the first.
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);

/// What to do at startup if the data directory is not yet a member of a cluster.
#[derive(Clone, Debug)]
pub enum StartMode {
    /// Found a new cluster.
    Found(Founding),
    /// Join the ticket's cluster.
    Join(Ticket),
    /// Neither: the directory must already be a member.
    Stay,
}

/// The initial settings of a new cluster.
#[derive(Clone, Debug)]
pub struct Founding {
    /// A human-readable name.
    pub cluster_name: DisplayName,
    /// SHA-256 of the admin token.
    pub admin_token_hash: [u8; 32],
    /// The replication factor.
    pub replicas: ReplicaCount,
    /// How long deleted content can be restored, in milliseconds.
    pub grace_ms: u64,
}

/// This peer's description of itself when it founds or joins a cluster.
#[derive(Clone, Debug)]
pub(crate) struct LocalMember {
    pub(crate) peer: PeerId,
    pub(crate) name: DisplayName,
    pub(crate) zone: Zone,
    pub(crate) capacity_bytes: u64,
    pub(crate) rejoin: bool,
    pub(crate) is_part_time: bool,
    /// The cluster's timeout preset. Used only if this peer founds the cluster.
    pub(crate) timeouts: TimeoutPreset,
}

/// Returns whether this directory is a member of a cluster or is joining one, as opposed to being
/// new or still founding one.
pub async fn has_cluster<E: Env>(env: &E) -> Result<bool, Fault> {
    Ok(MembershipRecord::load(env).await?.is_some_and(|record| record.stage != Stage::Founding))
}

/// Loads the directory's membership record, or creates it.
///
/// # Errors
/// [`Kind::Conflict`] if the directory's state contradicts `entry`, for example if the ticket is
/// for another cluster.
pub(crate) async fn load_or_create_record<E: Env>(
    env: &E,
    entry: &StartMode,
) -> Result<MembershipRecord, Fault> {
    let found = MembershipRecord::load(env).await?;
    match (found, entry) {
        (Some(record), StartMode::Join(ticket))
            if record.cluster != ticket.cluster && record.stage == Stage::Joining =>
        {
            // The earlier join was refused or got no response. In case it did succeed, use a new
            // Raft id, so that the id admitted there stays unused.
            let record = MembershipRecord { cluster: ticket.cluster, stage: Stage::Joining };
            record.save_with(env, meta::forget_identity()).await?;
            Ok(record)
        }
        (Some(record), StartMode::Join(ticket)) if record.cluster != ticket.cluster => {
            Err(Fault::new(
                Kind::Conflict,
                format!(
                    "the ticket is for cluster {}, but this data directory belongs to cluster {}; \
             give the new peer an empty directory",
                    ticket.cluster, record.cluster
                ),
            ))
        }
        (Some(record), StartMode::Found(_) | StartMode::Stay) if record.stage == Stage::Joining => {
            Err(Fault::new(
                Kind::Conflict,
                format!(
                    "this data directory has not finished joining cluster {}; restart with the ticket \
             (--join or --rejoin), or use an empty directory",
                    record.cluster
                ),
            ))
        }
        (Some(record), _) => Ok(record),
        (None, StartMode::Found(_)) if was_member(env).await? => Err(Fault::new(
            Kind::Conflict,
            "this data directory has blocks or peer records, but its metadata/ is lost; \
             start with --rejoin TICKET if the cluster still runs, or restore a backup with \
             `shoald recover --from FILE`",
        )),
        (None, StartMode::Found(_)) => {
            let mut seed = [0; 32];
            env.fill_secret(&mut seed);
            let cluster = ClusterKey::from_seed(seed).public().cluster();
            let record = MembershipRecord { cluster, stage: Stage::Founding };
            record.save_with(env, MembershipRecord::with_seed(&seed)).await?;
            Ok(record)
        }
        (None, StartMode::Stay) => {
            Err(Fault::new(Kind::Internal, "this data directory belongs to no cluster"))
        }
        (None, StartMode::Join(ticket)) => {
            let record = MembershipRecord { cluster: ticket.cluster, stage: Stage::Joining };
            record.save(env).await?;
            Ok(record)
        }
    }
}

/// Returns whether this directory has belonged to a member. Only members store blocks or peer
/// records.
async fn was_member<E: Env>(env: &E) -> Result<bool, Fault> {
    let failed = |error: DiskError| Fault::new(Kind::Internal, error.to_string());
    for map in [Map::Blocks, Map::Peers] {
        if !env.disk().scan(map, Bytes::new(), None, 1).await.map_err(failed)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(!env.disk().list().await.map_err(failed)?.is_empty())
}

/// Makes this peer a member and returns its updated record.
///
/// # Errors
/// The cluster's refusal, with its reason.
pub(crate) async fn ensure_member<E: Env>(
    env: &E,
    meta: &Meta<E>,
    record: MembershipRecord,
    entry: &StartMode,
    local: LocalMember,
) -> Result<MembershipRecord, Fault> {
    let LocalMember { peer, name, zone, capacity_bytes, rejoin, is_part_time, timeouts } = local;
    // The peer publishes its addresses later, once it knows them.
    let addresses = Vec::new();
    let raft_id = meta.raft_id().0;
    match (&record.stage, entry) {
        (Stage::Member(_), _) => Ok(record),
        (Stage::Founding, StartMode::Found(founding)) => {
            if meta.read(Freshness::Local, query::settings).await?.is_none() {
                let joined = env.wall();
                let state = MemberState::Active;
                let first =
                    Member { raft_id, peer, name, zone, capacity_bytes, addresses, state, joined };
                let op = Op::Found {
                    cluster: record.cluster,
                    name: founding.cluster_name.clone(),
                    first,
                    admin_token_hash: founding.admin_token_hash,
                    replicas: founding.replicas,
                    grace_ms: founding.grace_ms,
                };
                let mut request = [0; 16];
                env.fill_secret(&mut request);
                let request = RequestId(request);
                let at = env.wall();
                let actor = Actor::System;
                let founded = meta.found(Command { request, at, actor, op }).await;
                // An interrupted start may have logged its command without applying it. That one
                // then takes effect first, and this one is refused.
                if meta.read(Freshness::Local, query::settings).await?.is_none() {
                    founded?;
                }
                info!(cluster = %founding.cluster_name, "cluster founded");
            }
            // Commit the key before founding completes, because that deletes the only local copy.
            if let Some(seed) = MembershipRecord::seed(env).await? {
                let op = Op::SetCatalogKey { seed: ClusterSeed(seed) };
                meta.propose(op, Actor::System, SETUP_TIMEOUT).await?;
            }
            if let Some(op) = meta.plan_upgrade().await? {
                meta.propose(op, Actor::System, SETUP_TIMEOUT).await?;
            }
            // An upgraded cluster keeps its names hidden, so only founding turns this on.
            let list_people = Op::Setting(SettingOp::ListPeople(true));
            if meta.supported_level() >= list_people.required_level() {
                meta.propose(list_people, Actor::System, SETUP_TIMEOUT).await?;
            }
            // Whoever founds a cluster with a key expects no readable copy on any later peer.
            if env.is_encrypted() {
                for op in [SettingOp::Encrypts { raft_id }, SettingOp::RequireEncryption(true)] {
                    meta.propose(Op::Setting(op), Actor::System, SETUP_TIMEOUT).await?;
                }
            }
            if is_part_time {
                let op = Op::Setting(SettingOp::PartTime { peer, is_part_time });
                meta.propose(op, Actor::System, SETUP_TIMEOUT).await?;
            }
            if timeouts != meta.timeouts() {
                let op = Op::Control(ControlOp::SetTimeouts { preset: timeouts });
                meta.propose(op, Actor::System, SETUP_TIMEOUT).await?;
            }
            let record =
                MembershipRecord { cluster: record.cluster, stage: Stage::Member(Vec::new()) };
            record.save_with(env, MembershipRecord::without_seed()).await?;
            Ok(record)
        }
        (Stage::Joining, StartMode::Join(ticket)) => {
            let request = JoinRequest {
                cluster: ticket.cluster,
                secret: ticket.secret,
                raft_id,
                name: name.to_string(),
                zone,
                capacity_bytes,
                addresses,
            };
            let options = JoinOptions { level: meta.supported_level(), rejoin };
            let welcome = request_join(env, ticket, &request, options, is_part_time).await?;
            let record = MembershipRecord::joined(record.cluster, &welcome);
            record.save(env).await?;
            info!(cluster = %welcome.cluster_name, "joined");
            Ok(record)
        }
        (Stage::Founding, StartMode::Join(_) | StartMode::Stay)
        | (Stage::Joining, StartMode::Found(_) | StartMode::Stay) => Err(Fault::new(
            Kind::Conflict,
            "this data directory began creating or joining a cluster with different options; \
             restart with the original options, or use an empty directory",
        )),
    }
}
