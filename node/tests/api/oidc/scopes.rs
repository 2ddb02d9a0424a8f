//! Settings from a release keep working, although the provider advertises further scopes.

use serde_json::json;

use super::super::daemon::Expect;
use super::{Office, browser};

#[tokio::test]
async fn an_advertised_scope_is_advised_but_not_requested() {
    let office = Office::start().await;
    office.provider.state().scopes = vec!["openid", "groups", "offline_access"];
    let advice = async || office.read("oidc/provider").await["warnings"][0]["remedy"].to_string();
    assert!(advice().await.contains("--scopes 'openid profile email groups offline_access'"));
    for (refused, required) in [("groups", ""), ("groups", "Staff"), ("offline_access", "Staff")] {
        office.provider.state().refused_scope = refused;
        office.configure(&json!({ "required_group": required })).expect(200).await;
        office.finish(&office.attempt().await, 200).await;
    }
    // The groups have arrived without their scope.
    assert!(advice().await.contains("--scopes 'openid profile email offline_access'"));

    office.provider.state().scopes = vec!["offline_access"];
    for _ in 0..2 {
        let changed = office.configure(&json!({ "discover_scopes": true })).expect(200).await;
        assert_eq!(changed.json()["provider"]["scopes"], "openid profile email offline_access");
        assert!(!changed.body.contains("--scopes"), "{}", changed.body);
    }
}

#[tokio::test]
async fn a_sign_in_that_lacks_the_required_claim_is_retried_with_its_scope() {
    let office = Office::start().await;
    office.provider.state().scopes = vec!["groups", "offline_access"];
    office.provider.state().refused_scope = "offline_access";
    office.provider.state().user_info = json!({ "sub": "1" });
    office.configure(&json!({ "required_group": "Staff" })).expect(200).await;
    // The second round is that of a known user, whom a refusal would disable.
    for _ in 0..2 {
        let start = browser(&office.daemon, "", "POST oidc/start").json(&json!({}));
        let started = start.expect(200).await;
        let mut first = office.attempt_at(&started, "url", "theme=dark");
        first.claims.as_object_mut().unwrap().remove("groups");
        office.approve(&first);
        let (code, state) = (&first.request["nonce"], &first.request["state"]);
        let body = json!({ "code": code, "state": state, "can_retry": true });
        let finish = browser(&office.daemon, &first.cookies, "POST oidc/finish").json(&body);
        assert!(finish.expect(403).await.body.contains("the provider sent no groups"));
        assert!(office.read("oidc/provider").await["last_refusal"].is_null());

        let retry = office.attempt_at(&started, "retry_url", "theme=dark");
        assert_eq!(retry.request["scope"], "openid profile email groups");
        office.finish(&retry, 200).await;
    }
}

#[tokio::test]
async fn the_end_of_a_session_at_the_provider_disables_nobody() {
    let office = Office::start().await;
    let provider = || office.provider.state();
    provider().scopes = vec!["offline_access"];
    provider().renews_sessions = true;
    let session = office.finish(&office.attempt().await, 200).await;
    // Neither a rotation nor new scopes turn the token into an offline one.
    office.configure(&json!({ "discover_scopes": true })).expect(200).await;
    provider().user_info = json!({ "sub": "1", "name": "Ann Lee" });
    office.renew_until("users/ann", "Ann Lee").await;
    provider().refresh_error = Some((400, r#"{"error":"invalid_grant"}"#));
    office.renew_until("oidc/provider", "ann: no valid refresh token").await;
    browser(&office.daemon, session.cookie(), "GET whoami").expect(200).await;
}
