//! Passwords, invitations, replicated sessions and groups.

use reqwest::RequestBuilder;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, Reply, eventually, three_voters};

const PASSWORD: &str = "correct horse";

fn post(daemon: &Daemon, route: &str, body: &Value) -> RequestBuilder {
    daemon.guest(&format!("POST /api/v1/{route}")).header("x-shoal-csrf", "1").json(body)
}

fn sign_in(daemon: &Daemon, user: &str, password: &str) -> RequestBuilder {
    post(daemon, "session", &json!({ "user": user, "password": password }))
}

/// Builds a request from "METHOD path" with the cookie that `session` set.
fn browser(daemon: &Daemon, session: &Reply, line: &str) -> RequestBuilder {
    let request = daemon.guest(&line.replacen(' ', " /api/v1/", 1));
    request.header("cookie", session.cookie()).header("x-shoal-csrf", "1")
}

/// Creates a restricted user with [`PASSWORD`], and returns a token of theirs.
async fn create_user(daemon: &Daemon, name: &str) -> String {
    let token = daemon.restricted(name).await.token;
    let request = daemon.admin(&format!("PUT /api/v1/users/{name}/password"));
    request.json(&json!({ "password": PASSWORD })).expect(204).await;
    token
}

#[tokio::test]
async fn an_invitation_sets_a_password_once_and_signs_in() {
    let daemon = Daemon::start(&[]).await;
    daemon.restricted("ann").await;
    let invite = daemon.admin("POST /api/v1/users/ann/invitation").json(&json!({}));
    let link = invite.expect(201).await;
    let secret = link.text("secret");
    assert_eq!(link.text("path"), format!("/#/invitation?secret={secret}"));
    let check = || post(&daemon, "invitation/check", &json!({ "secret": secret }));
    let body = |password: &str| json!({ "secret": secret, "password": password });
    let accept = |password: &str| post(&daemon, "invitation/accept", &body(password));

    daemon.guest("POST /api/v1/invitation/accept").json(&body(PASSWORD)).expect(403).await;
    accept(PASSWORD).header("sec-fetch-site", "cross-site").expect(403).await;
    accept("short").expect(400).await;
    accept(&"x".repeat(1025)).expect(400).await;
    assert_eq!(check().expect(200).await.text("user"), "ann");
    let session = accept("pa\u{308}ssword").expect(200).await;
    let account = browser(&daemon, &session, "GET users/ann").expect(200).await.json();
    assert!(account["password_changed"].is_string() && account["invitation_expires"].is_null());
    check().expect(403).await;
    accept(PASSWORD).expect(403).await;
    // Another keyboard may compose the same letter differently.
    sign_in(&daemon, "ann", "p\u{e4}ssword").expect(200).await;

    let audit = daemon.admin("GET /api/v1/audit").expect(200).await.json();
    assert_eq!(audit["entries"][0]["detail"], "set the password of ann with an invitation");
    let log = std::fs::read_to_string(daemon.log_file()).unwrap();
    assert!(!log.contains(&secret) && !log.contains(PASSWORD));
}

#[tokio::test]
async fn changing_a_password_needs_the_old_one_and_ends_other_sessions() {
    let daemon = Daemon::start(&[]).await;
    let token = create_user(&daemon, "ann").await;
    let here = sign_in(&daemon, "ann", PASSWORD).expect(200).await;
    let elsewhere = daemon.sign_in(&token).expect(200).await;
    let change = |current: Option<&str>| {
        let body = json!({ "password": "battery staple", "current_password": current });
        browser(&daemon, &here, "PUT users/ann/password").json(&body)
    };
    change(None).expect(403).await;
    change(Some("not the one")).expect(403).await;
    let renewed = change(Some(PASSWORD)).expect(204).await;
    for (session, status) in [(&here, 401), (&elsewhere, 401), (&renewed, 200)] {
        browser(&daemon, session, "GET buckets").expect(status).await;
    }
    sign_in(&daemon, "ann", PASSWORD).expect(401).await;

    let login = json!({ "user": "ann", "password": "battery staple", "label": "laptop" });
    daemon.guest("POST /api/v1/login").json(&login).expect(403).await;
    let created = post(&daemon, "login", &login).expect(201).await.text("token");
    let tokens = daemon.guest("GET /api/v1/tokens").bearer_auth(&created).expect(200).await.json();
    assert_eq!(tokens["tokens"].as_array().unwrap().len(), 2, "sessions are not tokens");
    daemon.admin("DELETE /api/v1/users/ann/password").expect(204).await;
    post(&daemon, "login", &login).expect(401).await;
    browser(&daemon, &renewed, "GET buckets").expect(401).await;
    daemon.guest("GET /api/v1/tokens").bearer_auth(created).expect(401).await;
}

