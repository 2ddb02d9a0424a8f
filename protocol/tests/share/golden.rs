//! Golden vectors for the commands, refusals and rows of share links. They must never change.

use protocol_base::WallTime;
use protocol_metadata::metadata::share::{NewShare, ShareOp, ShareRefusal};
use protocol_metadata::metadata::{Op, PasswordHash, Refusal};

use super::{cluster_at, create, drop_box, file, folder, new_link, receive, stored};
use crate::cluster::{assert_golden, command_line, name};

#[test]
fn encodings_are_unchanged() {
    let mut cluster = cluster_at(3);
    cluster.index = 100;
    let password = PasswordHash { memory_kib: 8, passes: 1, salt: [5; 16], digest: [6; 32] };
    let mut lines = Vec::new();
    for step in 0..5 {
        let op = match step {
            0 => create(NewShare { password: Some(password), ..new_link(&cluster, file()) }),
            1 => create(new_link(&cluster, folder("dir/"))),
            2 => create(NewShare {
                label: name("scans"),
                ttl_ms: Some(300),
                ..new_link(&cluster, drop_box("in/", 300, 2))
            }),
            3 => receive(&cluster, 103, "a", 7),
            _ => Op::Share(ShareOp::Revoke { id: 102 }),
        };
        cluster.run("bob", op.clone()).unwrap();
        lines.push(command_line(op));
    }
    for refusal in [
        ShareRefusal::NoShare(300),
        ShareRefusal::NoFile("a".to_owned()),
        ShareRefusal::NoFolder("a".to_owned()),
        ShareRefusal::NeedsGrant(name("docs")),
        ShareRefusal::Blocked(name("docs")),
        ShareRefusal::TooManyOfUser,
        ShareRefusal::TooManyInBucket,
        ShareRefusal::Ended,
        ShareRefusal::Full,
        ShareRefusal::InvalidName,
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::from(refusal).encode().unwrap())));
    }
    let rows = cluster.state.iter().filter(|(key, _)| key[0] == b'~');
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    let code = stored(&cluster, 101).unlock_code(WallTime::from_unix_millis(300));
    lines.push(format!("code {}", code.unwrap()));
    assert_golden(&lines, include_str!("golden.txt"));
}
