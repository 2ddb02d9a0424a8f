//! Requests to the provider's token endpoint, and the meaning of its responses (RFC 6749).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::oidc::{
    OidcProvider, REFRESH_TOKEN_BYTES_MAX, RefreshToken,
};
use serde_json::Value;

use super::discovery::Discovery;
use super::flow::{encode_form, escape};
use crate::SecretText;

const NO_TOKEN: &str = "the provider gave no token";

/// Error codes about the person or their grant. `invalid_code` is Glewlwyd's.
const GRANT_ERRORS: [&str; 3] = ["invalid_grant", "access_denied", "invalid_code"];

/// Error codes about the cluster's registration at the provider.
const CLIENT_ERRORS: [&str; 5] = [
    "invalid_client",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
    "not_allowed",
];

/// A request to the provider's token endpoint.
#[derive(Debug)]
pub struct TokenRequest {
    /// The value of the `Authorization` header.
    pub authorization: Option<SecretText>,
    /// The URL-encoded form.
    pub body: SecretText,
}

impl TokenRequest {
    #[must_use]
    pub fn refresh(provider: &OidcProvider, discovery: &Discovery, token: &RefreshToken) -> Self {
        Self::new(
            provider,
            discovery,
            vec![("grant_type", "refresh_token"), ("refresh_token", &token.secret)],
        )
    }

    /// Adds the client's credentials to a form.
    pub(super) fn new<'a>(
        provider: &'a OidcProvider,
        discovery: &Discovery,
        mut fields: Vec<(&'a str, &'a str)>,
    ) -> Self {
        let client_id = provider.client_id.as_str();
        let mut authorization = None;
        match provider.secrets.client_secret.as_deref() {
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
        Self { authorization, body: SecretText(encode_form(&fields)) }
    }
}

/// A successful response of the token endpoint.
#[derive(Debug)]
pub struct ProviderTokens {
    /// A response to a refresh token need not have one.
    pub id_token: Option<SecretText>,
    pub access_token: Option<SecretText>,
    pub refresh_token: Option<RefreshToken>,
}

/// Why the token endpoint gave no tokens. It never quotes the response, which could repeat a secret.
#[derive(Debug, PartialEq, Eq)]
pub enum TokenError {
    /// The provider accepted the client, and refused the code or the refresh token.
    Refused,
    /// An error that need not concern the token. For a revoked one, Glewlwyd sends HTTP 400 without
    /// a body, and LemonLDAP::NG sends `invalid_request`.
    Unexplained,
    /// The response says nothing about the person.
    Failed(Fault),
    /// No response arrived, so the provider may have acted on the request.
    Unanswered(Fault),
}

impl From<TokenError> for Fault {
    fn from(error: TokenError) -> Self {
        let advice = match error {
            TokenError::Refused => "the code may be used or expired, so start again",
            TokenError::Unexplained => "it gave no reason, so an administrator must check its log",
            TokenError::Failed(fault) | TokenError::Unanswered(fault) => return fault,
        };
        Self::new(Kind::Denied, format!("{NO_TOKEN}; {advice}"))
    }
}

impl ProviderTokens {
    /// Parses a response with the HTTP status `status`, to a request from the time `sent`.
    pub fn parse(status: u16, body: &[u8], sent: WallTime) -> Result<Self, TokenError> {
        let response: Value = serde_json::from_slice(body).unwrap_or_default();
        let text =
            |name: &str| response[name].as_str().filter(|it| !it.is_empty()).map(str::to_owned);
        // Zero means no expiry. The provider may have rounded the last second up.
        let expires = ["refresh_expires_in", "refresh_token_expires_in"]
            .into_iter()
            .find_map(|name| response[name].as_u64()?.checked_sub(1))
            .map(|seconds| sent.after_millis(seconds.saturating_mul(1000)));
        // An oversized token stays too long to be stored, but its command must fit in the log.
        let refresh_token = text("refresh_token").map(|mut secret| {
            secret.truncate(secret.floor_char_boundary(2 * REFRESH_TOKEN_BYTES_MAX));
            RefreshToken { expires, ..RefreshToken::new(secret) }
        });
        let tokens = Self {
            id_token: text("id_token").map(SecretText),
            access_token: text("access_token").map(SecretText),
            refresh_token,
        };
        let code = response["error"].as_str().unwrap_or_default();
        let (kind, advice) = match status {
            200 if tokens.id_token.is_some() || tokens.access_token.is_some() => return Ok(tokens),
            400 | 403 if GRANT_ERRORS.contains(&code) => return Err(TokenError::Refused),
            401 if code == "invalid_grant" => return Err(TokenError::Refused),
            400 if body.is_empty() || code == "invalid_request" => {
                return Err(TokenError::Unexplained);
            }
            _ if status == 401 || CLIENT_ERRORS.contains(&code) => (
                Kind::Denied,
                "an administrator must check the client ID and secret, and allow offline access",
            ),
            400 | 403 => (Kind::Denied, "sign in again, or check the provider's log"),
            _ => (Kind::Unavailable, "try again later"),
        };
        let fault = Fault::new(kind, format!("{NO_TOKEN} (HTTP {status}); {advice}"));
        // A proxy in front of the provider reports a lost response with 504.
        Err(if status == 504 { TokenError::Unanswered(fault) } else { TokenError::Failed(fault) })
    }
}
