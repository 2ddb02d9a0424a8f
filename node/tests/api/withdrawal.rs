//! Content that was public is private on every anonymous path once it is withdrawn.

use serde_json::{Value, json};

use super::daemon::{Daemon, Expect};
use super::s3_client::S3;

const ENABLE_VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const PUBLIC_READ: &[(&str, &str)] = &[("x-amz-acl", "public-read")];

struct Site {
    daemon: Daemon,
    s3: S3,
    /// A restricted user without a grant.
    eve: S3,
}

/// A version that has the `public-read` ACL and is published.
struct Shared {
    name: String,
    id: String,
    cid: String,
}

impl Site {
    async fn start() -> Self {
        let daemon = Daemon::start(&[]).await;
        daemon.restricted("eve").await;
        daemon.admin("PUT /api/v1/buckets/native").expect(201).await;
        let (s3, eve) = (S3::new(&daemon, "admin").await, S3::new(&daemon, "eve").await);
        Self { daemon, s3, eve }
    }

    async fn act(&self, name: &str, body: Value) {
        self.daemon.admin(&format!("POST /api/v1/objects/{name}")).json(&body).expect(200).await;
    }

    async fn ids(&self, name: &str) -> Vec<String> {
        let (bucket, key) = name.split_once('/').unwrap();
        let listing = self.s3.request(&format!("GET /{bucket}?prefix={key}&versions="));
        listing.expect(200).await.elements("VersionId").into_iter().map(str::to_owned).collect()
    }

    async fn share(&self, name: &str) -> Shared {
        self.s3.with(&format!("PUT /{name}"), PUBLIC_READ).body(name.to_owned()).expect(200).await;
        self.act(name, json!({ "op": "set", "public": true })).await;
        let head = self.s3.request(&format!("HEAD /{name}")).expect(200).await;
        let (id, cid) = (self.ids(name).await.remove(0), head.header("x-shoal-cid").to_owned());
        let shared = Shared { name: name.to_owned(), id, cid };
        assert_eq!(self.exposure(&shared).await, ["s3", "s3 version", "signed", "public", "ipfs"]);
        shared
    }

    /// Returns the paths that serve the shared content.
    async fn exposure(&self, Shared { name, id, cid }: &Shared) -> Vec<&'static str> {
        let (mut open, version) = (Vec::new(), format!("/{name}?versionId={id}"));
        for (path, request) in [
            ("s3", self.s3.anonymous(&format!("GET /{name}"))),
            ("s3 version", self.s3.anonymous(&format!("GET {version}"))),
            ("signed", self.eve.request(&format!("GET {version}"))),
            ("public", self.daemon.guest(&format!("GET /public/{name}"))),
            ("ipfs", self.daemon.guest(&format!("GET /ipfs/{cid}"))),
        ] {
            if request.send().await.unwrap().text().await.unwrap() == *name {
                open.push(path);
            }
        }
        let status = if open.contains(&"s3 version") { 200 } else { 403 };
        self.s3.anonymous(&format!("HEAD {version}")).expect(status).await;
        open
    }

    async fn assert_private(&self, shared: &Shared) {
        assert_eq!(self.exposure(shared).await, [""; 0], "{}", shared.name);
    }

    async fn catalog_entries(&self) -> Value {
        let clusters = self.daemon.admin("GET /api/v1/catalog/clusters").expect(200).await;
        clusters.json()["own"]["entries"].clone()
    }
}

#[tokio::test]
async fn overwriting_deleting_and_revoking_withdraw_an_object_without_s3_versioning() {
    let site = Site::start().await;
    let Site { daemon, s3, .. } = &site;
    s3.put("plain", "").await;
    for bucket in ["native", "plain"] {
        // A public listing must not change the result.
        s3.with(&format!("PUT /{bucket}?acl="), PUBLIC_READ).expect(200).await;
        for withdrawal in ["overwrite", "native-overwrite", "delete", "native-delete", "revoke"] {
            let name = format!("{bucket}/{withdrawal}");
            let shared = site.share(&name).await;
            let native = |method| daemon.admin(&format!("{method} /api/v1/objects/{name}"));
            let request = match withdrawal {
                "overwrite" => s3.request(&format!("PUT /{name}")).body("new"),
                "native-overwrite" => native("PUT").body("new"),
                "delete" => s3.request(&format!("DELETE /{name}")),
                "native-delete" => native("DELETE"),
                _ => {
                    site.act(&name, json!({ "op": "set", "public": false })).await;
                    s3.with(&format!("PUT /{name}?acl="), &[("x-amz-acl", "private")])
                }
            };
            request.send().await.unwrap().error_for_status().unwrap();
            site.assert_private(&shared).await;
            for id in site.ids(&name).await {
                s3.anonymous(&format!("GET /{name}?versionId={id}")).expect(403).await;
            }
        }
    }
    // Only the new contents of the overwritten files are published.
    assert_eq!(site.catalog_entries().await, 4);
}

