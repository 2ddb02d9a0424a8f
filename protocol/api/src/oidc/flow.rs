//! One sign-in, from the redirect to the provider until the exchange of its code.
//!
//! No peer stores a sign-in, so any peer can finish it. The browser keeps a cookie with a random
//! seed. The state, the nonce and the PKCE verifier are HMACs of that cookie under a key that all
//! peers have, so the state also authenticates the cookie.

use aws_lc_rs::{constant_time, digest, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::oidc::OidcProvider;

use super::discovery::Discovery;
use super::token::TokenRequest;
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

/// The pages that the provider must show, even if it could skip them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Prompt {
    /// Ignores the provider's own session, which on a shared computer may be another person's.
    pub login: bool,
    /// Asks for consent, without which some providers issue no refresh token.
    pub consent: bool,
}

/// A sign-in that has started.
#[derive(Debug)]
pub struct SignInFlow<'a> {
    provider: &'a OidcProvider,
    /// `EXPIRY.SESSION.SEED`, where the session is empty unless the flow links a user.
    cookie: SecretText,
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
    pub fn authorization_url(
        &self,
        discovery: &Discovery,
        redirect_uri: &str,
        scopes: &str,
        prompt: Prompt,
    ) -> String {
        let challenge = digest::digest(&digest::SHA256, self.derive("verifier").as_bytes());
        let query = encode_form(&[
            ("response_type", "code"),
            ("client_id", self.provider.client_id.as_str()),
            ("redirect_uri", redirect_uri),
            ("scope", scopes),
            ("state", self.derive("state").as_str()),
            ("nonce", self.nonce().as_str()),
            ("code_challenge", URL_SAFE_NO_PAD.encode(challenge).as_str()),
            ("code_challenge_method", "S256"),
            // Google's form of the scope `offline_access`. Others must ignore it (RFC 6749, 3.1).
            ("access_type", "offline"),
        ]);
        let prompt = match (prompt.login, prompt.consent) {
            (true, true) => "&prompt=login%20consent",
            (true, false) => "&prompt=login",
            (false, true) => "&prompt=consent",
            (false, false) => "",
        };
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
        let verifier = self.derive("verifier");
        let fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", verifier.as_str()),
        ];
        TokenRequest::new(self.provider, discovery, fields)
    }

    fn cookie_number(&self, position: usize) -> Option<u64> {
        self.cookie().split('.').nth(position)?.parse().ok()
    }

    fn derive(&self, purpose: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.provider.secrets.flow_key);
        URL_SAFE_NO_PAD.encode(hmac::sign(&key, format!("{purpose} {}", self.cookie()).as_bytes()))
    }
}

pub(super) fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

pub(super) fn encode_form(fields: &[(&str, &str)]) -> String {
    let fields = fields.iter().map(|(name, value)| format!("{name}={}", escape(value)));
    fields.collect::<Vec<_>>().join("&")
}
