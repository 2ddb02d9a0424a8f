//! Tests of feature levels, pausing garbage collection, and the recovery command.

use protocol_base::format::encode;
use protocol_base::{Kind, WallTime};

use super::testing::{World, member, object, put, upload};
use super::{
    ControlOp, FeatureLevel, Op, Precondition, Refusal, TicketState, UploadState, query,
    recovery_index,
};
use crate::metadata::feature;

fn raise(level: FeatureLevel, members: &[u64]) -> Op {
    Op::Control(ControlOp::RaiseLevel { level, members: members.iter().copied().collect() })
}

fn pause_gc(paused: bool) -> Op {
    Op::Control(ControlOp::PauseGc { paused })
}

fn invite(world: &mut World, secret: u8) {
    let expires = world.at.after_millis(1_000_000);
    let label = super::Label::default();
    world.system(Op::Invite { secret_hash: [secret; 32], expires, label }).unwrap();
}

fn join(world: &mut World, raft_id: u8) -> Result<super::Outcome, Refusal> {
    invite(world, raft_id);
    world.system(Op::Join { secret_hash: [raft_id; 32], member: member(raft_id.into()) })
}

#[test]
fn the_level_rises_only_for_checked_members_and_never_falls() {
    let (mut world, _) = World::at_level(FeatureLevel(1));
    join(&mut world, 2).unwrap();
    let latest = FeatureLevel::LATEST;
    assert!(matches!(world.user("ann", raise(latest, &[1, 2])), Err(Refusal::Denied { .. })));
    assert!(matches!(world.system(raise(latest, &[1])), Err(Refusal::Invalid { .. })));
    assert_eq!(query::level(&world.map), Ok(feature::INITIAL));
    world.user("admin", raise(latest, &[1, 2])).unwrap();
    world.system(raise(feature::INITIAL, &[1, 2])).unwrap();
    assert_eq!(query::level(&world.map), Ok(latest));
}

#[test]
fn an_unknown_level_stops_the_peer() {
    let (world, _) = World::founded();
    let op = raise(FeatureLevel(FeatureLevel::LATEST.0 + 1), &[1]);
    let request = super::RequestId([9; 16]);
    let command = super::Command { request, at: world.at, actor: super::Actor::System, op };
    let outcome = super::apply(&mut super::Draft::new(&world.map), 100, &command);
    assert!(matches!(outcome, Err(super::ApplyError::Unsupported(_))));
}

#[test]
fn a_new_command_is_refused_below_its_level() {
    let required = pause_gc(true).required_level();
    assert_eq!(feature::INITIAL.require(required).unwrap_err().kind, Kind::Conflict);
    assert_eq!(FeatureLevel::LATEST.require(required), Ok(()));
}

#[test]
fn recovery_leaves_one_member_and_keeps_unknown_uploads_until_gc_resumes() {
    let (mut world, session) = World::founded();
    join(&mut world, 2).unwrap();
    invite(&mut world, 7);
    let name = object("docs", "kept");
    world.user("ann", put(&name, upload(session, 1), Precondition::default())).unwrap();
    let epoch = query::topology(&world.map);
    let catalog = query::catalog(&world.map).unwrap();
    let lost = upload(world.index + 50, 1);

    let survivor = super::Member { raft_id: 9, ..member(1) };
    let op = Op::Control(ControlOp::Recover { survivor, level: FeatureLevel::LATEST });
    assert!(world.user("admin", op.clone()).is_err());
    world.index = recovery_index(world.index, world.at);
    world.system(op).unwrap();

    let members = query::members(&world.map, None, 10).unwrap();
    assert_eq!(Vec::from_iter(members.iter().map(|member| member.raft_id)), [9]);
    invite(&mut world, 8);
    let old_member = world.system(Op::Join { secret_hash: [8; 32], member: member(2) });
    assert_eq!(old_member, Err(Refusal::MemberRemoved { raft_id: 2 }));
    let ticket = query::ticket(&world.map, &[7; 32]).unwrap().unwrap();
    assert_eq!(ticket.state, TicketState::Revoked);
    let topology = query::topology(&world.map).unwrap().unwrap();
    assert!(topology.epoch() > epoch.unwrap().unwrap().epoch() && topology.peers().len() == 1);
    assert!(query::catalog(&world.map).unwrap().epoch > catalog.epoch);
    assert!(world.version(&name).is_some());

    assert_eq!(query::upload_state(&world.map, lost), Ok(UploadState::InProgress));
    world.user("admin", pause_gc(false)).unwrap();
    assert_eq!(query::upload_state(&world.map, lost), Ok(UploadState::Dead));
    assert_eq!(query::upload_state(&world.map, upload(session, 1)), Ok(UploadState::Referenced));
    world.check();
}

#[test]
fn a_later_restore_of_the_same_backup_continues_above_the_earlier_one() {
    let now = WallTime::from_unix_millis(1_900_000_000_000);
    let first = recovery_index(500, now);
    let second = recovery_index(500, now.after_millis(60_000));
    assert!(second > first + 1_000_000 && second < 1 << 53);
    assert!(recovery_index(first, WallTime::default()) > first + 1_000_000_000);
}

#[test]
fn the_encodings_are_fixed() {
    let bytes = |op: &Op| encode("a command", op, 1_000).unwrap().to_vec();
    assert_eq!(bytes(&raise(FeatureLevel(2), &[5])), [1, 44, 0, 2, 1, 5]);
    assert_eq!(bytes(&pause_gc(true)), [1, 44, 1, 1]);
    let recover = Op::Control(ControlOp::Recover { survivor: member(1), level: FeatureLevel(2) });
    let survivor = encode("a member", &member(1), 1_000).unwrap();
    assert_eq!(bytes(&recover), [&[1, 44, 2], &survivor[1..], &[2]].concat());
    let recovery = super::Recovery { generation: 3, at: WallTime::from_unix_millis(4) };
    assert_eq!(encode("a value", &recovery, 1_000).unwrap().to_vec(), [1, 3, 4]);
}

#[test]
fn only_administrators_set_the_timeout_preset() {
    use protocol_base::timeouts::TimeoutPreset::{Lan, Wan};
    let (mut world, _) = World::founded();
    let set = |preset| Op::Control(ControlOp::SetTimeouts { preset });
    assert_eq!(set(Wan).required_level(), feature::ACCESS_CONTROL);
    assert!(matches!(world.user("ann", set(Wan)), Err(Refusal::Denied { .. })));
    assert_eq!(query::timeouts(&world.map), Ok(Lan));
    world.user("admin", set(Wan)).unwrap();
    assert_eq!(query::timeouts(&world.map), Ok(Wan));
}
