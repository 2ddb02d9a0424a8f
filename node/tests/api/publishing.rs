//! Public buckets, and directory trees as objects.

use futures::{StreamExt as _, stream};
use protocol_base::dag::directory::{self, Entry};
use protocol_base::limits::BUCKET_SCAN_STEP;
use protocol_base::{Cid, Codec};
use serde_json::json;

use super::daemon::{Daemon, Expect, eventually};
use super::s3_client::S3;

async fn catalog_entries(daemon: &Daemon) -> u64 {
    let clusters = daemon.admin("GET /api/v1/catalog/clusters").expect(200).await.json();
    clusters["own"]["entries"].as_u64().unwrap()
}

#[tokio::test]
async fn every_kind_of_write_to_a_public_bucket_is_public_until_the_bucket_is_private() {
    let daemon = Daemon::start(&[]).await;
    let root = daemon.put("box/before", "before").await;
    daemon.put("box/own?public", "own").await;
    daemon.put("vault/secret", "secret").await;
    let eve = daemon.restricted("eve").await;
    eve.request(&format!("GET content/{root}")).expect(404).await;

    let bucket = daemon.admin("PUT /api/v1/buckets/box/public").expect(200).await.json();
    assert_eq!((&bucket["public"], &bucket["scanning"]), (&json!(true), &json!(false)));
    daemon.put("box/later", "later").await;
    daemon.admin("PATCH /api/v1/objects/box/later?append=true").body("!").expect(200).await;
    let copy = json!({ "op": "copy", "from": { "bucket": "vault", "key": "secret" } });
    daemon.admin("POST /api/v1/objects/box/copy").json(&copy).expect(200).await;
    S3::new(&daemon, "admin").await.put("box/s3", "s3").await;
    daemon.put("box/deleted", "deleted").await;
    daemon.admin("DELETE /api/v1/objects/box/deleted").expect(200).await;
    let shared = [("before", "before"), ("later", "later!"), ("copy", "secret"), ("s3", "s3")];
    for (key, body) in shared {
        assert_eq!(daemon.guest(&format!("GET /public/box/{key}")).expect(200).await.body, body);
    }
    for name in ["box/deleted", "vault/secret"] {
        daemon.guest(&format!("GET /public/{name}")).expect(404).await;
    }
    eve.request(&format!("GET content/{root}")).expect(200).await;
    assert_eq!(catalog_entries(&daemon).await, 5);
    let unpublish = json!({ "op": "set", "public": false });
    daemon.admin("POST /api/v1/objects/box/later").json(&unpublish).expect(409).await;

    let bucket = daemon.admin("DELETE /api/v1/buckets/box/public").expect(200).await.json();
    assert_eq!(bucket["public"], false);
    for (key, _) in shared {
        daemon.guest(&format!("GET /public/box/{key}")).expect(404).await;
    }
    eve.request(&format!("GET content/{root}")).expect(404).await;
    daemon.guest("GET /public/box/own").expect(200).await;
    assert_eq!(catalog_entries(&daemon).await, 1);
    let log = daemon.admin("GET /api/v1/audit?limit=1").expect(200).await.json();
    assert_eq!(log["entries"][0]["action"], "bucket.unpublish");
}

#[tokio::test]
async fn the_owner_publishes_a_large_bucket_and_the_leader_finishes_the_scan() {
    let daemon = Daemon::start(&[]).await;
    let (ann, bob) = (daemon.restricted("ann").await, daemon.restricted("bob").await);
    ann.request("PUT objects/box/0").body("x").expect(201).await;
    let copy = &json!({ "op": "copy", "from": { "bucket": "box", "key": "0" } });
    let copies = stream::iter(1..=BUCKET_SCAN_STEP)
        .map(|key| ann.request(&format!("POST objects/box/{key}")).json(copy).expect(200));
    copies.buffer_unordered(16).count().await;

    let grant = ann.request("PUT grants/box/bob").json(&json!({ "access": "write" }));
    assert_eq!(grant.expect(200).await.json()["unrestricted"], false);
    ann.request("PUT buckets/box/public").expect(200).await;
    eventually("the end of the scan", async || {
        let buckets = bob.request("GET buckets").expect(200).await.json();
        (buckets["buckets"][0]["scanning"] == false).then_some(())
    })
    .await;
    assert_eq!(catalog_entries(&daemon).await, BUCKET_SCAN_STEP as u64 + 1);
}

#[tokio::test]
async fn a_directory_object_needs_its_type_and_is_never_read_as_a_file() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    let upload = ann.request("POST uploads").expect(201).await.text("upload");
    let put = |cid: Cid| ann.request(&format!("PUT blocks/{cid}?upload={upload}"));
    let (leaf, mut blocks) = (Cid::of(Codec::Raw, b"leaf"), Vec::new());
    let entry = Entry { name: "file".to_owned(), cid: leaf, dag_bytes: 4 };
    let root = directory::build(vec![entry], &mut blocks).unwrap();
    put(leaf).body("leaf").expect(201).await;
    put(root.cid).body(blocks.remove(0).bytes).expect(201).await;
    let name = |content_type: &str, size: u64| {
        ann.request("POST objects/box/tree").json(&json!({
            "op": "name", "cid": root.cid.to_string(), "upload": upload, "size": size,
            "content_type": content_type, "public": true,
        }))
    };
    name("text/plain", root.dag_bytes).expect(400).await;
    name("inode/directory", 4).expect(400).await;
    name("inode/directory", root.dag_bytes).expect(200).await;

    let block = ann.request(&format!("GET blocks/{leaf}?below={}", root.cid));
    assert_eq!(block.expect(200).await.body, "leaf");
    for request in [
        ann.request("GET objects/box/tree"),
        ann.request("PATCH objects/box/tree?append=true").body("x"),
        ann.request("PATCH objects/box/tree?offset=0").body("x".repeat(1000)),
        daemon.guest("GET /public/box/tree"),
        S3::new(&daemon, "admin").await.request("GET /box/tree"),
    ] {
        assert!(request.expect(400).await.body.contains("directory"));
    }
    let report = daemon.admin("GET /api/v1/fsck").expect(200).await.json();
    assert_eq!((&report["checked"], &report["problems"]), (&json!(1), &json!([])));
}

