//! HTTP Basic authentication (RFC 7617) with a password or a token, for clients that support
//! nothing else.

use std::sync::Arc;

use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_metadata::metadata::policy::RequestContext;

use super::auth::{Caller, Credential};
use super::passwords::is_like_token;
use super::{Api, Services};
use crate::token;

/// Returns the user name and password of a request.
pub(crate) fn credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let (scheme, encoded) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    // Some clients encode in Latin-1.
    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?)
        .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect());
    text.split_once(':').map(|(user, password)| (user.to_owned(), password.to_owned()))
}

/// Authenticates Basic credentials or a bearer token. Returns `None` if they are missing or wrong.
pub(crate) async fn caller(
    api: &Api,
    services: &Services,
    headers: &HeaderMap,
    context: Arc<RequestContext>,
    attempts: &[Freshness],
) -> Result<Option<Caller>, Fault> {
    if let Some(token) = Credential::bearer(headers) {
        let caller = token.caller(api, services, attempts).await?;
        return Ok(caller.map(|caller| caller.with_context(context)));
    }
    let Some((user, secret)) = credentials(headers) else { return Ok(None) };
    // Windows can prefix the name with `DOMAIN\`.
    let user = user.rsplit('\\').next().unwrap_or_default();
    if is_like_token(secret.trim()) {
        let token = Credential::Token(token::hash_of(secret.trim()));
        let caller = token.caller(api, services, attempts).await?;
        let caller = caller.filter(|caller| caller.user().name.as_str().eq_ignore_ascii_case(user));
        return Ok(caller.map(|caller| caller.with_context(context)));
    }
    // A second attempt would count a wrong password twice.
    let freshness = attempts.first().copied().unwrap_or(Freshness::Latest);
    Caller::by_password(api, services, (user, secret.as_str()), context, freshness).await
}

#[cfg(test)]
mod tests {
    use super::{HeaderMap, credentials, header};

    fn parsed(value: &str) -> Option<String> {
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, value.parse().unwrap())]);
        credentials(&headers).map(|(user, password)| format!("{user} {password}"))
    }

    #[test]
    fn parses_both_encodings_and_colons_in_the_password() {
        assert_eq!(parsed("Basic YW5uOmE6Yg==").as_deref(), Some("ann a:b"));
        assert_eq!(parsed("basic YW5uOsOk").as_deref(), Some("ann ä"));
        assert_eq!(parsed("Basic YW5uOuQ=").as_deref(), Some("ann ä"));
        for invalid in ["Basic YW5u", "Basic !", "Basic", "Bearer YW5uOmE6Yg=="] {
            assert_eq!(parsed(invalid), None, "{invalid}");
        }
    }
}
