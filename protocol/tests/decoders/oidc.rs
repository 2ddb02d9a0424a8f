//! Checks of an OpenID Connect provider's responses. Node.js signed the tokens in `oidc.json`.

use protocol_api::oidc::{
    Discovery, FLOW_LIFETIME_MS, Prompt, ProviderTokens, SignInFlow, TokenError, VerifiedClaims,
    may_need_consent,
};
use protocol_base::WallTime;
use protocol_metadata::metadata::accounts::oidc::OidcProvider;
use serde_json::{Value, json};

const ISSUER: &str = "https://id.example";
const NOW: WallTime = WallTime::from_unix_millis(1_000_000);

/// A key set, which also has one token for each algorithm.
const SAMPLES: &[u8] = include_bytes!("oidc.json");

pub(super) fn discovery_documents() -> Vec<Vec<u8>> {
    let document = json!({
        "issuer": ISSUER,
        "authorization_endpoint": "https://id.example/auth?tenant=1",
        "token_endpoint": "https://id.example/token",
        "jwks_uri": "https://id.example/keys",
        "token_endpoint_auth_methods_supported": ["client_secret_post"],
    });
    vec![document.to_string().into_bytes()]
}

pub(super) fn check_discovery(input: &[u8]) -> bool {
    let Ok(found) = Discovery::parse(input, ISSUER) else { return false };
    assert!(found.token_endpoint.starts_with("https://") && found.jwks_uri.starts_with("https://"));
    true
}

#[test]
fn each_algorithm_accepts_its_signature_and_no_altered_token() {
    let mut provider = OidcProvider::new(ISSUER, "shoal");
    provider.groups_claim = "realm.roles".to_owned();
    provider.required_group = Some("Staff".to_owned());
    let samples: Value = serde_json::from_slice(SAMPLES).unwrap();
    let tokens = samples["tokens"].as_object().unwrap();
    assert_eq!(tokens.len(), 10);
    for (algorithm, token) in tokens {
        let token = token.as_str().unwrap();
        let claims =
            VerifiedClaims::of_token(&provider, token, SAMPLES, "n", NOW).expect(algorithm);
        assert_eq!(claims.subject(), "1");
        assert_eq!(Vec::from_iter(claims.groups()), ["Staff"]);
        let renew =
            |subject| VerifiedClaims::of_renewal(&provider, Some(token), SAMPLES, subject, NOW);
        assert!(renew("1").is_ok() && renew("2").is_err());
        for at in (0..token.len()).step_by(7) {
            let mut altered = token.to_owned();
            altered.replace_range(at..=at, if token[at..].starts_with('A') { "B" } else { "A" });
            let result = VerifiedClaims::of_token(&provider, &altered, SAMPLES, "n", NOW);
            assert!(result.is_err(), "{altered}");
        }
    }
}

#[test]
fn a_flow_resumes_only_with_its_own_cookie_and_in_time() {
    let mut provider = OidcProvider::new(ISSUER, "shoal");
    provider.secrets.client_secret = Some("a&b".to_owned());
    let discovery = Discovery::parse(&discovery_documents()[0], ISSUER).unwrap();
    let flow = SignInFlow::start(&provider, "seed", Some(7), NOW);
    let url =
        flow.authorization_url(&discovery, "https://files.example/", "openid", Prompt::default());
    assert!(url.starts_with("https://id.example/auth?tenant=1&response_type=code&"), "{url}");
    let state = url.split('&').find_map(|field| field.strip_prefix("state=")).unwrap();

    let resumed = SignInFlow::resume(&provider, flow.cookie(), state, NOW).unwrap();
    assert_eq!(resumed.linking_session(), Some(7));
    let request = resumed.token_request(&discovery, "https://files.example/", "code");
    assert!(request.authorization.is_none() && request.body.0.ends_with("&client_secret=a%26b"));

    let other_session = flow.cookie().replace(".7.", ".8.");
    assert!(SignInFlow::resume(&provider, &other_session, state, NOW).is_err());
    let late = NOW.after_millis(FLOW_LIFETIME_MS);
    assert!(SignInFlow::resume(&provider, flow.cookie(), state, late).is_err());
}

#[test]
fn entra_is_never_asked_for_consent_by_default() {
    for (issuer, may_need) in [(ISSUER, true), ("https://login.microsoftonline.com/1/v2.0", false)]
    {
        assert_eq!(may_need_consent(&OidcProvider::new(issuer, "shoal")), may_need);
    }
}

#[test]
fn a_refresh_token_has_its_stated_expiry() {
    for (seconds, expires) in [(0, None), (61, Some(NOW.after_millis(60_000)))] {
        let body = json!({ "id_token": "i", "refresh_token": "r", "refresh_expires_in": seconds });
        let tokens = ProviderTokens::parse(200, body.to_string().as_bytes(), NOW).unwrap();
        assert_eq!(tokens.refresh_token.unwrap().expires, expires);
    }
}

#[test]
fn only_an_error_about_the_grant_is_a_refusal() {
    for (status, body, is_refusal) in [
        (400, r#"{"error":"invalid_grant"}"#, true),
        (403, r#"{"error":"access_denied"}"#, true),
        (401, r#"{"error":"access_denied"}"#, false),
        (400, r#"{"error":"invalid_client"}"#, false),
        (500, r#"{"error":"invalid_grant"}"#, false),
        (403, "<h1>Forbidden</h1>", false),
        (400, "", false),
        (200, "{}", false),
    ] {
        let error = ProviderTokens::parse(status, body.as_bytes(), NOW).unwrap_err();
        assert_eq!(error == TokenError::Refused, is_refusal, "{status} {body}");
    }
}
