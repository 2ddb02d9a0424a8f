//! The parser accepts what real tools send, and refuses everything that would not be enforced.

use protocol_base::limits::POLICY_BYTES_MAX;
use protocol_metadata::metadata::policy::{Network, Policy};

use super::*;

fn parse(document: &str) -> Result<Policy, String> {
    policy::parse(document, &name("box")).map_err(|error| error.to_string())
}

fn with(field: &str, value: Value) -> Value {
    let mut statement = allow("ann", "GetObject", "box/*");
    statement[field] = value;
    statement
}

#[track_caller]
fn assert_refused(document: &str, reason: &str) {
    let error = parse(document).expect_err(document);
    assert!(error.contains(reason), "{document}: {error}");
}

/// The statements are those that `mc anonymous set` sends for a bucket and for a prefix.
#[test]
fn the_canned_policies_of_mc_have_their_documented_effect() {
    let writes = "AbortMultipartUpload DeleteObject ListMultipartUploadParts PutObject";
    let download =
        [allow("*", "GetBucketLocation ListBucket", "box"), allow("*", "GetObject", "box/*")];
    let upload = [
        allow("*", "GetBucketLocation ListBucketMultipartUploads", "box"),
        allow("*", writes, "box/*"),
    ];
    let public = [download.clone(), upload.clone()].concat();
    let below_a_prefix = [
        allow("*", "GetBucketLocation", "box"),
        when(allow("*", "ListBucket", "box"), "StringEquals", "s3:prefix", "pub"),
        allow("*", "GetObject", "box/pub*"),
    ];
    let put = Operation::on_object(Action::PutObject, "a");
    for (statements, expected) in [
        (&download[..], [true, true, true, true, false]),
        (&upload, [false, false, false, false, true]),
        (&public, [true; 5]),
        (&below_a_prefix, [false, true, false, true, false]),
    ] {
        let mut cluster = cluster();
        cluster.set_policy(statements);
        let rights = cluster.rights(NOBODY);
        let allowed =
            [get("a"), get("pub/a"), list(""), list("pub"), put].map(|it| rights.allows(&it));
        assert_eq!(allowed, expected, "{statements:?}");
    }
}

#[test]
fn equivalent_spellings_give_the_same_policy() {
    let expected = parse(&document(&[allow("ann", "GetObject", "box/*")])).unwrap();
    for statement in [
        with("Principal", json!({ "AWS": ["arn:aws:iam:::user/ann"] })),
        with("Principal", json!({ "AWS": "arn:aws:iam::123456789012:user/ann" })),
        with("Principal", json!({ "AWS": "arn:aws:iam::ann:root" })),
        with("Principal", json!({ "CanonicalUser": "ann" })),
        with("Action", json!("S3:getobject")),
        with("Action", json!("s3:GetObjec?")),
        with("Resource", json!("arn:aws:s3:::box/**")),
        with("Sid", json!("")),
        with("Condition", json!({})),
    ] {
        let single = json!({ "Id": "x", "Statement": statement }).to_string();
        assert_eq!(parse(&format!("\u{feff} {single}\n")).as_ref(), Ok(&expected), "{single}");
    }
}

