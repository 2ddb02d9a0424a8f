//! Search inside documents: results follow changes to objects, to rights and to the bucket's setting.

use std::fs;

use serde_json::{Value, json};

use super::customer_keys::files;
use super::daemon::{Daemon, Expect, KEY_FILE, User, admin, eventually};
use super::policy_documents::{allow, deny, when};
use super::s3::{ENABLE_VERSIONING, start};

pub(super) async fn set_indexed(daemon: &Daemon, bucket: &str, is_on: bool) {
    let request = daemon.admin(&format!("PATCH /api/v1/buckets/{bucket}"));
    let reply = request.json(&json!({ "index_contents": is_on })).expect(200).await;
    assert_eq!(reply.json()["index_contents"], is_on);
}

/// Waits until nothing is pending and an administrator finds exactly the sorted keys `expected`.
pub(super) async fn wait_for_hits(daemon: &Daemon, query: &str, expected: &[&str]) -> Value {
    eventually(&format!("{query} in {expected:?}"), async || {
        let found = get(&admin(daemon), &format!("search?homes=all&q={query}")).await;
        let is_settled =
            found["contents"]["pending"] == 0 && found["contents"]["building"] == false;
        let is_expected = keys(&found) == expected && found["total"] == expected.len();
        (is_settled && is_expected).then_some(found)
    })
    .await
}

async fn get(user: &User<'_>, path: &str) -> Value {
    user.request(&format!("GET {path}")).expect(200).await.json()
}

fn keys(found: &Value) -> Vec<&str> {
    let hits = found["hits"].as_array().unwrap();
    let mut keys: Vec<_> = hits.iter().map(|hit| hit["key"].as_str().unwrap()).collect();
    keys.sort_unstable();
    keys
}

/// Checks that a search for `walrus` and the indexing counts reveal exactly `expected`.
async fn assert_finds(user: &User<'_>, expected: &[&str]) {
    let found = get(user, "search?q=walrus").await;
    assert_eq!(keys(&found), expected);
    assert_eq!(found["total"], expected.len());
    assert_eq!(get(user, "indexing").await["indexed"], expected.len());
}

#[tokio::test]
async fn the_setting_covers_existing_files_until_it_is_turned_off() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    daemon.put("box/a.txt", "Één walrus sleeps").await;
    for _ in 0..2 {
        let found = get(&admin, "search?q=walrus").await;
        assert!(keys(&found).is_empty(), "{found}");
        assert_eq!(found["contents"]["unindexed_buckets"], 1);
        assert_eq!(get(&admin, "text-status/box/a.txt").await["state"], "off");
        let refused = admin.request("GET text/box/a.txt").expect(409).await;
        assert!(refused.text("detail").contains("--index-contents true"));

        set_indexed(&daemon, "box", true).await;
        // The index may outlast a short pause while the cached text does not. The first search
        // then has the text extracted again.
        let found = eventually("the hit has a snippet", async || {
            let found = wait_for_hits(&daemon, "walrus", &["a.txt"]).await;
            (!found["hits"][0]["snippet"].is_null()).then_some(found)
        })
        .await;
        let marks = json!([{ "start": 4, "end": 10 }]);
        let snippet = json!({ "text": "Één walrus sleeps", "marks": marks, "page": null });
        assert_eq!(found["hits"][0]["snippet"], snippet);
        let names = get(&admin, "search?q=walrus&contents=false").await;
        assert!(keys(&names).is_empty() && names.get("contents").is_none(), "{names}");
        set_indexed(&daemon, "box", false).await;
    }
}

#[tokio::test]
async fn text_is_inert_and_a_skipped_file_has_a_reason() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    admin.request("PUT buckets/box").json(&json!({ "index_contents": true })).expect(201).await;
    assert_eq!(get(&admin, "buckets").await["buckets"][0]["index_contents"], true);
    daemon.put("box/walrus.pdf", "PK\x03\x04cut short").await;
    daemon.put("box/a.html", "<!DOCTYPE html><html><p>&lt;script&gt; walrus</p></html>").await;
    let found = wait_for_hits(&daemon, "walrus", &["a.html", "walrus.pdf"]).await;
    assert_eq!(found["hits"][0]["key"], "walrus.pdf", "a name match ranks first");

    let text = admin.request("GET text/box/a.html").expect(200).await;
    assert_eq!(text.body.trim(), "<script> walrus");
    assert_eq!(text.header("content-type"), "text/plain; charset=utf-8");
    assert_eq!(text.header("x-content-type-options"), "nosniff");
    assert_eq!(text.header("cache-control"), "private, no-store");
    assert_eq!(get(&admin, "text-status/box/walrus.pdf").await["reason"], "damaged");
    admin.request("GET text/box/walrus.pdf").expect(409).await;
    let counts = json!({ "indexed": 1, "pending": 0, "skipped": 1, "building": false });
    assert_eq!(get(&admin, "indexing?bucket=box").await, counts);
    assert_eq!(get(&admin, "search?q=narwhal").await["contents"]["skipped"], 1);
    admin.request("GET indexing?bucket=missing").expect(404).await;
    admin.request("GET search?contents=maybe").expect(400).await;
}

