//! The cluster's root certificate: its download, the page that helps to install it, and its replacement.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, get_service};
use axum::{Extension, Json, Router, middleware};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::address::parse_base_url;
use protocol_metadata::metadata::https::{self, Authority, HttpsOp};
use protocol_metadata::metadata::{Command, Op, RequestParams, SettingOp};

use super::visitor::html::{HtmlPage, escape};
use super::{headers, named, request_id};
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::{Api, Services};
use crate::tls::validity::Validity;
use crate::tls::{AutomaticTls, COMMIT_TIMEOUT, authority};

/// Returns the routes that need neither a token nor a quorum. Every handshake shows the root anyway.
pub(super) fn router() -> Router<Arc<Api>> {
    Router::new().route("/trust", get(page)).route("/ca.crt", get(download))
}

/// Returns what the HTTPS port serves without TLS, to a device that does not trust the root yet.
pub fn plain_router(api: Arc<Api>) -> Router {
    let refuse = async || {
        Failure::invalid(
            "this port serves HTTPS; use an https:// URL, or the `shoal login` line on the page /trust",
        )
    };
    let protect = async |mut response: Response| {
        headers::add_defaults(&mut response);
        response
    };
    router()
        // Without the empty fragment, a browser would carry an invitation's secret over to that page.
        .route("/", get(async || Redirect::temporary("/trust#")))
        .route("/console/{*path}", get_service(crate::console::router::<()>()))
        .fallback(refuse)
        .method_not_allowed_fallback(refuse)
        .layer(middleware::map_response(protect))
        .with_state(api)
}

async fn stored(api: &Api, freshness: Freshness) -> Result<Authority, Fault> {
    let found = api.node.meta().read(freshness, https::authority).await?;
    let detail = "this cluster has no CA of its own; start a peer with --tls auto to create it";
    found.ok_or_else(|| Fault::new(Kind::NotFound, detail))
}

async fn download(State(api): State<Arc<Api>>) -> Result<Response, Failure> {
    let pem = authority::pem(&stored(&api, Freshness::Local).await?);
    // Phones offer to install a download of this type.
    let content_type = (header::CONTENT_TYPE, "application/x-x509-ca-cert");
    let name = (header::CONTENT_DISPOSITION, "inline; filename=\"shoal.crt\"");
    Ok(([content_type, name], pem).into_response())
}

async fn page(State(api): State<Arc<Api>>, request: HeaderMap) -> Result<Response, Failure> {
    let root = stored(&api, Freshness::Local).await?;
    let host = request.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let url = parse_base_url(&format!("https://{host}"));
    let main = format!(
        include_str!("trust.html"),
        url = escape(&url.map_err(|_| Failure::invalid("the Host header is invalid"))?),
        subject = escape(&root.subject),
        names = escape(&root.names.join(", ")),
        fingerprint = api::certificate_fingerprint(&root.certificate),
    );
    let title = "Trust this cluster".to_owned();
    Ok(HtmlPage { title, main, footer: String::new() }.respond(StatusCode::OK))
}

/// Replaces the cluster's CA with one that covers the `tls-name` settings of all members.
///
/// Peers switch within seconds, and every device must then trust the new root.
/// Saved logins follow by themselves, and the ACME keys are replaced and revoked. Fails with 409
/// unless every member is online. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/cluster/ca", responses((status = 200, body = api::RootCertificate)))]
pub(super) async fn replace(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    request: HeaderMap,
) -> Result<Json<api::RootCertificate>, Failure> {
    caller.must_be_admin()?;
    let old = stored(&api, Freshness::Latest).await?;
    let snapshot = services.monitor.status().await?;
    if let Some(silent) = snapshot.peers.iter().find(|it| it.stats.is_none()) {
        let name = &silent.peer.name;
        let detail = format!("peer {name} has not reported its names; start or remove it first");
        return Err(Fault::new(Kind::Conflict, detail).into());
    }
    let names: Vec<String> =
        snapshot.peer_details.values().flat_map(|it| it.tls_names.clone()).collect();
    let local = AutomaticTls::local_names(&api.node).await?;
    let now = api.node.env().wall();
    let root = Box::new(authority::create(&local, &names, old.revision + 1, now)?);
    let earlier = api.node.meta().read(Freshness::Local, https::cross_certificates).await?;
    let cross_certificates = authority::cross_sign(&old, &root, earlier, now)?;
    let replace = HttpsOp::ReplaceAuthority { authority: root, cross_certificates };
    let op = Op::Setting(SettingOp::Https(replace));
    // A retry has another key. Leaving the root out of its id makes the retry a replay.
    let actor = caller.actor();
    let stable = Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(Box::default())));
    let request = named(request_id(&api, &request)?.to(&actor, &RequestParams::Change(&stable)))?;
    let command = Command { request, at: WallTime::default(), actor, op };
    caller.meta(&api).submit(command, COMMIT_TIMEOUT).await?;
    // A replayed request did not store the root above.
    let root = stored(&api, Freshness::Latest).await?;
    let mut response = api::RootCertificate {
        pem: authority::pem(&root),
        fingerprint: api::certificate_fingerprint(&root.certificate),
        ..api::RootCertificate::default()
    };
    let cross = api.node.meta().read(Freshness::Local, https::cross_certificates).await?;
    response.overlap_ends_ms = cross.first().and_then(|der| Some(Validity::of(der)?.end_ms));
    Ok(Json(response))
}
