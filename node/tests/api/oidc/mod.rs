//! Single sign-on against a mock provider.

mod credential_table;
mod findings;
mod following;
mod provider;
mod scopes;

use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, Reply};
use provider::{CLIENT_SECRET, MockProvider, Parameters, parameters, sign};

const PASSWORD: &str = "correct horse";

/// A time in the year 2100, in Unix seconds.
const FUTURE: u64 = 4_102_444_800;

/// Builds a browser's request from "METHOD path".
fn browser(daemon: &Daemon, cookies: &str, line: &str) -> RequestBuilder {
    let request = daemon.guest(&line.replacen(' ', " /api/v1/", 1));
    request.header("cookie", cookies).header("x-shoal-csrf", "1")
}

/// A daemon whose provider maps the group `Staff` to `team`.
struct Office {
    daemon: Daemon,
    provider: MockProvider,
}

/// A sign-in that has reached the provider. It succeeds unless the test changes it.
struct Attempt {
    cookies: String,
    request: Parameters,
    header: Value,
    claims: Value,
    signing_key: u8,
}

impl Attempt {
    fn callback(&self, daemon: &Daemon) -> RequestBuilder {
        let body = json!({ "code": self.request["nonce"], "state": self.request["state"] });
        browser(daemon, &self.cookies, "POST oidc/finish").json(&body)
    }
}

impl Office {
    async fn start() -> Self {
        let office =
            Self { daemon: Daemon::start(&[]).await, provider: MockProvider::start().await };
        let daemon = &office.daemon;
        daemon.admin("POST /api/v1/groups").json(&json!({ "name": "team" })).expect(201).await;
        let settings = json!({
            "issuer": office.issuer(),
            "client_id": "shoal",
            "client_secret": CLIENT_SECRET,
            "mappings": [{ "provider_group": "Staff", "group": "team" }],
            "required_group": "",
        });
        assert!(office.configure(&settings).expect(409).await.body.contains("cluster's URL"));
        let url = json!({ "url": daemon.url });
        daemon.admin("PATCH /api/v1/cluster/options").json(&url).expect(200).await;
        office.configure(&settings).expect(200).await;
        office
    }

    fn issuer(&self) -> String {
        self.provider.state().issuer.clone()
    }

    fn configure(&self, settings: &Value) -> RequestBuilder {
        self.daemon.admin("PATCH /api/v1/oidc/provider").json(settings)
    }

    async fn attempt(&self) -> Attempt {
        self.attempt_in("theme=dark", false).await
    }

    async fn attempt_in(&self, cookies: &str, link: bool) -> Attempt {
        let start =
            browser(&self.daemon, cookies, "POST oidc/start").json(&json!({ "link": link }));
        let started = start.expect(200).await;
        self.attempt_at(&started, "url", cookies)
    }

    /// Opens the provider's page that is in the field `page` of the response `started`.
    fn attempt_at(&self, started: &Reply, page: &str, cookies: &str) -> Attempt {
        let request = parameters(&started.text(page));
        assert_eq!(request["redirect_uri"], format!("{}/", self.daemon.url));
        let signing_key = self.provider.state().key;
        Attempt {
            cookies: format!("{}; {cookies}", started.cookie()),
            header: json!({ "alg": "EdDSA", "kid": signing_key.to_string() }),
            claims: json!({
                "iss": self.issuer(),
                "aud": "shoal",
                "sub": "1",
                "exp": FUTURE,
                "nonce": request["nonce"],
                "preferred_username": "ann",
                "email": "ann@example.net",
                "groups": ["Staff", "Other"],
            }),
            request,
            signing_key,
        }
    }

    /// Makes the provider accept the attempt's code once.
    fn approve(&self, attempt: &Attempt) {
        let is_refused = |scope: &str| self.provider.state().refused_scope == scope;
        assert!(!attempt.request["scope"].split(' ').any(is_refused), "the browser never returns");
        let token = sign(&attempt.header, &attempt.claims, attempt.signing_key);
        let code = attempt.request["nonce"].clone();
        self.provider.state().codes.insert(code, (attempt.request.clone(), token));
    }

    async fn finish(&self, attempt: &Attempt, status: u16) -> Reply {
        self.approve(attempt);
        attempt.callback(&self.daemon).expect(status).await
    }

    async fn assert_refused(&self, attempt: &Attempt, reason: &str) {
        let reply = self.finish(attempt, 403).await;
        assert!(reply.body.contains(reason), "{reason}: {}", reply.body);
        assert_eq!(reply.header("set-cookie"), "");
    }

