//! Serves buckets as websites, by host name.
//!
//! Every request is anonymous: credentials and cookies are ignored. An object that is not public
//! gets the same response as one that does not exist. Pages may run scripts, so this router must
//! never share a listener with the console.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use node_services::meta::Freshness;
use percent_encoding::percent_decode_str;
use protocol_api::s3::{Domains, encode_path};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::s3::{self, Attributes, Scheme, Version, Website};
use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName, Source, SourceError, query};
use tower_http::catch_panic::CatchPanicLayer;

use super::cross_origin;
use super::describe::CONTENT_HEADERS;
use crate::common::client::context_of;
use crate::common::entity::Entity;
use crate::common::guests::{Guest, redact};
use crate::common::headers::insert;
use crate::common::problem::{self, Failure};
use crate::common::{Api, Services};

struct Sites {
    api: Arc<Api>,
    services: Arc<Services>,
    domains: Domains,
}

/// What a request resolves to.
enum WebsitePage {
    NoSite,
    Object(Box<(ObjectName, Version)>),
    /// No public object matches. Holds the error document, if there is a public one.
    Missing(Option<Box<(ObjectName, Version)>>),
    Redirect(StatusCode, String),
}

pub(crate) fn router(api: &Arc<Api>, services: &Arc<Services>, domains: &[String]) -> Router {
    let sites = Sites {
        api: Arc::clone(api),
        services: Arc::clone(services),
        domains: Domains::new(domains),
    };
    Router::new()
        .fallback(serve)
        .layer(CatchPanicLayer::custom(problem::panicked))
        .with_state(Arc::new(sites))
}

