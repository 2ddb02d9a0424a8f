//! The habits of real clients: Unicode forms, user names in another case, Office and browsers.

use serde_json::json;

use super::Drive;
use crate::api::daemon::{Daemon, Expect};

/// `é` as one code point, and as macOS sends it.
const NFC: &str = "%C3%A9";
const NFD: &str = "e%CC%81";

#[tokio::test]
async fn a_name_matches_exactly_and_then_in_its_other_unicode_form() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    let stored = format!("box/{NFC}/{NFC}t{NFD}");
    let sent = format!("box/{NFD}/{NFD}t{NFD}");
    daemon.put(&stored, "1").await;
    assert_eq!(drive.get(&sent).await, "1");
    drive.put(&sent, "2").expect(204).await;
    drive.request(&format!("MKCOL box/{NFD}")).expect(405).await;
    daemon.admin(&format!("GET /api/v1/objects/{sent}")).expect(404).await;
    assert_eq!(drive.list("box").await, [format!("box/{NFC}/")]);
    assert_eq!(drive.list(&format!("box/{NFD}")).await, [format!("box/{NFD}/{NFC}t{NFD}")]);

    let granted = drive.lock(&sent).expect(200).await;
    drive.put(&stored, "3").expect(423).await;
    let tagged = format!("</dav/{sent}> ({})", granted.header("lock-token"));
    drive.put("box/new", "3").expect(201).await;
    drive.transfer("MOVE box/new", &sent).header("if", tagged).expect(204).await;
    assert_eq!(drive.get(&stored).await, "3");

    // Among two equivalent names, only an exact one matches.
    let twin = format!("box/{NFC}/{NFC}t{NFC}");
    daemon.put(&twin, "twin").await;
    assert_eq!([drive.get(&stored).await, drive.get(&twin).await], ["3", "twin"]);
    drive.request(&format!("GET {sent}")).expect(404).await;
}

#[tokio::test]
async fn a_save_keeps_the_stored_form_and_a_rename_can_change_it() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    let [stored, sent] = [NFC, NFD].map(|name| format!("box/{name}"));
    drive.put(&stored, "1").expect(201).await;
    drive.transfer(&format!("MOVE {sent}"), "box/a.tmp").expect(201).await;
    drive.put(&sent, "2").expect(201).await;
    drive.request("DELETE box/a.tmp").expect(204).await;
    assert_eq!(drive.list("box").await, [stored.as_str()]);
    drive.transfer(&format!("MOVE {stored}"), &sent).expect(201).await;
    assert_eq!(drive.list("box").await, [sent]);
}

#[tokio::test]
async fn a_user_name_matches_in_any_case() {
    let daemon = Daemon::start(&[]).await;
    let create = async |user: &str, password: &str| {
        let token = daemon.restricted(user).await.token;
        let request = daemon.admin(&format!("PUT /api/v1/users/{user}/password"));
        request.json(&json!({ "password": password })).expect(204).await;
        token
    };
    let open = |user: &str, secret: &str| Drive { daemon: &daemon, user, secret }.request("GET ");
    let token = create("Ann", "first password").await;
    open("ann", &token).expect(200).await;
    open("ann", "first password").expect(200).await;
    create("ben", "second password").await;
    open("ANN", "second password").expect(401).await;
}

#[tokio::test]
async fn office_discovers_the_server_and_saves_with_lock_token() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    for path in ["", "box/", "missing/a"] {
        let request = || daemon.guest(&format!("OPTIONS /dav/{path}"));
        assert_eq!(request().expect(200).await.header("dav"), "1, 2");
        request().header("authorization", "Bearer").expect(200).await;
    }
    Drive { secret: "wrong", ..drive }.request("OPTIONS box").expect(401).await;
    let granted = drive.lock("box/a").expect(201).await;
    let token = granted.header("lock-token");
    drive.put("box/a", "1").header("lock-token", "<urn:uuid:0>").expect(423).await;
    drive.put("box/a", "1").header("lock-token", token).expect(204).await;
    drive.request("LOCK box/a").header("lock-token", token).expect(200).await;
}

#[tokio::test]
async fn a_buckets_cors_rules_apply_without_cached_credentials() {
    const APP: &str = "https://app.example";
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    let rules = json!({ "CORSRules": [{
        "AllowedOrigins": [APP], "AllowedMethods": ["GET", "PUT"], "AllowedHeaders": ["*"],
        "ExposeHeaders": ["ETag"],
    }] });
    let request = daemon.admin("PUT /api/v1/buckets/box/cors").json(&rules);
    request.send().await.unwrap().error_for_status().unwrap();
    let preflight = |bucket: &str, origin: &str, method: &str| {
        let request = daemon.guest(&format!("OPTIONS /dav/{bucket}/a")).header("origin", origin);
        let request = request.header("access-control-request-method", method);
        request.header("access-control-request-headers", "authorization, depth")
    };
    let allowed = preflight("box", APP, "PROPFIND").expect(200).await;
    assert_eq!(allowed.header("access-control-allow-methods"), "PROPFIND");
    assert_eq!(allowed.header("access-control-allow-headers"), "authorization, depth");
    preflight("box", APP, "MOVE").expect(403).await;
    preflight("box", "https://other.example", "GET").expect(403).await;
    preflight("missing", APP, "GET").expect(403).await;
    let stored = drive.put("box/a", "1").header("origin", APP).expect(201).await;
    let refused = daemon.guest("GET /dav/box/a").header("origin", APP).expect(401).await;
    for reply in [allowed, stored, refused] {
        assert_eq!(reply.header("access-control-allow-origin"), APP);
        assert_eq!(reply.header("access-control-expose-headers"), "ETag");
        assert!(!reply.headers.contains_key("access-control-allow-credentials"));
    }
    let other = drive.request("GET box/a").header("origin", "https://other.example");
    assert!(!other.expect(200).await.headers.contains_key("access-control-allow-origin"));
}