    async fn read(&self, path: &str) -> Value {
        self.daemon.admin(&format!("GET /api/v1/{path}")).expect(200).await.json()
    }

    async fn set_password(&self, user: &str) {
        let request = self.daemon.admin(&format!("PUT /api/v1/users/{user}/password"));
        request.json(&json!({ "password": PASSWORD })).expect(204).await;
    }

    fn password_sign_in(&self, user: &str) -> RequestBuilder {
        let body = json!({ "user": user, "password": PASSWORD });
        browser(&self.daemon, "", "POST session").json(&body)
    }
}

#[tokio::test]
async fn a_sign_in_finishes_on_another_peer_and_can_connect_devices() {
    let office = Office::start().await;
    let other = office.daemon.add_peer("a1").await;
    let attempt = office.attempt().await;
    office.approve(&attempt);
    let session = attempt.callback(&other).expect(200).await;
    attempt.callback(&other).expect(403).await;
    assert_eq!(session.json()["restricted"], true);
    assert_eq!(office.read("users/ann").await["groups"], json!(["team"]));
    assert_eq!(office.read("sessions").await["sessions"][0]["oidc"], true);

    let as_ann = |line: &str| browser(&office.daemon, session.cookie(), line);
    let home = as_ann("GET home").expect(200).await.text("bucket");
    let expires = office.read("users/ann/oidc").await["identity"]["expires"].clone();
    let token = as_ann("POST tokens").json(&json!({})).expect(201).await;
    let s3_key = as_ann("POST s3-keys").json(&json!({})).expect(201).await;
    assert_eq!(expires, token.text("expires"));
    assert_eq!(expires, s3_key.text("expires"));
    as_ann("PUT users/ann/password").json(&json!({ "password": PASSWORD })).expect(409).await;

    let token = token.text("token");
    let upload = office.daemon.guest(&format!("PUT /dav/{home}/a.txt")).body("text");
    upload.basic_auth("ann", Some(&token)).expect(201).await;
    let download = other.guest(&format!("GET /api/v1/objects/{home}/a.txt")).bearer_auth(&token);
    assert_eq!(download.expect(200).await.body, "text");
}

#[tokio::test]
async fn a_user_of_the_provider_is_not_listed_and_gets_no_list() {
    let office = Office::start().await;
    let bob = office.daemon.restricted("bob").await;
    let session = office.finish(&office.attempt().await, 200).await;
    let of_ann = browser(&office.daemon, session.cookie(), "GET people").expect(200).await;
    assert_eq!(of_ann.json()["users"], json!([]));
    assert_eq!(bob.request("GET people").expect(200).await.json()["users"], json!(["admin"]));
}

#[tokio::test]
async fn a_wrong_token_or_state_is_refused_and_rotated_keys_work() {
    let office = Office::start().await;
    for (claim, value, reason) in [
        ("iss", json!(office.issuer() + "/other"), "issuer"),
        ("aud", json!("other"), "audience"),
        ("aud", json!(["shoal", "other"]), "audience"),
        ("azp", json!("other"), "audience"),
        ("nonce", json!("other"), "nonce"),
        ("nonce", Value::Null, "nonce"),
        ("exp", json!(1_000_000_000), "expired"),
        ("exp", Value::Null, "expired"),
        ("nbf", json!(FUTURE), "not valid yet"),
        ("sub", json!(""), "subject"),
    ] {
        let mut attempt = office.attempt().await;
        attempt.claims[claim] = value;
        office.assert_refused(&attempt, reason).await;
    }
    for (algorithm, reason) in
        [("none", "algorithm"), ("HS256", "algorithm"), ("RS256", "signature")]
    {
        let mut attempt = office.attempt().await;
        attempt.header["alg"] = algorithm.into();
        office.assert_refused(&attempt, reason).await;
    }
    office.assert_refused(&Attempt { signing_key: 9, ..office.attempt().await }, "signature").await;
    for cookies in [String::new(), office.attempt().await.cookies] {
        office.assert_refused(&Attempt { cookies, ..office.attempt().await }, "elsewhere").await;
    }
    let mut oversized = office.attempt().await;
    oversized.claims["padding"] = "x".repeat(300_000).into();
    assert!(office.finish(&oversized, 503).await.body.contains("larger than"));
    office.daemon.admin("GET /api/v1/users/ann").expect(404).await;

    office.finish(&office.attempt().await, 200).await;
    let with_old_key = office.attempt().await;
    office.provider.state().key += 1;
    office.assert_refused(&with_old_key, "signature").await;
    assert_eq!(office.finish(&office.attempt().await, 200).await.text("name"), "ann");
}

