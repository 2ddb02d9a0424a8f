//! The change feed, through the API and the `shoal` binary.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use reqwest::RequestBuilder;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::daemon::{Daemon, Expect, User, admin, eventually};
use super::policy_documents::{allow, when};
use super::s3::{ENABLE_VERSIONING, complete, part, start, start_upload};

/// A client that follows a prefix of the bucket `box`.
struct Follower<'a> {
    user: User<'a>,
    prefix: &'a str,
    cursor: String,
}

impl<'a> Follower<'a> {
    async fn start(user: User<'a>, prefix: &'a str) -> Self {
        let first = user.request(&format!("GET changes/box?prefix={prefix}")).expect(200).await;
        assert_eq!(first.json()["changes"], json!([]));
        Self { user, prefix, cursor: first.text("cursor") }
    }

    fn request(&self, query: &str) -> RequestBuilder {
        let Self { user, prefix, cursor } = self;
        user.request(&format!("GET changes/box?prefix={prefix}&cursor={cursor}&{query}"))
    }

    async fn page(&mut self, query: &str) -> Value {
        let reply = self.request(query).expect(200).await;
        self.cursor = reply.text("cursor");
        reply.json()
    }

    /// Returns the changes so far, as [`summary`] does.
    async fn changes(&mut self) -> String {
        summary(&self.page("wait_ms=0").await)
    }

    async fn reset(&self) -> String {
        let reply = self.request("wait_ms=0").expect(410).await;
        assert_eq!(reply.header("content-type"), "application/problem+json");
        reply.text("reason")
    }
}

/// Returns the sorted changes of a page, each as `KEY=SIZE`, or `-KEY` if it is deleted.
fn summary(page: &Value) -> String {
    let describe = |change: &Value| match (change["key"].as_str().unwrap(), &change["object"]) {
        (key, Value::Null) => format!("-{key}"),
        (key, object) => format!("{key}={}", object["size"]),
    };
    let mut changes: Vec<_> = page["changes"].as_array().unwrap().iter().map(describe).collect();
    changes.sort();
    changes.join(" ")
}

async fn succeed(request: RequestBuilder) {
    let response = request.send().await.unwrap();
    assert!(response.status().is_success(), "{}", response.text().await.unwrap());
}

#[tokio::test]
async fn reports_native_webdav_and_drop_box_writes() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/before", "x").await;
    let (user, mut feed) = (admin(&daemon), Follower::start(admin(&daemon), "").await);
    let act = |key: &str, op: Value| user.request(&format!("POST objects/box/{key}")).json(&op);
    let from = |key: &str| json!({ "bucket": "box", "key": key });
    let dav = |line: &str| daemon.guest(line).basic_auth("admin", Some(&daemon.token));
    let drop_box = json!({ "bucket": "box", "key": "in/", "upload": {} });
    let link = user.request("POST shares").json(&drop_box).expect(201).await.text("path");
    for (request, expected) in [
        (user.request("PUT objects/box/a").body("1"), "a=1"),
        (user.request("PUT objects/other/a").body("1"), ""),
        (user.request("PATCH objects/box/a?append").body("2"), "a=2"),
        (act("a", json!({ "op": "set", "tags": { "n": "1" } })), "a=2"),
        (act("a", json!({ "op": "set", "public": true })), "a=2"),
        (act("b", json!({ "op": "copy", "from": from("a") })), "b=2"),
        (act("c", json!({ "op": "move", "from": from("b") })), "-b c=2"),
        (dav("PUT /dav/box/d").body("123"), "d=3"),
        (dav("MOVE /dav/box/d").header("destination", "/dav/box/e"), "-d e=3"),
        (daemon.guest(&format!("PUT {link}/f")).body("1234"), "in/f=4"),
        (user.request("DELETE objects/box/c"), "-c"),
    ] {
        let line = format!("{request:?}");
        succeed(request).await;
        assert_eq!(feed.changes().await, expected, "{line}");
    }
    let trash = user.request("GET trash/box?prefix=c").expect(200).await.json();
    let restore = json!({ "op": "restore", "key": "c", "version": trash["objects"][0]["version"] });
    succeed(user.request("POST trash/box").json(&restore)).await;
    assert_eq!(feed.changes().await, "c=2");

    user.request("PUT objects/box/a").header("if-none-match", "*").body("x").expect(412).await;
    assert_eq!(feed.changes().await, "");
}

