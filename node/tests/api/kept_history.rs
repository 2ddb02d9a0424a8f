//! A key from `shoal key create --keep-history` cannot destroy a bucket's history by any route.

use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User, eventually};
use super::permission_table::sample_setting;
use super::policy_documents::{allow, document};
use super::s3::{ENABLE_VERSIONING, complete, part, start_upload};
use super::s3_client::S3;
use super::trash::{moment, shoal, shoal_as};

/// Each file is named after what happens to it.
const FILES: [&str; 9] =
    ["written", "deleted", "moved", "taken", "replaced", "saved", "restored", "tagged", "dir/file"];

/// The protected user's credentials for every API.
struct Laptop<'a> {
    user: User<'a>,
    s3: S3,
}

async fn succeed(request: RequestBuilder) {
    let response = request.send().await.unwrap();
    let url = response.url().clone();
    assert!(response.status().is_success(), "{url}: {:?}", response.text().await);
}

async fn versions(daemon: &Daemon, key: &str) -> Vec<Value> {
    let listed = daemon.admin(&format!("GET /api/v1/versions/box/{key}")).expect(200).await;
    listed.json()["versions"].as_array().unwrap().clone()
}

impl Laptop<'_> {
    fn dav(&self, method: &str, key: &str) -> RequestBuilder {
        self.user.daemon.guest(&format!("{method} /dav/box/{key}")).bearer_auth(&self.user.token)
    }

    fn dav_transfer(&self, method: &str, from: &str, to: &str) -> RequestBuilder {
        self.dav(method, from).header("destination", format!("/dav/box/{to}"))
    }

    fn transfer(&self, op: &str, from: &str, to: &str) -> RequestBuilder {
        let (bucket, key) = from.split_once('/').unwrap();
        let body = json!({ "op": op, "from": { "bucket": bucket, "key": key } });
        self.user.request(&format!("POST objects/{to}")).json(&body)
    }

    /// Overwrites, moves and deletes files. Ordinary use needs all of this, so it must succeed.
    async fn damage_files(&self) {
        let Self { user, s3 } = self;
        let newest = versions(user.daemon, "restored").await.remove(0);
        let restore = json!({ "op": "restore", "version": newest["version"] });
        for request in [
            user.request("PUT buckets/own").json(&json!({ "keep_versions": 3 })),
            user.request("PUT objects/box/written").body("1"),
            user.request("PATCH objects/box/written?offset=0").body("2"),
            s3.request("PUT /box/written").body("3"),
            s3.form("box", &[("key", "written")], "4"),
            s3.with("PUT /box/written", &[("x-amz-copy-source", "box/moved")]),
            self.dav("PUT", "written").body(""),
            self.dav("PUT", "written").body("5"),
            self.dav_transfer("COPY", "moved", "written"),
            self.transfer("copy", "box/moved", "box/written"),
            user.request("DELETE objects/box/deleted"),
            s3.request("DELETE /box/deleted"),
            self.transfer("move", "box/moved", "box/moved.locked"),
            self.transfer("move", "box/taken", "own/taken"),
            user.request("PUT objects/own/taken").body("6"),
            self.transfer("move", "own/taken", "box/replaced"),
            // The ways in which editors save.
            self.dav_transfer("MOVE", "saved", "saved~"),
            self.dav("PUT", "saved").body("7"),
            self.dav("DELETE", "saved~"),
            self.dav("PUT", "saved.tmp").body("8"),
            self.dav_transfer("MOVE", "saved.tmp", "saved"),
            self.dav_transfer("MOVE", "dir/", "gone/"),
            self.dav("DELETE", "gone/"),
            user.request("POST objects/box/restored").json(&restore),
            user.request("POST objects/box/restored").json(&restore),
            user.request("POST objects/box/tagged")
                .json(&json!({ "op": "set", "tags": { "k": "v" } })),
            s3.request("DELETE /box/tagged?tagging="),
        ] {
            succeed(request).await;
        }
        let id = start_upload(s3, "box/written").await;
        let parts = part(s3, "box/written", &id, 1, "9").await;
        succeed(complete(s3, "box/written", &id, &parts)).await;
    }

    /// Sends the requests that remove versions, or that would let something else remove them.
    async fn assert_removals_are_denied(&self) {
        let Self { user, s3 } = self;
        let history = versions(user.daemon, "deleted").await;
        let oldest = history.last().unwrap()["version"].as_str().unwrap();
        let purge = json!({ "op": "purge", "key": "deleted", "marker": history[0]["version"] });
        let open = [allow("laptop", "*", "box box/*")];
        let expire = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>\
            <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
            </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>";
        let policy: Value = serde_json::from_str(&document(&open)).unwrap();
        for request in [
            user.request(&format!("DELETE objects/box/deleted?version={oldest}")),
            user.request("POST trash/box").json(&purge),
            user.request("PATCH buckets/box").json(&json!({ "keep_versions": 1 })),
            user.request("PATCH buckets/box").json(&json!({ "keep_deleted_ms": 1000 })),
            user.request("PATCH buckets/box").json(&json!({ "class": "replicated" })),
            user.request("PATCH buckets/box").json(&json!({ "owner": "other" })),
            user.request("PUT buckets/box/versioning").json(&json!({ "Status": "Suspended" })),
            user.request("PUT buckets/box/lifecycle").json(&sample_setting("lifecycle")),
            user.request("PUT buckets/box/policy").json(&policy),
            user.request("DELETE buckets/box/policy"),
            user.request("DELETE buckets/box"),
            user.request("PUT grants/box/other").json(&json!({ "access": "write" })),
            user.request("POST tokens").json(&json!({ "user": "admin" })),
            s3.request(&format!("DELETE /box/deleted?versionId={oldest}")),
            s3.request("DELETE /box/deleted?versionId=null"),
            s3.request(&format!("DELETE /box/deleted?tagging=&versionId={oldest}")),
            s3.request("PUT /box?versioning=")
                .body(ENABLE_VERSIONING.replace("Enabled", "Suspended")),
            s3.request("PUT /box?lifecycle=").body(expire),
            s3.with("PUT /box?acl=", &[("x-amz-acl", "public-read-write")]),
            s3.put_policy("box", &open),
            s3.request("DELETE /box?policy="),
            s3.request("DELETE /box"),
            self.dav("DELETE", ""),
        ] {
            request.expect(403).await;
        }
        let batch = format!(
            "<Delete><Object><Key>deleted</Key><VersionId>{oldest}</VersionId></Object></Delete>"
        );
        let reply = s3.request("POST /box?delete=").body(batch).expect(200).await;
        assert_eq!(reply.elements("Code"), ["AccessDenied"]);
    }
}

