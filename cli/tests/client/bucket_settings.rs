//! Tests of the commands for a bucket's S3 settings, and of `--require-encryption`.

use std::fs::File;

use serde_json::{Value, json};

use crate::fake::refused;
use crate::folders::Fixture;
use crate::{assert_exit, command, json as json_of, text};

const LOCK: &str = "POST /api/v1/locks/b%2F.settings";

/// Starts a peer whose bucket `b` has this setting.
fn with(setting: &str, document: &Value) -> Fixture {
    let f = Fixture::new();
    f.peer.script(LOCK, &[(200, r#"{"state":"granted","fence":1}"#)]);
    f.peer.script(&format!("GET /api/v1/buckets/b/{setting}"), &[(200, &document.to_string())]);
    f.peer.script("PUT /api/v1/buckets/b/", &[(200, r#"{"public":false}"#)]);
    f.peer.script("DELETE /api/v1/buckets/b/", &[(204, "")]);
    f
}

/// Runs a command against a stored document, and returns the new one.
#[track_caller]
fn edited(document: &Value, line: &str) -> Value {
    let f = with(line.split(' ').next().unwrap(), document);
    assert_exit(&f.run(&format!("bucket {line}")), 0, "");
    f.peer.last_body("PUT")
}

#[test]
fn the_output_of_the_aws_cli_is_unwrapped() {
    let inner = json!({ "Field": true });
    for (name, saved) in [
        ("policy", json!({ "Policy": inner.to_string() })),
        ("public-access-block", json!({ "PublicAccessBlockConfiguration": inner })),
        ("object-lock", json!({ "ObjectLockConfiguration": inner })),
    ] {
        let f = with(name, &Value::Null);
        f.write("in.json", saved.to_string());
        assert_exit(&f.run(&format!("bucket {name} set b in.json")), 0, "");
        assert_eq!(f.peer.last_body("PUT"), inner);
    }
}

#[test]
fn public_writes_and_an_origin_without_a_scheme_are_pointed_out() {
    let f = with("policy", &Value::Null);
    f.peer
        .script("PUT /api/v1/buckets/b/policy", &[(200, r#"{"public":true,"public_write":true}"#)]);
    f.write("in.json", "{}");
    assert_exit(&f.run("bucket policy set b in.json"), 0, "overwrite or delete");
    assert_exit(&f.run("bucket cors add b --origin a.example"), 2, "needs a scheme");
}

#[test]
fn documents_are_shown_and_sent_unchanged() {
    let document = "\u{feff}{\r\n  \"Field\": 1\r\n}\r\n";
    for name in [
        "versioning",
        "lifecycle",
        "cors",
        "object-lock",
        "policy",
        "public-access-block",
        "website",
    ] {
        let f = with(name, &json!({ "Field": "\u{1b}[0m" }));
        let shown = f.run(&format!("bucket {name} show b"));
        assert!(json_of(&shown)["Field"] == "\u{1b}[0m" && !text(&shown).contains('\u{1b}'));
        f.write("in.json", document);
        assert_exit(&f.run(&format!("bucket {name} set b in.json")), 0, "");
        let mut piped = command(&[&f.peer.url], &["bucket", name, "set", "b", "-"], &f.path(""));
        assert_exit(&piped.stdin(File::open(f.path("in.json")).unwrap()).output().unwrap(), 0, "");
        let requests = f.peer.recorded(&format!("PUT /api/v1/buckets/b/{name}"));
        assert_eq!(requests.iter().map(|it| &it.body).collect::<Vec<_>>(), [document; 2]);
        assert_exit(&with(name, &Value::Null).run(&format!("bucket {name} show b")), 3, "has no");
    }
}

#[test]
fn an_unusable_file_is_not_sent() {
    let f = with("policy", &Value::Null);
    f.write("utf16", b"\xff\xfe{\0}\0");
    f.write("large", vec![b'x'; (1 << 20) + 1]);
    for (file, status, message) in
        [("-", 2, "empty"), ("utf16", 2, "not UTF-8"), ("large", 2, "1 MiB"), ("gone", 3, "gone")]
    {
        assert_exit(&f.run(&format!("bucket policy set b {file}")), status, message);
    }
    assert_eq!(f.peer.requests_with("/api/"), 0);
}

#[test]
fn a_lifecycle_rule_joins_the_others_and_never_replaces_one() {
    let old = json!({ "ID": "old", "FromANewerPeer": 1 });
    let new = json!({
        "ID": "expire:tmp/", "Status": "Enabled", "Filter": { "Prefix": "tmp/" }, "Expiration": { "Days": 30 },
    });
    let (add, both) =
        ("lifecycle add b --prefix tmp/ --expire-days", json!({ "Rules": [old, new] }));
    assert_eq!(edited(&Value::Null, &format!("{add} 30")), json!({ "Rules": [new] }));
    assert_eq!(edited(&json!({ "Rules": [old] }), &format!("{add} 30")), both);
    assert_eq!(edited(&both, &format!("{add} 30")), both);
    assert_eq!(edited(&both, "lifecycle rm b --id old"), json!({ "Rules": [new] }));

    let f = with("lifecycle", &both);
    assert_exit(&f.run(&format!("bucket {add} 90")), 4, "exists with other values");
    assert_exit(&f.run("bucket lifecycle rm b --id old --id typo"), 3, "\"typo\"");
    assert_eq!(f.peer.requests_with("PUT") + f.peer.requests_with("DELETE"), 0);
    assert_exit(&f.run("bucket lifecycle rm b --id old --id expire:tmp/"), 0, "");
    assert_eq!(f.peer.requests_with("DELETE /api/v1/buckets/b/lifecycle"), 1);
}

#[test]
fn an_edit_holds_a_lock_and_stops_if_it_cannot_read() {
    let f = with("cors", &Value::Null);
    let add = "bucket cors add b --origin https://a.example/ --method get,put";
    assert_exit(&f.run(add), 0, "");
    let methods: Vec<_> = f.peer.recorded("").iter().map(|it| it.line[..3].to_owned()).collect();
    assert_eq!(methods, ["POS", "GET", "PUT", "POS"]);
    let rule = &f.peer.last_body("PUT")["CORSRules"][0];
    assert_eq!(rule["AllowedOrigins"], json!(["https://a.example"]));
    assert_eq!(rule["AllowedMethods"], json!(["GET", "PUT"]));

    let (status, body) = refused(404, "not_found", "no route matches /api/v1/buckets/b/cors");
    f.peer.script("GET /api/v1/buckets/b/cors", &[(status, &body)]);
    assert_exit(&f.run(add), 3, "older version");
    assert_eq!(f.peer.recorded(LOCK).len(), 4, "released after the failure");
    f.peer.script(LOCK, &[(200, r#"{"state":"queued","position":1}"#)]);
    assert_exit(&f.run(add), 6, "nothing was changed");
    assert_eq!(f.peer.requests_with("PUT"), 1);
}

#[test]
fn allow_adds_statements_for_exactly_one_folder() {
    let deny =
        json!({ "Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "*" });
    let policy =
        edited(&json!({ "Statement": deny }), "policy allow b/home/ann --user ann --write");
    let [kept, objects, listing] = &policy["Statement"].as_array().unwrap()[..] else {
        panic!("{policy}")
    };
    assert_eq!((kept, policy.get("Version")), (&deny, None));
    assert_eq!(objects["Resource"], "arn:aws:s3:::b/home/ann/*");
    assert_eq!(objects["Action"][2], "s3:PutObject");
    assert_eq!(listing["Condition"]["StringLike"]["s3:prefix"], "home/ann/*");
    assert_eq!(
        edited(&policy, "policy rm b --id user:ann:home/ann/"),
        json!({ "Statement": [deny] })
    );
    let reader = edited(&Value::Null, "policy allow b --user ann");
    assert_eq!(reader["Statement"][0]["Action"], json!(["s3:GetObject", "s3:GetObjectVersion"]));

    let f = with("policy", &Value::Null);
    assert_exit(&f.run("bucket policy allow b/press/* --public"), 2, "without them");
    f.peer.script("PUT /api/v1/buckets/b/policy", &[(200, r#"{"public":true}"#)]);
    assert_exit(&f.run("bucket policy allow b/press --public"), 0, "is public");
    let statement = json!({
        "Sid": "public-read:press/", "Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject"],
        "Resource": "arn:aws:s3:::b/press/*",
    });
    assert_eq!(
        f.peer.last_body("PUT"),
        json!({ "Version": "2012-10-17", "Statement": [statement] })
    );
}

#[test]
fn enabling_keeps_what_the_flags_do_not_name() {
    assert_eq!(edited(&Value::Null, "versioning enable b"), json!({ "Status": "Enabled" }));
    assert_eq!(edited(&Value::Null, "versioning suspend b"), json!({ "Status": "Suspended" }));
    let lock = edited(&Value::Null, "object-lock enable b --mode compliance --years 7");
    assert_eq!(lock["Rule"]["DefaultRetention"], json!({ "Mode": "COMPLIANCE", "Years": 7 }));
    assert_eq!(edited(&lock, "object-lock enable b"), lock);
    let shorter = edited(&lock, "object-lock enable b --mode governance --days 1");
    assert_eq!(shorter["Rule"]["DefaultRetention"], json!({ "Mode": "GOVERNANCE", "Days": 1 }));

    assert_eq!(
        edited(&Value::Null, "website enable b"),
        json!({ "IndexDocument": { "Suffix": "index.html" } })
    );
    let mut site = json!({ "IndexDocument": { "Suffix": "home.htm" }, "RoutingRules": [{}] });
    let changed = edited(&site, "website enable b --error 404.html");
    site["ErrorDocument"]["Key"] = "404.html".into();
    assert_eq!(changed, site);
    let f = with("website", &json!({ "RedirectAllRequestsTo": { "HostName": "h" } }));
    assert_exit(&f.run("bucket website enable b"), 4, "redirects every request");
}

#[test]
fn show_summarises_the_settings_that_the_user_may_read() {
    let f = Fixture::new();
    let bucket = json!({
        "name": "b", "owner": "ann", "created": "2026", "objects": 0, "versions": 0, "bytes": 0,
        "public_access": true,
    });
    f.peer.script("GET /api/v1/buckets/b", &[(200, &bucket.to_string())]);
    let (_, denied) = refused(403, "denied", "permission denied");
    for (name, status, body) in [
        ("policy", 403, denied.as_str()),
        ("public-access-block", 200, "null"),
        ("cors", 200, r#"{"CORSRules":[{"AllowedOrigins":["*"],"AllowedMethods":["GET","PUT"]}]}"#),
        (
            "website",
            200,
            r#"{"IndexDocument":{"Suffix":"i.html"},"ErrorDocument":{"Key":"e.html"}}"#,
        ),
    ] {
        f.peer.script(&format!("GET /api/v1/buckets/b/{name}"), &[(status, body)]);
    }
    let shown = text(&f.run("bucket show b"));
    for line in [
        "public access  yes",
        "policy         not shown",
        "public block   none",
        "CORS           GET, PUT from *",
        "website        index i.html, error page e.html",
    ] {
        assert!(shown.contains(line), "{shown}");
    }
}

#[test]
fn encryption_is_shown_and_a_refusal_changes_nothing_else() {
    let f = Fixture::new();
    let member = |name, encrypts| json!({ "peer_id": name, "name": name, "encrypts": encrypts });
    let mixed = json!({ "required": false, "members": [member("a0", true), member("a1", false)] });
    f.peer.script("GET /api/v1/cluster/encryption", &[(200, &mixed.to_string())]);
    assert!(text(&f.run("cluster config")).contains("not required; not encrypting: a1\n"));
    let shown = json_of(&f.run("cluster config --json"));
    assert_eq!((&shown["encryption"], &shown["replicas"]), (&mixed, &json!(3)));

    let (status, body) = refused(409, "conflict", "not every member encrypts");
    let responses = [(status, body.as_str()), (200, r#"{"required":true,"members":[]}"#)];
    f.peer.script("PUT /api/v1/cluster/encryption", &responses);
    assert_exit(&f.run("cluster config --require-encryption true --replicas 2"), 4, "not every");
    assert_eq!(f.peer.requests_with("PATCH"), 0);
    assert!(text(&f.run("cluster config --require-encryption true")).contains("  required\n"));
    assert_eq!(f.peer.last_body("PUT"), json!({ "required": true }));
}