#[tokio::test]
async fn reports_s3_writes_revived_versions_and_expiry() {
    let (daemon, s3) = start(&[]).await;
    s3.put("box?versioning=", ENABLE_VERSIONING).await;
    let mut feed = Follower::start(admin(&daemon), "").await;
    let oldest = s3.put("box/a", "1").await;
    s3.put("box/a", "12").await;
    let newest = s3.put("box/a", "123").await;
    assert_eq!(feed.changes().await, "a=3");

    let id = start_upload(&s3, "box/parts").await;
    let parts = part(&s3, "box/parts", &id, 1, "1234").await;
    let remove = |version: &str| s3.request(&format!("DELETE /box/a?versionId={version}"));
    let tags = "<Tagging><TagSet><Tag><Key>n</Key><Value>1</Value></Tag></TagSet></Tagging>";
    let batch = "<Delete><Object><Key>a</Key></Object><Object><Key>b</Key></Object></Delete>";
    for (request, expected) in [
        (remove(oldest.header("x-amz-version-id")), ""),
        (remove(newest.header("x-amz-version-id")), "a=2"),
        (s3.request("PUT /box/a?tagging=").body(tags), "a=2"),
        (s3.with("PUT /box/a?acl=", &[("x-amz-acl", "public-read")]), "a=2"),
        (s3.with("PUT /box/b", &[("x-amz-copy-source", "box/a")]), "b=2"),
        (complete(&s3, "box/parts", &id, &parts), "parts=4"),
        (s3.request("POST /box?delete=").body(batch), "-a -b"),
    ] {
        let line = format!("{request:?}");
        succeed(request).await;
        assert_eq!(feed.changes().await, expected, "{line}");
    }

    let rule = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status><Expiration>\
                <Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>";
    s3.put("box?lifecycle=", rule).await;
    let expired = eventually("expiry", async || {
        Some(summary(&feed.request("").expect(200).await.json())).filter(|it| !it.is_empty())
    });
    assert_eq!(expired.await, "-parts");
}

#[tokio::test]
async fn a_cursor_continues_on_another_peer_page_by_page() {
    let first = Daemon::start(&[]).await;
    let second = first.add_peer("b").await;
    first.put("box/before", "x").await;
    let mut feed = Follower::start(admin(&first), "in/").await;
    for name in ["box/in/a", "box/out", "box/in/b?metadata=mtime%3D7"] {
        first.put(name, "x").await;
    }
    let page = feed.page("limit=1").await;
    assert_eq!((summary(&page).as_str(), &page["more"]), ("in/a=1", &json!(true)));
    feed.user = admin(&second);
    let page = feed.page("limit=1").await;
    assert_eq!((summary(&page).as_str(), &page["more"]), ("in/b=1", &json!(false)));
    assert_eq!(page["changes"][0]["object"]["metadata"]["mtime"], "7");
    let (page, _) = tokio::join!(feed.page(""), first.put("box/in/c", "x"));
    assert_eq!(summary(&page), "in/c=1");
}

#[tokio::test]
async fn a_cursor_that_cannot_continue_says_why() {
    let daemon = Daemon::start(&["--change-feed-size", "4KiB"]).await;
    let user = admin(&daemon);
    succeed(user.request("PUT buckets/box")).await;
    let feed = Follower::start(admin(&daemon), "").await;
    succeed(user.request("DELETE buckets/box")).await;
    feed.request("").expect(404).await;
    succeed(user.request("PUT buckets/box")).await;
    assert_eq!(feed.reset().await, "bucket_replaced");

    let mut feed = Follower::start(admin(&daemon), "").await;
    for number in 0..40 {
        daemon.put(&format!("other/{number}"), "x").await;
    }
    assert_eq!(feed.reset().await, "expired");

    let other = Daemon::start(&[]).await;
    other.put("box/a", "x").await;
    feed.user = admin(&other);
    assert_eq!(feed.reset().await, "other_cluster");

    feed.request("wait_ms=soon").expect(400).await;
    feed.cursor.pop();
    feed.request("").expect(400).await;
    user.request("GET changes/box?cursor=").expect(400).await;
}