#[tokio::test]
async fn results_follow_copies_renames_overwrites_and_deletes() {
    let daemon = Daemon::start(&[]).await;
    let admin = admin(&daemon);
    daemon.put("box/a.txt", "a walrus").await;
    admin.request("PUT buckets/other").expect(201).await;
    set_indexed(&daemon, "box", true).await;
    wait_for_hits(&daemon, "walrus", &["a.txt"]).await;
    for (op, target) in [("copy", "other/d.txt"), ("copy", "box/b.txt"), ("move", "box/c.txt")] {
        let body = json!({ "op": op, "from": { "bucket": "box", "key": "a.txt" } });
        admin.request(&format!("POST objects/{target}")).json(&body).expect(200).await;
    }
    wait_for_hits(&daemon, "walrus", &["b.txt", "c.txt"]).await;
    admin.request("GET text/other/d.txt").expect(409).await;
    let metrics = daemon.admin("GET /metrics").expect(200).await.body;
    assert!(metrics.contains("shoal_text_extractions_total 1\n"), "{metrics}");

    admin.request("PUT objects/box/b.txt").body("a narwhal").expect(200).await;
    admin.request("DELETE objects/box/c.txt").expect(200).await;
    let found = get(&admin, "search?q=walrus").await;
    assert!(!found.to_string().contains("walrus"), "{found}");
    admin.request("GET text/box/c.txt").expect(404).await;
    wait_for_hits(&daemon, "narwhal", &["b.txt"]).await;
    wait_for_hits(&daemon, "walrus", &[]).await;
}

#[tokio::test]
async fn only_the_current_version_is_found() {
    let (daemon, s3) = start(&[]).await;
    s3.put("box?versioning=", ENABLE_VERSIONING).await;
    set_indexed(&daemon, "box", true).await;
    s3.put("box/a.txt", "a walrus").await;
    let newer = s3.put("box/a.txt", "a narwhal").await;
    wait_for_hits(&daemon, "narwhal", &["a.txt"]).await;
    wait_for_hits(&daemon, "walrus", &[]).await;
    let marker = s3.request("DELETE /box/a.txt").expect(204).await;
    wait_for_hits(&daemon, "narwhal", &[]).await;
    daemon.admin("GET /api/v1/text/box/a.txt").expect(404).await;
    for (removed, uncovered) in [(marker, "narwhal"), (newer, "walrus")] {
        let id = removed.header("x-amz-version-id");
        s3.request(&format!("DELETE /box/a.txt?versionId={id}")).expect(204).await;
        wait_for_hits(&daemon, uncovered, &["a.txt"]).await;
    }
}

#[tokio::test]
async fn a_change_of_rights_applies_to_the_next_request() {
    let (daemon, s3) = start(&[]).await;
    let ann = daemon.restricted("ann").await;
    set_indexed(&daemon, "box", true).await;
    s3.put("box/a.txt", "one walrus").await;
    let tagged = s3.with("PUT /box/b.txt", &[("x-amz-tagging", "secret=yes")]);
    tagged.body("another walrus").expect(200).await;
    wait_for_hits(&daemon, "walrus", &["a.txt", "b.txt"]).await;

    let grant = daemon.admin("PUT /api/v1/grants/box/ann").json(&json!({ "access": "read" }));
    assert!(grant.send().await.unwrap().status().is_success());
    assert_finds(&ann, &["a.txt", "b.txt"]).await;
    daemon.admin("DELETE /api/v1/grants/box/ann").expect(204).await;
    assert_finds(&ann, &[]).await;
    assert_eq!(get(&ann, "search?q=walrus").await["contents"]["indexed_buckets"], 0);
    ann.request("GET text/box/a.txt").expect(404).await;

    let list = || allow("ann", "ListBucket", "box");
    let read = || allow("ann", "GetObject", "box/*");
    let hide = deny("ann", "GetObject", "box/b.txt");
    let hide_by_tag = when(hide.clone(), "StringEquals", "s3:ExistingObjectTag/secret", "yes");
    for (statements, found, status) in [
        (vec![list()], vec![], 403),
        (vec![read()], vec![], 200),
        (vec![list(), read(), hide], vec!["a.txt"], 403),
        (vec![list(), read(), hide_by_tag], vec!["a.txt"], 403),
    ] {
        s3.put_policy("box", &statements).expect(204).await;
        assert_finds(&ann, &found).await;
        for route in ["objects", "text", "text-status"] {
            ann.request(&format!("GET {route}/box/b.txt")).expect(status).await;
        }
    }
}

#[tokio::test]
async fn an_encrypting_peer_writes_no_word_of_a_document() {
    const WORDS: [&str; 3] = ["quizzaciously", "xylographer", "zygomorphic"];
    let daemon = Daemon::start(&["--encryption-key-file", KEY_FILE]).await;
    daemon.put("box/a.txt", &format!("walrus {}", WORDS.join(" "))).await;
    set_indexed(&daemon, "box", true).await;
    let found = wait_for_hits(&daemon, "walrus", &["a.txt"]).await;
    assert!(found.to_string().contains(WORDS[2]), "{found}");
    daemon.admin("GET /api/v1/text/box/a.txt").expect(200).await;
    for path in files(&daemon.data_dir()).into_iter().chain([daemon.log_file()]) {
        // The daemon may have removed the file since it was listed.
        let Ok(bytes) = fs::read(&path) else { continue };
        let stored = String::from_utf8_lossy(&bytes);
        for word in WORDS {
            assert!(!stored.contains(word), "{word} in {path:?}");
        }
    }
}
