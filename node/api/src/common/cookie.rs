//! Reads and writes the session cookies, and protects the requests that use them against CSRF.

use std::time::Duration;

use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, header};
use protocol_base::{ClusterId, Fault, Kind, PeerId};

use super::client::context_of;
use super::session_store::SecretHash;
use crate::token;

/// The names of the session cookies. They differ between clusters and peers, because browsers share
/// cookies between the ports of a host.
pub(crate) struct CookieNames {
    /// The cookie name for a replicated session.
    pub(crate) cluster: String,
    /// The cookie name for a session that only this peer knows.
    pub(crate) peer: String,
}

impl CookieNames {
    pub(crate) fn new(cluster: ClusterId, peer: PeerId) -> Self {
        let name = |id: String| format!("shoal_session_{}", &id[id.len() - 12..]);
        Self { cluster: name(cluster.to_string()), peer: name(peer.to_string()) }
    }
}

/// Returns the hash of the secret in a request's cookie.
pub(crate) fn secret_in(headers: &HeaderMap, wanted: &str) -> Option<SecretHash> {
    value_in(headers, wanted).map(|secret| token::hash_of(&secret))
}

/// Returns the value of a request's cookie.
pub(crate) fn value_in(headers: &HeaderMap, wanted: &str) -> Option<String> {
    headers.get_all(header::COOKIE).iter().find_map(|line| {
        // Cookies of other applications on this host need not be ASCII.
        let line = String::from_utf8_lossy(line.as_bytes());
        let mut cookies = line.split(';').filter_map(|cookie| cookie.trim().split_once('='));
        cookies.find(|(name, _)| *name == wanted).map(|(_, value)| value.to_owned())
    })
}

/// Returns the header that sets a session cookie. A lifetime of zero removes the cookie.
pub(crate) fn set(
    request: &Parts,
    name: &str,
    secret: &str,
    lifetime: Duration,
) -> (HeaderName, String) {
    let seconds = lifetime.as_secs();
    let secure = if is_https(request) { "; Secure" } else { "" };
    let scope = format!("Path=/api/v1; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
    (header::SET_COOKIE, format!("{name}={secret}; {scope}"))
}

/// Returns whether a cookie should be `Secure`. Proxy headers need no trust here: forging one only
/// restricts the sender's own cookie.
pub(crate) fn is_https(request: &Parts) -> bool {
    let header = |name: &str| {
        let value = request.headers.get(name).and_then(|value| value.to_str().ok());
        value.unwrap_or_default().to_ascii_lowercase().replace('"', "")
    };
    context_of(&request.extensions).is_secure
        || header("origin").starts_with("https://")
        || header("x-forwarded-proto").starts_with("https")
        || header("forwarded").contains("proto=https")
}

/// Rejects a request that another origin could have made the browser send.
///
/// `SameSite` is not enough, because other ports and subdomains count as the same site. They cannot
/// add a custom header without a CORS preflight, which this server never grants.
pub(crate) fn check_csrf(method: &Method, headers: &HeaderMap) -> Result<(), Fault> {
    let site = headers.get("sec-fetch-site");
    let detail = if site.is_some_and(|site| site != "same-origin" && site != "none") {
        "a session cannot be used from another origin; open the console or send a bearer token"
    } else if !method.is_safe() && !headers.contains_key("x-shoal-csrf") {
        "session requests other than GET and HEAD require the header X-Shoal-CSRF: 1"
    } else {
        return Ok(());
    };
    Err(Fault::new(Kind::Denied, detail))
}