/// Waits until a file that is deleted now has left a trash of one second.
async fn wait_for_a_purge(daemon: &Daemon) {
    shoal(daemon, "bucket create control --keep-deleted 1s", 0).await;
    daemon.put("control/a", "purged").await;
    succeed(daemon.admin("DELETE /api/v1/objects/control/a")).await;
    eventually("a purge", async || {
        let response = daemon.admin("GET /api/v1/versions/control/a").send().await.ok()?;
        (response.status() == 404).then_some(())
    })
    .await;
}

/// Protects `box`, and checks that each file keeps all of `drafts`. `limits_later` makes an
/// administrator set a version limit after that.
async fn check(daemon: &Daemon, drafts: &[&str], limits_later: bool) {
    daemon.restricted("other").await;
    for key in FILES {
        for draft in drafts {
            let put = daemon.admin(&format!("PUT /api/v1/objects/box/{key}"));
            succeed(put.body(format!("{draft} {key}"))).await;
        }
    }
    let command = "key create --user laptop --keep-history box";
    let token = shoal(daemon, command, 0).await.trim().to_owned();
    let variables = shoal(daemon, &format!("{command} --s3"), 0).await;
    let mut values = variables.lines().map(|line| line.split_once('=').unwrap().1.to_owned());
    let s3 = S3 {
        access_key: values.next().unwrap(),
        secret_key: values.next().unwrap(),
        ..S3::new(daemon, "other").await
    };
    let laptop = Laptop { user: User { daemon, token }, s3 };
    if limits_later {
        shoal(daemon, "bucket set box --keep-versions 2", 0).await;
    }
    let time = moment(daemon).await;

    laptop.damage_files().await;
    laptop.assert_removals_are_denied().await;
    wait_for_a_purge(daemon).await;
    shoal_as(daemon, &laptop.user.token, &format!("restore -r box --at {time}"), 0).await;

    for key in FILES {
        let mut contents = Vec::new();
        for version in versions(daemon, key).await.iter().filter(|it| it["cid"].is_string()) {
            let number = version["version"].as_str().unwrap();
            let line = format!("GET /api/v1/objects/box/{key}?version={number}");
            contents.push(daemon.admin(&line).expect(200).await.body);
        }
        assert_eq!(contents[0], format!("final {key}"));
        assert!(drafts.iter().all(|it| contents.contains(&format!("{it} {key}"))), "{contents:?}");
    }
}

#[tokio::test]
async fn a_new_user_cannot_destroy_the_history_of_a_native_bucket() {
    let daemon = &Daemon::start(&[]).await;
    shoal(daemon, "bucket create box --keep-versions 2 --keep-deleted 1s", 0).await;
    check(daemon, &["first", "final"], false).await;
}

#[tokio::test]
async fn the_owner_of_an_s3_bucket_cannot_destroy_it_under_a_later_version_limit() {
    let daemon = &Daemon::start(&[]).await;
    daemon.restricted("laptop").await;
    S3::new(daemon, "laptop").await.put("box", "").await;
    check(daemon, &["final"], true).await;
}

#[tokio::test]
async fn a_refused_command_prints_no_key_and_changes_nothing() {
    let daemon = &Daemon::start(&[]).await;
    shoal(daemon, "bucket create box", 0).await;
    let before = shoal(daemon, "bucket show box", 0).await;
    assert_eq!(shoal(daemon, "key create --user admin --keep-history box", 4).await, "");
    assert_eq!(shoal(daemon, "key create --user laptop --keep-history missing", 3).await, "");
    assert_eq!(shoal(daemon, "bucket show box", 0).await, before);
    daemon.admin("GET /api/v1/users/laptop").expect(404).await;
}
