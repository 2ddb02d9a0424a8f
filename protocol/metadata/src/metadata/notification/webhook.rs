//! A webhook: where events are sent, and the secret that signs them.

use core::fmt;
use core::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::{BACKLOG_MAX, BATCH_MAX, NotificationRefusal};

const NAME_BYTES_MAX: usize = 64;
const URL_BYTES_MAX: usize = 2048;
const AUTHORIZATION_BYTES_MAX: usize = 4096;
const CA_CERT_BYTES_MAX: usize = 16 << 10;

/// The name of a webhook: 1 to 64 letters, digits, `_` and `-`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct WebhookName(String);

impl WebhookName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the ARN by which a bucket's rules name the webhook.
    #[must_use]
    pub fn arn(&self) -> String {
        format!("arn:shoal:sqs::{self}:webhook")
    }

    /// Returns the webhook that an ARN names. Its partition and region have no meaning.
    #[must_use]
    pub fn from_arn(arn: &str) -> Option<Self> {
        match arn.split(':').collect::<Vec<_>>()[..] {
            ["arn", _, "sqs", _, name, "webhook"] => name.parse().ok(),
            _ => None,
        }
    }
}

impl FromStr for WebhookName {
    type Err = NotificationRefusal;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        if (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed) {
            return Ok(Self(text.to_owned()));
        }
        Err(NotificationRefusal::InvalidName(text.chars().take(80).collect()))
    }
}

impl TryFrom<String> for WebhookName {
    type Error = NotificationRefusal;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<WebhookName> for String {
    fn from(name: WebhookName) -> Self {
        name.0
    }
}

impl fmt::Display for WebhookName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The key that signs a webhook's requests. It is stored as it is, because signing needs it.
/// `Debug` hides it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookSecret(pub [u8; 32]);

impl WebhookSecret {
    /// Returns the text that receivers verify with.
    #[must_use]
    pub fn expose(&self) -> String {
        format!("whsec_{}", STANDARD.encode(self.0))
    }
}

impl fmt::Debug for WebhookSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WebhookSecret(..)")
    }
}

/// The value of the `Authorization` header of a webhook's requests. `Debug` hides it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorization(String);

impl Authorization {
    #[must_use]
    pub const fn new(value: String) -> Self {
        Self(value)
    }

    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Returns why the value cannot be sent as a header, without quoting it.
    pub(in crate::metadata) fn defect(&self) -> Option<String> {
        let is_valid = self.0.len() <= AUTHORIZATION_BYTES_MAX
            && !self.0.trim().is_empty()
            && self.0.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
        (!is_valid).then(|| format!("the Authorization header needs 1 to {AUTHORIZATION_BYTES_MAX} printable ASCII characters"))
    }
}

impl fmt::Debug for Authorization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authorization(..)")
    }
}

/// A webhook's settings, as an administrator defines them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    pub name: WebhookName,
    /// Its path or query may be a credential, so logs and the audit log omit it.
    pub url: String,
    /// PEM certificates to trust instead of the system's roots.
    pub ca_cert: Option<String>,
    pub secret: WebhookSecret,
    /// The most events in one request.
    pub batch_size: u32,
    /// The most events that wait. Later ones are dropped and counted.
    pub max_backlog: u64,
}

impl Webhook {
    /// Returns why the webhook's settings are invalid, or `None` if they are valid.
    pub(in crate::metadata) fn defect(&self) -> Option<String> {
        let Self { url, ca_cert, .. } = self;
        let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
        let authority = rest.and_then(|rest| rest.split(['/', '?']).next()).unwrap_or_default();
        let is_allowed = |byte: u8| byte.is_ascii_graphic() && !matches!(byte, b'#' | b'\\');
        Some(if authority.is_empty() {
            "the URL must start with http:// or https:// and a host".to_owned()
        } else if url.len() > URL_BYTES_MAX || !url.bytes().all(is_allowed) {
            format!("the URL can have {URL_BYTES_MAX} ASCII characters, without spaces, # and \\")
        } else if authority.contains('@') {
            "the URL cannot have a user or password; the signature authenticates requests"
                .to_owned()
        } else if ca_cert.is_some() && !url.starts_with("https://") {
            "a CA certificate needs an https:// URL".to_owned()
        } else if ca_cert.as_ref().is_some_and(|pem| pem.len() > CA_CERT_BYTES_MAX) {
            format!("the CA certificate can have {CA_CERT_BYTES_MAX} bytes")
        } else if !(1..=BATCH_MAX).contains(&self.batch_size) {
            format!("the batch size must be from 1 to {BATCH_MAX}")
        } else if !(1..=BACKLOG_MAX).contains(&self.max_backlog) {
            format!("the maximum backlog must be from 1 to {BACKLOG_MAX} events")
        } else {
            return None;
        })
    }
}
