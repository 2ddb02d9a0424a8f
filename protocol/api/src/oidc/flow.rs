//! One sign-in, from the redirect to the provider until the exchange of its code.
//!
//! No peer stores a sign-in, so any peer can finish it. The browser keeps a cookie with a random
//! seed. The state, the nonce and the PKCE verifier are HMACs of that cookie under a key that all
//! peers have, so the state also authenticates the cookie.

use aws_lc_rs::{constant_time, digest, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::oidc::OidcProvider;
use serde::Deserialize;
use serde_json::Value;

use super::discovery::Discovery;
use crate::SecretText;

/// How long a person has for the provider's pages.
pub const FLOW_LIFETIME_MS: u64 = 15 * 60_000;

/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns the address to which the provider sends the browser back: the console's page.
#[must_use]
pub fn redirect_uri(cluster_url: &str) -> String {
    format!("{cluster_url}/")
}

/// A sign-in that has started.
#[derive(Debug)]
pub struct SignInFlow<'a> {
    provider: &'a OidcProvider,
    /// `EXPIRY.SESSION.SEED`, where the session is empty unless the flow links a user.
    cookie: SecretText,
}

/// A request to the provider's token endpoint.
#[derive(Debug)]
pub struct TokenRequest {
    /// The value of the `Authorization` header.
    pub authorization: Option<SecretText>,
    /// The URL-encoded form.
    pub body: SecretText,
}

impl<'a> SignInFlow<'a> {
    /// Starts a sign-in. `seed` must be random, and valid in a cookie.
    #[must_use]
    pub fn start(
        provider: &'a OidcProvider,
        seed: &str,
        linking_session: Option<u64>,
        now: WallTime,
    ) -> Self {
        let expires = now.after_millis(FLOW_LIFETIME_MS).as_unix_millis();
        let session = linking_session.map(|id| id.to_string()).unwrap_or_default();
        Self { provider, cookie: SecretText(format!("{expires}.{session}.{seed}")) }
    }

    /// Continues the sign-in of the browser that sent `cookie`.
    ///
    /// # Errors
    /// [`Kind::Denied`] if `state` belongs to another sign-in, or this one has expired.
    pub fn resume(
        provider: &'a OidcProvider,
        cookie: &str,
        state: &str,
        now: WallTime,
    ) -> Result<Self, Fault> {
        let flow = Self { provider, cookie: SecretText(cookie.to_owned()) };
        let expected = flow.derive("state");
        if constant_time::verify_slices_are_equal(expected.as_bytes(), state.as_bytes()).is_err()
            || flow.cookie_number(0).is_none_or(|expires| now.as_unix_millis() >= expires)
        {
            let detail = "this sign-in has expired or was started elsewhere; start again";
            return Err(Fault::new(Kind::Denied, detail));
        }
        Ok(flow)
    }

    /// Returns the value of the browser's cookie.
    #[must_use]
    pub fn cookie(&self) -> &str {
        &self.cookie.0
    }

    /// Returns the session whose user asked to be linked.
    #[must_use]
    pub fn linking_session(&self) -> Option<u64> {
        self.cookie_number(1)
    }

    /// Returns the nonce that the ID token must have.
    #[must_use]
    pub fn nonce(&self) -> String {
        self.derive("nonce")
    }

    /// Returns the provider's page for this sign-in.
    #[must_use]
    pub fn authorization_url(&self, discovery: &Discovery, redirect_uri: &str) -> String {
        let challenge = digest::digest(&digest::SHA256, self.derive("verifier").as_bytes());
        let query = encode_form(&[
            ("response_type", "code"),
            ("client_id", self.provider.client_id.as_str()),
            ("redirect_uri", redirect_uri),
            ("scope", self.provider.scopes.as_str()),
            ("state", self.derive("state").as_str()),
            ("nonce", self.nonce().as_str()),
            ("code_challenge", URL_SAFE_NO_PAD.encode(challenge).as_str()),
            ("code_challenge_method", "S256"),
        ]);
        // On a shared computer, another user may still be signed in at the provider.
        let prompt = if self.linking_session().is_some() { "&prompt=login" } else { "" };
        let endpoint = &discovery.authorization_endpoint;
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        format!("{endpoint}{separator}{query}{prompt}")
    }

    /// Returns the request that exchanges `code` for an ID token.
    #[must_use]
    pub fn token_request(
        &self,
        discovery: &Discovery,
        redirect_uri: &str,
        code: &str,
    ) -> TokenRequest {
        let client_id = self.provider.client_id.as_str();
        let verifier = self.derive("verifier");
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", verifier.as_str()),
        ];
        let mut authorization = None;
        match self.provider.secrets.client_secret.as_deref() {
            Some(secret) if discovery.wants_secret_in_body() => {
                fields.extend([("client_id", client_id), ("client_secret", secret)]);
            }
            Some(secret) => {
                let credentials =
                    STANDARD.encode(format!("{}:{}", escape(client_id), escape(secret)));
                authorization = Some(SecretText(format!("Basic {credentials}")));
            }
            None => fields.push(("client_id", client_id)),
        }
        TokenRequest { authorization, body: SecretText(encode_form(&fields)) }
    }

    fn cookie_number(&self, position: usize) -> Option<u64> {
        self.cookie().split('.').nth(position)?.parse().ok()
    }

    fn derive(&self, purpose: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.provider.secrets.flow_key);
        URL_SAFE_NO_PAD.encode(hmac::sign(&key, format!("{purpose} {}", self.cookie()).as_bytes()))
    }
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn encode_form(fields: &[(&str, &str)]) -> String {
    let fields = fields.iter().map(|(name, value)| format!("{name}={}", escape(value)));
    fields.collect::<Vec<_>>().join("&")
}

/// A successful response of the token endpoint.
#[derive(Debug, Deserialize)]
pub struct ProviderTokens {
    pub id_token: SecretText,
    pub access_token: Option<SecretText>,
}

impl ProviderTokens {
    /// Parses a response with the HTTP status `status`.
    ///
    /// # Errors
    /// Why there is no ID token. It never quotes the response, which could repeat the client secret.
    pub fn parse(status: u16, body: &[u8]) -> Result<Self, Fault> {
        if status == 200
            && let Ok(tokens) = serde_json::from_slice(body)
        {
            return Ok(tokens);
        }
        let problem: Value = serde_json::from_slice(body).unwrap_or_default();
        let (kind, advice) = match (status, problem["error"].as_str()) {
            (401, _) | (_, Some("invalid_client" | "unauthorized_client")) => {
                (Kind::Denied, "an administrator must check the client ID and secret")
            }
            (400 | 403, _) => (Kind::Denied, "the code may be used or expired, so start again"),
            _ => (Kind::Unavailable, "try again later"),
        };
        Err(Fault::new(kind, format!("the provider gave no ID token (HTTP {status}); {advice}")))
    }
}
