//! Choosing a storage class, and following it in buckets, the status and the metrics.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, eventually, three_voters};

async fn get(daemon: &Daemon, path: &str) -> Value {
    daemon.admin(&format!("GET /api/v1/{path}")).expect(200).await.json()
}

async fn set(daemon: &Daemon, body: Value, status: u16) -> Value {
    daemon.admin("PATCH /api/v1/buckets/box").json(&body).expect(status).await.json()
}

async fn wait_for_metrics(daemon: &Daemon, series: &[&str]) {
    eventually(&series.join(", "), async || {
        let text = daemon.admin("GET /metrics").expect(200).await.body;
        series.iter().all(|wanted| text.lines().any(|line| line == *wanted)).then_some(())
    })
    .await;
}

async fn wait_for_reason(daemon: &Daemon, reason: &str) {
    eventually(reason, async || {
        let listed = get(daemon, "buckets").await;
        (listed["buckets"][0]["conversion"]["waiting_for"] == reason).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_refused_class_changes_nothing() {
    let daemon = Daemon::start(&[]).await;
    let reason = "class 2+1 needs 3 peers that store data, and the cluster has 1";
    let classes = get(&daemon, "classes").await;
    assert_eq!(classes["classes"].as_array().unwrap().len(), 22);
    assert_eq!(classes["classes"][1]["refusal"], reason);

    let create = |body: Value| daemon.admin("PUT /api/v1/buckets/box").json(&body);
    assert_eq!(create(json!({ "class": "2+1" })).expect(409).await.text("detail"), reason);
    for class in ["1+1", "2+0", "5+4", "2 1", ""] {
        create(json!({ "class": class })).expect(400).await;
    }
    daemon.admin("GET /api/v1/buckets/box").expect(404).await;
    assert!(!get(&daemon, "audit").await.to_string().contains("box"));

    let created = create(json!({ "class": "replicated" })).expect(201).await.json();
    assert_eq!((&created["class"], created.get("conversion")), (&json!("replicated"), None));
    set(&daemon, json!({ "class": "2+1", "keep_versions": 3 }), 409).await;
    assert_eq!(get(&daemon, "buckets/box").await, created);
}

#[tokio::test]
#[ignore = "long"]
async fn an_owner_chooses_the_class_and_a_retry_is_applied_once() {
    let [a0, _a1, _a2] = &three_voters().await;
    let ann = a0.restricted("ann").await;
    let classes = ann.request("GET classes").expect(200).await.json();
    let figures = |at: usize| {
        let class = &classes["classes"][at];
        json!([class["class"], class["overhead"], class["peers_tolerated"]])
    };
    assert_eq!([figures(0), figures(1)], [json!(["replicated", 3.0, 2]), json!(["2+1", 1.5, 1])]);

    let create = || {
        let request = ann.request("PUT buckets/box").header("x-shoal-request", "ab".repeat(16));
        request.json(&json!({ "class": "2+1", "keep_versions": 2 }))
    };
    let created = create().expect(201).await.json();
    assert_eq!((&created["class"], &created["keep_versions"]), (&json!("2+1"), &json!(2)));

    // Another setting's refusal leaves the class alone.
    let change = json!({ "class": "replicated", "quota_bytes": 5 });
    ann.request("PATCH buckets/box").json(&change).expect(403).await;
    set(a0, json!({ "class": "replicated", "owner": "nobody" }), 404).await;
    assert_eq!(get(a0, "buckets/box").await["class"], "2+1");

    let refused = a0.admin("PATCH /api/v1/cluster/settings").json(&json!({ "replicas": 1 }));
    assert!(refused.expect(409).await.body.contains("class 2+1"));
    let peer = get(a0, "status").await["peers"][2]["peer_id"].as_str().unwrap().to_owned();
    let refused = a0.admin(&format!("POST /api/v1/cluster/peers/{peer}/drain"));
    assert!(refused.expect(409).await.body.contains("class 2+1 needs 3 peers"));

    set(a0, json!({ "class": "replicated" }), 200).await;
    assert_eq!(create().expect(201).await.json()["class"], "replicated");
}

#[tokio::test]
#[ignore = "long"]
async fn a_conversion_reports_its_progress_and_why_it_waits() {
    let [a0, _a1, a2] = &three_voters().await;
    let content = "0123456789abcdef".repeat(1 << 14);
    a0.put("box/large", &content).await;
    a0.put("box/small", "stays replicated").await;
    wait_for_metrics(a0, &["shoal_cluster_losses_tolerated 2"]).await;
    let pause =
        |paused: bool| a0.admin("PUT /api/v1/cluster/gc").json(&json!({ "paused": paused }));

    pause(true).expect(200).await;
    let expected = json!({
        "pending_versions": 1, "pending_bytes": 1 << 18, "scanning": false,
        "waiting_for": "garbage collection to be resumed",
    });
    assert_eq!(set(a0, json!({ "class": "2+1" }), 200).await["conversion"], expected);
    let series = [
        "shoal_cluster_losses_tolerated 1",
        r#"shoal_coding_classes{state="met"} 1"#,
        "shoal_conversion_pending_versions 1",
        "shoal_conversion_pending_bytes 262144",
        "shoal_conversion_waiting 1",
    ];
    wait_for_metrics(a0, &series).await;

    pause(false).expect(200).await;
    eventually("the end of the conversion", async || {
        get(a0, "buckets/box").await.get("conversion").is_none().then_some(())
    })
    .await;
    wait_for_metrics(a0, &["shoal_conversion_pending_bytes 0", "shoal_conversion_waiting 0"]).await;
    assert_eq!(a0.admin("GET /api/v1/objects/box/large").expect(200).await.body, content);

    a2.signal(Signal::KILL);
    wait_for_metrics(a0, &["shoal_cluster_losses_tolerated 0"]).await;
    a0.put("box/later", &content.repeat(2)).await;
    wait_for_reason(a0, "peer a2 to come online").await;

    let id = get(a0, "status").await["peers"][2]["peer_id"].as_str().unwrap().to_owned();
    let removal = a0.admin(&format!("DELETE /api/v1/cluster/peers/{id}?force=true"));
    removal.send().await.unwrap().error_for_status().unwrap();
    wait_for_reason(a0, "more peers: class 2+1 needs 3 that store data, and the cluster has 2")
        .await;
    wait_for_metrics(a0, &[r#"shoal_coding_classes{state="unmet"} 1"#]).await;
    eventually("health that names the class", async || {
        let health = &get(a0, "status").await["health"];
        let is_named = health["summary"].as_str().unwrap().contains("class 2+1 needs 3 peers");
        (is_named && health["state"] == "degraded").then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "long"]
async fn a_part_is_coded_only_for_a_bucket_that_its_user_can_see() {
    let [a0, _a1, _a2] = &three_voters().await;
    let ann = a0.restricted("ann").await;
    let coded = json!({ "class": "2+1" });
    a0.admin("PUT /api/v1/buckets/hidden").json(&coded).expect(201).await;
    ann.request("PUT buckets/box").json(&coded).expect(201).await;
    let begun = ann.request("POST uploads").expect(201).await.json();
    let route = format!("POST content?upload={}", begun["upload"].as_str().unwrap());
    let send = |bucket: &str| {
        ann.request(&route).header("x-shoal-bucket", bucket).body(bucket.repeat(1 << 16))
    };
    // On a busy machine, a holder can look slow or offline.
    let attempts = async || {
        let text = a0.admin("GET /metrics").expect(200).await.body;
        let count = |kind| text.matches(&format!("shoal_coding_{kind}_blocks_total 1\n")).count();
        count("direct") + count("fallback")
    };
    send("/").expect(400).await;
    send("hidden").expect(201).await;
    assert_eq!(attempts().await, 0);
    let part = send("box").expect(201).await.json();
    assert_eq!(attempts().await, 1);
    let name = json!({ "op": "name", "cid": part["cid"], "size": part["size"], "upload": begun["upload"] });
    ann.request("POST objects/box/key")
        .json(&name)
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
    assert_eq!(ann.request("GET objects/box/key").expect(200).await.body, "box".repeat(1 << 16));
}