#[tokio::test]
async fn a_restricted_user_revokes_the_token_of_one_device_in_a_browser() {
    let daemon = Daemon::start(&[]).await;
    create_user(&daemon, "ann").await;
    let log_in = |label: &str| {
        post(&daemon, "login", &json!({ "user": "ann", "password": PASSWORD, "label": label }))
    };
    let laptop = log_in("laptop").expect(201).await.text("token");
    let desktop = log_in("desktop").expect(201).await.text("token");
    let whoami = |token: &str| daemon.guest("GET /api/v1/whoami").bearer_auth(token);
    assert_eq!(whoami(&laptop).expect(200).await.json()["restricted"], true);

    let session = sign_in(&daemon, "ann", PASSWORD).expect(200).await;
    let listed = browser(&daemon, &session, "GET tokens").expect(200).await.json();
    let tokens = listed["tokens"].as_array().unwrap();
    assert!(tokens.iter().all(|token| token["user"] == "ann"), "{listed}");
    let lost = tokens.iter().find(|token| token["label"] == "laptop").unwrap();
    let revoke = format!("DELETE tokens/{}", lost["id"].as_str().unwrap());
    browser(&daemon, &session, &revoke).expect(204).await;
    whoami(&laptop).expect(401).await;
    whoami(&desktop).expect(200).await;

    daemon.admin("DELETE /api/v1/users/ann").expect(204).await;
    whoami(&desktop).expect(401).await;
}

#[tokio::test]
async fn guessing_is_throttled_per_address_and_reveals_no_user_names() {
    let daemon = Daemon::start(&["--trusted-proxy", "127.0.0.1/32"]).await;
    create_user(&daemon, "ann").await;
    let from = |address: &str, user: &str, password: &str| {
        sign_in(&daemon, user, password).header("x-forwarded-for", address)
    };
    // A remembered password must not offer a way around the limit.
    from("192.0.2.1", "ann", PASSWORD).expect(200).await;
    let mut bodies = Vec::new();
    for user in ["ann", "nobody", "admin"] {
        for _ in 0..5 {
            bodies.push(from("192.0.2.2", user, "wrong").expect(401).await.body);
        }
        let throttled = from("192.0.2.2", user, PASSWORD).expect(429).await;
        assert!(throttled.header("retry-after").parse::<u64>().unwrap() <= 60);
    }
    bodies.dedup();
    assert_eq!(bodies.len(), 1, "{bodies:?}");
    let login = post(&daemon, "login", &json!({ "user": "ann", "password": PASSWORD }));
    login.header("x-forwarded-for", "192.0.2.2").expect(429).await;
    from("192.0.2.3", "ann", PASSWORD).expect(200).await;
    daemon.sign_in(&daemon.token).header("x-forwarded-for", "192.0.2.2").expect(200).await;

    let burst =
        (0..12).map(|_| async { from("192.0.2.4", "eve", "wrong").send().await.unwrap().status() });
    let statuses = futures::future::join_all(burst).await;
    assert_eq!(statuses.iter().filter(|status| **status == 401).count(), 5, "{statuses:?}");
}

