//! The native API reports S3 ACLs, bucket modes and object lock, and unpublishing revokes the ACLs.

use serde_json::{Value, json};

use super::daemon::{Daemon, Expect};
use super::s3_client::S3;
use super::trash::shoal;

const PUBLIC_READ: &[(&str, &str)] = &[("x-amz-acl", "public-read")];

async fn start(bucket_headers: &[(&str, &str)]) -> (Daemon, S3) {
    let daemon = Daemon::start(&[]).await;
    let s3 = S3::new(&daemon, "admin").await;
    s3.with("PUT /box", bucket_headers).expect(200).await;
    (daemon, s3)
}

async fn get(daemon: &Daemon, path: &str) -> Value {
    daemon.admin(&format!("GET /api/v1/{path}")).expect(200).await.json()
}

/// Returns the keys of the older public versions, examining one version per request.
async fn public_versions(daemon: &Daemon, prefix: &str) -> Vec<String> {
    let (mut keys, mut after) = (Vec::new(), String::new());
    loop {
        let page =
            get(daemon, &format!("public-versions/box?limit=1&prefix={prefix}{after}")).await;
        let versions = page["versions"].as_array().unwrap();
        keys.extend(versions.iter().map(|version| version["key"].as_str().unwrap().to_owned()));
        let Some(next) = page["next"].as_str() else { return keys };
        after = format!("&after={next}");
    }
}

async fn unpublish(daemon: &Daemon, name: &str) -> Value {
    let request = daemon.admin(&format!("POST /api/v1/objects/{name}"));
    request.json(&json!({ "op": "set", "public": false })).expect(200).await.json()
}

#[tokio::test]
async fn each_way_to_unpublish_a_folder_revokes_the_acls_below_it() {
    let (daemon, s3) = start(&[]).await;
    for target in ["-r box/d", "--folder box/d", "--bucket box"] {
        s3.with("PUT /box/d/k", PUBLIC_READ).body("x").expect(200).await;
        shoal(&daemon, &format!("unpublish {target}"), 0).await;
        s3.anonymous("GET /box/d/k").expect(403).await;
    }
}

#[tokio::test]
async fn public_read_is_reported_and_unpublishing_revokes_it() {
    let (daemon, s3) = start(PUBLIC_READ).await;
    s3.with("PUT /box/k", PUBLIC_READ).body("x").expect(200).await;
    for (path, pointer) in [
        ("objects/box/k?meta", ""),
        ("objects/box", "/objects/0"),
        ("objects", "/objects/0"),
        ("versions/box/k", "/versions/0"),
        ("buckets/box", ""),
        ("buckets", "/buckets/0"),
    ] {
        assert_eq!(
            get(&daemon, path).await.pointer(pointer).unwrap()["public_read"],
            true,
            "{path}"
        );
    }

    let reader = daemon.restricted("ann").await;
    let grant = daemon.admin("PUT /api/v1/grants/box/ann").json(&json!({ "access": "read" }));
    grant.expect(200).await;
    let set = json!({ "op": "set", "public": false });
    reader.request("POST objects/box/k").json(&set).expect(403).await;
    reader.request("DELETE buckets/box/public").expect(403).await;
    let stale = daemon.admin("POST /api/v1/objects/box/k").header("if-match", "\"1\"");
    stale.json(&set).expect(412).await;
    s3.anonymous("GET /box/k").expect(200).await;
    s3.anonymous("GET /box").expect(200).await;

    assert_eq!(unpublish(&daemon, "box/k").await["public_read"], Value::Null);
    s3.anonymous("GET /box/k").expect(403).await;
    let bucket = daemon.admin("DELETE /api/v1/buckets/box/public").expect(200).await.json();
    assert_eq!(bucket["public_read"], false);
    s3.anonymous("GET /box").expect(403).await;
}

