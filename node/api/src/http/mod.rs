//! The native HTTP API, and the routers that serve it with the other front ends.
//! `protocol_api` defines the JSON types.

mod access;
mod account_state;
mod acl;
mod activity;
mod alerts;
mod audit;
mod backup;
mod block_reuse;
mod blocks;
mod browser_sessions;
mod bucket_settings;
mod buckets;
mod catalog;
mod changes;
mod classes;
mod cluster;
mod cluster_options;
mod connectivity;
mod content;
mod digest;
mod disclosure;
mod documents;
mod encryption;
mod endpoints;
mod exposure;
mod facts;
mod file_grants;
mod follows;
pub(crate) mod freeze;
mod friend_replies;
mod friends;
mod fsck;
mod gc;
mod grants;
mod groups;
mod handover;
mod headers;
mod health;
mod health_socket;
mod holders;
mod home;
mod info;
mod invitations;
mod late_edits;
mod link_record;
mod listeners;
mod listings;
mod locks;
mod missing;
mod moves;
mod new_bucket;
mod objects;
mod observe;
mod oidc;
mod openapi;
mod operations;
mod passwords;
mod people;
mod photos;
mod public;
mod queue;
mod quotas;
mod reach;
mod relays;
mod remote;
mod repair;
mod restore_check;
mod search;
mod server;
mod session;
mod settings;
mod share_moves;
mod shares;
mod stale;
mod status;
mod text;
mod text_failures;
mod thumbnails;
mod tokens;
mod trash;
mod trust;
mod unreadable;
mod user_metadata;
mod users;
mod visitor;
mod webhooks;
mod wrong_port;
mod zip;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::HeaderMap;
use axum::middleware;
use axum::routing::get;
use axum::{Extension, Router};
use node_peer::objects::{new_request, propose};
use protocol_api::{Listener, Listeners};
use protocol_metadata::metadata::{Op, Outcome, RequestId};
use utoipa_axum::router::OpenApiRouter;

use super::common::Services;
use super::common::auth::{self, Caller};
use super::common::params::{self, Params};
use super::common::problem::{self, Failure};
use super::common::route::routes;

pub use super::common::Api;
pub use health::is_ready;
pub use health_socket::HealthSocket;
pub use oidc::renew_accounts;
pub use server::{AdminSocket, ErrorFormat, ServerCertificate, ServerOptions, serve};
pub use trust::plain_router;

/// The default and maximum page size of a listing.
const PAGE_MAX: usize = 1000;

/// Options of [`routers`].
#[derive(Clone, Copy, Debug)]
pub struct RouterOptions {
    /// Bytes per second that public links share.
    pub guest_rate: u64,
    /// Whether to serve reads from the local metadata when there is no quorum.
    pub stale_reads: bool,
    /// Where the S3 router is served, if it is. `GET listeners` reports this and the next two.
    pub s3_address: Option<SocketAddr>,
    /// Where the website router is served, if it is.
    pub website_address: Option<SocketAddr>,
    /// Whether those listeners use TLS.
    pub is_tls: bool,
    /// Where the native router is served. The S3 router sends browsers there.
    pub native_address: Option<SocketAddr>,
}

/// The routers of all listeners.
#[derive(Debug)]
pub struct Routers {
    pub native: Router,
    pub s3: Router,
    /// It lets stored pages run scripts, so it must have a listener of its own.
    pub website: Router,
}

/// Returns the routers and starts the monitoring tasks. Subdomains of `s3_domains` name buckets,
/// and so do `website_domains` and their subdomains.
pub fn routers(
    api: Arc<Api>,
    options: RouterOptions,
    s3_domains: &[String],
    website_domains: &[String],
) -> Routers {
    let services = Arc::new(Services::start(&api, facts::source(&api), options.guest_rate));
    let state = (Arc::clone(&api), Arc::clone(&services));
    let s3 = super::s3::router(&api, &services, s3_domains)
        .layer(middleware::from_fn_with_state(options, wrong_port::on_s3_port))
        .layer(middleware::from_fn_with_state(state.clone(), observe::observe_s3));
    let website = super::s3::website::router(&api, &services, website_domains)
        .layer(middleware::from_fn_with_state(state, observe::observe_website));
    let listeners = Listeners {
        s3: options.s3_address.map(|at| Listener::new(at, options.is_tls, s3_domains)),
        website: options
            .website_address
            .map(|at| Listener::new(at, options.is_tls, website_domains)),
    };
    Routers {
        native: stale::apply(native_routes(api, services, listeners), options),
        s3: stale::apply(s3, options),
        website: stale::apply(website, options),
    }
}