async fn serve(State(sites): State<Arc<Sites>>, request: Parts) -> Result<Response, Failure> {
    let Sites { api, services, domains } = sites.as_ref();
    let host =
        request.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let bucket = domains.website(host).and_then(|name| BucketName::new(&name).ok());
    let guest = Guest::of(&request.extensions, bucket.as_ref().map_or("", BucketName::as_str));
    let slot = services.guests.admit(api.node.env(), &guest).await?;
    let cors = cross_origin::response_headers(&api.node, bucket.clone(), &request).await;
    let mut response = match request.method {
        Method::GET | Method::HEAD => {
            let page = find(api, bucket, host, &request).await.map_err(redact)?;
            respond(api, page, &request).await.map_err(redact)?
        }
        Method::OPTIONS if cors.is_ok() => StatusCode::OK.into_response(),
        Method::OPTIONS => {
            (StatusCode::FORBIDDEN, "No CORS rule allows this request.\n").into_response()
        }
        _ => (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET, HEAD, OPTIONS")])
            .into_response(),
    };
    response.headers_mut().extend(cors.unwrap_or_default());
    insert(&mut response, header::VARY, "Origin");
    Ok(response.map(|body| services.guests.pace(api.node.env(), body, slot)))
}

async fn find(
    api: &Api,
    bucket: Option<BucketName>,
    host: &str,
    request: &Parts,
) -> Result<WebsitePage, Failure> {
    let Some(bucket) = bucket else { return Ok(WebsitePage::NoSite) };
    let path = request.uri.path();
    let key = percent_decode_str(path.strip_prefix('/').unwrap_or(path)).decode_utf8();
    let key =
        key.map_err(|_| Failure::invalid("the path is not percent-encoded UTF-8"))?.into_owned();
    let query = request.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let target = RequestUrl { host: host.to_owned(), key, query };
    let context = context_of(&request.extensions);
    let read = move |state: &dyn Source| {
        let rights = Rights::of_anonymous(state, &bucket, Arc::clone(&context))?;
        match rights.zip(s3::query::website(state, &bucket)?) {
            Some((rights, website)) => target.resolve(state, &rights, &website),
            None => Ok(WebsitePage::NoSite),
        }
    };
    // The local state could still show an object that is no longer public.
    Ok(api.node.meta().read(Freshness::Latest, read).await?)
}

/// The URL of a request.
#[derive(Clone)]
struct RequestUrl {
    host: String,
    key: String,
    /// The query string including its question mark, or empty.
    query: String,
}

impl RequestUrl {
    fn resolve(
        &self,
        state: &dyn Source,
        rights: &Rights,
        website: &Website,
    ) -> Result<WebsitePage, SourceError> {
        let Self { key, query, .. } = self;
        let (index, error, rules) = match website {
            Website::Pages { index, error, rules } => (index, error, rules),
            Website::Elsewhere { host, scheme } => {
                let location =
                    self.location(Some(host), *scheme, &format!("/{}{query}", encode_path(key)));
                return Ok(WebsitePage::Redirect(StatusCode::MOVED_PERMANENTLY, location));
            }
        };
        let redirect = |is_missing| {
            let (rule, path) =
                rules.iter().find_map(|rule| Some((rule, rule.path_for(key, is_missing)?)))?;
            let status = rule.status.and_then(|code| StatusCode::from_u16(code).ok());
            let location = self.location(rule.host.as_deref(), rule.scheme, &path);
            Some(WebsitePage::Redirect(status.unwrap_or(StatusCode::MOVED_PERMANENTLY), location))
        };
        if let Some(page) = redirect(false) {
            return Ok(page);
        }
        let is_folder = key.is_empty() || key.ends_with('/');
        let name = if is_folder { format!("{key}{index}") } else { key.clone() };
        if let Some(found) = public_object(state, rights, &name)? {
            return Ok(match found.1.attributes.headers.get(Attributes::REDIRECT) {
                Some(location) => {
                    WebsitePage::Redirect(StatusCode::MOVED_PERMANENTLY, location.clone())
                }
                None => WebsitePage::Object(found),
            });
        }
        // Relative links in a folder's index need the slash.
        if !is_folder && public_object(state, rights, &format!("{key}/{index}"))?.is_some() {
            let location = self.location(None, None, &format!("/{}/{query}", encode_path(key)));
            return Ok(WebsitePage::Redirect(StatusCode::FOUND, location));
        }
        let document = error.as_ref().map(|key| public_object(state, rights, key.as_str()));
        Ok(redirect(true).unwrap_or(WebsitePage::Missing(document.transpose()?.flatten())))
    }

    /// Keeps whatever part of the request's URL is not given.
    fn location(&self, host: Option<&str>, scheme: Option<Scheme>, path: &str) -> String {
        // A browser would take what follows two slashes for a host.
        if host.is_none() && scheme.is_none() && !path.starts_with("//") {
            return path.to_owned();
        }
        let scheme = scheme.map(|scheme| format!("{}:", scheme.name())).unwrap_or_default();
        format!("{scheme}//{}{path}", host.unwrap_or(&self.host))
    }
}

/// Returns an object that anyone may read: by the policy, by its ACL or because it is published.
fn public_object(
    state: &dyn Source,
    rights: &Rights,
    key: &str,
) -> Result<Option<Box<(ObjectName, Version)>>, SourceError> {
    let Ok(key) = ObjectKey::new(key) else { return Ok(None) };
    let name = ObjectName { bucket: rights.bucket().name.clone(), key };
    let Some(found) = s3::query::current(state, &name)? else { return Ok(None) };
    let get = Operation::on_object(Action::GetObject, name.key.as_str())
        .with_existing_tags(Some(&found.object.tags));
    let is_public = rights.allows(&get)
        || rights.allows_by_object_acl(found.attributes.acl(), &get)
        || (query::is_object_public(state, &name, &found.object)? && !rights.denies(&get));
    Ok((is_public && found.attributes.sealed_key().is_none()).then(|| Box::new((name, found))))
}

async fn respond(api: &Api, page: WebsitePage, request: &Parts) -> Result<Response, Failure> {
    let not_found = |text: &'static str| (StatusCode::NOT_FOUND, text).into_response();
    Ok(match page {
        WebsitePage::NoSite => not_found("No website has this host name.\n"),
        WebsitePage::Missing(None) => not_found("This page does not exist.\n"),
        WebsitePage::Object(found) => send(api, &found, &request.method, &request.headers).await?,
        // The request's range and preconditions are not about the error document.
        WebsitePage::Missing(Some(document)) => {
            let mut response = send(api, &document, &request.method, &HeaderMap::new()).await?;
            *response.status_mut() = StatusCode::NOT_FOUND;
            insert(&mut response, header::CACHE_CONTROL, "no-cache");
            response
        }
        WebsitePage::Redirect(status, location) => {
            let mut response = status.into_response();
            response
                .headers_mut()
                .extend(HeaderValue::try_from(location).map(|it| (header::LOCATION, it)));
            response
        }
    })
}

async fn send(
    api: &Api,
    (name, version): &(ObjectName, Version),
    method: &Method,
    headers: &HeaderMap,
) -> Result<Response, Failure> {
    let Some(content) = &version.object.content else {
        return Ok(StatusCode::NOT_FOUND.into_response());
    };
    let mut entity = Entity::object(name, content, version.object.modified);
    (entity.cache_control, entity.is_runnable) = ("no-cache", true);
    let mut response = entity.serve(api, method, headers).await?;
    for name in CONTENT_HEADERS {
        if let Some(value) =
            version.attributes.headers.get(name).filter(|_| !response.status().is_client_error())
        {
            insert(&mut response, HeaderName::from_static(name), value);
        }
    }
    Ok(response)
}