#[tokio::test]
async fn unpublishing_covers_older_deleted_and_locked_versions() {
    let (daemon, s3) = start(&[("x-amz-bucket-object-lock-enabled", "true")]).await;
    let held = [PUBLIC_READ[0], ("x-amz-object-lock-legal-hold", "ON")];
    let mut urls = Vec::new();
    for key in ["live", "live", "deleted"] {
        let reply = s3.with(&format!("PUT /box/{key}"), &held).body("x").expect(200).await;
        urls.push(format!("GET /box/{key}?versionId={}", reply.header("x-amz-version-id")));
    }
    s3.request("DELETE /box/deleted").expect(204).await;
    for url in &urls {
        s3.anonymous(url).expect(200).await;
    }
    assert_eq!(public_versions(&daemon, "").await, ["deleted", "live"]);
    assert_eq!(public_versions(&daemon, "li").await, ["live"]);
    daemon.admin("GET /api/v1/public-versions/box?after=live").expect(400).await;
    for key in ["live", "deleted"] {
        let older = get(&daemon, &format!("versions/box/{key}")).await["versions"][1].clone();
        assert_eq!([&older["public_read"], &older["legal_hold"]], [true, true]);
        unpublish(&daemon, &format!("box/{key}")).await;
    }
    for url in &urls {
        s3.anonymous(url).expect(403).await;
    }
    assert_eq!(public_versions(&daemon, "").await, [""; 0]);
}

#[tokio::test]
async fn content_is_public_by_cid_while_any_object_or_pin_publishes_it() {
    let daemon = Daemon::start(&[]).await;
    let cid = daemon.put("box/private", "same").await;
    let is_public =
        async || get(&daemon, &format!("content/{cid}?meta")).await["public_cid"].clone();
    assert_eq!(is_public().await, false);
    daemon.admin("POST /api/v1/content").body("same").expect(201).await;
    daemon.put("other/copy", "same").await;
    daemon.admin("PUT /api/v1/buckets/other/public").expect(200).await;
    assert_eq!(is_public().await, true);
    assert_eq!(get(&daemon, "objects/other").await["objects"][0]["public_bucket"], true);
    assert_eq!(get(&daemon, "content").await["objects"][0]["public_cid"], true);
    assert_eq!(unpublish(&daemon, "box/private").await["public_cid"], true);
}

#[tokio::test]
async fn a_bucket_reports_its_mode_lock_and_lifecycle_rules() {
    let (daemon, s3) = start(&[("x-amz-bucket-object-lock-enabled", "true")]).await;
    s3.put("plain", "").await;
    daemon.put("native/k", "x").await;
    let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
        <DefaultRetention><Mode>GOVERNANCE</Mode><Days>2</Days></DefaultRetention></Rule>\
        </ObjectLockConfiguration>";
    s3.put("box?object-lock=", lock).await;
    let lifecycle = "<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status>\
        <Filter><Prefix>logs/</Prefix></Filter><Expiration><Days>30</Days></Expiration></Rule>\
        </LifecycleConfiguration>";
    s3.put("box?lifecycle=", lifecycle).await;
    s3.put("box/k", "x").await;

    let list = get(&daemon, "buckets").await;
    let modes: Vec<_> = (0..3).map(|row| &list["buckets"][row]["versioning"]).collect();
    assert_eq!(modes, ["enabled", "native", "unversioned"]);
    assert_eq!(list["buckets"][0]["active_lifecycle_rules"], 1);
    let bucket = get(&daemon, "buckets/box").await;
    assert_eq!(bucket["default_retention"], json!({ "mode": "governance", "days": 2 }));
    let rule = json!({
        "id": "logs", "enabled": true, "scope": "objects with prefix \"logs/\"",
        "actions": ["delete objects 30 days after they are written"],
    });
    assert_eq!(bucket["lifecycle"], json!([rule]));
    assert_eq!(get(&daemon, "objects/box/k?meta").await["retention"]["mode"], "governance");
}
