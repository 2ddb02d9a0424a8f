//! Accounts follow the provider between sign-ins, and across a change of its settings.

use serde_json::{Value, json};

use super::super::daemon::{Expect, eventually};
use super::provider::{CLIENT_SECRET, MockProvider};
use super::{Office, browser};

impl Office {
    /// Saves the settings, which makes every renewal due, and waits until `path` shows `text`.
    pub(super) async fn renew_until(&self, path: &str, text: &str) {
        self.configure(&json!({})).expect(200).await;
        eventually(text, async || self.read(path).await.to_string().contains(text).then_some(()))
            .await;
    }
}

#[tokio::test]
async fn a_rotating_token_survives_failures_and_only_a_refusal_disables() {
    let office = Office::start().await;
    let provider = || office.provider.state();
    provider().scopes = vec!["groups", "offline_access"];
    office.configure(&json!({ "discover_scopes": true })).expect(200).await;
    let attempt = office.attempt().await;
    assert_eq!(attempt.request["scope"], "openid profile email groups offline_access");
    let session = office.finish(&attempt, 200).await;
    let whoami = || browser(&office.daemon, session.cookie(), "GET whoami");
    // The token rotates, and then the UserInfo turns out to be unusable.
    office.renew_until("oidc/provider", "UserInfo").await;
    provider().refresh_error = Some((400, ""));
    office.renew_until("users/ann/oidc", "no reason").await;
    // A peer whose clock is behind cannot see an outage, so it does not act on a refusal.
    provider().error_date = Some("Fri, 01 Jan 2100 00:00:00 GMT");
    provider().refresh_error = Some((400, r#"{"error":"invalid_grant"}"#));
    office.renew_until("users/ann/oidc", "clock is behind").await;
    whoami().expect(200).await;

    provider().error_date = None;
    office.renew_until("users/ann", r#""disabled_by":"provider""#).await;
    assert!(whoami().expect(401).await.body.contains("sign in again"));
    provider().user_info = json!({ "sub": "1", "groups": [], "name": "Ольга" });
    provider().refresh_error = None;
    office.renew_until("users/ann", "Ольга").await;
    whoami().expect(200).await;
    assert_eq!(office.read("users/ann").await["groups"], json!([]));
    assert_eq!(office.read("oidc/provider").await["warnings"], json!([]));

    // A vague error counts as a refusal, now that the same request has succeeded.
    provider().refresh_error = Some((400, r#"{"error":"invalid_request"}"#));
    office.renew_until("users/ann", r#""disabled_by":"provider""#).await;
    provider().user_info["name"] = "Olga".into();
    provider().refresh_error = None;
    office.renew_until("users/ann", "Olga").await;

    // A lost response explains the next refusal, so only the browser must sign in again.
    let create = browser(&office.daemon, session.cookie(), "POST tokens").json(&json!({}));
    let device = create.expect(201).await.text("token");
    provider().refresh_error = Some((504, ""));
    office.renew_until("users/ann/oidc", "HTTP 504").await;
    provider().refresh_error = Some((400, r#"{"error":"invalid_grant"}"#));
    office.renew_until("oidc/provider", "ann: no valid refresh token").await;
    whoami().expect(401).await;
    office.daemon.guest("GET /api/v1/whoami").bearer_auth(device).expect(200).await;
}

#[tokio::test]
async fn withheld_groups_stay_and_a_refusal_shows_what_arrived() {
    let office = Office::start().await;
    office.finish(&office.attempt().await, 200).await;
    office.provider.state().user_info = json!({ "sub": "1" });
    for (required, status) in [("", 200), ("Staff", 403)] {
        office.configure(&json!({ "required_group": required })).expect(200).await;
        let mut overage = office.attempt().await;
        overage.claims.as_object_mut().unwrap().remove("groups");
        overage.claims["_claim_names"] = json!({ "groups": "src1" });
        assert_eq!(office.finish(&overage, status).await.body.contains("too many"), status == 403);
        assert_eq!(office.read("users/ann").await["groups"], json!(["team"]));
    }
    let mut attempt = office.attempt().await;
    attempt.claims["groups"] = json!(["/Staff"]);
    office.assert_refused(&attempt, "not in the group").await;
    assert_eq!(office.read("users/ann").await["groups"], json!([]));
    for path in ["oidc/provider", "audit"] {
        assert!(office.read(path).await.to_string().contains("/Staff"), "{path}");
    }
}

#[tokio::test]
async fn accounts_carry_over_to_a_new_client_or_issuer() {
    let mut office = Office::start().await;
    let session = office.finish(&office.attempt().await, 200).await;
    let changed = office.configure(&json!({ "client_id": "other" })).expect(200).await;
    assert!(changed.body.contains("relink"));
    office.configure(&json!({ "client_id": "shoal" })).expect(200).await;
    let mut pairwise = office.attempt_in(session.cookie(), true).await;
    pairwise.claims["sub"] = "2".into();
    assert_eq!(office.finish(&pairwise, 200).await.text("name"), "ann");

    assert_eq!(office.finish(&office.attempt().await, 200).await.text("name"), "ann-2");
    let relink = |body: Value| office.daemon.admin("PUT /api/v1/users/ann/oidc").json(&body);
    relink(json!({ "from": "ann-2" })).expect(204).await;
    let earlier = office.issuer();
    office.provider = MockProvider::start().await;
    let moved =
        json!({ "issuer": office.issuer(), "client_secret": CLIENT_SECRET, "required_group": "" });
    let changed = office.configure(&moved).expect(200).await.json();
    assert_eq!(changed["earlier_issuers"], json!({ earlier: ["ann"] }));
    relink(json!({})).expect(204).await;
    assert_eq!(office.finish(&office.attempt().await, 200).await.text("name"), "ann");
}
