//! Browser sessions and CSRF protection.

use serde_json::json;

use super::daemon::{Daemon, Expect};

#[tokio::test]
async fn a_session_needs_the_csrf_header_and_ends_on_sign_out() {
    let daemon = Daemon::start(&[]).await;
    daemon.sign_in("wrong").expect(401).await;
    daemon.guest("POST /api/v1/session").json(&json!({ "token": daemon.token })).expect(403).await;
    let session = daemon.sign_in(&daemon.token).expect(200).await;
    assert!(session.header("set-cookie").ends_with("; HttpOnly; SameSite=Strict"));
    assert!(!session.cookie().contains(&daemon.token));
    let browser =
        |line| daemon.guest(line).header("cookie", format!("other=é; {}", session.cookie()));
    assert_eq!(browser("GET /api/v1/session").expect(200).await.json()["user"]["name"], "admin");

    let write = || browser("PUT /api/v1/buckets/box");
    write().expect(403).await;
    write().header("x-shoal-csrf", "1").header("sec-fetch-site", "same-site").expect(403).await;
    write().header("x-shoal-csrf", "1").header("sec-fetch-site", "same-origin").expect(201).await;
    browser("GET /api/v1/buckets").header("sec-fetch-site", "same-site").expect(403).await;

    browser("DELETE /api/v1/session").expect(403).await;
    browser("DELETE /api/v1/session").header("x-shoal-csrf", "1").expect(204).await;
    browser("GET /api/v1/buckets").expect(401).await;
    assert_eq!(browser("GET /api/v1/session").expect(200).await.json(), json!({ "user": null }));
}

#[tokio::test]
async fn a_session_has_the_permissions_and_lifetime_of_its_token() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/f", "x").await;
    daemon.admin("POST /api/v1/users").json(&json!({ "name": "reader" })).expect(201).await;
    let grant = daemon.admin("PUT /api/v1/grants/box/reader");
    grant.json(&json!({ "access": "read" })).expect(200).await;
    let token = daemon
        .admin("POST /api/v1/tokens")
        .json(&json!({ "user": "reader" }))
        .expect(201)
        .await
        .json();
    let session = daemon.sign_in(token["token"].as_str().unwrap()).expect(200).await;
    let browser =
        |line| daemon.guest(line).header("cookie", session.cookie()).header("x-shoal-csrf", "1");
    browser("GET /api/v1/objects/box/f").expect(200).await;
    browser("DELETE /api/v1/objects/box/f").expect(403).await;
    browser("GET /api/v1/users").expect(403).await;

    let mut events = browser("GET /api/v1/events").send().await.unwrap();
    assert!(events.chunk().await.unwrap().unwrap().starts_with(b"event: status\ndata: {"));
    daemon
        .admin(&format!("DELETE /api/v1/tokens/{}", token["id"].as_str().unwrap()))
        .expect(204)
        .await;
    events.text().await.expect("revocation ends the stream");
    browser("GET /api/v1/objects/box/f").expect(401).await;
}

#[tokio::test]
async fn cookies_are_secure_behind_tls_and_distinct_between_daemons() {
    let (one, other) = (Daemon::start(&[]).await, Daemon::start(&[]).await);
    let foreign = other.sign_in(&other.token).expect(200).await;
    for (name, value) in [
        ("x-forwarded-proto", "https"),
        ("forwarded", "for=_a;Proto=\"https\""),
        ("origin", "https://localhost"),
    ] {
        let session = one.sign_in(&one.token).header(name, value).expect(200).await;
        assert!(session.header("set-cookie").ends_with("; Secure"), "{name}");
        assert_ne!(session.cookie().split('=').next(), foreign.cookie().split('=').next());
    }
}