fn native_routes(api: Arc<Api>, services: Arc<Services>, listeners: Listeners) -> Router {
    let s3_port = listeners.s3.as_ref().map(|listener| listener.port);
    let object: OpenApiRouter<Arc<Api>> = OpenApiRouter::new()
        .routes(routes!(objects::read, objects::put, objects::patch, objects::delete, objects::act))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&api), new_bucket::around_object));
    let guarded: OpenApiRouter<Arc<Api>> = OpenApiRouter::new()
        .routes(routes!(listings::owned))
        .routes(routes!(listings::list))
        .merge(object)
        .routes(routes!(listings::versions))
        .routes(routes!(moves::move_many))
        .routes(routes!(late_edits::whereabouts))
        .routes(routes!(reach::reach))
        .routes(routes!(holders::holders))
        .routes(routes!(listings::public_versions))
        .routes(routes!(content::pins, content::store))
        .routes(routes!(buckets::list))
        .routes(routes!(buckets::show, buckets::create, buckets::set, buckets::remove))
        .routes(routes!(buckets::publish, buckets::unpublish))
        .merge(bucket_settings::routes())
        .merge(shares::routes())
        .merge(file_grants::routes())
        .routes(routes!(people::suggest))
        .merge(trash::routes())
        .merge(operations::routes())
        .merge(changes::routes())
        .routes(routes!(classes::list))
        .routes(routes!(content::read, content::pin, content::set, content::delete))
        .routes(routes!(content::import))
        .routes(routes!(freeze::freeze))
        .routes(routes!(blocks::read, blocks::store))
        .routes(routes!(blocks::begin))
        .routes(routes!(blocks::end))
        .routes(routes!(blocks::join))
        .routes(routes!(block_reuse::look_up))
        .routes(routes!(thumbnails::read))
        .routes(routes!(fsck::check))
        .routes(routes!(unreadable::list_unreadable))
        .routes(routes!(search::find))
        .merge(text::routes())
        .merge(text_failures::routes())
        .merge(photos::routes())
        .routes(routes!(catalog::clusters))
        .routes(routes!(remote::buckets))
        .routes(routes!(remote::objects))
        .merge(friends::routes())
        .merge(follows::routes())
        .routes(routes!(exposure::show))
        .routes(routes!(locks::list))
        .routes(routes!(locks::show, locks::change))
        .routes(routes!(locks::change_for_file))
        .routes(routes!(cluster::set, cluster::remove))
        .routes(routes!(cluster::drain))
        .routes(routes!(cluster::admin_token))
        .routes(routes!(settings::upgrade))
        .routes(routes!(settings::set_gc))
        .routes(routes!(trust::replace))
        .routes(routes!(backup::download))
        .routes(routes!(cluster::invites, cluster::invite))
        .routes(routes!(cluster::withdraw))
        .routes(routes!(users::whoami))
        .routes(routes!(users::key))
        .routes(routes!(users::list, users::create))
        .routes(routes!(users::show, users::set, users::remove))
        .merge(account_state::routes())
        .merge(handover::routes())
        .merge(passwords::routes())
        .merge(invitations::routes())
        .merge(oidc::routes())
        .merge(browser_sessions::routes())
        .merge(groups::routes())
        .merge(webhooks::routes())
        .routes(routes!(quotas::show, quotas::set))
        .routes(routes!(quotas::room))
        .routes(routes!(quotas::space))
        .routes(routes!(grants::list))
        .routes(routes!(grants::set, grants::revoke))
        .routes(routes!(audit::list))
        .merge(tokens::routes());
    let without_quorum: OpenApiRouter<Arc<Api>> = OpenApiRouter::new()
        .routes(routes!(status::show))
        .routes(routes!(status::events))
        .merge(alerts::routes())
        .routes(routes!(cluster::show))
        .routes(routes!(settings::show, settings::set))
        .routes(routes!(encryption::show, encryption::set))
        .routes(routes!(cluster_options::show, cluster_options::set))
        .routes(routes!(home::show, home::create))
        .routes(routes!(endpoints::show))
        .routes(routes!(listeners::show))
        .routes(routes!(cluster::peers, cluster::add))
        .routes(routes!(repair::show))
        .routes(routes!(repair::scrub))
        .routes(routes!(repair::acknowledge))
        .routes(routes!(repair::collect))
        .routes(routes!(queue::show))
        .routes(routes!(queue::retry))
        .routes(routes!(queue::forget));
    let session = OpenApiRouter::new()
        .routes(routes!(session::show, session::create, session::delete))
        .merge(passwords::anonymous_routes())
        .merge(oidc::anonymous_routes())
        .merge(invitations::anonymous_routes());
    let local = middleware::from_fn_with_state(Arc::clone(&api), auth::guard_local);
    let guard = middleware::from_fn_with_state(Arc::clone(&api), auth::guard);
    let guarded = described(guarded).route_layer(guard);
    let (routes, description) = guarded
        .merge(described(without_quorum).route_layer(local.clone()))
        .merge(described(session))
        .routes(routes!(public::read))
        .routes(routes!(public::list))
        .merge(zip::routes(&api))
        .merge(super::gateway::router(&api))
        .split_for_parts();
    let description = openapi::document(description);
    let described = move || {
        let description = description.clone();
        async move { openapi::respond(description) }
    };
    let watched: Router<Arc<Api>> = Router::new()
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(health::metrics));
    let described: Router<Arc<Api>> =
        Router::new().route("/openapi.json", get(described)).route_layer(local);
    routes
        .merge(described)
        .merge(watched)
        .merge(super::console::router())
        .merge(visitor::router())
        .merge(trust::router())
        .merge(super::dav::router())
        .fallback(problem::no_such_path)
        .method_not_allowed_fallback(problem::no_such_method)
        .layer(middleware::from_fn_with_state(Arc::clone(&api), headers::enforce))
        .layer(middleware::from_fn_with_state(s3_port, wrong_port::on_native_port))
        .layer(Extension(Arc::clone(&services)))
        .layer(Extension(Arc::new(listeners)))
        .layer(middleware::map_response(problem::documented))
        .layer(tower_http::catch_panic::CatchPanicLayer::custom(problem::panicked))
        .layer(middleware::from_fn_with_state((Arc::clone(&api), services), observe::observe))
        .with_state(api)
}

