//! S3 access keys and the S3 listener's authentication.

use std::time::SystemTime;

use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, eventually};

async fn create_key(daemon: &Daemon, body: Value) -> Value {
    daemon.admin("POST /api/v1/s3-keys").json(&body).expect(201).await.json()
}

async fn list_buckets(daemon: &Daemon) -> RequestBuilder {
    let line = daemon.log_line("listening for S3").await;
    let address = line.split(' ').find_map(|field| field.strip_prefix("s3=")).unwrap();
    Client::builder().no_proxy().build().unwrap().get(format!("http://{address}/"))
}

/// Returns the error for a wrong signature, which shows whether the peer accepts the key.
async fn rejection(daemon: &Daemon, key: &Value) -> String {
    let request = list_buckets(daemon).await;
    let request = request
        .header("authorization", format!("AWS {}:AAAA", key["access_key"].as_str().unwrap()))
        .header("date", httpdate::fmt_http_date(SystemTime::now()));
    let body = request.expect(403).await.body;
    body.split("<Code>").nth(1).unwrap().split('<').next().unwrap().to_owned()
}

#[tokio::test]
async fn a_key_is_listed_without_its_secret_and_revoked_as_a_token() {
    let daemon = Daemon::start(&[]).await;
    let key = create_key(&daemon, json!({ "label": "backups" })).await;
    let [id, access_key, secret_key] =
        ["id", "access_key", "secret_key"].map(|field| key[field].as_str().unwrap());
    for listing in ["GET /api/v1/tokens", "GET /api/v1/audit"] {
        let body = daemon.admin(listing).expect(200).await.body;
        assert!(body.contains(access_key) && !body.contains(secret_key), "{body}");
    }
    for text in [access_key, secret_key] {
        daemon.guest("GET /api/v1/whoami").bearer_auth(text).expect(401).await;
    }
    assert_eq!(rejection(&daemon, &key).await, "SignatureDoesNotMatch");
    daemon.admin(&format!("DELETE /api/v1/tokens/{id}")).expect(204).await;
    assert_eq!(rejection(&daemon, &key).await, "InvalidAccessKeyId");
}

#[tokio::test]
async fn a_key_expires() {
    let daemon = Daemon::start(&[]).await;
    let key = create_key(&daemon, json!({ "expires_in_ms": 1 })).await;
    assert!(key["expires"].is_string());
    let is_unknown =
        async || (rejection(&daemon, &key).await == "InvalidAccessKeyId").then_some(());
    eventually("expiry", is_unknown).await;
}

#[tokio::test]
async fn an_unsigned_request_is_denied_with_a_request_id_and_counted() {
    let daemon = Daemon::start(&[]).await;
    let reply = list_buckets(&daemon).await.header("x-request-id", "trace-1").expect(403).await;
    assert!(reply.body.contains("<Code>AccessDenied</Code>"), "{}", reply.body);
    assert_eq!(reply.header("x-amz-request-id"), "trace-1");
    let metrics = daemon.admin("GET /metrics").expect(200).await.body;
    assert!(metrics.contains(r#"{method="GET",route="s3:ListBuckets",code="403"} 1"#), "{metrics}");
}
