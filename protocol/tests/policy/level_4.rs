//! Conditions mean what they mean in IAM, and no command skips one. Level 3 keeps its results.

use protocol_metadata::metadata::policy::Header;
use protocol_metadata::metadata::s3::{NewObject, UserMetadata};
use protocol_metadata::metadata::{Command, FeatureLevel, RequestId, StampedCommand};
use protocol_samples::ops;

use super::commands::{begin_upload, complete, put_part};
use super::*;

const ALL: &str = "box box/*";

/// Returns whether a condition lets an Allow apply, and whether it lets a Deny apply.
fn applies(
    cluster: &mut Cluster,
    user: &str,
    [operator, key, value]: [&str; 3],
    operation: &Operation<'_>,
) -> [bool; 2] {
    cluster.set_policy(&[when(allow("*", "*", ALL), operator, key, value)]);
    let allows = cluster.rights(user).allows(operation);
    cluster.set_policy(&[when(deny("*", "*", ALL), operator, key, value)]);
    [allows, cluster.rights(user).denies(operation)]
}

#[test]
fn the_user_id_of_an_anonymous_client_is_anonymous() {
    for mut cluster in [3, LATEST].map(cluster_at) {
        for (operator, value, expected) in [
            ("StringEquals", "anonymous", [true, false]),
            ("StringEqualsIgnoreCase", "Anonymous", [true, false]),
            ("StringNotEquals", "anonymous", [false, true]),
            ("StringNotLikeIfExists", "anon*", [false, true]),
            ("StringNotEquals", "ann", [true, false]),
            ("StringEqualsIfExists", "ann", [false, true]),
            ("StringLike", "*", [true, true]),
            ("Null", "false", [true, true]),
        ] {
            let condition = [operator, "aws:userid", value];
            let found = [NOBODY, "ann"].map(|it| applies(&mut cluster, it, condition, &get("a")));
            assert_eq!(found, expected.map(|it| [it; 2]), "{condition:?}");
        }
    }
    let open = when(allow("*", "*", ALL), "StringEquals", "aws:userid", "anonymous");
    assert!(policy::parse(&document(&[open]), &name("box")).unwrap().is_public());
}

