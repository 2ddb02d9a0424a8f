//! Tests what `shoal watch` sends and prints.

use serde_json::{Value, json};

use crate::fake::{FakePeer, LOST, object, refused};
use crate::folders::Fixture;
use crate::{assert_exit, shoal, text};

const GONE: &str = r#"{"status":410,"kind":"conflict","reason":"peer_restarted","detail":"old"}"#;

fn page(cursor: &str, changes: &[(&str, bool)]) -> String {
    let change = |(key, exists): &(&str, bool)| {
        let stored = object("box", key, &json!({ "cid": "bafy", "size": 1 }), "text/plain");
        let stored: Value = serde_json::from_str(&stored).unwrap();
        json!({ "key": key, "object": exists.then_some(stored) })
    };
    let changes: Vec<Value> = changes.iter().map(change).collect();
    json!({ "changes": changes, "cursor": cursor, "more": false }).to_string()
}

fn script(peer: &FakePeer, cursor: &str, responses: &[(u16, &str)]) {
    peer.script(&format!("GET /api/v1/changes/box?prefix=p%2F&cursor={cursor}&"), responses);
}

/// Makes the command end with exit status 5 when it reaches `cursor`.
fn deny(peer: &FakePeer, cursor: &str) {
    let (status, problem) = refused(403, "denied", "no longer allowed");
    script(peer, cursor, &[(status, &problem)]);
}

#[test]
fn prints_changes_and_continues_from_the_same_cursor_after_an_outage() {
    let f = Fixture::new();
    f.remote(&["a"]);
    f.peer.script("GET /api/v1/changes/box?", &[(200, &page("1", &[]))]);
    let changes = page("2", &[("p/a\x1b[2J", true), ("p/b", false)]);
    script(&f.peer, "1", &[(LOST, ""), (LOST, ""), (200, &changes)]);
    deny(&f.peer, "2");
    let output = f.run("watch box/p");
    assert_eq!(text(&output), "changed  box/p/a [2J\ndeleted  box/p/b\n");
    assert_eq!(output.status.code(), Some(5));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(errors.matches("retrying").count(), 1, "{errors}");
}

#[test]
fn json_reports_a_reset_before_the_new_cursor() {
    let f = Fixture::new();
    f.peer.script("GET /api/v1/changes/box?", &[(200, &page("5", &[]))]);
    script(&f.peer, "1", &[(410, GONE)]);
    script(&f.peer, "5", &[(200, &page("6", &[("p/b", false)]))]);
    deny(&f.peer, "6");
    let output = f.run("watch box/p --cursor 1 --json");
    assert_exit(&output, 5, "no longer allowed");
    let rows: Vec<Value> =
        text(&output).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let expected = [
        json!({ "event": "cursor", "cursor": "1" }),
        json!({ "event": "reset", "reason": "peer_restarted", "detail": "old" }),
        json!({ "event": "cursor", "cursor": "5" }),
        json!({ "event": "deleted", "bucket": "box", "key": "p/b", "object": null }),
        json!({ "event": "cursor", "cursor": "6" }),
    ];
    assert_eq!(rows, expected);
}

#[test]
fn another_peer_continues_a_cursor_that_a_restarted_one_cannot() {
    let (f, other) = (Fixture::new(), FakePeer::start());
    script(&f.peer, "1", &[(410, GONE)]);
    script(&other, "1", &[(200, &page("2", &[("p/a", true)]))]);
    deny(&f.peer, "2");
    let output =
        shoal(&[&f.peer.url, &other.url], &["watch", "box/p", "--cursor", "1"], &f.path(""));
    assert_eq!(text(&output), "changed  box/p/a\n");
}

#[test]
fn a_missing_bucket_ends_the_command() {
    let f = Fixture::new();
    let (status, problem) = refused(404, "not_found", "bucket box does not exist");
    f.peer.script("GET /api/v1/changes/box?", &[(status, &problem)]);
    assert_exit(&f.run("watch box"), 3, "bucket box does not exist");
}
