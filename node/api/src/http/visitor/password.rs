//! Link passwords. Browsers exchange one for a cookie, and other clients use Basic authentication.

use std::time::Duration;

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use node_runtime::env::Env as _;
use protocol_api::s3::parse_query;
use protocol_base::{Fault, Kind};

use super::{Pieces, Visit, pages, path_of, see_other, wants_page};
use crate::common::client::context_of;
use crate::common::headers::insert;
use crate::common::params::Params;
use crate::common::passwords::Attempt;
use crate::common::problem::{self, Failure};
use crate::common::{basic, body, cookie};

const COOKIE_NAME: &str = "shoal_link";
const COOKIE_LIFETIME_S: u64 = 86_400;

/// Limits on the form, which holds a password and a path, both percent-encoded.
const FORM_BYTES_MAX: usize = 8 << 10;
const FORM_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether the link has no password, or the request proves that it knows it.
pub(super) async fn is_unlocked(visit: &Visit) -> Result<bool, Fault> {
    let headers = &visit.request.headers;
    let now = visit.api.node.env().wall();
    if visit.share.password.is_none()
        || cookies(headers).iter().any(|code| visit.share.is_unlocked_by(code, now))
    {
        return Ok(true);
    }
    match basic::credentials(headers) {
        Some((_, password)) => verify(visit, &password).await,
        None => Ok(false),
    }
}

fn cookies(headers: &HeaderMap) -> Vec<String> {
    let mut values = Vec::new();
    for line in headers.get_all(header::COOKIE) {
        // Cookies of other applications on this host need not be ASCII.
        let line = String::from_utf8_lossy(line.as_bytes());
        let pairs = line.split(';').filter_map(|pair| pair.trim().split_once('='));
        values.extend(pairs.filter(|(name, _)| *name == COOKIE_NAME).map(|(_, it)| it.to_owned()));
    }
    values
}

/// Fails with `busy` after too many wrong guesses.
async fn verify(visit: &Visit, password: &str) -> Result<bool, Fault> {
    let subject = format!("link:{}", visit.share.id);
    let address = context_of(&visit.request.extensions).source;
    let attempt = Attempt { subject: &subject, address, password };
    let env = visit.api.node.env();
    let stored = visit.share.password.as_ref();
    visit.services.passwords.verify(env, attempt, stored).await
}

/// Asks for the password.
pub(super) fn challenge(visit: &Visit) -> Response {
    if wants_page(&visit.request.headers) {
        // A Basic challenge would hide the form behind the browser's own prompt. The form must not
        // pass for the file or for a stored upload.
        let is_view =
            visit.request.method.is_safe() && visit.params().take_all("download").is_empty();
        let status = if is_view { StatusCode::OK } else { StatusCode::FORBIDDEN };
        return pages::password(visit, &visit.path, false).respond(status);
    }
    let detail =
        "this link needs its password; send it with Basic authentication and any user name";
    let mut response =
        problem::at_status(StatusCode::UNAUTHORIZED, &Fault::new(Kind::Denied, detail));
    insert(&mut response, header::WWW_AUTHENTICATE, r#"Basic realm="Shoal link", charset="UTF-8""#);
    response
}

/// Handles the password form, and returns the browser to the page that showed it.
pub(super) async fn unlock(visit: &Visit, pieces: Pieces) -> Result<Response, Failure> {
    let env = visit.api.node.env();
    let form = env.within(FORM_TIMEOUT, body::whole(pieces, FORM_BYTES_MAX)).await;
    let form = form.ok_or_else(|| Failure::invalid("timed out reading the request body"))??;
    let mut fields =
        Params::new(str::from_utf8(&form).ok().and_then(parse_query).unwrap_or_default());
    let path = fields.take("path")?.unwrap_or_default();
    let password = fields.take("password")?.ok_or_else(|| {
        Failure::invalid("the body must be a form with a password, or a multipart form with a file")
    })?;
    let until = env.wall().after_millis(COOKIE_LIFETIME_S * 1000);
    let mut response = see_other(&visit.href(&path));
    let Some(code) = visit.share.unlock_code(until) else { return Ok(response) };
    if !verify(visit, &password).await? {
        return Ok(pages::password(visit, &path, true).respond(StatusCode::FORBIDDEN));
    }
    let scope = path_of(&visit.share);
    let secure = if cookie::is_https(&visit.request) { "; Secure" } else { "" };
    // `Lax`, because links are opened from mail and chat.
    let cookie = format!(
        "{COOKIE_NAME}={code}; Path={scope}; Max-Age={COOKIE_LIFETIME_S}; HttpOnly; SameSite=Lax{secure}"
    );
    insert(&mut response, header::SET_COOKIE, &cookie);
    Ok(response)
}
