//! What restricted users can do, and token expiry.

use protocol_base::dag::FileBuilder;
use protocol_base::{Cid, Codec};
use serde_json::json;

use super::daemon::{Daemon, Expect, User, eventually};

#[tokio::test]
async fn naming_content_requires_its_bytes() {
    let daemon = Daemon::start(&[]).await;
    let secret = "s".repeat(100_000);
    let leaf: Cid = daemon.put("vault/secret", &secret).await.parse().unwrap();
    let eve = daemon.restricted("eve").await;
    let begin = async || eve.request("POST uploads").expect(201).await.text("upload");
    let (upload, earlier) = (begin().await, begin().await);
    let put = |cid: Cid, upload: &str| eve.request(&format!("PUT blocks/{cid}?upload={upload}"));

    // A node of Eve's own that links to the other user's block.
    let (mut builder, mut nodes) = (FileBuilder::new(), Vec::new());
    builder.leaf(leaf, 100_000, &mut nodes);
    builder.leaf(leaf, 100_000, &mut nodes);
    let root = builder.finish(&mut nodes).cid;
    put(root, &upload).body(nodes.remove(0).bytes).expect(201).await;
    let name = json!({ "op": "name", "cid": root.to_string(), "upload": upload, "size": 200_000 });
    let name = || eve.request("POST objects/mine/file").json(&name);
    name().expect(409).await;
    eve.request(&format!("PUT content/{root}?upload={upload}&size=200000")).expect(409).await;
    put(leaf, &upload).body("x".repeat(100_000)).expect(400).await;
    name().expect(409).await;

    // A resumed upload commits the blocks of an earlier one.
    put(leaf, &earlier).body(secret.clone()).expect(201).await;
    name().expect(200).await;
    assert_eq!(eve.request("GET objects/mine/file").expect(200).await.body, secret.repeat(2));
}

#[tokio::test]
async fn blocks_are_readable_below_an_object_a_pin_or_a_published_root() {
    let daemon = Daemon::start(&[]).await;
    let root = daemon.put("team/a b", &"t".repeat(2 << 20)).await;
    let leaf = Cid::of(Codec::Raw, "t".repeat(1 << 20).as_bytes());
    let ann = daemon.restricted("ann").await;
    let block = || ann.request(&format!("GET blocks/{leaf}?below={root}"));
    let of_object = || block().header("x-shoal-object", "team/a%20b");
    of_object().expect(404).await;
    daemon
        .admin("PUT /api/v1/grants/team/ann")
        .json(&json!({ "access": "read" }))
        .expect(200)
        .await;
    let version = ann.request("GET objects/team/a%20b?meta").expect(200).await.text("version");
    of_object().expect(200).await;
    block().expect(404).await;
    block().header("x-shoal-object", "team").expect(400).await;

    let publish = json!({ "op": "set", "public": true });
    ann.request("POST objects/team/a%20b").json(&publish).expect(403).await;
    let published =
        daemon.admin("POST /api/v1/objects/team/a%20b").json(&publish).expect(200).await;
    of_object().header("x-shoal-version", version).expect(200).await;
    block().expect(200).await;

    daemon.admin("PUT /api/v1/objects/team/a%20b").body("new").expect(200).await;
    of_object().expect(404).await;
    of_object().header("x-shoal-version", published.text("version")).expect(200).await;
    ann.request(&format!("GET content/{root}")).expect(404).await;
    ann.request("POST content").body("t".repeat(2 << 20)).expect(201).await;
    ann.request(&format!("GET content/{root}")).expect(200).await;
    block().expect(200).await;
}

#[tokio::test]
async fn search_totals_and_scores_ignore_hidden_buckets() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    for key in ["merger", "picnic"] {
        ann.request(&format!("PUT objects/mine/{key}")).body("x").expect(201).await;
    }
    for number in 0..20 {
        daemon.put(&format!("vault/merger {number}"), "x").await;
    }
    eventually("the index", async || {
        let found = daemon.admin("GET /api/v1/search?homes=all").expect(200).await.json();
        (found["total"] == 22).then_some(())
    })
    .await;
    let mut scores = Vec::new();
    for word in ["merger", "picnic"] {
        let found = ann.request(&format!("GET search?q={word}&limit=1")).expect(200).await.json();
        assert_eq!((&found["total"], &found["next"]), (&json!(1), &json!(null)));
        scores.push(found["hits"][0]["score"].as_f64().unwrap());
    }
    // The scores differ only because of the objects' age.
    assert!((scores[0] / scores[1] - 1.0).abs() < 0.001, "{scores:?}");
}

#[tokio::test]
async fn expiry_ends_a_token_its_sessions_and_their_streams() {
    let daemon = Daemon::start(&[]).await;
    let create =
        |ms: u64| daemon.admin("POST /api/v1/tokens").json(&json!({ "expires_in_ms": ms }));
    create(0).expect(400).await;
    // On a slow machine, a short-lived token may expire before its stream is open.
    let mut lifetime_ms = 1000;
    let (user, cookie, events) = loop {
        let token = create(lifetime_ms).expect(201).await.text("token");
        let session = daemon.sign_in(&token).send().await.unwrap();
        if let Some(cookie) = session.headers().get("set-cookie") {
            let cookie = cookie.to_str().unwrap().split(';').next().unwrap().to_owned();
            let events = daemon.guest("GET /api/v1/events").header("cookie", &cookie);
            if let Ok(events) = events.send().await.unwrap().error_for_status() {
                break (User { daemon: &daemon, token }, cookie, events);
            }
        }
        lifetime_ms *= 2;
    };
    events.text().await.expect("expiry ends the stream");
    daemon.guest("GET /api/v1/buckets").header("cookie", cookie).expect(401).await;
    user.request("GET buckets").expect(401).await;
    user.request("PUT buckets/late").expect(401).await;
    daemon.sign_in(&user.token).expect(401).await;
    let tokens = daemon.admin("GET /api/v1/tokens").expect(200).await.json();
    assert_eq!(tokens["tokens"][0]["expires"], json!(null));
    assert_eq!(tokens["tokens"][1]["expired"], true);
}
