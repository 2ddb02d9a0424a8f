//! Tests of `shoal webhook` and `shoal bucket notification`.

use serde_json::json;

use crate::folders::Fixture;
use crate::{assert_exit, text};

#[test]
fn a_new_secret_is_the_only_output_and_a_private_key_is_not_sent() {
    let f = Fixture::new();
    f.peer
        .script("POST /api/v1/webhooks", &[(201, r#"{"name":"h","arn":"a","secret":"whsec_x"}"#)]);
    f.write("both.pem", "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\n");
    let create = "webhook create h https://receiver.invalid/in";
    assert_exit(&f.run(&format!("{create} --receiver-ca both.pem")), 2, "no private key");
    assert_eq!(f.peer.requests_with("/api/"), 0);

    assert_eq!(text(&f.run(&format!("{create} --batch-size 5"))).trim(), "whsec_x");
    let expected = json!({ "name": "h", "url": "https://receiver.invalid/in", "batch_size": 5 });
    assert_eq!(f.peer.last_body("POST /api/v1/webhooks"), expected);
}

#[test]
fn a_rule_is_added_to_the_existing_ones() {
    let f = Fixture::new();
    let old = json!({ "Id": "old", "QueueArn": "arn:minio:sqs::o:webhook", "Events": ["s3:ObjectAcl:Put"] });
    let stored = json!({ "QueueConfigurations": [old] }).to_string();
    f.peer.script("POST /api/v1/locks/b%2F.settings", &[(200, r#"{"state":"granted","fence":1}"#)]);
    f.peer.script("GET /api/v1/buckets/b/notification", &[(200, &stored)]);
    f.peer.script("PUT /api/v1/buckets/b/notification", &[(204, "")]);
    let line = "bucket notification add b --webhook h --event created,tags --suffix .jpg";
    assert_exit(&f.run(line), 0, "");
    let new = json!({
        "Id": "h:*.jpg",
        "QueueArn": "arn:shoal:sqs::h:webhook",
        "Events": ["s3:ObjectCreated:*", "s3:ObjectTagging:*"],
        "Filter": { "Key": { "FilterRules": [{ "Name": "suffix", "Value": ".jpg" }] } },
    });
    assert_eq!(f.peer.last_body("PUT"), json!({ "QueueConfigurations": [old, new] }));
    assert_exit(&f.run(&line.replace(".jpg", "*.jpg")), 2, "no wildcards");
}

#[test]
fn an_authorization_header_comes_from_a_file_with_one_line() {
    let f = Fixture::new();
    let saved = (200, r#"{"name":"h","arn":"a"}"#);
    f.peer.script("PATCH /api/v1/webhooks/h", &[saved, saved]);
    f.write("header", "\n");
    assert_exit(&f.run("webhook set h --authorization-file header"), 2, "one line");
    f.write("header", "Bearer t\r\n");
    assert_exit(&f.run("webhook set h --authorization-file header"), 0, "");
    assert_eq!(f.peer.last_body("PATCH")["authorization"], "Bearer t");
    assert_exit(&f.run("webhook set h --no-authorization"), 0, "");
    assert_eq!(f.peer.last_body("PATCH")["authorization"], "");
}
