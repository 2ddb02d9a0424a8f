//! Reads the session cookie, and protects the requests that use it against CSRF.

use axum::http::{HeaderMap, Method, header};
use protocol::{Fault, Kind, PeerId};

use super::Services;
use super::session_store::SecretHash;
use crate::api::token;

/// Returns a peer's cookie name. Browsers share cookies between the ports of a host.
pub(in crate::api) fn cookie_name(peer: PeerId) -> String {
    let id = peer.to_string();
    format!("shoal_session_{}", &id[id.len() - 12..])
}

/// Returns the session that a request's cookie names.
pub(in crate::api) fn from_cookie(services: &Services, headers: &HeaderMap) -> Option<SecretHash> {
    headers.get_all(header::COOKIE).iter().find_map(|line| {
        // Cookies of other applications on this host need not be ASCII.
        let line = String::from_utf8_lossy(line.as_bytes());
        let mut cookies = line.split(';').filter_map(|cookie| cookie.trim().split_once('='));
        cookies.find(|(name, _)| *name == services.cookie_name).map(|(_, id)| token::hash_of(id))
    })
}

/// Rejects a request that another origin could have made the browser send.
///
/// `SameSite` is not enough, because other ports and subdomains count as the same site. They cannot
/// add a custom header without a CORS preflight, which this server never grants.
pub(in crate::api) fn check_csrf(method: &Method, headers: &HeaderMap) -> Result<(), Fault> {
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
