//! Public links, attachments, not-found errors and the lock list.

use serde_json::json;

use super::daemon::{Daemon, Expect, eventually};

#[tokio::test]
async fn public_links_reveal_only_what_is_published() {
    let daemon = Daemon::start(&[]).await;
    let content = "0123456789".repeat(150_000);
    daemon.put("box/a/b?public&tag=k=v", &content).await;
    let reply = daemon.guest("GET /public/box/a%2Fb?utm_source=mail").expect(200).await;
    assert!(reply.body == content);
    assert!(reply.header("content-security-policy").starts_with("sandbox;"));
    assert!(reply.headers.keys().all(|name| !name.as_str().starts_with("x-shoal")));
    let part = daemon.guest("GET /public/box/a/b").header("range", "bytes=-3").expect(206).await;
    assert_eq!(part.body, "789");
    let head = daemon.guest("HEAD /public/box/a/b").expect(200).await;
    assert_eq!(head.header("content-length"), "1500000");

    let unpublish = json!({ "op": "set", "public": false });
    daemon.admin("POST /api/v1/objects/box/a/b").json(&unpublish).expect(200).await;
    daemon.put("box/private", "x").await;
    daemon.put("box/deleted?public", "x").await;
    daemon.admin("DELETE /api/v1/objects/box/deleted").expect(200).await;
    let mut replies = Vec::new();
    for name in ["box/a/b", "box/private", "box/deleted", "box/missing", "missing/x"] {
        let request = daemon.guest(&format!("GET /public/{name}")).header("if-none-match", "*");
        let mut reply = request.header("x-request-id", "same").expect(404).await;
        reply.headers.remove("date");
        replies.push((reply.headers, reply.body));
    }
    assert!(replies.iter().all(|reply| *reply == replies[0]), "{replies:?}");
}

#[tokio::test]
async fn guests_are_throttled_without_affecting_users() {
    let daemon = Daemon::start(&["--guest-rate", "64KiB"]).await;
    daemon.put("box/f?public", &"x".repeat(4 << 20)).await;
    let mut downloads = Vec::new();
    for _ in 0..32 {
        downloads.push(
            daemon.guest("GET /public/box/f").send().await.unwrap().error_for_status().unwrap(),
        );
    }
    assert_eq!(daemon.guest("GET /public/box/f").expect(429).await.header("retry-after"), "1");
    daemon.admin("GET /api/v1/objects/box/f").expect(200).await;
    drop(downloads);
    eventually("a free slot", async || {
        daemon.guest("HEAD /public/box/f").send().await.ok()?.error_for_status().ok()
    })
    .await;
}

#[tokio::test]
async fn download_names_and_preview_types_stay_text() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/dir/f", "x").await;
    let get = |name, value| daemon.admin("GET /api/v1/objects/box/dir/f").query(&[(name, value)]);
    for (name, disposition) in [
        ("", "attachment; filename=\"f\"; filename*=UTF-8''f"),
        ("é\";a", "attachment; filename=\"___a\"; filename*=UTF-8''%C3%A9%22%3Ba"),
    ] {
        assert_eq!(
            get("download", name).expect(200).await.header("content-disposition"),
            disposition
        );
    }
    assert_eq!(get("type", "image/png").expect(200).await.header("content-type"), "image/png");
    assert_eq!(get("text", "auto").expect(200).await.header("x-shoal-encoding"), "UTF-8");
    assert_eq!(get("text", "latin1").expect(200).await.header("x-shoal-encoding"), "windows-1252");
    for (name, value) in [
        ("text", "klingon"),
        ("download", "a\r\nb"),
        ("download", "../a"),
        ("type", "text/html"),
        ("type", "image/png,text/html"),
    ] {
        get(name, value).expect(400).await;
    }
}

#[tokio::test]
async fn errors_name_what_is_missing() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/gone", "x").await;
    daemon.put("box/dir/file", "x").await;
    daemon.admin("DELETE /api/v1/objects/box/gone").expect(200).await;
    let copy = json!({ "op": "copy", "from": { "bucket": "nope", "key": "x" } });
    let no_bucket = "bucket nope does not exist";
    for (request, detail) in [
        (daemon.admin("GET /api/v1/objects/nope/x"), no_bucket),
        (daemon.admin("GET /api/v1/objects/nope/x?meta&version=1"), no_bucket),
        (daemon.admin("GET /api/v1/versions/nope/x"), no_bucket),
        (daemon.admin("PATCH /api/v1/objects/nope/x?append").body("x"), no_bucket),
        (daemon.admin("POST /api/v1/objects/box/x").json(&copy), no_bucket),
        (daemon.admin("GET /api/v1/objects/box/x?version=1"), "object box/x does not exist"),
        (daemon.admin("GET /api/v1/objects/box/gone"), "object box/gone was deleted"),
        (
            daemon.admin("GET /api/v1/objects/box/dir"),
            "object box/dir does not exist; it is a folder",
        ),
        (
            daemon.admin("GET /api/v1/objects/box/gone?version=1"),
            "object box/gone has no version 1",
        ),
    ] {
        assert_eq!(request.expect(404).await.json()["detail"], detail);
    }
}

#[tokio::test]
async fn a_cid_with_trailing_bytes_is_rejected() {
    let daemon = Daemon::start(&[]).await;
    let cid = daemon.put("box/f", "x").await;
    let begun = daemon.admin("POST /api/v1/uploads").expect(201).await.json();
    let put = format!("PUT /api/v1/blocks/{cid}aa?upload={}", begun["upload"].as_str().unwrap());
    daemon.admin(&put).body("x").expect(400).await;
    daemon.admin(&format!("GET /api/v1/content/{cid}aa")).expect(400).await;
}

#[tokio::test]
async fn held_locks_are_listed_in_pages() {
    let daemon = Daemon::start(&[]).await;
    for (name, owner, status) in
        [("c", "x", 200), ("a", "x", 200), ("b", "x", 200), ("c", "y", 202)]
    {
        let acquire = json!({ "op": "acquire", "owner": owner, "ttl_ms": 600_000, "wait_ms": 1 });
        daemon.admin(&format!("POST /api/v1/locks/{name}")).json(&acquire).expect(status).await;
    }
    assert_eq!(daemon.admin("GET /api/v1/locks?limit=2").expect(200).await.json()["next"], "b");
    let last = daemon.admin("GET /api/v1/locks?limit=2&after=b").expect(200).await.json();
    let lock = daemon.admin("GET /api/v1/locks/c").expect(200).await.json();
    assert_eq!(last, json!({ "locks": [lock], "next": null }));
}
