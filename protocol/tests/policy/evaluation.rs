//! How statements, conditions, roles and grants combine.

use protocol_metadata::metadata::Access;
use protocol_metadata::metadata::policy::Header;

use super::*;
use crate::cluster::{grant, root};

const EVERYONE: [&str; 6] = [NOBODY, "ann", "eve", "uma", "bob", "admin"];

fn allowed(cluster: &Cluster, operation: &Operation<'_>) -> Vec<&'static str> {
    EVERYONE.into_iter().filter(|user| cluster.rights(user).allows(operation)).collect()
}

#[test]
fn an_allow_adds_to_roles_and_a_deny_overrides_everything() {
    let read = |user| allow(user, "GetObject", "box/*");
    let no_read = |user| deny(user, "GetObject", "box/*");
    for (statements, expected) in [
        (vec![read("ann")], &["ann", "uma", "bob", "admin"][..]),
        (vec![read("*")], &EVERYONE),
        (vec![allow("*", "GetObject", "box/b*")], &["uma", "bob", "admin"]),
        (vec![allow("*", "GetObjectVersion PutObject", "box/*")], &["uma", "bob", "admin"]),
        (vec![allow("*", "*", "box")], &["uma", "bob", "admin"]),
        (vec![no_read("ann"), read("*"), no_read("bob")], &[NOBODY, "eve", "uma", "admin"]),
        (vec![read("ann"), no_read("*")], &[]),
        (vec![read("*"), negated(no_read("eve"), "Principal")], &["eve"]),
        (vec![negated(allow("*", "PutObject", "box/*"), "Action")], &EVERYONE),
        (vec![negated(deny("*", "PutObject", "box/*"), "Action")], &[]),
        (vec![negated(allow("*", "GetObject", "box/b"), "Resource")], &EVERYONE),
        (vec![negated(deny("*", "GetObject", "box/a"), "Resource")], &["uma", "bob", "admin"]),
        (vec![negated(deny("*", "GetObject", "box/b"), "Resource")], &[]),
    ] {
        let mut cluster = cluster();
        cluster.set_policy(&statements);
        assert_eq!(allowed(&cluster, &get("a")), expected, "{statements:?}");
    }
}

#[test]
fn a_deny_also_covers_versions() {
    let mut cluster = cluster();
    cluster.set_policy(&[deny("*", "GetObject ListBucket", "box box/*")]);
    assert!(allowed(&cluster, &Operation::on_object(Action::GetObjectVersion, "a")).is_empty());
    assert!(
        allowed(&cluster, &Operation::listing(Action::ListBucketVersions, "", None)).is_empty()
    );
}

#[test]
fn no_policy_lets_an_anonymous_client_manage_a_bucket() {
    let mut cluster = cluster();
    cluster.set_policy(&[allow("*", "*", "box box/*")]);
    for action in Action::ALL.iter().copied() {
        let operation = match action.is_on_object() {
            true => Operation::on_object(action, "a"),
            false => Operation::on_bucket(action),
        };
        assert!(cluster.rights("eve").allows(&operation), "{action:?}");
        let is_allowed = cluster.rights(NOBODY).allows(&operation);
        assert_eq!(is_allowed, action.access() < Access::Manage, "{action:?}");
    }
}

/// Returns whether a condition lets an Allow apply, and whether it lets a Deny apply.
fn applies(condition: [&str; 3], context: &RequestContext, operation: &Operation<'_>) -> [bool; 2] {
    let ([operator, key, value], mut cluster) = (condition, cluster());
    cluster.client = Some(context.clone());
    let statements = [allow("ann", "*", "box box/*"), deny("uma", "*", "box box/*")];
    cluster.set_policy(&statements.map(|statement| when(statement, operator, key, value)));
    [cluster.rights("ann").allows(operation), cluster.rights("uma").denies(operation)]
}

#[test]
fn an_unknown_address_can_deny_but_never_allow() {
    for (operator, source, expected) in [
        ("IpAddress", Some("10.0.0.7"), [true; 2]),
        ("IpAddress", Some("10.0.1.7"), [false; 2]),
        ("NotIpAddress", Some("10.0.0.7"), [false; 2]),
        ("NotIpAddress", Some("::1"), [true; 2]),
        ("IpAddress", None, [false, true]),
        ("NotIpAddress", None, [false, true]),
        ("IpAddressIfExists", None, [false, true]),
    ] {
        let condition = [operator, "aws:SourceIp", "10.0.0.0/24"];
        assert_eq!(
            applies(condition, &client(source, false), &get("a")),
            expected,
            "{operator} {source:?}"
        );
    }
}

#[test]
fn string_operators_treat_a_missing_key_as_s3_does() {
    let sent = [Some("STANDARD_IA"), Some("standard_ia"), None];
    for (operator, value, expected) in [
        ("StringEquals", "STANDARD_IA", [true, false, false]),
        ("StringEquals", "STANDARD*", [false, false, false]),
        ("StringNotEquals", "STANDARD_IA", [false, true, true]),
        ("StringEqualsIfExists", "STANDARD_IA", [true, false, true]),
        ("StringEqualsIgnoreCase", "Standard_IA", [true, true, false]),
        ("StringNotEqualsIgnoreCase", "Standard_IA", [false, false, true]),
        ("StringLike", "S*_I?", [true, false, false]),
        ("StringNotLike", "S*", [false, true, true]),
        ("Null", "true", [false, false, true]),
        ("Null", "false", [true, true, false]),
    ] {
        for (sent, expected) in sent.into_iter().zip(expected) {
            let mut context = RequestContext::default();
            context.set_header(Header::StorageClass, sent);
            let found = applies([operator, "s3:x-amz-storage-class", value], &context, &get("a"));
            assert_eq!(found, [expected; 2], "{operator} {value} on {sent:?}");
        }
    }
}

#[test]
fn each_condition_key_tests_its_own_fact() {
    let (tagged, source, plain) = (tags("k=v"), key("a"), RequestContext::default());
    let put = Operation::on_object(Action::PutObject, "a");
    let mut cases = vec![(
        ["Bool", "aws:SecureTransport", "true"].map(String::from),
        client(None, true),
        get("a"),
    )];
    for (key, value, operation) in [
        ("s3:prefix", "p/", list("p/")),
        ("s3:delimiter", "/", Operation::listing(Action::ListBucket, "", Some("/"))),
        ("s3:ExistingObjectTag/k", "v", get("a").with_existing_tags(Some(&tagged))),
        ("s3:RequestObjectTag/k", "v", put.with_request_tags(&tagged)),
        ("s3:x-amz-copy-source", "box/a", put.with_copy_source(Some(&source))),
    ] {
        cases.push((["StringEquals", key, value].map(String::from), plain.clone(), operation));
    }
    for header in Header::S3.into_iter().chain([Header::Referer]) {
        let mut context = plain.clone();
        context.set_header(header, Some("v"));
        let service = if header == Header::Referer { "aws" } else { "s3" };
        let key = format!("{service}:{}", header.name());
        cases.push((["StringEquals", &key, "v"].map(String::from), context, put));
    }
    for (wanted, (condition, ..)) in cases.iter().enumerate() {
        for (sent, (_, context, operation)) in cases.iter().enumerate() {
            let found = applies(condition.each_ref().map(String::as_str), context, operation);
            assert_eq!(found, [wanted == sent; 2], "{condition:?} on {context:?} {operation:?}");
        }
    }
}

#[test]
fn every_condition_must_hold_for_one_of_its_values() {
    let mut statement =
        when(allow("ann", "ListBucket", "box"), "Bool", "aws:SecureTransport", "true");
    statement["Condition"]["StringLike"]["s3:prefix"] = json!(["a/*", "b/*"]);
    let mut cluster = cluster();
    cluster.set_policy(&[statement]);
    for is_secure in [false, true] {
        cluster.client = Some(client(None, is_secure));
        let allowed = ["a/", "b/x", "c/", ""].map(|it| cluster.rights("ann").allows(&list(it)));
        assert_eq!(allowed, [is_secure, is_secure, false, false]);
    }
}

#[test]
fn one_policy_gives_each_user_a_home() {
    let mut cluster = cluster();
    cluster.set_policy(&[
        allow("*", "GetObject", "box/home/${aws:username}/*"),
        when(allow("*", "ListBucket", "box"), "StringLike", "s3:prefix", "home/${aws:username}/*"),
    ]);
    for target in ["home/ann/a", "home/anna/a", "home/eve/a", "home//a"] {
        cluster.write(target);
    }
    for user in ["ann", "eve"] {
        let found =
            cluster.principal(user).objects_of(&cluster.state, &name("bob"), None, 1).unwrap();
        let names: Vec<_> = found.into_iter().map(|found| found.name).collect();
        assert_eq!(names, [key(&format!("home/{user}/a"))]);
        assert_eq!(cluster.rights(user).listable_prefixes(), [format!("home/{user}/")].into());
        assert!(cluster.rights(user).is_listed());
    }
    let anonymous = cluster.rights(NOBODY);
    assert!(["home//a", "home/anonymous/a"].iter().all(|key| !anonymous.allows(&get(key))));
}

#[test]
fn a_bucket_is_hidden_unless_an_allow_is_for_the_user() {
    let mut cluster = cluster();
    cluster.set_policy(&[allow("ann", "GetObject", "box/a"), deny("eve", "*", "box box/*")]);
    let seen = |cluster: &Cluster, user| {
        let listed = cluster.principal(user).listed_buckets(&cluster.state, None, 10).unwrap();
        (cluster.rights(user).is_visible(), listed.len())
    };
    assert_eq!([seen(&cluster, "ann"), seen(&cluster, "eve")], [(true, 1), (false, 0)]);
    assert_eq!(
        cluster.rights("eve").check(&get("a")),
        Err(Refusal::NoBucket { bucket: name("box") })
    );
    cluster.set_policy(&[allow("*", "GetObject", "box/a")]);
    assert_eq!(seen(&cluster, "ann"), (true, 0));
}

#[test]
fn a_refusal_reveals_no_tag_of_an_object_that_the_user_could_not_read_anyway() {
    let mut cluster = cluster();
    let secret =
        when(deny("*", "GetObject", "box/*"), "StringEquals", "s3:ExistingObjectTag/k", "v");
    cluster.set_policy(&[allow("ann", "GetObject", "box/ann/*"), secret]);
    let (rights, tagged) = (cluster.rights("ann"), tags("k=v"));
    assert_eq!(rights.check(&get("a").with_existing_tags(Some(&tagged))), rights.check(&get("a")));
    let own = rights.check(&get("ann/a").with_existing_tags(Some(&tagged))).unwrap_err();
    assert!(own.to_string().contains("denies s3:GetObject"), "{own}");
}

#[test]
fn a_new_user_inherits_nothing_from_a_removed_one_of_the_same_name() {
    let mut cluster = cluster();
    let exception = [negated(deny("uma", "GetObject", "box/b"), "Principal")];
    let statements =
        [&[allow("ann", "GetObject", "box/a"), deny("uma", "GetObject", "box/c")][..], &exception]
            .concat();
    cluster.set_policy(&statements);
    let reads = |cluster: &Cluster| {
        [("ann", "a"), ("uma", "b"), ("uma", "c")]
            .map(|(user, key)| cluster.rights(user).allows(&get(key)))
    };
    assert_eq!(reads(&cluster), [true, true, false]);
    for user in ["ann", "uma"] {
        cluster.admin(Op::RemoveUser { name: name(user) });
    }
    let unknown = SettingRefusal::UnknownPrincipal("ann".to_owned());
    assert_eq!(cluster.refusal("bob", policy_op(&statements)), unknown.into());
    cluster.admin(create_restricted("ann"));
    cluster.admin(Op::CreateUser { name: name("uma"), role: Role::User });
    assert_eq!(reads(&cluster), [false; 3]);
    cluster.set_policy(&statements);
    assert_eq!(reads(&cluster), [true, true, false]);
}

#[test]
fn a_deny_binds_the_cid_of_a_named_object_and_only_an_administrator_needs_no_name() {
    let mut cluster = cluster();
    cluster.write("a");
    cluster.admin(grant("box", "ann", Access::Read));
    let by_cid = |cluster: &Cluster, user| {
        let principal = cluster.principal(user).with_context(Arc::new(client(None, true)));
        let named = principal.may_read_root_of(&cluster.state, &root("1"), &key("a"), None);
        (principal.may_read_root(&cluster.state, &root("1")).unwrap(), named.unwrap())
    };
    for (statement, expected) in [
        (deny("*", "PutObject", "box/*"), true),
        (deny("eve", "GetObject", "box/*"), true),
        (when(deny("*", "*", "box/*"), "Bool", "aws:SecureTransport", "false"), true),
        (deny("*", "GetObject", "box/b"), true),
        (when(deny("*", "GetObject", "box/*"), "Null", "s3:ExistingObjectTag/k", "false"), true),
        (deny("*", "GetObject", "box/a"), false),
    ] {
        cluster.set_policy(std::slice::from_ref(&statement));
        assert_eq!(by_cid(&cluster, "uma"), (false, expected), "{statement}");
        assert_eq!(by_cid(&cluster, "ann"), (false, expected), "{statement}");
        assert!(by_cid(&cluster, "admin").0);
    }
    cluster.admin(set(BucketSetting::Policy(None)));
    assert_eq!(by_cid(&cluster, "uma"), (false, true));
}
