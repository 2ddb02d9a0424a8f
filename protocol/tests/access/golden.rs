//! Golden vectors for the commands, refusals and rows of feature level 2. They must never change.

use protocol_base::WallTime;
use protocol_metadata::metadata::{Access, Actor, Bounded, Command, Need, Refusal, RequestId};

use crate::cluster::{
    Cluster, assert_golden, create_restricted, grant, name, restrict, revoke, token,
};

#[test]
fn encodings_are_unchanged() {
    let mut lines = Vec::new();
    let mut cluster = Cluster::at_level(2);
    cluster.now = WallTime::from_unix_millis(300);
    cluster.pin("ann", "x");
    for op in [
        create_restricted("eve"),
        restrict("bob", true),
        grant("docs", "eve", Access::Read),
        revoke("docs", "eve"),
        grant("docs", "ann", Access::Write),
        token("ann", 1, Some(300)),
    ] {
        let actor = Actor::Bearer { user: name("admin"), token: 1 };
        cluster.apply(actor, op.clone()).unwrap();
        let command =
            Command { request: RequestId([3; 16]), at: cluster.now, actor: Actor::System, op };
        lines.push(format!("command {}", hex::encode(command.encode().unwrap())));
    }
    cluster.run("bob", grant("docs", "eve", Access::Read)).unwrap();
    for refusal in [
        Refusal::BucketNameTaken { bucket: name("docs") },
        Refusal::NoGrant { bucket: name("docs"), user: name("ann") },
        Refusal::TokenExpired { id: 300 },
        Refusal::TokenOutlivesCreator { left_ms: 300 },
        Refusal::TooMany { what: Bounded::Grants, limit: 300 },
        Refusal::Denied { actor: "ann".into(), need: Need::WriteAccess { bucket: name("docs") } },
        Refusal::Denied { actor: "ann".into(), need: Need::BucketLock },
    ] {
        lines.push(format!("refusal {}", hex::encode(refusal.encode().unwrap())));
    }
    for (key, value) in cluster.new_rows() {
        lines.push(format!(
            "row {} {} {}",
            char::from(key[0]),
            hex::encode(&key[1..]),
            hex::encode(value)
        ));
    }
    assert_golden(&lines, include_str!("golden.txt"));
}