#[tokio::test]
async fn a_user_with_one_prefix_follows_only_that_and_learns_of_new_rights() {
    let (daemon, s3) = start(&[]).await;
    let eve = daemon.restricted("eve").await;
    eve.request("GET changes/box").expect(404).await;
    let listing = when(allow("eve", "ListBucket", "box"), "StringLike", "s3:prefix", "eve/*");
    s3.put_policy("box", std::slice::from_ref(&listing)).expect(204).await;
    for prefix in ["", "eve", "bob/"] {
        eve.request(&format!("GET changes/box?prefix={prefix}")).expect(403).await;
    }
    let mut feed = Follower::start(eve, "eve/").await;
    daemon.put("box/bob/secret", "x").await;
    daemon.put("box/eve/a?tag=n%3D1", "x").await;
    let page = feed.page("").await;
    assert_eq!(summary(&page), "eve/a=1");
    assert_eq!(page["changes"][0]["object"]["tags"], json!({}), "tags need the right to read");

    s3.put_policy("box", &[listing, allow("eve", "GetObject", "box/eve/*")]).expect(204).await;
    assert_eq!(feed.reset().await, "rights_changed");
    let feed = Follower::start(feed.user, "eve/").await;
    succeed(daemon.admin("PUT /api/v1/grants/box/eve").json(&json!({ "access": "read" }))).await;
    assert_eq!(feed.reset().await, "rights_changed");
}

/// Sends one request more than a user may have waiting. Once that is refused, the others wait.
async fn fill_waiters(
    feed: &Follower<'_>,
) -> FuturesUnordered<impl Future<Output = reqwest::Result<reqwest::Response>>> {
    let mut requests: FuturesUnordered<_> = (0..65).map(|_| feed.request("").send()).collect();
    assert_eq!(requests.next().await.unwrap().unwrap().status(), 429);
    requests
}

#[tokio::test]
async fn waiting_requests_are_limited_and_end_at_shutdown() {
    let (daemon, _) = start(&[]).await;
    let feed = Follower::start(admin(&daemon), "").await;
    let waiting = fill_waiters(&feed).await;
    feed.request("wait_ms=0").expect(200).await;
    daemon.signal(Signal::TERM);
    // Left alone, they would wait for 25 s.
    let responses = timeout(Duration::from_secs(15), waiting.collect::<Vec<_>>()).await.unwrap();
    assert!(responses.into_iter().all(|response| response.unwrap().status() == 200));
}

#[tokio::test]
async fn a_revocation_applies_to_requests_that_are_waiting() {
    let (daemon, _) = start(&[]).await;
    let ann = daemon.restricted("ann").await;
    succeed(daemon.admin("PUT /api/v1/grants/box/ann").json(&json!({ "access": "read" }))).await;
    let feed = Follower::start(ann, "").await;
    let mut waiting = fill_waiters(&feed).await;
    succeed(daemon.admin("DELETE /api/v1/grants/box/ann")).await;
    daemon.put("box/secret", "x").await;
    while let Some(response) = waiting.next().await {
        assert_eq!(response.unwrap().status(), 404);
    }
}

#[tokio::test]
#[ignore = "long"]
async fn watch_prints_every_change_across_the_loss_of_its_peer() {
    let first = Daemon::start(&[]).await;
    let others = [first.add_peer("b").await, first.add_peer("c").await];
    first.wait_for_three_voters().await;
    first.put("box/before", "x").await;
    let urls = [&first, &others[0]].map(|it| it.guest("GET /").build().unwrap().url().to_string());
    let home = tempfile::tempdir().unwrap();
    let mut watch = Command::new(Path::new(env!("CARGO_BIN_EXE_shoald")).with_file_name("shoal"))
        .args(["watch", "box", "--json"])
        .env("SHOAL_ENDPOINT", urls.join(","))
        .env("SHOAL_TOKEN", &first.token)
        .env("XDG_CONFIG_HOME", home.path())
        .env_remove("SHOAL_PROFILE")
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    assert!(lines.next_line().await.unwrap().unwrap().contains("cursor"));
    let mut next_change = async || {
        // A quiet feed prints a cursor every ten seconds.
        for _ in 0..9 {
            let line = lines.next_line().await.unwrap().unwrap();
            let row: Value = serde_json::from_str(&line).unwrap();
            if row["event"] != "cursor" {
                return json!([row["event"], row["key"]]);
            }
        }
        Value::Null
    };
    first.put("box/a", "x").await;
    assert_eq!(next_change().await, json!(["changed", "a"]));
    first.signal(Signal::KILL);
    eventually("a new leader", async || {
        let response = others[1].admin("DELETE /api/v1/objects/box/a").send().await.ok()?;
        [200, 404].contains(&response.status().as_u16()).then_some(())
    })
    .await;
    assert_eq!(next_change().await, json!(["deleted", "a"]));
}
