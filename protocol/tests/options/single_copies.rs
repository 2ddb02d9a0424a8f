//! The marks that name the peers with the only copy of a degraded write.

use protocol_base::PeerId;
use protocol_metadata::metadata::{Command, RequestId};

use super::*;

fn founder(cluster: &Cluster) -> PeerId {
    query::member(&cluster.state, 1).unwrap().unwrap().peer
}

fn mark(holder: PeerId) -> Op {
    Op::Setting(SettingOp::MarkSingleCopies { holder })
}

fn clear(holder: PeerId, index: u64) -> Op {
    Op::Setting(SettingOp::ClearSingleCopies { holder, index })
}

#[test]
fn only_a_peer_sets_a_mark_and_only_while_degraded_writes_are_on() {
    let mut cluster = Cluster::new();
    let holder = founder(&cluster);
    refusal(&mut cluster, Actor::System, mark(holder));
    cluster.admin(Op::Setting(SettingOp::DegradedWrites(true)));
    cluster.apply(Actor::System, mark(holder)).unwrap();
    let index = query::single_copies(&cluster.state).unwrap()[&holder];
    for op in [mark(holder), clear(holder, index)] {
        refusal(&mut cluster, Actor::anonymous(), op.clone());
        refusal(&mut cluster, Actor::User(name("admin")), op);
    }
}

#[test]
fn a_repair_that_began_before_the_last_write_does_not_clear_the_mark() {
    let mut cluster = configured(Cluster::new());
    let holder = founder(&cluster);
    let mut apply = |op| {
        cluster.apply(Actor::System, op).unwrap();
        query::single_copies(&cluster.state).unwrap().get(&holder).copied()
    };
    let first = apply(mark(holder)).unwrap();
    let second = apply(mark(holder)).unwrap();
    assert_eq!(apply(clear(holder, first)), Some(second));
    assert_eq!(apply(Op::Setting(SettingOp::DegradedWrites(false))), Some(second));
    assert_eq!(apply(clear(holder, second)), None);
}

#[test]
fn encodings_are_unchanged() {
    let mut cluster = configured(Cluster::at_level(4));
    let holder = founder(&cluster);
    let at = WallTime::from_unix_millis(300);
    let [set, cleared] = [mark(holder), clear(holder, 7)].map(|op| {
        let command = Command { request: RequestId([3; 16]), at, actor: Actor::System, op };
        hex::encode(command.encode().unwrap())
    });
    cluster.apply(Actor::System, mark(holder)).unwrap();
    let (key, value) = option_rows(&cluster).pop().unwrap();
    let found = format!(
        "command {set}\ncommand {cleared}\nrow {}={}\n",
        hex::encode(&key),
        hex::encode(&value)
    );
    assert!(found == include_str!("single_copies.txt"), "the encodings are now:\n{found}");
}