#[test]
fn malformed_documents_are_refused() {
    let valid = allow("ann", "GetObject", "box/*");
    for (document, reason) in [
        (String::new(), "EOF"),
        ("[]".to_owned(), "must be an object"),
        ("{}".to_owned(), "needs a Statement"),
        (document(&[]), "needs a Statement"),
        (document(&[json!("Allow")]), "statement 1: it must be an object"),
        (document(&[valid.clone(), Value::Null]), "null"),
        (json!({ "Version": "2030-01-01", "Statement": valid }).to_string(), "Version must be"),
        (
            json!({ "Statement": valid, "Statements": [] }).to_string(),
            "\"Statements\" is not supported",
        ),
        (format!(r#"{{"Statement": {valid}, "Statement": {valid}}}"#), "appears twice"),
        (
            json!({ "Statement": allow("*", "*", "box/${aws:username}") }).to_string(),
            "needs \"Version\"",
        ),
        (format!("{} x", document(std::slice::from_ref(&valid))), "trailing"),
        ("[".repeat(POLICY_BYTES_MAX), "recursion"),
        (" ".repeat(POLICY_BYTES_MAX + 1), "more than 20480 bytes"),
    ] {
        assert_refused(&document, reason);
    }
}

#[test]
fn statements_that_would_not_be_enforced_are_refused() {
    let read = || allow("ann", "GetObject", "box/*");
    let mut cases = vec![
        (with("Effect", json!("allow")), "Effect must be"),
        (with("Conditions", json!({})), "\"Conditions\" is not supported"),
        (with("NotAction", json!("s3:PutObject")), "either Action or NotAction"),
        (with("Principal", json!("ann")), "must be an object"),
        (with("Principal", json!({})), "names no principal"),
        (with("Principal", json!({ "AWS": [] })), "list of strings"),
        (with("Principal", json!({ "Service": "logging" })), "\"Service\" are not supported"),
        (allow("arn:aws:iam::1:role/ann", "GetObject", "box/*"), "the principal"),
        (allow("arn:aws:iam::1:user/a*", "GetObject", "box/*"), "the principal"),
        (negated(read(), "Principal"), "NotPrincipal needs Deny"),
        (negated(deny("*", "GetObject", "box/*"), "Principal"), "NotPrincipal needs Deny"),
        (allow("ann", "GetObject GetObjects", "box/*"), "\"s3:GetObjects\" is not"),
        (deny("ann", "GetObject CreateBucket", "box box/*"), "cannot deny"),
        (deny("ann", "GetObject", "box/"), "would deny nothing"),
        (when(deny("*", "*", "box"), "Null", "aws:SecureTransport", "true"), "would deny nothing"),
        (allow("ann", "Duplicate*", "box/*"), "is not supported"),
        (with("Action", json!("kms:*")), "is not supported"),
        (with("Action", json!([])), "list of strings"),
        (allow("ann", "GetObject", "box/* docs/*"), "is not arn:aws:s3:::box"),
        (allow("ann", "GetObject", "boxes"), "is not arn:aws:s3:::box"),
        (with("Resource", json!("box/*")), "is not arn:aws:s3:::box"),
        (allow("ann", "GetObject", "box/${aws:PrincipalTag/a}"), "is not supported"),
        (allow("ann", "GetObject", "box/${aws:username"), "lacks its }"),
        (deny("ann", "GetObject", "box"), "would deny nothing"),
        (deny("ann", "ListBucket", "box/*"), "would deny nothing"),
        (negated(deny("ann", "*", "box box/*"), "Action"), "would deny nothing"),
        (with("Condition", json!({ "Bool": {} })), "no condition key"),
        (
            with("Condition", json!({ "Bool": { "aws:SecureTransport": [true, false] } })),
            "true or false",
        ),
    ];
    for field in ["Effect", "Principal", "Action", "Resource"] {
        let mut statement = read();
        statement.as_object_mut().unwrap().remove(field);
        cases.push((statement, field));
    }
    for (operator, key, value, reason) in [
        ("DateLessThan", "aws:CurrentTime", "2030-01-01", "key \"aws:CurrentTime\""),
        ("NumericLessThan", "s3:max-keys", "5", "key \"s3:max-keys\""),
        ("StringEquals", "s3:x-amz-grant-read", "id=ann", "is not supported"),
        ("StringEquals", "s3:ExistingObjectTag/", "a", "is not supported"),
        ("StringEquals", "s3:prefix/a", "a", "is not supported"),
        ("ForAnyValue:StringEquals", "s3:prefix", "a", "the operator"),
        ("stringequals", "s3:prefix", "a", "the operator"),
        ("NullIfExists", "s3:prefix", "true", "the operator"),
        ("Bool", "s3:prefix", "true", "the operator"),
        ("IpAddress", "aws:Referer", "10.0.0.1", "the operator"),
        ("Null", "aws:userid", "true", "never null"),
        ("StringEquals", "s3:signatureAge", "5", "does not compare numbers"),
        ("NumericEquals", "s3:signatureAge", "soon", "whole number"),
        ("NumericEquals", "s3:prefix", "5", "the operator"),
        ("Null", "s3:prefix", "yes", "true or false"),
        ("StringEquals", "aws:SourceIp", "10.0.0.1", "needs IpAddress"),
        ("StringEquals", "aws:SecureTransport", "true", "needs Bool"),
        ("IpAddress", "aws:SourceIp", "10.0.0.0/33", "not an IP address"),
    ] {
        cases.push((when(read(), operator, key, value), reason));
    }
    for (statement, reason) in cases {
        let document = document(&[read(), statement]);
        assert_refused(&document, "statement 2: ");
        assert_refused(&document, reason);
    }
}

/// Such a statement would look like a protection and give none.
#[test]
fn a_deny_whose_condition_no_action_can_meet_is_refused() {
    for (key, never, sometimes) in [
        ("s3:ExistingObjectTag/keep", "PutObject AbortMultipartUpload ListBucket", "DeleteObject"),
        ("s3:RequestObjectTag/keep", "GetObject DeleteObject", "PutObjectTagging"),
        ("s3:prefix", "GetObject PutBucketAcl", "ListBucketMultipartUploads"),
        ("s3:x-amz-acl", "GetObject DeleteObject", "PutBucketAcl"),
        ("s3:x-amz-storage-class", "GetObject ListBucket", "PutObject"),
        ("s3:delimiter", "PutObject", "ListBucket"),
        ("s3:x-amz-copy-source", "GetObject", "PutObject"),
    ] {
        let denial = |operator, actions: &str| {
            document(&[when(deny("*", actions, "box box/*"), operator, key, "a")])
        };
        assert_refused(&denial("StringEquals", never), "would deny nothing");
        parse(&denial("StringEquals", &format!("{never} {sometimes}"))).unwrap();
        parse(&denial("StringNotEquals", never)).unwrap();
    }
}

#[test]
fn the_longest_policy_fits_in_a_command() {
    let statement = |pattern: &str| [allow("ann", "GetObject", &format!("box/{pattern}"))];
    let room = POLICY_BYTES_MAX - document(&statement("")).len();
    let mut cluster = cluster();
    cluster.set_policy(&statement(&"a?".repeat(room / 2)));
    let stored = policy::document(&cluster.state, &name("box")).unwrap().unwrap();
    assert!(stored.len() >= POLICY_BYTES_MAX - 1);
}

#[test]
fn networks_contain_exactly_their_addresses() {
    for (network, inside, outside) in [
        ("10.1.2.3", "10.1.2.3", "10.1.2.2"),
        ("10.1.2.3/23", "10.1.3.255", "10.1.4.0"),
        ("10.0.0.0/8", "::ffff:10.9.9.9", "::10.9.9.9"),
        ("0.0.0.0/0", "255.255.255.255", "::1"),
        ("2001:db8::/33", "2001:db8:7fff::1", "2001:db8:8000::"),
        ("::/0", "ffff::", "::ffff:10.0.0.1"),
    ] {
        let network: Network = name(network);
        assert!(network.contains(name(inside)) && !network.contains(name(outside)), "{network}");
    }
    for text in
        ["", "10.0.0", "10.0.0.0/", "10.0.0.0/8/8", "::/129", "::ffff:10.0.0.1", "localhost"]
    {
        assert!(text.parse::<Network>().is_err(), "{text}");
    }
}