#[tokio::test]
#[ignore = "long"]
async fn sessions_work_on_every_peer_outlive_their_issuer_and_can_be_revoked() {
    let [a0, a1, a2] = three_voters().await;
    create_user(&a0, "ann").await;
    let agent = "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0";
    let laptop = sign_in(&a2, "ann", PASSWORD).header("user-agent", agent).expect(200).await;
    let phone = sign_in(&a1, "ann", PASSWORD).expect(200).await;
    assert_eq!(browser(&a0, &phone, "GET session").expect(200).await.json()["user"]["name"], "ann");
    a2.signal(Signal::KILL);
    browser(&a1, &laptop, "PUT buckets/box").expect(201).await;

    let listed = browser(&a0, &phone, "GET sessions").expect(200).await.json();
    let (first, second) = (&listed["sessions"][0], &listed["sessions"][1]);
    assert_eq!(
        (&first["client"], &first["address"]),
        (&json!("Firefox on Linux"), &json!("127.0.0.1"))
    );
    assert_eq!((&first["current"], &second["current"]), (&json!(false), &json!(true)));
    let revoke = format!("DELETE sessions/{}", first["id"].as_str().unwrap());
    browser(&a0, &phone, &revoke).expect(204).await;
    browser(&a1, &laptop, "GET buckets").expect(401).await;
    browser(&a0, &phone, "DELETE session").expect(204).await;
    eventually("the sign-out on another peer", async || {
        let response = browser(&a1, &phone, "GET buckets").send().await.ok()?;
        (response.status() == 401).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "long"]
async fn signing_in_and_out_works_without_a_quorum() {
    let [a0, a1, a2] = three_voters().await;
    create_user(&a0, "ann").await;
    let kept = sign_in(&a0, "ann", PASSWORD).expect(200).await;
    let leaving = sign_in(&a0, "ann", PASSWORD).expect(200).await;
    a1.signal(Signal::STOP);
    a2.signal(Signal::STOP);
    eventually("the loss of the quorum", async || {
        (a0.guest("GET /readyz").send().await.ok()?.status() == 503).then_some(())
    })
    .await;
    let local = sign_in(&a0, "ann", PASSWORD).expect(200).await;
    assert_ne!(local.cookie().split('=').next(), kept.cookie().split('=').next());
    browser(&a0, &leaving, "DELETE session").expect(204).await;
    for (session, status) in [(&kept, 200), (&local, 200), (&leaving, 401)] {
        browser(&a0, session, "GET status").expect(status).await;
    }

    a1.signal(Signal::CONT);
    a2.signal(Signal::CONT);
    eventually("the sign-out on another peer", async || {
        let response = browser(&a1, &leaving, "GET buckets").send().await.ok()?;
        (response.status() == 401).then_some(())
    })
    .await;
    browser(&a0, &local, "GET buckets").expect(200).await;
    a0.admin("DELETE /api/v1/sessions?user=ann").expect(204).await;
    for session in [&kept, &local] {
        browser(&a0, session, "GET buckets").expect(401).await;
    }
}

#[tokio::test]
async fn a_grant_to_a_group_counts_in_listings_and_search() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    daemon.put("photos/harbour.jpg", "x").await;
    daemon.admin("POST /api/v1/groups").json(&json!({ "name": "a b" })).expect(400).await;
    daemon.admin("POST /api/v1/groups").json(&json!({ "name": "family" })).expect(201).await;
    let grant = daemon.admin("PUT /api/v1/grants/photos/@family");
    grant.json(&json!({ "access": "write" })).expect(200).await;
    ann.request("GET objects/photos/harbour.jpg").expect(404).await;

    daemon.admin("PUT /api/v1/groups/family/members/ann").expect(204).await;
    ann.request("PUT objects/photos/new").body("y").expect(201).await;
    let hits =
        async || ann.request("GET search?q=harbour").expect(200).await.json()["total"].clone();
    eventually("the index", async || (hits().await == 1).then_some(())).await;
    let expected =
        json!({ "grants": [{ "bucket": "photos", "user": "@family", "access": "write" }] });
    assert_eq!(ann.request("GET grants").expect(200).await.json(), expected);
    for query in ["bucket=photos", "user=@family"] {
        let listed = daemon.admin(&format!("GET /api/v1/grants?{query}")).expect(200).await;
        assert_eq!(listed.json(), expected);
    }
    assert_eq!(ann.request("GET users/ann").expect(200).await.json()["groups"], json!(["family"]));

    daemon.admin("DELETE /api/v1/grants/photos/@family").expect(204).await;
    ann.request("GET objects/photos/harbour.jpg").expect(404).await;
    assert_eq!(hits().await, 0);
}

#[tokio::test]
async fn people_have_display_names_and_their_keys_have_makers() {
    let daemon = Daemon::start(&[]).await;
    let (ann, bob) = (daemon.restricted("ann").await, daemon.restricted("bob").await);
    for (name, status) in [("a\nb", 400), ("a\u{202e}b", 400), (" Ann Özel ", 200)] {
        let body = json!({ "display_name": name });
        ann.request("PUT users/ann/display-name").json(&body).expect(status).await;
    }
    let suggest = async || daemon.admin("GET /api/v1/people?prefix=öz").expect(200).await.json();
    assert_eq!(suggest().await["display_names"], json!({ "ann": "Ann Özel" }));
    for (is_on, found) in [(true, json!(["ann"])), (false, json!([]))] {
        let setting = json!({ "list_people": is_on });
        daemon.admin("PATCH /api/v1/cluster/options").json(&setting).expect(200).await;
        assert_eq!(bob.request("GET people?prefix=öz").expect(200).await.json()["users"], found);
    }

    let phone = ann.request("POST tokens?device=true").json(&json!({})).expect(201).await;
    let create = daemon.guest("POST /api/v1/s3-keys").bearer_auth(phone.text("token"));
    create.json(&json!({})).expect(201).await;
    let revoked = &ann.request("DELETE users/ann/tokens").expect(200).await.json()["tokens"];
    assert!(revoked[0]["device"] == true && revoked[1]["ends_with"] == phone.text("id"));
    let kept = &ann.request("GET tokens").expect(200).await.json()["tokens"];
    assert!(kept[0]["made_by"] == "admin" && kept[1].is_null(), "{kept}");

    let state = daemon.admin("POST /api/v1/users/ann/disable").expect(200).await.json();
    assert_eq!(state["user"]["disabled_by"], "administrator");
    assert_eq!(suggest().await["users"], json!([]));
}
