//! `shoal cluster ca`: prints or replaces the root certificate of the cluster's own CA.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::discovery::link_base;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_client::trust::{ClusterRoot, Trust, is_public_name};
use cli_client::{profile, status};
use protocol_api::{PeerDetails, RootCertificate};
use protocol_base::{Fault, Kind};
use reqwest::{Method, Url};
use serde_json::json;

use super::confirm::confirm;
use crate::args::CaArgs;

/// How long to wait for a peer to serve the new root. Peers check for one every 2 s.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn run(endpoints: &Endpoints, args: &CaArgs, json: bool) -> Result<(), Failure> {
    let mut root = endpoints.root().await?;
    // After a replacement, this client may no longer trust the peers.
    let base = https_base(endpoints).await;
    if args.replace {
        if !args.yes {
            confirm("every browser and app will have to trust the new root").await?;
        }
        root = replace(endpoints).await?;
    }
    let fingerprint = root.fingerprint();
    let link = base.map(|base| format!("{base}#ca={fingerprint}"));
    if json {
        output::json(&json!({ "pem": root.pem(), "fingerprint": fingerprint, "link": link }))
    } else if args.replace {
        output::line(&format!("replaced the CA; peers switch to {fingerprint} within seconds"))?;
        link.map_or(Ok(()), |link| {
            output::whole_line(&format!("for a new login: shoal login '{link}'"))
        })
    } else if args.link {
        let detail = "no peer reports an https:// endpoint; start one with --tls auto";
        output::whole_line(&link.ok_or_else(|| Fault::new(Kind::NotFound, detail))?)
    } else if args.fingerprint {
        output::whole_line(&fingerprint)
    } else {
        output::text(&root.pem())
    }
}

/// Returns the address for a login link. The endpoint in use may not have switched to HTTPS yet.
pub(super) async fn https_base(endpoints: &Endpoints) -> Option<Url> {
    let is_https = |url: &Url| url.scheme() == "https";
    let base = link_base(endpoints).await;
    if is_https(&base) {
        return Some(base);
    }
    let details = status::fetch(endpoints).await.ok()?.status.peer_details;
    details.into_values().filter_map(|peer| Url::parse(&peer.endpoint?).ok()).find(is_https)
}

/// Replaces the CA, and saves the new root in the profile that is in use.
async fn replace(endpoints: &Endpoints) -> Result<ClusterRoot, Fault> {
    let request = ApiRequest::write(Method::POST, "cluster/ca", "replace the cluster's CA");
    let created: RootCertificate = request.send(endpoints).await?;
    let root = ClusterRoot::from_pem(created.pem.as_bytes())
        .ok_or_else(|| Fault::new(Kind::Internal, "the peer returned an invalid certificate"))?;
    output::warning(match created.overlap_ends_ms {
        Some(_) => {
            "on every device, remove the old root and trust the new one. A saved login follows by itself if it connects within 90 days. Any ACME keys are being replaced and revoked; check with `shoal doctor`"
        }
        None => {
            "below feature level 5, every saved login must be repeated, and any ACME keys stay valid; to revoke those, run `shoal cluster upgrade` and replace the CA again"
        }
    });
    if endpoints.trust().cluster_ca.is_some() && endpoints.last_used().is_https() {
        profile::update_used(endpoints, |saved| saved.cluster_ca = Some(root.clone()));
        let trust = Trust { ca_cert: None, cluster_ca: Some(root.clone()) };
        Box::pin(wait_for_switch(&endpoints.with_learned(&[], &trust)?)).await;
    }
    Ok(root)
}

/// Waits until a client that trusts only the new root can connect, so that the next command works.
#[expect(clippy::disallowed_methods, reason = "the client is not simulated: it waits in real time")]
async fn wait_for_switch(endpoints: &Endpoints) {
    let switched = async {
        while endpoints.root().await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(SWITCH_TIMEOUT, switched).await.ok();
}

/// Returns the page that installs the cluster's root, if a browser needs that to open `base`.
pub(super) async fn trust_page(endpoints: &Endpoints, base: &Url) -> Option<String> {
    let host = base.host_str().filter(|_| base.scheme() == "https")?;
    let port = base.port_or_known_default()?;
    let covers =
        |name: &String| name.strip_prefix('*').map_or(name == host, |it| host.ends_with(it));
    let uses_own_ca = |peer: &PeerDetails| {
        peer.certificates.iter().any(|certificate| certificate.kind == "peer")
            && peer.acme_domain.as_deref() != Some(host)
            && (!is_public_name(host) || peer.tls_names.iter().any(covers))
    };
    let details = status::fetch(endpoints).await.ok()?.status.peer_details;
    details.values().any(uses_own_ca).then(|| format!("http://{host}:{port}/trust"))
}

/// Says where to get the cluster's root and how to check it, if a browser needs it to open `base`.
pub(super) async fn trust_instructions(endpoints: &Endpoints, base: &Url) -> Option<String> {
    let page = trust_page(endpoints, base).await?;
    let fingerprint = match endpoints.root().await {
        Ok(root) => root.fingerprint(),
        Err(_) => "the one that `shoal cluster ca --fingerprint` prints".to_owned(),
    };
    Some(format!(
        "trust the cluster at {page} and check that the certificate's SHA-256 fingerprint is {fingerprint}"
    ))
}
