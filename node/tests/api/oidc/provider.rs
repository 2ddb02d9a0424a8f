//! An OpenID Connect provider on loopback that issues whichever ID token a test chooses.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use reqwest::Url;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;

pub(super) const CLIENT_SECRET: &str = "walrus-secret";

pub(super) type Parameters = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct ProviderState {
    pub(super) issuer: String,
    /// The seed and id of the only published key.
    pub(super) key: u8,
    pub(super) user_info: Value,
    pub(super) is_down: bool,
    /// The authorization request and the ID token of each unused code.
    pub(super) codes: BTreeMap<String, (Parameters, String)>,
    pub(super) scopes: Vec<&'static str>,
    /// A scope for which the provider shows an error page instead of sending the browser back.
    pub(super) refused_scope: &'static str,
    /// Whether a sign-in without `offline_access` also gets a refresh token.
    pub(super) renews_sessions: bool,
    /// Words that the parameters of a sign-in must have for it to get a refresh token.
    pub(super) token_needs: Vec<(&'static str, &'static str)>,
    /// The only valid refresh token. Each use rotates it.
    pub(super) refresh_token: u64,
    /// The status and the body with which to reject refresh tokens.
    pub(super) refresh_error: Option<(u16, &'static str)>,
    /// The `Date` header of that rejection, instead of the current time.
    pub(super) error_date: Option<&'static str>,
}

#[derive(Clone, Default)]
pub(super) struct MockProvider(Arc<Mutex<ProviderState>>);

impl MockProvider {
    /// Serves until the test's runtime ends.
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = Self::default();
        provider.state().issuer = format!("http://{}", listener.local_addr().unwrap());
        let router: Router = Router::new().fallback(respond).with_state(provider.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        provider
    }

    pub(super) fn state(&self) -> MutexGuard<'_, ProviderState> {
        self.0.lock().unwrap()
    }
}

pub(super) fn parameters(url: &str) -> Parameters {
    Url::parse(url).unwrap().query_pairs().into_owned().collect()
}

fn key_pair(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

pub(super) fn sign(header: &Value, claims: &Value, key: u8) -> String {
    let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(key_pair(key).sign(message.as_bytes())))
}

async fn respond(
    State(provider): State<MockProvider>,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> axum::response::Result<Json<Value>> {
    let mut state = provider.state();
    let issuer = state.issuer.clone();
    let is_authorized =
        |expected: &str| headers.get("authorization").is_some_and(|it| it == expected);
    let basic = format!("Basic {}", STANDARD.encode(format!("shoal:{CLIENT_SECRET}")));
    Ok(Json(match uri.path() {
        _ if state.is_down => return Err(StatusCode::BAD_GATEWAY.into()),
        "/.well-known/openid-configuration" => json!({
            "issuer": issuer,
            "authorization_endpoint": format!("{issuer}/authorize"),
            "token_endpoint": format!("{issuer}/token"),
            "jwks_uri": format!("{issuer}/keys"),
            "userinfo_endpoint": format!("{issuer}/userinfo"),
            "scopes_supported": state.scopes,
        }),
        "/keys" => {
            let x = URL_SAFE_NO_PAD.encode(key_pair(state.key).public_key());
            let kid = state.key.to_string();
            json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": kid, "x": x }] })
        }
        "/userinfo" if is_authorized("Bearer access") => state.user_info.clone(),
        "/token" if is_authorized(&basic) => {
            let form = parameters(&format!("{issuer}/?{body}"));
            if let Some(token) = form.get("refresh_token") {
                if let Some((status, body)) = state.refresh_error {
                    let date = state.error_date.map(|date| [("date", date)]);
                    return Err((StatusCode::from_u16(status).unwrap(), date, body).into());
                }
                assert_eq!(*token, state.refresh_token.to_string(), "a used token came back");
                state.refresh_token += 1;
                let next = state.refresh_token.to_string();
                return Ok(Json(json!({ "access_token": "access", "refresh_token": next })));
            }
            let unknown = (StatusCode::BAD_REQUEST, r#"{"error":"invalid_grant"}"#);
            let (request, id_token) = state.codes.remove(&form["code"]).ok_or(unknown)?;
            let challenge = URL_SAFE_NO_PAD.encode(&Sha256::digest(&form["code_verifier"])[..]);
            assert_eq!(challenge, request["code_challenge"]);
            assert_eq!(form["redirect_uri"], request["redirect_uri"]);
            let has = |name: &str, word: &str| {
                request.get(name).is_some_and(|words| words.split(' ').any(|it| it == word))
            };
            let issues_token = (state.renews_sessions || has("scope", "offline_access"))
                && state.token_needs.iter().all(|(name, word)| has(name, word));
            let token = issues_token.then(|| state.refresh_token.to_string());
            json!({ "id_token": id_token, "access_token": "access", "refresh_token": token })
        }
        _ => return Err(StatusCode::UNAUTHORIZED.into()),
    }))
}