#[tokio::test]
async fn a_withdrawn_version_stays_private_whatever_happens_to_it_next() {
    let site = Site::start().await;
    let Site { s3, .. } = &site;
    let mut withdrawn = Vec::new();
    for key in ["uncovered", "restored", "uncovered-later", "kept"] {
        withdrawn.push(site.share(&format!("native/{key}.txt")).await);
        s3.put(&format!("native/{key}.txt"), "new").await;
    }
    let uncover = async |name: &str| {
        let newest = site.ids(name).await.remove(0);
        s3.request(&format!("DELETE /{name}?versionId={newest}")).expect(204).await;
        assert_eq!(s3.get(name).await, name);
    };
    uncover("native/uncovered.txt").await;
    let versions = site.daemon.admin("GET /api/v1/versions/native/restored.txt").expect(200).await;
    let version = &versions.json()["versions"][1]["version"];
    site.act("native/restored.txt", json!({ "op": "restore", "version": version })).await;
    s3.put("native?versioning=", ENABLE_VERSIONING).await;
    uncover("native/uncovered-later.txt").await;
    for shared in &withdrawn {
        site.assert_private(shared).await;
    }
    let acl = format!("/native/kept.txt?acl=&versionId={}", withdrawn[3].id);
    assert_eq!(s3.request(&format!("GET {acl}")).expect(200).await.elements("URI"), [""; 0]);
    s3.with(&format!("PUT {acl}"), PUBLIC_READ).expect(400).await;
}

#[tokio::test]
async fn a_move_leaves_nothing_public_at_the_old_name_and_publishes_no_older_version() {
    let site = Site::start().await;
    site.s3.put("versioned", "").await;
    site.s3.put("versioned?versioning=", ENABLE_VERSIONING).await;
    for bucket in ["native", "versioned"] {
        let (key, target) = (format!("from-{bucket}"), format!("{bucket}/to"));
        let old = site.share(&format!("native/{key}")).await;
        site.s3.put(&old.name, "new").await;
        site.act(&target, json!({ "op": "move", "from": { "bucket": "native", "key": key } }))
            .await;
        site.assert_private(&old).await;
        for id in site.ids(&target).await {
            site.s3.anonymous(&format!("GET /{target}?versionId={id}")).expect(403).await;
        }
    }
    let current = site.share("native/current").await;
    let from = json!({ "bucket": "native", "key": "current" });
    site.act("native/elsewhere", json!({ "op": "move", "from": from })).await;
    // The object is still published, under its new name.
    assert_eq!(site.exposure(&current).await, ["ipfs"]);
}

#[tokio::test]
async fn as_in_s3_each_version_of_a_versioned_bucket_has_its_own_acl() {
    let site = Site::start().await;
    site.s3.put("native?versioning=", ENABLE_VERSIONING).await;
    let shared = site.share("native/a").await;
    site.s3.put("native/a", "new").await;
    assert_eq!(site.exposure(&shared).await, ["s3 version", "signed"]);
    let acl = format!("PUT /native/a?acl=&versionId={}", shared.id);
    site.s3.with(&acl, &[("x-amz-acl", "private")]).expect(200).await;
    site.assert_private(&shared).await;
}

#[tokio::test]
async fn a_bucket_that_is_created_again_inherits_no_access() {
    let site = Site::start().await;
    let Site { daemon, s3, eve } = &site;
    s3.with("PUT /box", PUBLIC_READ).expect(200).await;
    daemon.admin("PUT /api/v1/buckets/box/public").expect(200).await;
    let grant = daemon.admin("PUT /api/v1/grants/box/eve").json(&json!({ "access": "read" }));
    grant.expect(200).await;
    let shared = site.share("box/a").await;
    s3.anonymous("GET /box").expect(200).await;
    s3.request("DELETE /box/a").expect(204).await;
    s3.request("DELETE /box").expect(204).await;

    s3.put("box", "").await;
    s3.put("box/a", "box/a").await;
    site.assert_private(&shared).await;
    s3.anonymous("GET /box").expect(403).await;
    eve.request("GET /box").expect(404).await;
    assert_eq!(site.catalog_entries().await, 0);
}
