//! The relying party's side of OpenID Connect Core 1.0: the code flow with PKCE (RFC 7636).
//!
//! The gateway sends the requests. These modules build them and check the responses, whose size the
//! gateway limits to [`RESPONSE_BYTES_MAX`].

mod claims;
mod discovery;
mod flow;
mod signature;
mod token;
mod types;

use protocol_base::{Fault, Kind};

pub use claims::VerifiedClaims;
pub use discovery::{Discovery, GROUPS_SCOPE, OFFLINE_SCOPE, may_need_consent};
pub use flow::{FLOW_LIFETIME_MS, Prompt, SignInFlow, redirect_uri};
pub use token::{ProviderTokens, TokenError, TokenRequest};
pub use types::{
    DISABLED_SUBJECT, FinishOidc, OidcGroupMapping, OidcIdentity, OidcLink, OidcOffer,
    OidcProviderInfo, OidcRedirect, OidcRefusal, OidcSettings, OidcWarning, RelinkOidc,
    SetOidcProvider, StartOidc,
};

/// The largest response of a provider. It fits an ID token with a few thousand groups.
pub const RESPONSE_BYTES_MAX: usize = 256 << 10;

fn rejected_token(reason: &str) -> Fault {
    Fault::new(Kind::Denied, format!("the provider's ID token was rejected: {reason}"))
}