/// Makes `routes` reject query parameters that their OpenAPI description does not list.
fn described(routes: OpenApiRouter<Arc<Api>>) -> OpenApiRouter<Arc<Api>> {
    let described = params::Described::of(routes.get_openapi());
    routes.route_layer(middleware::from_fn_with_state(described, params::described))
}

/// Proposes a command for the caller, under the client's request id if it sent one.
async fn proposed(
    api: &Api,
    caller: &Caller,
    headers: &HeaderMap,
    op: Op,
) -> Result<Outcome, Failure> {
    let request = request_id(api, headers)?;
    Ok(propose(&caller.meta(api), request, op, caller.actor()).await?)
}

/// Returns the client's request id, or a random one.
fn request_id(api: &Api, headers: &HeaderMap) -> Result<RequestId, Failure> {
    Ok(params::request_id(headers)?.unwrap_or_else(|| new_request(api.node.env())))
}

/// Converts a parse error to an invalid-request error.
fn named<T>(read: Result<T, impl std::fmt::Display>) -> Result<T, Failure> {
    read.map_err(|error| Failure::invalid(error.to_string()))
}

fn id_of(text: &str, what: &str) -> Result<u64, Failure> {
    text.parse().map_err(|_| {
        Failure::invalid(format!("{text:?} is not the id of {what} (a decimal number)"))
    })
}

/// Takes the `limit` parameter, capped at [`PAGE_MAX`].
fn limit_of(params: &mut Params) -> Result<usize, Failure> {
    match params.parse::<usize>("limit", "a number of rows")? {
        None => Ok(PAGE_MAX),
        Some(0) => Err(Failure::invalid("limit must be at least 1")),
        Some(limit) => Ok(limit.min(PAGE_MAX)),
    }
}
