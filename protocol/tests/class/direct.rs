//! Uploads that announce fragments before they are committed.

use protocol_metadata::metadata::{Command, RequestId, upload_in};

use super::*;

#[test]
fn the_encoding_and_the_level_are_unchanged() {
    let op = announce(upload_in(2, 13), "4+2", true);
    assert_eq!(op.required_level(), FeatureLevel(4));
    let at = WallTime::from_unix_millis(300);
    let command = Command { request: RequestId([3; 16]), at, actor: Actor::System, op };
    assert_eq!(
        hex::encode(command.encode().unwrap()),
        "0103030303030303030303030303030303ac020032040000000000000002000000000000000da201"
    );
}

#[test]
fn a_version_is_pending_if_any_announcement_was_mixed() {
    for flags in [[false, false], [false, true], [true, false]] {
        let mut cluster = cluster(3);
        cluster.admin(set("docs", "2+1"));
        let upload = cluster.upload();
        for is_mixed in flags {
            cluster.apply(Actor::System, announce(upload, "2+1", is_mixed)).unwrap();
        }
        cluster.run("bob", put_op("docs/a", MIB, upload)).unwrap();
        assert_eq!(pending(&cluster).len(), usize::from(flags.contains(&true)));
    }
}

#[test]
fn an_announcement_needs_a_peer_an_open_upload_and_a_coding_in_use() {
    let mut cluster = cluster(4);
    cluster.admin(set("docs", "2+1"));
    let upload = put(&mut cluster, "docs/a", MIB);
    let late = cluster.apply(Actor::System, announce(upload, "2+1", false));
    assert_eq!(late, Err(Refusal::UploadExpired { upload }));
    let open = cluster.upload();
    assert!(cluster.run("bob", announce(open, "2+1", false)).is_err());
    assert!(is_conflict(&cluster.apply(Actor::System, announce(open, "3+1", false)), "in use"));
}

#[test]
fn an_uncommitted_upload_keeps_its_coding_for_as_long_as_it_is_open() {
    let mut cluster = cluster(3);
    cluster.admin(set("docs", "2+1"));
    let upload = cluster.upload();
    cluster.apply(Actor::System, announce(upload, "2+1", true)).unwrap();
    cluster.admin(set("docs", "replicated"));
    (0..3).for_each(|_| pass(&mut cluster, 25 * 3_600_000));
    assert!(!is_dead(&cluster, upload));
    assert_eq!(query::codings(&cluster.state).unwrap(), [coding("2+1")]);
    cluster.apply(Actor::System, Op::CloseSession { session: 2 }).unwrap();
    pass(&mut cluster, 3_600_000);
    assert_eq!(class_rows(&cluster).count(), 0);
}
