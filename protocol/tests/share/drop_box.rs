//! What a drop box accepts, and where it puts it.

use protocol_base::Kind;
use protocol_base::limits::{DROP_NAME_BYTES_MAX, DROP_PREFIX_BYTES_MAX};
use protocol_metadata::metadata::policy::PublicAccessBlock;
use protocol_metadata::metadata::share::{NewShare, ShareOp, ShareRefusal, Volume};
use protocol_metadata::metadata::{Access, ListQuery, Op, Precondition, QuotaOp, Refusal, query};
use protocol_samples::ops;

use super::{
    cluster, create, deny_insecure, drop_box, folder, link, new_link, receive, refused, set_block,
    stored,
};
use crate::cluster::{Applied, Cluster, grant, name};

fn send(cluster: &mut Cluster, id: u64, file_name: &str, size: u64) -> Applied {
    let creator = stored(cluster, id).creator;
    cluster.run(creator.as_str(), receive(cluster, id, file_name, size))
}

fn keys(cluster: &Cluster) -> Vec<String> {
    let listing = query::list(&cluster.state, &name("docs"), &ListQuery::default()).unwrap();
    listing.objects.iter().map(|found| found.name.key.to_string()).collect()
}

#[test]
fn a_name_that_is_taken_gets_a_number() {
    let mut cluster = cluster();
    let id = link(&mut cluster, "bob", drop_box("", 100, 100));
    cluster.put("bob", "docs/old.txt").unwrap();
    let precondition = Precondition::default();
    cluster.admin(Op::Delete { bucket: name("docs"), key: name("old.txt"), precondition });
    for file_name in ["dir", "old.txt", "a.tar.gz", "a.tar.gz"] {
        send(&mut cluster, id, file_name, 1).unwrap();
    }
    assert_eq!(keys(&cluster), ["a.tar (2).gz", "a.tar.gz", "dir (2)", "dir/a", "old (2).txt"]);
    for _ in 0..10 {
        send(&mut cluster, id, "z", 1).unwrap();
    }
    assert!(keys(&cluster).contains(&format!("z ({})", cluster.index)));
    assert_eq!(keys(&cluster).len(), 15);
}

#[test]
fn only_plain_file_names_are_accepted() {
    let mut cluster = cluster();
    let prefix = "p".repeat(DROP_PREFIX_BYTES_MAX - 1) + "/";
    let id = link(&mut cluster, "bob", drop_box(&prefix, 100, 100));
    let longest = "n".repeat(DROP_NAME_BYTES_MAX);
    let too_long = format!("{longest}n");
    for bad in
        ["", ".", "..", ".profile", "a/b", "a/", "a\\b", "a\nb", "\u{202e}gpj.exe", &too_long]
    {
        assert_eq!(send(&mut cluster, id, bad, 1), refused(ShareRefusal::InvalidName), "{bad}");
    }
    for good in ["Ødegård's <1> photo?.jpg", &longest, &longest] {
        send(&mut cluster, id, good, 1).unwrap();
    }
}

#[test]
fn the_limits_count_every_accepted_file() {
    let mut cluster = cluster();
    let id = link(&mut cluster, "bob", drop_box("in/", 10, 3));
    send(&mut cluster, id, "a", 6).unwrap();
    for size in [5, u64::MAX] {
        assert_eq!(send(&mut cluster, id, "b", size), refused(ShareRefusal::Full));
    }
    send(&mut cluster, id, "b", 4).unwrap();
    send(&mut cluster, id, "c", 0).unwrap();
    assert_eq!(send(&mut cluster, id, "d", 0), refused(ShareRefusal::Full));
    assert_eq!(stored(&cluster, id).received, Volume { bytes: 10, files: 3 });
}

#[test]
fn quotas_and_policies_bind_uploads_and_a_refusal_uses_no_room() {
    let mut cluster = cluster();
    let id = link(&mut cluster, "bob", drop_box("in/", 100, 100));
    cluster.admin(Op::Quota(QuotaOp::Set {
        user: name("bob"),
        bytes: Some(Some(20)),
        buckets: None,
    }));
    assert!(matches!(send(&mut cluster, id, "a", 20), Err(Refusal::UserQuotaExceeded { .. })));
    cluster.admin(ops::quota_bytes(name("docs"), Some(10)));
    assert!(matches!(send(&mut cluster, id, "a", 10), Err(Refusal::QuotaExceeded { .. })));
    deny_insecure(&mut cluster, "s3:PutObject", "*.exe");
    assert_eq!(send(&mut cluster, id, "a.exe", 1).unwrap_err().kind(), Kind::Denied);
    send(&mut cluster, id, "a", 9).unwrap();
    assert_eq!(stored(&cluster, id).received, Volume { bytes: 9, files: 1 });
}

#[test]
fn an_upload_in_flight_is_refused_once_its_link_has_ended() {
    let (mut cluster, ended) = (cluster(), refused(ShareRefusal::Ended));
    cluster.admin(grant("docs", "ann", Access::Write));
    let id = link(&mut cluster, "ann", drop_box("in/", 100, 100));
    assert_eq!(cluster.run("admin", receive(&cluster, id, "a", 1)), ended);
    set_block(
        &mut cluster,
        Some(PublicAccessBlock { block_public_acls: true, ..Default::default() }),
    );
    assert_eq!(send(&mut cluster, id, "a", 1), ended);
    set_block(&mut cluster, None);
    cluster.admin(grant("docs", "ann", Access::Read));
    assert_eq!(send(&mut cluster, id, "a", 1), ended);
    cluster.admin(grant("docs", "ann", Access::Write));
    cluster.admin(Op::Share(ShareOp::Revoke { id }));
    assert_eq!(cluster.run("ann", receive(&cluster, id, "a", 1)), ended);

    let new = NewShare { ttl_ms: Some(5), ..new_link(&cluster, drop_box("in/", 100, 100)) };
    let expiring = cluster.admin(create(new));
    cluster.pass(5);
    assert_eq!(send(&mut cluster, expiring, "a", 1), ended);
    let read_only = link(&mut cluster, "bob", folder(""));
    assert_eq!(send(&mut cluster, read_only, "a", 1), ended);
    assert_eq!(keys(&cluster), ["dir/a"]);
}
