//! The routes for the cluster's options, endpoints and root certificate.

use serde_json::json;

use super::daemon::{Daemon, Expect, eventually};

const GET: &str = "GET /api/v1/cluster/options";
const PATCH: &str = "PATCH /api/v1/cluster/options";
const REPLACE: &str = "POST /api/v1/cluster/ca";
const REQUEST_ID: &str = "0123456789abcdef0123456789abcdef";

#[tokio::test]
async fn a_change_is_validated_first_and_applied_once() {
    let daemon = Daemon::start(&[]).await;
    let invalid = json!({ "url": "https://reef.local/files", "degraded_writes": true });
    daemon.admin(PATCH).json(&invalid).expect(400).await;
    let defaults = json!({ "url": null, "degraded_writes": false, "wait_for_zones": true, "audience": "everyone", "list_people": true });
    assert_eq!(daemon.admin(GET).expect(200).await.json(), defaults);

    let both = json!({ "url": "https://reef.local", "degraded_writes": true, "wait_for_zones": false, "audience": "friends", "list_people": false });
    let set_both = || daemon.admin(PATCH).header("x-shoal-request", REQUEST_ID).json(&both);
    assert_eq!(set_both().expect(200).await.json(), both);
    assert_eq!(daemon.admin("GET /api/v1/endpoints").expect(200).await.json()["url"], both["url"]);
    let without_url = daemon.admin(PATCH).json(&json!({ "url": "" })).expect(200).await;
    assert_eq!(
        without_url.json(),
        json!({ "url": null, "degraded_writes": true, "wait_for_zones": false, "audience": "friends", "list_people": false })
    );
    daemon
        .admin(PATCH)
        .json(&json!({ "degraded_writes": false, "wait_for_zones": true, "audience": "everyone", "list_people": true }))
        .expect(200)
        .await;
    assert_eq!(set_both().expect(200).await.json(), defaults);
}

#[tokio::test]
async fn a_cluster_without_a_ca_lists_its_endpoints_but_has_no_root() {
    let daemon = Daemon::start(&["--name", "a0"]).await;
    let _other = daemon.add_peer_with("a1", &["--client-url", "https://a1.example.net"]).await;
    let endpoints = eventually("both endpoints", async || {
        let found = daemon.admin("GET /api/v1/endpoints").expect(200).await.json();
        let peers = &found["peers"];
        (peers[0]["url"] == daemon.url && peers[1]["url"] == "https://a1.example.net")
            .then_some(found)
    })
    .await;
    assert!(endpoints["ca_fingerprint"].is_null());
    for line in ["GET /ca.crt", "GET /trust", REPLACE] {
        assert!(daemon.admin(line).expect(404).await.body.contains("--tls auto"));
    }
}

#[tokio::test]
async fn a_retry_does_not_replace_the_root_again() {
    let daemon = Daemon::start(&["--tls=auto"]).await;
    let replace = || daemon.admin(REPLACE).header("x-shoal-request", REQUEST_ID);
    let pem = replace().expect(200).await.text("pem");
    assert_eq!(replace().expect(200).await.text("pem"), pem);
    assert_eq!(daemon.guest("GET /ca.crt").expect(200).await.body, pem);
}

#[tokio::test]
async fn the_trust_page_links_only_to_a_valid_host() {
    let daemon = Daemon::start(&["--tls=auto"]).await;
    let page = |host: &str| daemon.guest("GET /trust").header("host", host);
    assert!(page("reef.local:4780").expect(200).await.body.contains("https://reef.local:4780/"));
    page("a\"><b>").expect(400).await;
}
