//! Says how a visitor comes to trust the cluster's own CA.

use cli_client::discovery::link_base;
use cli_client::endpoint::Endpoints;
use cli_client::status;
use cli_client::trust::is_public_name;
use protocol_api::PeerDetails;
use reqwest::Url;

/// Returns the address for a login link. The endpoint in use may not have switched to HTTPS yet.
pub(crate) async fn https_base(endpoints: &Endpoints) -> Option<Url> {
    let is_https = |url: &Url| url.scheme() == "https";
    let base = link_base(endpoints).await;
    if is_https(&base) {
        return Some(base);
    }
    let details = status::fetch(endpoints).await.ok()?.status.peer_details;
    details.into_values().filter_map(|peer| Url::parse(&peer.endpoint?).ok()).find(is_https)
}

/// Returns the page that installs the cluster's root, if a browser needs that to open `base`.
pub(crate) async fn trust_page(endpoints: &Endpoints, base: &Url) -> Option<String> {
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
pub(crate) async fn trust_instructions(endpoints: &Endpoints, base: &Url) -> Option<String> {
    let page = trust_page(endpoints, base).await?;
    let fingerprint = match endpoints.root().await {
        Ok(root) => root.fingerprint(),
        Err(_) => "the one that `shoal cluster ca --fingerprint` prints".to_owned(),
    };
    Some(format!(
        "trust the cluster at {page} and check that the certificate's SHA-256 fingerprint is {fingerprint}"
    ))
}