#[test]
fn denies_that_never_applied_do_from_level_4() {
    const BOTH: [bool; 2] = [true; 2];
    const DENY_ONLY: [bool; 2] = [false, true];
    let tagged = tags("Größe=ÄŁЖ");
    let twins = [("K", "v"), ("k", "w")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    let twins = Tags::new(twins.into()).unwrap();
    let read = get("a").with_existing_tags(Some(&tagged));
    let write = Operation::on_object(Action::PutObject, "a").with_request_tags(&tagged);
    let read_twins = get("a").with_existing_tags(Some(&twins));
    for (user, condition, operation, expected) in [
        ("Zoe", ["Null", "s3:prefix", "true"], list(""), BOTH),
        ("Zoe", ["StringLikeIfExists", "s3:prefix", "a/*"], list(""), DENY_ONLY),
        ("Zoe", ["StringEquals", "s3:delimiter", ""], list(""), DENY_ONLY),
        ("Zoe", ["StringEquals", "s3:ExistingObjectTag/grÖße", "ÄŁЖ"], read, BOTH),
        ("Zoe", ["Null", "s3:RequestObjectTag/größe", "false"], write, BOTH),
        ("Zoe", ["StringEquals", "s3:ExistingObjectTag/k", "v"], read_twins, DENY_ONLY),
        ("Zoe", ["StringEqualsIgnoreCase", "s3:ExistingObjectTag/Größe", "äłж"], read, BOTH),
        ("Zoe", ["StringEqualsIgnoreCase", "s3:prefix", "${aws:username}"], list("ZOE"), BOTH),
        // This is how earlier builds stored a condition on `aws:userid`.
        (NOBODY, ["StringEquals", "aws:username", "anonymous"], read, DENY_ONLY),
    ] {
        let mut cluster = cluster_at(3);
        cluster.admin(create_restricted("Zoe"));
        assert_eq!(applies(&mut cluster, user, condition, &operation), [false; 2], "{condition:?}");
        for level in [4, LATEST] {
            cluster.raise_level(level);
            assert_eq!(
                applies(&mut cluster, user, condition, &operation),
                expected,
                "{condition:?}"
            );
        }
    }
}

#[test]
fn a_copy_source_may_start_with_a_slash() {
    let source = key("a");
    let copy = Operation::on_object(Action::PutObject, "b").with_copy_source(Some(&source));
    let condition = ["StringLike", "s3:x-amz-copy-source", "/box/*"];
    assert_eq!(applies(&mut cluster(), "ann", condition, &copy), [true; 2]);
}

#[test]
fn an_unmet_condition_allows_no_part_completion_or_change_of_metadata() {
    for condition in [
        "s3:ExistingObjectTag/owner",
        "s3:RequestObjectTag/owner",
        "s3:x-amz-copy-source",
        "s3:x-amz-storage-class",
    ] {
        let mut cluster = cluster_at(3);
        cluster.write("a");
        let id = begin_upload(&mut cluster, "bob", NewObject::default()).unwrap();
        cluster.set_policy(&[when(allow("*", "*", ALL), "StringEquals", condition, "ann")]);
        for op in [put_part(&cluster, id), complete(&cluster, id)] {
            cluster.clone().run("ann", op).expect("level 3 is frozen");
        }
        cluster.raise_level(LATEST);
        let set_metadata = Op::S3(S3Op::SetMetadata {
            name: key("a"),
            metadata: UserMetadata::default(),
            precondition: Precondition::default(),
        });
        for op in [
            put_part(&cluster, id),
            complete(&cluster, id),
            set_metadata,
            set_object("a", None, None),
        ] {
            assert_eq!(
                cluster.refusal("ann", op).kind(),
                protocol_base::Kind::Denied,
                "{condition}"
            );
        }
    }
}

#[test]
fn the_version_limit_does_not_get_around_a_deny() {
    for (level, expected) in [(3, 2), (4, 5), (LATEST, 5)] {
        let mut cluster = cluster_at(level);
        cluster.set_versioning(true);
        cluster.admin(ops::keep_versions(name("box"), Some(2)));
        cluster.set_policy(&[deny("bob", "DeleteObjectVersion", "box/kept")]);
        for target in ["kept", "other"].repeat(5) {
            cluster.write(target);
        }
        assert_eq!([cluster.ids("kept").len(), cluster.ids("other").len()], [expected, 2]);
    }
}

#[test]
fn foreign_actions_are_accepted_and_grant_nothing() {
    let parse = |statements: &[Value]| policy::parse(&document(statements), &name("box")).unwrap();
    let from_a_manual = parse(&[
        allow("*", "ListAllMyBuckets", "*"),
        allow("ann", "CreateBucket GetObject RestoreObject HeadBucket", ALL),
        deny("*", "Replicate*", ALL),
    ]);
    assert_eq!(from_a_manual, parse(&[allow("ann", "GetObject", ALL)]));
}

#[test]
fn numeric_operators_compare_the_age_of_a_signature() {
    let mut cluster = cluster();
    for (operator, expected) in [
        ("NumericEquals", [false, true, false, false]),
        ("NumericNotEquals", [true, false, true, true]),
        ("NumericLessThan", [true, false, false, false]),
        ("NumericLessThanEqualsIfExists", [true, true, false, true]),
        ("NumericGreaterThan", [false, false, true, false]),
        ("NumericGreaterThanEquals", [false, true, true, false]),
    ] {
        let found = [Some("9"), Some("10"), Some("11"), None].map(|age| {
            cluster.client.get_or_insert_default().set_header(Header::SignatureAge, age);
            applies(&mut cluster, "ann", [operator, "s3:signatureAge", "10"], &get("a"))
        });
        assert_eq!(found, expected.map(|it| [it; 2]), "{operator}");
    }
}

#[test]
fn signature_conditions_wait_for_level_4_and_keep_their_encoding() {
    let statement = when(deny("*", "GetObject", ALL), "NumericEquals", "s3:signatureAge", "5");
    let parsed = policy::parse(&document(&[statement]), &name("box")).unwrap();
    let op = set(BucketSetting::Policy(Some((parsed, String::new()))));
    assert_eq!(op.required_level(), FeatureLevel(4));
    assert!(cluster_at(3).refusal("bob", op.clone()).to_string().contains("feature level 4"));

    let mut context = RequestContext::default();
    for header in
        [Header::AuthType, Header::SignatureVersion, Header::SignatureAge, Header::ContentSha256]
    {
        context.set_header(header, Some("1"));
    }
    let command =
        Command { request: RequestId([3; 16]), at: Default::default(), actor: Actor::System, op };
    let entry = StampedCommand { command, reading: None, client: Some(context) };
    assert_eq!(
        hex::encode(entry.encode().unwrap()),
        "030000040701310801310901310a013101030303030303030303030303030303030000330003626f780001010100030101020004626f782f010001080904010506000000"
    );
}