#[tokio::test]
async fn a_published_folder_is_served_without_a_token_only_while_the_audience_is_everyone() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/trip-notes", "private").await;
    daemon.admin("PUT /api/v1/buckets/box/public?prefix=").expect(400).await;
    let bucket = daemon.admin("PUT /api/v1/buckets/box/public?prefix=trip").expect(200).await;
    assert_eq!(bucket.json()["public_folders"], json!(["trip/"]));
    daemon.guest("GET /public/box/trip-notes").expect(404).await;
    let root = daemon.put("box/trip/later", &"x".repeat((1 << 20) + 1)).await;
    let leaf = Cid::of(Codec::Raw, b"x");
    let routes = [
        "GET /public/box/trip/later".to_owned(),
        format!("HEAD /ipfs/{root}"),
        format!("GET /ipfs/{root}?format=car"),
        format!("GET /ipfs/{leaf}?format=raw"),
    ];
    // The first round also fills the gateway's record of inner blocks.
    for (audience, status) in [("everyone", 200), ("friends", 404), ("everyone", 200)] {
        let change = daemon.admin("PATCH /api/v1/cluster/options");
        change.json(&json!({ "audience": audience })).expect(200).await;
        for route in &routes {
            daemon.guest(route).expect(status).await;
        }
        daemon.admin(&routes[3]).expect(200).await;
    }
    daemon.admin("DELETE /api/v1/buckets/box/public?prefix=trip/").expect(200).await;
    for route in &routes {
        daemon.guest(route).expect(404).await;
    }
}

#[tokio::test]
async fn a_published_folder_lists_its_files_and_nothing_else() {
    let daemon = Daemon::start(&[]).await;
    for key in ["set/<b> 1%25.txt", "set/sub/a", "set/.Trash-1/gone", "secret", "one/by-one?public"]
    {
        daemon.put(&format!("lab/{key}"), "x").await;
    }
    daemon.guest("GET /public/lab/set/").expect(404).await;
    daemon.admin("PUT /api/v1/buckets/lab/public?prefix=set/").expect(200).await;
    let links = async |path: &str| {
        let page = daemon.guest(&format!("GET /public/lab/{path}")).expect(200).await.body;
        assert!(!page.contains("<b>"), "{page}");
        let links = page.split("href=\"").skip(1);
        Vec::from_iter(links.map(|rest| rest.split('"').next().unwrap().to_owned()))
    };
    assert_eq!(links("set/").await, ["./sub/", "./%3Cb%3E%201%25.txt"]);
    assert_eq!(links("set/?after=sub/").await, [""; 0]);
    assert_eq!(links("set/sub/").await, ["../", "./a"]);
    daemon.guest("GET /public/lab/set/%3Cb%3E%201%25.txt").expect(200).await;
    assert_eq!(links("set").await, links("set/").await);
    for path in ["", "one/", "set/none/", "set/.Trash-1/"] {
        daemon.guest(&format!("GET /public/lab/{path}")).expect(404).await;
    }
}

#[tokio::test]
async fn a_frozen_folder_keeps_its_files_and_fails_as_a_whole() {
    let daemon = Daemon::start(&[]).await;
    let large = "x".repeat((1 << 20) + 1);
    for (key, body) in [("a/large", &*large), ("a/empty", ""), ("b/", ""), (".Trashes/old", "old")]
    {
        daemon.put(&format!("box/set/{key}"), body).await;
    }
    let freeze = |to: Option<&str>| {
        let body = json!({ "folder": { "bucket": "box", "prefix": "set/" }, "to": to });
        daemon.admin("POST /api/v1/freeze").json(&body)
    };
    let named = || freeze(Some("box/1.0")).header("x-shoal-request", &"1".repeat(32));
    let frozen = named().expect(201).await.json();
    assert_eq!(frozen["files"], 2);
    assert_eq!(named().expect(201).await.json(), frozen);
    freeze(Some("box/1.0")).expect(412).await;
    assert_eq!(freeze(None).expect(201).await.json(), frozen);

    daemon.put("box/set/a", "a file beside the folder of that name").await;
    freeze(Some("box/2.0")).expect(400).await;
    daemon.admin("GET /api/v1/objects/box/2.0?meta").expect(404).await;

    let delete = json!({ "op": "delete", "folder": { "bucket": "box", "prefix": "set/" } });
    daemon.admin("POST /api/v1/operations?wait_ms=20000").json(&delete).expect(200).await;
    freeze(None).expect(404).await;
    let path = format!("GET /ipfs/{}/a/large", frozen["cid"].as_str().unwrap());
    assert_eq!(daemon.admin(&path).expect(200).await.body, large);
}
