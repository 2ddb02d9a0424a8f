//! `/s/SECRET`: serves share links to visitors, who have no account. A *share* is the stored link, and a
//! *visitor* is a guest who opens it.
//!
//! Every request starts with a linearizable read of the link and its creator's rights. A response names
//! nothing above the link's file or folder, and no user or peer.

pub(super) mod html;
mod media;
mod pages;
mod password;
mod read;
mod routes;
mod upload;

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Query, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use percent_encoding::percent_decode_str;
use protocol_api::s3::encode_path;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::share::{Share, query};

use super::zip::Budget;
use crate::common::client::context_of;
use crate::common::guests::{Guest, redact};
use crate::common::headers::{insert, list};
use crate::common::params::Params;
use crate::common::problem::{self, Failure};
use crate::common::{Api, Services, body};

pub(super) use routes::{ROUTES, router};

const PATH_PREFIX: &str = "/s/";

const ROBOTS: HeaderName = HeaderName::from_static("x-robots-tag");

/// A request body.
type Pieces = BoxStream<'static, Result<Bytes, Fault>>;

/// Returns the path of a link's URL.
pub(super) fn path_of(share: &Share) -> String {
    format!("{PATH_PREFIX}{}", share.secret.expose())
}

fn secret_and_path(request: &Parts) -> (&str, &str) {
    let rest = request.uri.path().strip_prefix(PATH_PREFIX).unwrap_or_default();
    rest.split_once('/').unwrap_or((rest, ""))
}

fn guest_of(request: &Parts) -> Guest {
    Guest::of(&request.extensions, secret_and_path(request).0)
}

/// A request for an active link.
struct Visit {
    api: Arc<Api>,
    services: Arc<Services>,
    request: Parts,
    share: Share,
    /// The creator's rights, under the conditions of this request.
    rights: Rights,
    /// What follows the secret and its slash, decoded.
    path: String,
}

impl Visit {
    async fn open(api: Arc<Api>, services: Arc<Services>, request: Parts) -> Result<Self, Failure> {
        let (secret, path) = secret_and_path(&request);
        let path = percent_decode_str(path).decode_utf8().map_err(|_| unavailable())?.into_owned();
        let secret = secret.to_owned();
        let context = context_of(&request.extensions);
        let now = api.node.env().wall();
        let read = move |state: &dyn Source| {
            let Some(share) = query::by_secret(state, &secret)? else { return Ok(None) };
            Ok(share.rights(state, &context, now)?.ok().map(|rights| (share, rights)))
        };
        let found = api.node.meta().read(Freshness::Latest, read).await?;
        let (share, rights) = found.ok_or_else(unavailable)?;
        Ok(Self { api, services, request, share, rights, path })
    }

    /// Returns the query. Unknown parameters are ignored, because links pick up tracking parameters.
    fn params(&self) -> Params {
        let query = Query::<Vec<(String, String)>>::try_from_uri(&self.request.uri);
        Params::new(query.map(|query| query.0).unwrap_or_default())
    }

    /// Returns the URL path for a file or folder below the link.
    fn href(&self, path: &str) -> String {
        let base = path_of(&self.share);
        let encoded = encode_path(path);
        if path.is_empty() {
            return base;
        }
        // Browsers resolve dot segments, and proxies merge slashes. One segment avoids both.
        match path.split_terminator('/').any(|name| matches!(name, "" | "." | "..")) {
            true => format!("{base}/{}", encoded.replace('/', "%2F")),
            false => format!("{base}/{encoded}"),
        }
    }

    async fn respond(self, budget: &Budget, pieces: Pieces) -> Result<Response, Failure> {
        let method = &self.request.method;
        let form = upload::form_type(&self.request.headers);
        if method == Method::POST && form.is_none() {
            return password::unlock(&self, pieces).await;
        }
        if !password::is_unlocked(&self).await? {
            return Ok(password::challenge(&self));
        }
        match (self.share.room(), form) {
            (Some(room), _) if method.is_safe() => upload::page(&self, room),
            (Some(_), Some(form)) if method == Method::POST => {
                upload::from_form(&self, form, pieces).await
            }
            (Some(_), _) => upload::from_body(&self, pieces).await,
            (None, _) if method.is_safe() => read::respond(&self, budget).await,
            (None, _) => Err(Fault::new(Kind::Denied, "this link does not accept files").into()),
        }
    }
}

/// The one error for everything that is unknown, expired, revoked, denied or outside the link.
fn unavailable() -> Failure {
    let detail = "this link is mistyped, has expired or was revoked, or its file no longer exists";
    Fault::new(Kind::NotFound, detail).into()
}

async fn serve(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(budget): Extension<Budget>,
    request: Request,
) -> Response {
    let (request, content) = request.into_parts();
    let env = api.node.env();
    let is_browser = wants_page(&request.headers);
    // Wrap the body first, so that it is drained even if the request is rejected early.
    let pieces = body::pieces(env.clone(), content).boxed();
    let result = async {
        let slot = services.guests.admit(env, &guest_of(&request)).await?;
        let visit = Visit::open(Arc::clone(&api), Arc::clone(&services), request).await?;
        let response = Box::pin(visit.respond(&budget, pieces)).await?;
        Ok::<_, Failure>(response.map(|content| services.guests.pace(env, content, slot)))
    };
    let mut response = result.await.unwrap_or_else(|failure| explain(failure, is_browser));
    insert(&mut response, header::REFERRER_POLICY, "no-referrer");
    insert(&mut response, ROBOTS, "noindex, nofollow");
    response
}

/// Returns whether the request comes from a browser that will display the response.
fn wants_page(headers: &HeaderMap) -> bool {
    list(headers, "accept").any(|media_type| media_type.starts_with("text/html"))
}

fn explain(failure: Failure, is_browser: bool) -> Response {
    // The usual 507 would count as a failure of the peer, which any visitor could then provoke.
    let (fault, mut response) = if failure.0.kind == Kind::Full {
        let fault = Fault::new(Kind::Full, "there is no room for this file");
        (fault.clone(), problem::at_status(StatusCode::PAYLOAD_TOO_LARGE, &fault))
    } else {
        let failure = redact(failure);
        (failure.0.clone(), failure.into_response())
    };
    if is_browser {
        let page = pages::error(&fault).respond(response.status());
        let (parts, content) = page.into_parts();
        response.headers_mut().extend(parts.headers);
        *response.body_mut() = content;
    }
    response
}

/// Sends the browser to a page after a form, so that reloading does not submit it again.
fn see_other(location: &str) -> Response {
    let mut response = StatusCode::SEE_OTHER.into_response();
    insert(&mut response, header::LOCATION, location);
    response
}
