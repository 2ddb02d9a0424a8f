//! Tests of the commands that manage peers, buckets, users and tokens.

use std::fs;

use serde_json::{Value, json};

use crate::fake::{FakePeer, refused};
use crate::{DeadPeer, assert_exit, command, home, json as json_of, names_in, shoal, text};

#[test]
fn paginates_users_and_tokens() {
    let (peer, home) = (FakePeer::start(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let user = |name: &&str| json!({ "name": name, "role": "user", "created": "2026" });
    let token = |id: &&str| json!({ "id": id, "user": "ann", "label": "l", "created": "2026" });
    let page = |collection: &str, rows: Vec<Value>, next: Option<&str>| {
        json!({ collection: rows, "next": next }).to_string()
    };
    let users = |names: &[&str], next| page("users", names.iter().map(user).collect(), next);
    let tokens = |ids: &[&str], next| page("tokens", ids.iter().map(token).collect(), next);
    let first =
        ["users", "tokens"].map(|collection| format!("GET /api/v1/{collection}?limit=1000"));
    peer.script(&first[0], &[(200, &users(&["ann", "bob"], Some("bob")))]);
    peer.script(&format!("{}&after=bob", first[0]), &[(200, &users(&[], Some("c&d")))]);
    peer.script(&format!("{}&after=c%26d", first[0]), &[(200, &users(&["eve"], None))]);
    peer.script(&first[1], &[(200, &tokens(&["7"], Some("7")))]);
    peer.script(&format!("{}&after=7", first[1]), &[(200, &tokens(&["8", "9"], None))]);
    for (args, collection, field, expected) in [
        (["user", "ls"], "users", "name", &["ann", "bob", "eve"][..]),
        (["key", "ls"], "tokens", "id", &["7", "8", "9"]),
    ] {
        let found = json_of(&run(&[args[0], args[1], "--json"]));
        let rows: Vec<_> = found[collection]
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row[field].as_str().unwrap())
            .collect();
        assert_eq!(rows, expected);
        assert_eq!(found["next"], Value::Null, "every page was fetched");
        let table = text(&run(&args));
        assert!(expected.iter().all(|name| table.contains(name)), "{table}");
    }
    // A peer that repeats a page must not cause an endless loop.
    peer.script(&format!("{}&after=c%26d", first[0]), &[(200, &users(&["eve"], Some("c&d")))]);
    assert_exit(&run(&["user", "ls"]), 1, "the same page");
    peer.script(&format!("{}&after=7", first[1]), &[(200, &tokens(&["8"], Some("7")))]);
    assert_exit(&run(&["key", "ls"]), 1, "the same page");
}

#[test]
fn uses_the_local_admin_token_by_default() {
    let (peer, home) = (FakePeer::start(), home());
    let data = home.path().join("data-home/shoal");
    fs::create_dir_all(&data).unwrap();
    fs::write(data.join("admin-token"), "of-this-machine\n").unwrap();
    let sent = |args: &[&str]| {
        assert_exit(&shoal(&[&peer.url], args, home.path()), 0, "");
        peer.recorded("GET /api/v1/cluster").pop().unwrap().headers.get("authorization").cloned()
    };
    assert_eq!(sent(&["cluster", "status"]).as_deref(), Some("Bearer of-this-machine"));
    assert_eq!(sent(&["cluster", "status", "--token", "given"]).as_deref(), Some("Bearer given"));
    fs::remove_file(data.join("admin-token")).unwrap();
    assert_eq!(sent(&["cluster", "status"]), None);
    let mut with_variable = command(&[&peer.url], &["cluster", "status"], home.path());
    assert_exit(&with_variable.env("SHOAL_TOKEN", "from-env").output().unwrap(), 0, "");
    assert_eq!(peer.recorded("GET /api/v1/cluster")[3].headers["authorization"], "Bearer from-env");
    let wrong = shoal(&[&peer.url], &["cluster", "status", "--token", "a b"], home.path());
    assert_exit(&wrong, 2, "invalid characters");
    let mut help = command(&[&peer.url], &["--help"], home.path());
    let help = help.env("SHOAL_TOKEN", "very-secret").output().unwrap();
    assert!(text(&help).contains("SHOAL_TOKEN") && !text(&help).contains("very-secret"));
}

#[test]
fn fails_over_after_a_401() {
    let (unauthorized, known, dead) = (FakePeer::start(), FakePeer::start(), DeadPeer::bind());
    let home = home();
    let (_, document) = refused(401, "denied", "no token");
    unauthorized.script("GET", &[(401, &document)]);
    let peers = [unauthorized.url.as_str(), &known.url];
    assert_exit(&shoal(&peers, &["cluster", "status"], home.path()), 0, "");
    let peers = [unauthorized.url.as_str(), &dead.url];
    assert_exit(&shoal(&peers, &["cluster", "status"], home.path()), 5, "SHOAL_TOKEN");
}

#[test]
fn peers_are_drained_removed_and_changed_by_name() {
    let (peer, home) = (FakePeer::start(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let view = r#"{"peer_id":"12D3KooX","name":"a0","zone":"z","capacity":1,"used":0,"state":"draining","raft":"voter","addrs":[]}"#;
    let drain = "POST /api/v1/cluster/peers/12D3KooX/drain?wait_ms=5000";
    peer.script(drain, &[(202, view), (202, view), (200, view)]);
    assert_eq!(json_of(&run(&["cluster", "drain", "a0", "--json"]))["peer_id"], "12D3KooX");
    assert_eq!(peer.recorded(drain).len(), 3, "polled until it is done");
    peer.script("POST /api/v1/cluster/peers/12D3KooX/drain?wait_ms=0", &[(202, view)]);
    assert_exit(&run(&["cluster", "drain", "12D3", "--wait", "0"]), 6, "do not switch it off");
    peer.script("PATCH /api/v1/cluster/peers/12D3KooX", &[(200, view)]);
    assert_exit(&run(&["cluster", "set", "a0", "--zone", "", "--capacity", "2kB"]), 0, "");
    let body = &peer.recorded("PATCH /api/v1/cluster/peers/12D3KooX")[0].body;
    assert_eq!(body, r#"{"zone":"","capacity":2000}"#);
    peer.script("DELETE /api/v1/cluster/peers/12D3KooX", &[(204, "")]);
    assert_exit(&run(&["cluster", "remove", "12D3KooX"]), 0, "");
    assert_exit(&run(&["cluster", "remove", "a1"]), 3, "no peer \"a1\"");
    peer.script(
        "POST /api/v1/cluster/invites",
        &[(201, r#"{"id":"i","ticket":"t","expires":"e"}"#)],
    );
    let invited = run(&["cluster", "invite", "--valid-for", "1h"]);
    assert_eq!(text(&invited), "t\n");
    assert_exit(&invited, 0, "sudo shoald setup --join TICKET");
    assert_eq!(
        peer.recorded("POST /api/v1/cluster/invites")[0].body,
        r#"{"valid_ms":3600000,"label":""}"#
    );
}

#[test]
fn an_error_names_its_subject_once_and_the_endpoint_only_if_that_matters() {
    let (peer, home) = (FakePeer::start(), home());
    let online = refused(409, "conflict", "a0 is online; run `shoal cluster drain 12D3KooX`");
    for ((status, document), expected) in [
        (online, "a0 is online; run `shoal cluster drain a0`"),
        (refused(403, "denied", "ask an administrator"), "cannot remove a0: ask an administrator"),
        (refused(500, "internal", "disk error"), "cannot remove a0: URL: disk error"),
        (refused(409, "conflict", "this peer stops"), "cannot remove a0: URL: this peer stops"),
        ((403, "<html>".to_owned()), "cannot remove a0: URL: 403 Forbidden"),
    ] {
        peer.script("DELETE /api/v1/cluster/peers/12D3KooX", &[(status, &document)]);
        let failed = shoal(&[&peer.url], &["cluster", "remove", "a0"], home.path());
        let shown = String::from_utf8(failed.stderr).unwrap().replace(&peer.url, "URL");
        assert_eq!(shown, format!("shoal: {expected}\n"));
    }
}

#[test]
fn creates_and_removes_buckets_users_and_tokens() {
    let (peer, home) = (FakePeer::start(), home());
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let body = |line: &str| peer.recorded(line).pop().unwrap().body;
    let bucket = r#"{"name":"b","owner":"ann","created":"2026","objects":0,"versions":0,"bytes":0,"keep_versions":3,"quota_bytes":null,"quota_objects":null}"#;
    peer.script("PUT /api/v1/buckets/b", &[(201, bucket)]);
    assert_eq!(
        json_of(&run(&["bucket", "create", "b", "--keep-versions", "3", "--json"]))["owner"],
        "ann"
    );
    assert_eq!(body("PUT /api/v1/buckets/b"), r#"{"keep_versions":3}"#);
    let (_, exists) = refused(409, "conflict", "bucket b exists");
    peer.script("PUT /api/v1/buckets/b", &[(409, &exists)]);
    assert_exit(&run(&["bucket", "create", "b"]), 4, "bucket b exists");
    peer.script("PATCH /api/v1/buckets/b", &[(200, bucket)]);
    assert_exit(&run(&["bucket", "set", "b", "--quota", "1GB", "--quota-objects", "0"]), 0, "");
    assert_eq!(body("PATCH /api/v1/buckets/b"), r#"{"quota_bytes":1000000000,"quota_objects":0}"#);
    assert_exit(&run(&["bucket", "set", "b"]), 2, "nothing to change");
    peer.script("DELETE /api/v1/", &[(204, "")]);
    for args in [["bucket", "rm", "b"], ["user", "rm", "b"], ["key", "revoke", "b"]] {
        assert_exit(&run(&args), 0, "");
    }
    peer.script("POST /api/v1/users", &[(201, r#"{"name":"ann","role":"user","created":"2026"}"#)]);
    assert_exit(&run(&["user", "create", "ann"]), 0, "");
    assert_eq!(body("POST /api/v1/users"), r#"{"name":"ann","admin":false,"restricted":true}"#);
    peer.script("POST /api/v1/tokens", &[(201, r#"{"id":"i","user":"ann","token":"secret"}"#)]);
    assert_eq!(text(&run(&["key", "create", "--user", "ann", "--label", "l"])), "secret\n");
    assert_eq!(body("POST /api/v1/tokens"), r#"{"user":"ann","label":"l"}"#);
    assert_eq!(names_in(home.path()), [""; 0], "no token is stored");
}

#[test]
fn a_quota_is_shown_and_changed_one_limit_at_a_time() {
    let (peer, home) = (FakePeer::start(), home());
    let run =
        |args: &[&str]| shoal(&[&peer.url], &[&["user", "quota"], args].concat(), home.path());
    let report = r#"{"user":"ann","quota_bytes":null,"quota_buckets":3,"buckets":1,"bytes":10,"object_bytes":1,"part_bytes":2,"pin_bytes":3,"upload_bytes":4,"counting":false}"#;
    peer.script("GET /api/v1/whoami", &[(200, r#"{"name":"ann","role":"user","created":"2026"}"#)]);
    peer.script("GET /api/v1/users/ann/quota", &[(200, report)]);
    assert!(text(&run(&[])).contains("buckets  1 of 3\nstored   10 B, no limit\n"));
    let patch = "PATCH /api/v1/users/ann/quota";
    peer.script(patch, &[(200, report)]);
    for (flag, value, body) in [
        ("--bytes", "1GB", r#"{"quota_bytes":1000000000}"#),
        ("--bytes", "none", r#"{"quota_bytes":null}"#),
        ("--buckets", "0", r#"{"quota_buckets":0}"#),
    ] {
        assert_exit(&run(&["ann", flag, value]), 0, "");
        assert_eq!(peer.recorded(patch).pop().unwrap().body, body);
    }
    assert_exit(&run(&["ann", "--buckets", "many"]), 2, "whole number");
    assert_exit(&run(&["--bytes", "1GB"]), 2, "NAME");
}

#[test]
fn options_are_validated_changed_and_shown() {
    let peer = FakePeer::start();
    let home = home();
    let run =
        |args: &[&str]| shoal(&[&peer.url], &[&["cluster", "config"], args].concat(), home.path());
    assert_exit(&run(&["--url", "https://files.example/path"]), 2, "--url");
    let patch = "PATCH /api/v1/cluster/options";
    peer.script(patch, &[(200, r#"{"url":null,"degraded_writes":true}"#)]);
    let changed = json_of(&run(&["--url", "none", "--degraded-writes", "true", "--json"]));
    assert_eq!(changed["degraded_writes"], true);
    assert_eq!(peer.recorded(patch).pop().unwrap().body, r#"{"url":"","degraded_writes":true}"#);
}

#[test]
fn single_copies_are_reported_by_uploads_status_and_drains() {
    let peer = FakePeer::start();
    let home = home();
    let run = |args: &[&str]| shoal(&[&peer.url], args, home.path());
    let mut status = json!(protocol_api::Status::default());
    status["safety"] = json!({ "summary": "At risk.", "single_copies": true });
    status["peer_details"] = json!({ "12D3KooX": { "witness": true } });
    peer.script("GET /api/v1/status", &[(200, &status.to_string())]);
    assert!(text(&run(&["cluster", "status"])).contains("  witness a0  At risk.\n"));
    assert_eq!(json_of(&run(&["cluster", "status", "--json"]))["witnesses"][0], "12D3KooX");
    peer.script("POST /api/v1/cluster/peers/12D3KooX/drain", &[(200, "")]);
    assert!(text(&run(&["cluster", "drain", "a0"])).contains("keep it running"));

    peer.state.lock().unwrap().is_degraded = true;
    for name in ["a", "b"] {
        fs::write(home.path().join(name), name).unwrap();
    }
    assert_exit(&run(&["upload", "--pin", "a", "b"]), 0, "new files have one copy");
}
