//! The token in `admin-token` ends with the peer that has bound it.

use protocol_base::{PeerId, WallTime};
use protocol_metadata::metadata::accounts::{AccountOp, token_file};
use protocol_metadata::metadata::{Actor, ControlOp, FeatureLevel, Member, Op, query};

use crate::cluster::{Cluster, LATEST, assert_golden, command_line, name, token};

#[test]
fn a_bound_token_ends_when_its_peer_leaves_for_good() {
    let mut plain = Cluster::at_level(3);
    let first = query::members(&plain.state, None, 1).unwrap().remove(0);
    let peer = PeerId::from_public_key([2; 32]);
    let second = Member { raft_id: 2, peer, name: name("a1"), ..first.clone() };
    let bind = Op::from(AccountOp::BindTokenFile { token: 1, peer: first.peer });
    plain.apply(Actor::System, bind.clone()).unwrap_err();
    let level = FeatureLevel::LATEST;
    plain.raise_level(LATEST);
    let expires = WallTime::from_unix_millis(1 << 41);
    plain.admin(Op::Invite { secret_hash: [2; 32], expires, label: name("") });
    plain.admin(Op::Join { secret_hash: [2; 32], member: second.clone() });
    plain.run("admin", bind.clone()).unwrap_err();
    let mut bound = plain.clone();
    bound.apply(Actor::System, bind.clone()).unwrap();

    let admin = || Actor::User(name("admin"));
    let remove = |member: &Member| Op::RemoveMember { raft_id: member.raft_id };
    let recover = |member: &Member| {
        Op::Control(ControlOp::Recover { survivor: Member { raft_id: 9, ..member.clone() }, level })
    };
    for (cluster, actor, op, is_kept) in [
        (&plain, admin(), remove(&first), true),
        (&bound, admin(), remove(&first), false),
        (&bound, admin(), remove(&second), true),
        (&bound, Actor::System, remove(&first), true),
        (&bound, Actor::System, recover(&first), true),
        (&bound, Actor::System, recover(&second), false),
    ] {
        let mut cluster = cluster.clone();
        cluster.apply(actor, op.clone()).unwrap();
        assert_eq!(token_file::founding(&cluster.state).unwrap().is_some(), is_kept, "{op:?}");
        // The token of a stolen laptop can be revoked, even if it is the only one.
        let id = cluster.admin(token("admin", 7, None));
        cluster.admin(Op::RevokeToken { id });
    }

    let row = format!("row {}", hex::encode(&bound.state[&[b'$', 40][..]]));
    assert_golden(&[command_line(bind), row], include_str!("token_file_golden.txt"));
}
