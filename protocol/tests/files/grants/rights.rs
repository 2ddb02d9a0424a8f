//! A share allows its actions on its own keys, and nothing else.

use protocol_metadata::metadata::policy::{Action, Operation};
use protocol_metadata::metadata::share::{NewShare, Scope, ShareOp, ShareRefusal, ShareSecret};
use protocol_metadata::metadata::{Access, Label, Op, QuotaOp, Refusal, meter};
use protocol_samples::ops;

use super::{bucket_with, give};
use crate::cluster::{create_restricted, name, object};
use crate::files::{Drive, contents, in_box};

#[test]
fn each_access_allows_exactly_its_actions() {
    let read = "GetObject GetObjectAttributes GetObjectTagging GetObjectRetention \
                GetObjectLegalHold ListBucket GetBucketLocation";
    let write = "GetObjectVersion GetObjectVersionAttributes GetObjectVersionTagging PutObject \
                 DeleteObject PutObjectTagging DeleteObjectTagging AbortMultipartUpload \
                 ListMultipartUploadParts ListBucketMultipartUploads ListBucketVersions";
    let mut drive = bucket_with("put a/b/c 1");
    for (access, names) in
        [(Access::Read, read.to_owned()), (Access::Write, format!("{read} {write}"))]
    {
        drive.run(give("a/b/", "ann", access));
        let rights = drive.recipient();
        for &action in Action::ALL {
            let allows = |key: &str| match action.is_on_object() {
                true => rights.allows(&Operation::on_object(action, key)),
                false => rights.allows(&Operation::listing(action, key, None)),
            };
            let expected = names.split(' ').any(|it| it == action.name());
            assert_eq!(allows("a/b/c"), expected, "{access} {action:?}");
            for outside in ["", "a/", "a/b", "a/bc/d", "a/c"] {
                assert_eq!(allows(outside), action == Action::GetBucketLocation, "{action:?}");
            }
        }
        assert!(rights.is_searchable() && !rights.is_listed() && !rights.may_find_all());
        assert!(rights.folders_towards("").is_empty());
        assert!(!drive.allows(Action::DeleteObject, "a/b/"));
    }
}

#[test]
fn a_shared_file_reveals_no_longer_key() {
    let mut drive = bucket_with("put a 1; put a.bak 2; put a/b 3");
    drive.run(give("a", "ann", Access::Write));
    let ann = drive.cluster.principal("ann");
    let found = ann.objects_of(&drive.cluster.state, &name("bob"), None, 10).unwrap();
    assert_eq!(found.into_iter().map(|it| it.name).collect::<Vec<_>>(), [in_box("a")]);
    assert!(!drive.recipient().allows(&Operation::listing(Action::ListBucket, "a", None)));
    assert!(drive.allows(Action::PutObject, "a") && !drive.allows(Action::DeleteObject, "a"));
    let refusal = ShareRefusal::NotShared { bucket: name("box") };
    assert_eq!(drive.cluster.put("ann", "box/a.bak"), Err(refusal.into()));
}

#[test]
fn a_recipient_cannot_share_again() {
    let mut drive = bucket_with("put a/b 1");
    drive.cluster.admin(create_restricted("eve"));
    let again = give("a/b", "eve", Access::Read);
    assert_eq!(
        drive.cluster.run("ann", again.clone()),
        Err(Refusal::NoBucket { bucket: name("box") })
    );
    drive.run(give("a/", "ann", Access::Write));
    let refusal = ShareRefusal::CannotGive { bucket: name("box"), access: Access::Read };
    assert_eq!(drive.cluster.run("ann", again), Err(refusal.into()));
    let link = Op::Share(ShareOp::Create(Box::new(NewShare {
        secret: ShareSecret([1; 16]),
        bucket: name("box"),
        scope: Scope::File(name("a/b")),
        label: Label::default(),
        ttl_ms: None,
        password: None,
    })));
    assert_eq!(drive.cluster.run("ann", link), Err(ShareRefusal::NeedsGrant(name("box")).into()));
}

#[test]
fn a_deny_of_the_recipient_or_the_giver_wins() {
    for user in ["ann", "bob"] {
        let mut drive = bucket_with("put a/open 1; put a/secret 2");
        drive.run(give("a/", "ann", Access::Read));
        drive.deny(user, "s3:GetObject", "a/secret");
        assert!(drive.allows(Action::GetObject, "a/open"));
        assert!(!drive.allows(Action::GetObject, "a/secret"), "{user}");
        assert!(!drive.recipient().may_find("a/secret", None));
    }
}

#[test]
fn the_owner_keeps_the_history_of_what_a_recipient_moves() {
    let mut drive = bucket_with("put a/b 1; put a/b 2");
    drive.run(give("a/", "ann", Access::Write));
    let link = drive.share_file("a/b");
    drive.deny("ann", "s3:GetObject", "unrelated");
    drive.user = "ann";
    drive.script("mv a/b a/c");
    assert_eq!(drive.history("a/c"), contents(&["2", "1"]));
    assert_eq!(drive.destination(link), "a/c");

    drive.run(Op::CreateBucket { name: name("mine") });
    let move_to = |to: &str| ops::rename(in_box("a/c"), object(to));
    assert!(drive.cluster.run("ann", move_to("box/c")).is_err());
    drive.run(move_to("mine/c"));
    assert_eq!(drive.history("a/c"), contents(&["-", "2", "1"]));
}

#[test]
fn a_recipients_writes_do_not_apply_the_version_limit() {
    let mut drive = bucket_with("put a/b 1; put a/b 2");
    drive.keep_versions(Some(2));
    drive.run(give("a/", "ann", Access::Write));
    drive.user = "ann";
    drive.script("put a/b 3; put a/c 4; mv a/c a/b");
    assert_eq!(drive.history("a/b"), contents(&["4", "3", "2", "1"]));
    drive.user = "bob";
    drive.script("put a/b 5");
    assert_eq!(drive.history("a/b"), contents(&["5", "4"]));
}

#[test]
fn the_owner_pays_and_their_usage_stays_hidden() {
    let mut drive = bucket_with("put a/b 1");
    drive.run(give("a/", "ann", Access::Write));
    let quota = QuotaOp::Set { user: name("bob"), bytes: Some(Some(2)), buckets: None };
    drive.cluster.admin(Op::Quota(quota));
    drive.cluster.put("ann", "box/a/c").unwrap();
    assert_eq!(drive.cluster.put("ann", "box/a/d"), Err(ShareRefusal::OwnerFull.into()));
}

#[test]
fn a_check_decodes_no_more_with_many_shares() {
    let decoded = |drive: &Drive| {
        meter::take_decoded_bytes();
        assert!(drive.allows(Action::GetObject, "0/file"));
        meter::take_decoded_bytes()
    };
    let steps: Vec<String> = (0..200).map(|number| format!("put {number}/file 1")).collect();
    let mut drive = bucket_with(&steps.join(";"));
    drive.run(give("0/", "ann", Access::Read));
    let with_one = decoded(&drive);
    for number in 1..200 {
        drive.run(give(&format!("{number}/"), "ann", Access::Read));
    }
    // One counter takes a second byte.
    assert!(decoded(&drive) <= with_one + 1);
}
