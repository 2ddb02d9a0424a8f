//! Golden vectors for the commands, refusals and rows of passwords, sessions and groups. They must
//! never change.

use protocol_base::WallTime;
use protocol_base::format::encode;
use protocol_metadata::metadata::accounts::{AccountRefusal, GroupOp, LoginOp};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{Access, Op, Refusal};

use super::{accept, add_member, bearer, create_group, grant_group, invite, open, set_password};
use crate::cluster::{Cluster, assert_golden, name};

#[test]
fn encodings_are_unchanged() {
    let (ann, team) = (|| name("ann"), || name("team"));
    let mut cluster = Cluster::at_level(3);
    let mut client = RequestContext::default();
    client.source = "192.0.2.7".parse().ok();
    let now = WallTime::from_unix_millis(1 << 41);
    (cluster.now, cluster.index, cluster.client) = (now, 299, Some(client));
    let applied = [
        set_password("ann", None),
        invite("ann", 1),
        open(2, 1000),
        create_group("team"),
        add_member("team", "ann"),
        grant_group("docs", "team", Access::Write),
    ];
    for op in &applied {
        cluster.apply(bearer("admin", 1), op.clone()).unwrap();
    }
    let others = [
        set_password("ann", Some(300)),
        Op::Login(LoginOp::RemovePassword { user: ann() }),
        Op::Login(LoginOp::RevokeInvitation { user: ann() }),
        accept("ann", 1),
        Op::Login(LoginOp::CloseSession { id: 300 }),
        Op::Login(LoginOp::CloseSessions { user: ann() }),
        Op::Group(GroupOp::Remove { group: team() }),
        Op::Group(GroupOp::RemoveMember { group: team(), user: ann() }),
        Op::Group(GroupOp::Revoke { bucket: name("docs"), group: team() }),
    ];
    let mut lines = Vec::new();
    for op in applied.iter().chain(&others) {
        lines.push(format!("op {}", hex::encode(encode("an operation", op, 1000).unwrap())));
    }
    for refusal in [
        AccountRefusal::SessionEnded,
        AccountRefusal::NoSession(300),
        AccountRefusal::WrongPassword,
        AccountRefusal::PasswordOutlivesToken,
        AccountRefusal::InvalidInvitation,
        AccountRefusal::NoInvitation(ann()),
        AccountRefusal::InvalidGroupName("a b".to_owned()),
        AccountRefusal::GroupExists(team()),
        AccountRefusal::NoGroup(team()),
        AccountRefusal::NotMember { group: team(), user: ann() },
        AccountRefusal::NoGrant { bucket: name("docs"), group: team() },
        AccountRefusal::TooMany { what: "groups".to_owned(), limit: 300 },
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::from(refusal).encode().unwrap())));
    }
    for (key, value) in cluster.state.iter().filter(|(key, _)| key[0] == b'$') {
        lines
            .push(format!("row {} {}", hex::encode(key), hex::encode(value)).trim_end().to_owned());
    }
    assert_golden(&lines, include_str!("golden.txt"));
}
