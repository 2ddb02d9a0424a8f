//! Checks that a peer serves what the fixture of each format holds.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::{numbers, read};
use crate::daemon::automatic_tls::download;
use crate::daemon::damage::json;
use crate::daemon::process::Daemon;

/// Checks that the response to a `GET` of each path below `/api/v1` contains its text.
fn assert_responses(daemon: &Daemon, expected: &[(&str, &str)]) {
    for (path, text) in expected {
        let response = daemon.retry(&format!("GET /api/v1/{path}"), "");
        assert!(response.contains(text), "{path}: {response}");
    }
}

/// Like [`assert_responses`], for responses that depend on background work such as indexing.
fn wait_for_responses(daemon: &Daemon, expected: &[(&str, &str)]) {
    for (path, text) in expected {
        let line = format!("GET /api/v1/{path}");
        daemon.wait_until(&format!("{text} in {path}"), || daemon.retry(&line, "").contains(text));
    }
}

/// Sends an anonymous S3 request and returns the response.
fn s3_request(daemon: &Daemon, line: &str, body: &str) -> String {
    let output = daemon.output();
    let address = output.split_whitespace().find_map(|word| word.strip_prefix("s3=")).unwrap();
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    let headers = format!("host: localhost\r\nconnection: close\r\ncontent-length: {}", body.len());
    stream.write_all(format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

pub(super) fn assert_has_the_fixture(daemon: &Daemon) {
    let get = |path: &str| daemon.retry(&format!("GET /api/v1/{path}"), "");
    let large = numbers(20_000);
    assert!(get("objects/docs/large.txt").ends_with(&format!("\r\n\r\n{large}")));
    let note = get("objects/docs/note.txt");
    assert!(note.ends_with("\r\n\r\nsecond") && note.contains("kind=memo"), "{note}");
    assert_eq!(get("versions/docs/note.txt").matches("\"cid\"").count(), 2);
    assert!(get("users").contains("\"ann\""));
    assert!(daemon.retry("GET /public/docs/large.txt", "").ends_with(&large));
    daemon.wait_until("a search hit", || get("search?q=memo").contains("note.txt"));
}

pub(super) fn assert_has_the_s3_fixture(daemon: &Daemon) {
    assert_has_the_fixture(daemon);
    let locked = "/api/v1/objects/vault/ledger?version=15";
    assert!(daemon.retry(&format!("GET {locked}"), "").ends_with("\r\n\r\nlocked"));
    assert_eq!(daemon.request(daemon.connect(), &format!("DELETE {locked}"), "").0, 403);
    assert!(daemon.retry("GET /api/v1/grants?user=ann", "").contains("\"docs\""));
    let whole = s3_request(daemon, "GET /plain/parts", "");
    assert!(whole.contains("\"30dcfd3901d1c613b7fb532281748544-2\""));
    assert!(whole.ends_with(&format!("\r\n\r\n{}tail", "a".repeat(5 << 20))));
    let part = s3_request(daemon, "GET /plain/parts?partNumber=2", "");
    assert!(part.ends_with("\r\n\r\ntail"), "{part}");
}

/// Returns what the share link of the format 3 fixture serves.
fn follow_link(daemon: &Daemon) -> String {
    let shares = daemon.retry("GET /api/v1/shares", "");
    let path = shares.split('"').find(|text| text.starts_with("/s/")).unwrap();
    daemon.retry(&format!("GET {path}?download"), "")
}

pub(super) fn assert_has_the_level_3_fixture(daemon: &Daemon) {
    assert_has_the_fixture(daemon);
    assert!(follow_link(daemon).ends_with("\r\n\r\nsecond"));
    assert_responses(
        daemon,
        &[
            ("trash/docs", "\"old.txt\""),
            ("objects/docs/old.txt?version=18", "\r\n\r\ndeleted"),
            ("groups/family", "[\"ann\"]"),
            ("users/ann/quota", ":5000000,"),
            ("buckets/docs/policy", "docs/home/ann/*"),
            ("buckets/events/notification", "indexer:webhook"),
            ("webhooks", "https://indexer.example/events"),
        ],
    );
}

pub(super) fn assert_has_the_level_4_fixture(daemon: &Daemon) {
    assert_has_the_fixture(daemon);
    assert!(follow_link(daemon).ends_with("\r\n\r\nsecond"));
    wait_for_responses(
        daemon,
        &[
            ("home", "home-admin"),
            ("trash/home-admin?prefix=folder/", "gone.txt"),
            ("file-grants", "folder/letters/"),
            ("cluster/options", "https://files.example"),
            ("search?q=lighthouse", "visit.txt"),
            ("search?mode=best&q=letters", "\"folder\":true"),
        ],
    );
}

/// Checks what format 5 adds, apart from the secrets that its rescue copy omits, and then `earlier`.
pub(super) fn assert_has_the_level_5_fixture(daemon: &Daemon, earlier: fn(&Daemon)) {
    wait_for_responses(
        daemon,
        &[
            ("cluster/options", r#""wait_for_zones":false,"audience":"friends""#),
            ("users", r#""display_name":"Ann Lee""#),
            ("users", r#""disabled_by":"administrator""#),
            ("shared", r#""hidden":true"#),
            ("objects/home-kim/plan.txt", "\r\n\r\nplan"),
            ("buckets/home-admin", r#""thin_history":true"#),
            ("buckets/album", r#""public_folders":["trip/"]"#),
            ("photos?bucket=album", "2024-07-14T10:30:00"),
            ("friends", r#""name":"ben""#),
            ("follows", r#""from":"shared/sea/","to":"copies/ben/""#),
            ("objects/copies/ben/tides.txt", "\r\n\r\ntides"),
        ],
    );
    let path = "/api/v1/thumbnails/album/trip/phone.jpg";
    let thumbnail = download(daemon.connect(), path, "authorization: Bearer fixture\r\n");
    assert!(thumbnail.starts_with(b"RIFF"));
    // The earlier checks read `/public`, which an audience of friends closes.
    daemon.retry("PATCH /api/v1/cluster/options", r#"{"audience": "everyone"}"#);
    earlier(daemon);
    daemon.retry("PATCH /api/v1/cluster/options", r#"{"audience": "friends"}"#);
}

/// Checks what format 6 adds, apart from what its rescue copy omits.
pub(super) fn assert_has_the_level_6_fixture(daemon: &Daemon) {
    assert_responses(
        daemon,
        &[
            ("objects/crumbs/3", "\r\n\r\ncrumb 159"),
            ("friends", r#""address":"127.0.0.1""#),
            ("follows", r#""to":"copies/charts/","user":"admin","publish":true"#),
            ("objects/copies?prefix=charts/", r#""public":true"#),
            ("versions/copies/ben/tides.txt", r#""mtime":"1600000000""#),
            ("whereabouts/kitchen/menu.txt?version=69", r#""key":null,"gains_readers":true"#),
        ],
    );
}

/// Checks what format 7 adds, apart from the member that a recovery removes.
pub(super) fn assert_has_the_level_7_fixture(daemon: &Daemon) {
    assert_responses(
        daemon,
        &[
            ("cluster/options", r#""list_people":true"#),
            ("buckets/diary", r#""private":true"#),
            ("objects/diary/day.txt", "\r\n\r\nrain"),
            ("buckets/home-lee", r#""private":true"#),
            ("buckets/home-max", r#""owner":"max""#),
            ("objects/home-admin/essays/essay.txt", "\r\n\r\nessay"),
            (
                "renamed/home-admin?prefix=drafts/&member=98/drafts/essay.txt",
                r#""recorded":"essays/""#,
            ),
        ],
    );
    // The file was moved three seconds after it was saved.
    wait_for_responses(daemon, &[("search?q=essay", r#""modified":"2027-01-08T19:30:51.997Z""#)]);
}

/// Completes the multipart upload that is open in format 7.
pub(super) fn assert_upload_completes(daemon: &Daemon) {
    let statement = json!({
        "Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::inbox/*",
    });
    let policy = json!({ "Version": "2012-10-17", "Statement": [statement] });
    daemon.retry("PUT /api/v1/buckets/inbox/policy", &policy.to_string());
    daemon.retry("PATCH /api/v1/cluster/options", r#"{"audience": "everyone"}"#);
    let parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>\
                 <ETag>550cf6b6e60f65a0e3104a26e70fea42</ETag></Part></CompleteMultipartUpload>";
    let response = s3_request(daemon, "POST /inbox/open?uploadId=u103", parts);
    assert!(response.contains("<CompleteMultipartUploadResult"), "{response}");
    assert_eq!(read(daemon, "inbox/open"), "first part");
}

/// Requests the file of the share link that has this label. Returns the status and the response.
fn download_link(daemon: &Daemon, label: &str) -> (u16, String) {
    let list = json(&daemon.retry("GET /api/v1/shares", ""));
    let link = list["shares"].as_array().unwrap().iter().find(|link| link["label"] == label);
    let path = link.unwrap()["path"].as_str().unwrap();
    daemon.request(daemon.connect(), &format!("GET {path}?download"), "")
}

/// Checks formats 5 to 7, with the secrets that a rescue copy omits.
pub(super) fn assert_has_everything(daemon: &Daemon, format: u32) {
    assert_has_the_level_5_fixture(daemon, assert_has_the_level_4_fixture);
    assert_responses(daemon, &[("alerts", "https://127.0.0.1:47180")]);
    if format >= 6 {
        assert_has_the_level_6_fixture(daemon);
        assert!(download_link(daemon, "fixed").1.ends_with("\r\n\r\nsigned"));
        assert_eq!(download_link(daemon, "trashed").0, 404);
        assert_responses(daemon, &[("oidc/provider", r#""ask_consent":true"#)]);
        wait_for_responses(daemon, &[("status", r#""corrupt_blocks":1"#)]);
    }
    if format >= 7 {
        assert_has_the_level_7_fixture(daemon);
    }
}
