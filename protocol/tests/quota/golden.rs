//! Golden vectors for the commands, refusals and rows of user quotas. They must never change.

use protocol_base::limits::USAGE_COUNT_STEP;
use protocol_metadata::metadata::{Op, QuotaOp, Refusal, upload_in};

use super::{charge, pin, put, set_quota};
use crate::cluster::{Cluster, assert_golden, command_line, name};

fn rows(cluster: &Cluster) -> Vec<String> {
    let rows = cluster.state.iter().filter(|(key, _)| key[0] == b'8');
    rows.map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value))).collect()
}

#[test]
fn encodings_are_unchanged() {
    let mut cluster = Cluster::at_level(2);
    for number in 0..USAGE_COUNT_STEP {
        cluster.admin(Op::CreateBucket { name: name(&format!("b{number:04}")) });
    }
    put(&mut cluster, "ann", "mine/a", 1).unwrap();
    pin(&mut cluster, "ann", "x", 2).unwrap();
    cluster.raise_level(3);
    let mut lines = rows(&cluster);

    let upload = upload_in(2, 9000);
    cluster.run("ann", Op::BeginUpload { upload, ttl_ms: 300_000 }).unwrap();
    for (user, op) in [
        ("admin", Op::Quota(QuotaOp::Count)),
        ("admin", set_quota("ann", Some(1000), None)),
        (
            "admin",
            Op::Quota(QuotaOp::Set { user: name("ann"), bytes: None, buckets: Some(Some(3)) }),
        ),
        ("ann", charge(upload, 300, true)),
    ] {
        cluster.run(user, op.clone()).unwrap();
        lines.push(command_line(op));
    }
    for refusal in [
        Refusal::UserQuotaExceeded { user: name("ann"), limit: 300, used: 7 },
        Refusal::UserBucketsExceeded { user: name("ann"), limit: 300 },
    ] {
        lines.push(format!("refusal {}", hex::encode(refusal.encode().unwrap())));
    }
    lines.extend(rows(&cluster));
    assert_golden(&lines, include_str!("golden.txt"));
}
