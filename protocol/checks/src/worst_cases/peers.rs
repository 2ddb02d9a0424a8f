//! Commands on members, tickets, topologies, uploads, leases and locks.

use std::collections::BTreeSet;

use protocol_base::erasure::{Coding, Point, StorageClass};
use protocol_base::limits::*;
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::topology::{Epoch, Topology, TopologyPeer};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::{
    Actor, BucketName, ClassOp, ControlOp, FeatureLevel, LeaseId, LockName, Member, Op, QuotaOp,
    SettingOp, upload_in,
};

use super::inputs::*;
use super::world::World;

pub(super) fn coded() -> StorageClass {
    "2+1".parse().expect("the class is valid")
}

pub(super) fn set_class(bucket: BucketName) -> Op {
    Op::Class(ClassOp::Set { bucket, class: coded() })
}

/// Returns members that can be in one coded class together, starting with the founder.
fn candidates() -> impl Iterator<Item = Member> {
    let mut points = BTreeSet::new();
    (1..).map(member).filter(move |member| points.insert(Point::of(member.peer)))
}

fn invite(world: &World) -> Op {
    Op::Invite {
        secret_hash: hash(world.index),
        expires: world.now().after_millis(DAY_MS),
        label: label(),
    }
}

/// Grows a new cluster to `count` members.
pub(super) fn add_members(world: &mut World, count: usize) {
    for member in candidates().take(count).skip(1) {
        let secret_hash = hash(world.index);
        world.run(invite(world));
        world.run(Op::Setting(SettingOp::JoinEncrypted { secret_hash, member: Box::new(member) }));
    }
}

/// Marks every member as the holder of single copies.
fn single_copies(world: &mut World) {
    let mark = |holder| Op::Setting(SettingOp::MarkSingleCopies { holder });
    world.run(Op::Setting(SettingOp::DegradedWrites(true)));
    for member in candidates().take(SUPPORTED_PEERS_MAX - 1) {
        world.run_as(Actor::System, mark(member.peer));
    }
    let holder = member(1).peer;
    let index = world.measure_and_run(Actor::System, mark(holder));
    let clear = SettingOp::ClearSingleCopies { holder, index };
    world.measure_and_run(Actor::System, Op::Setting(clear));
}

pub(super) fn members(world: &mut World) {
    let mut empty = World { clock: world.clock, state: "no cluster", ..World::default() };
    empty.measure(Actor::System, [found()]);
    world.measured.append(&mut empty.measured);

    world.state = "most members, tickets and sessions";
    add_members(world, SUPPORTED_PEERS_MAX - 1);
    world.run(set_class(bucket(0)));
    let secret_hash = hash(world.index);
    let id = world.measure_and_run(admin(), invite(world));
    for _ in SUPPORTED_PEERS_MAX as u64..=TICKETS_MAX {
        world.run(invite(world));
    }
    let raft_id = 1;
    let open = Op::OpenSession { raft_id, ttl_ms: DAY_MS };
    for _ in 1..MEMBER_SESSIONS_MAX {
        world.run(open.clone());
    }
    for peer in candidates().take(SUPPORTED_PEERS_MAX - 1).map(|it| it.peer) {
        world.run(Op::Setting(SettingOp::PartTime { peer, is_part_time: true }));
    }
    // Marking the founder, who is in the first topology, made the second.
    let mut base = Epoch(2);
    for _ in 0..=TOPOLOGIES_KEPT {
        let peers = candidates().take(SUPPORTED_PEERS_MAX).map(|it| TopologyPeer {
            id: it.peer,
            zone: it.zone,
            capacity_bytes: it.capacity_bytes,
        });
        let topology = Topology::new(Epoch(base.0 + 1), replicas(3), peers.collect());
        world.measure_and_run(Actor::System, Op::SetTopology { base, topology });
        base.0 += 1;
    }
    let peer = candidates().nth(1).expect("there are enough points").peer;
    world.measure(admin(), [Op::Setting(SettingOp::PartTime { peer, is_part_time: false })]);
    world.measure(Actor::System, [Op::Setting(SettingOp::Presence { peer, is_online: false })]);
    world.measure_and_run(Actor::System, Op::Setting(SettingOp::Encrypts { raft_id }));
    for peer in candidates().take(SUPPORTED_PEERS_MAX - 1).map(|it| it.peer) {
        world.measure_and_run(Actor::System, AccountOp::BindTokenFile { token: 1, peer }.into());
    }
    single_copies(world);
    world.measure_and_run(admin(), Op::Drain { raft_id });
    let last = candidates().nth(SUPPORTED_PEERS_MAX).expect("there are enough points");
    let session = world.session;
    world.measure(
        admin(),
        [
            open,
            Op::RenewSession { session },
            Op::CloseSession { session },
            Op::Expire { lease: LeaseId::Session(session), renewed_index: session },
            Op::RevokeTicket { id },
            Op::Join { secret_hash, member: last.clone() },
            Op::Setting(SettingOp::JoinEncrypted { secret_hash, member: Box::new(last.clone()) }),
            Op::Setting(SettingOp::RequireEncryption(true)),
            Op::SetMember { raft_id, name: None, zone: None, capacity_bytes: Some(1) },
            Op::SetAddresses { raft_id, addresses: last.addresses[1..].to_vec() },
            Op::Undrain { raft_id },
            Op::Drained { raft_id },
            Op::RemoveMember { raft_id },
            Op::RetireTopologies { before: base },
            Op::SetCluster { name: None, replicas: Some(replicas(4)), grace_ms: None },
            Op::SetCatalogKey { seed: SEED },
            Op::Control(ControlOp::PauseGc { paused: true }),
            Op::Control(ControlOp::SetTimeouts { preset: TimeoutPreset::Wan }),
        ],
    );
    // A recovery also ends every session of every member and user, so its work has no useful
    // bound. It runs while the cluster is down.
    world.state = "most members and tickets, one member's sessions";
    world.measure(
        Actor::System,
        [Op::Control(ControlOp::Recover { survivor: last, level: FeatureLevel::LATEST })],
    );
}

pub(super) fn leases(world: &mut World) {
    world.state = "most waiters and codings";
    let client = |number| -> LockName { padded(number, LOCK_NAME_BYTES_MAX) };
    let name = || client(0);
    let acquire = |number| Op::LockAcquire { name: name(), owner: client(number), ttl_ms: DAY_MS };
    let fence = world.run(acquire(0));
    let last = LOCK_WAITERS_MAX as usize;
    for number in 1..=last {
        world.run(acquire(number));
    }
    let upload = world.upload();
    world.measure_and_run(owner(), Op::BeginUpload { upload, ttl_ms: DAY_MS });
    world.measure_and_run(
        owner(),
        Op::Quota(QuotaOp::ChargeUpload { upload, bytes: 1, is_shared: false }),
    );
    let charge = QuotaOp::ChargeUploadFor { upload, bytes: 1, is_shared: false, bucket: bucket(0) };
    world.measure(owner(), [Op::Quota(charge)]);
    world.measure(
        owner(),
        [
            acquire(last),
            Op::LockRenew { name: name(), owner: client(0), fence, ttl_ms: DAY_MS },
            Op::LockRelease { name: name(), owner: client(0), fence },
            Op::LockWithdraw { name: name(), owner: client(last) },
            Op::RenewUpload { upload },
            Op::EndUpload { upload },
        ],
    );
    let mixed = |number| (upload_in(world.session, number), Coding::all().collect());
    let uploads = (0..MIXED_UPLOADS_MAX as u64).map(mixed).collect();
    world.measure(Actor::System, [Op::Class(ClassOp::Mix { uploads })]);
}