#[tokio::test]
async fn only_its_own_session_links_an_existing_account() {
    let office = Office::start().await;
    office.daemon.restricted("ann").await;
    office.set_password("ann").await;
    let token = office.daemon.admin("POST /api/v1/tokens").json(&json!({ "user": "ann" }));
    let device = office.daemon.sign_in(&token.expect(201).await.text("token")).expect(200).await;
    let session = office.password_sign_in("ann").expect(200).await;
    // Neither the name, nor the address, nor a session that did not ask for it makes a link.
    for (subject, expected) in [("2", "ann-2"), ("3", "ann-3")] {
        let unrelated = office.password_sign_in("ann").expect(200).await;
        let mut attempt = office.attempt_in(unrelated.cookie(), false).await;
        attempt.claims["sub"] = subject.into();
        assert_eq!(office.finish(&attempt, 200).await.text("name"), expected);
    }
    let admin = office.daemon.sign_in(&office.daemon.token).expect(200).await;
    for cookies in ["", admin.cookie(), device.cookie()] {
        let start = browser(&office.daemon, cookies, "POST oidc/start");
        start.json(&json!({ "link": true })).expect(403).await;
    }
    let mut signed_out = office.attempt_in(session.cookie(), true).await;
    signed_out.cookies = signed_out.cookies.replace(session.cookie(), "theme=dark");
    office.assert_refused(&signed_out, "browser session").await;

    office.finish(&office.attempt_in(session.cookie(), true).await, 200).await;
    office.password_sign_in("ann").expect(401).await;
    let linked = office.finish(&office.attempt().await, 200).await;
    assert_eq!(linked.text("name"), "ann");
    office.daemon.admin("DELETE /api/v1/users/ann/oidc").expect(204).await;
    browser(&office.daemon, linked.cookie(), "GET whoami").expect(401).await;
}

#[tokio::test]
async fn groups_come_from_the_user_info_if_the_token_has_none() {
    let office = Office::start().await;
    for (user_info, status, groups) in [
        (json!({ "sub": "1", "groups": "Staff" }), 200, json!(["team"])),
        (json!({ "sub": "1" }), 200, json!([])),
        (json!({ "sub": "2", "groups": ["Staff"] }), 403, json!([])),
    ] {
        office.provider.state().user_info = user_info;
        let mut attempt = office.attempt().await;
        attempt.claims.as_object_mut().unwrap().remove("groups");
        office.finish(&attempt, status).await;
        assert_eq!(office.read("users/ann").await["groups"], groups);
    }
}

#[tokio::test]
async fn an_administrator_works_while_the_provider_is_down_and_never_sees_the_secret() {
    let office = Office::start().await;
    let daemon = &office.daemon;
    let mut moved = json!({ "issuer": office.issuer() + "/", "required_group": "" });
    assert!(office.configure(&moved).expect(400).await.body.contains("client secret"));
    moved["client_secret"] = CLIENT_SECRET.into();
    assert!(office.configure(&moved).expect(400).await.body.contains("names the issuer"));

    office.provider.state().is_down = true;
    browser(daemon, "", "POST oidc/start").json(&json!({})).expect(503).await;
    office.set_password("admin").await;
    office.password_sign_in("admin").expect(200).await;
    let changed = office.configure(&json!({ "label": "Acme" })).expect(200).await;
    assert_eq!(daemon.guest("GET /api/v1/oidc").expect(200).await.text("label"), "Acme");
    office.provider.state().is_down = false;
    office.finish(&office.attempt().await, 200).await;

    let audit = office.read("audit").await.to_string();
    assert!(audit.contains("oidc.set") && audit.contains("admit ann"), "{audit}");
    let shown = office.read("oidc/provider").await.to_string();
    let log = std::fs::read_to_string(daemon.log_file()).unwrap();
    assert!([changed.body, audit, shown, log].iter().all(|text| !text.contains(CLIENT_SECRET)));

    let pending = office.attempt().await;
    daemon.admin("DELETE /api/v1/oidc/provider").expect(204).await;
    office.finish(&pending, 404).await;
}
