//! Tests what `shoal share` sends and prints.

use std::fs::File;

use serde_json::{Value, json};

use crate::folders::Fixture;
use crate::{assert_exit, assert_notes, command, json as json_of, text};

const CREATE: &str = "POST /api/v1/shares";

fn link(id: &str, path: Option<&str>) -> Value {
    json!({
        "id": id, "kind": "drop_box", "bucket": "box", "key": "in/", "path": path, "creator": "ann",
        "label": "scans", "created": "2026", "expires": null, "password": true, "state": "active",
        "upload": { "bytes": 1024, "files": 1, "max_bytes": 2048, "max_files": 5 },
    })
}

#[test]
fn create_prints_only_the_url_and_reads_the_password_from_standard_input() {
    let f = Fixture::new();
    f.peer.script(CREATE, &[(201, &link("7", Some("/s/abc")).to_string())]);
    f.write("password", "open sesame\n");
    let line = "share create box/in/ --upload --max-size 2KiB --expires 1h --password";
    let mut shoal = command(&[&f.peer.url], &line.split(' ').collect::<Vec<_>>(), &f.path(""));
    let output = shoal.stdin(File::open(f.path("password")).unwrap()).output().unwrap();
    assert_exit(&output, 0, "only on this machine");
    assert_eq!(text(&output), format!("{}/s/abc\n", f.peer.url));
    let sent: Value = serde_json::from_str(&f.peer.recorded(CREATE)[0].body).unwrap();
    let expected = json!({
        "bucket": "box", "key": "in/", "label": "", "expires_in_ms": 3_600_000,
        "password": "open sesame", "upload": { "max_bytes": 2048 },
    });
    assert_eq!(sent, expected);
}

#[test]
fn limits_without_a_drop_box_are_a_usage_error() {
    let f = Fixture::new();
    for line in ["share create box/a --max-size 1GB", "share create box/ --max-files 3"] {
        assert_eq!(f.run(line).status.code(), Some(2), "{line}");
    }
    assert_eq!(f.peer.requests_with("/api/"), 0);
}

#[test]
fn ls_follows_pages_and_rm_revokes() {
    let f = Fixture::new();
    let first = json!({ "shares": [link("7", Some("/s/abc"))], "next": "7" }).to_string();
    let last = json!({ "shares": [link("9", None)], "next": null }).to_string();
    f.peer
        .script("GET /api/v1/shares", &[(200, &first), (200, &last), (200, &first), (200, &last)]);
    let listed = json_of(&f.run("share ls box/in/ --json"));
    assert_eq!(listed["shares"][0]["url"], format!("{}/s/abc", f.peer.url));
    assert_eq!(
        (&listed["shares"][1]["id"], &listed["shares"][1]["url"]),
        (&json!("9"), &json!(null))
    );
    assert_eq!(f.peer.requests_with("bucket=box&key=in%2F"), 2);
    let table = text(&f.run("share ls"));
    assert!(table.lines().count() == 3 && table.contains("1.00 KiB/2.00 KiB"), "{table}");

    f.peer.script("DELETE /api/v1/shares/7", &[(200, "")]);
    assert_eq!(text(&f.run("share rm 7")), "revoked link 7\n");
}

#[test]
fn ls_mentions_people_on_standard_error() {
    let f = Fixture::new();
    let page = json!({ "shares": [link("7", None)], "next": null });
    f.peer.script("GET /api/v1/shares", &[(200, &page.to_string())]);
    let output = f.run("share ls");
    assert_notes(&output, &["this URL works", "--people"]);
    assert_eq!(text(&output).lines().count(), 2);
    assert!(f.run("share ls --json").stderr.is_empty());
}

#[test]
fn a_fixed_link_is_requested_and_listed_as_such() {
    let f = Fixture::new();
    for other in ["--upload", "--user kim", "--write", "--max-files 3"] {
        assert_eq!(f.run(&format!("share create box/a --fixed {other}")).status.code(), Some(2));
    }
    let mut fixed = link("7", Some("/s/abc"));
    fixed["fixed"] = json!(true);
    f.peer.script(CREATE, &[(201, &fixed.to_string())]);
    assert_eq!(json_of(&f.run("share create box/a --fixed --json"))["fixed"], true);
    assert!(f.peer.recorded(CREATE)[0].body.contains(r#""fixed":true"#));
    f.peer.script("GET /api/v1/shares", &[(200, &json!({ "shares": [fixed] }).to_string())]);
    assert!(text(&f.run("share ls")).contains("fixed_file"));
}
