//! Obtains the HTTPS certificate, and tells the other members how clients reach this peer.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::anyhow;
use node_api::config::{HttpsSettings, TlsFiles};
use node_api::http::ServerCertificate;
use node_api::tls::{AutomaticTls, own_endpoint};
use node_drivers::env::real::RealEnv;
use node_peer::Node;
use rustix::fs::Mode;

/// How often the peer looks for a changed address or certificate file.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Loads the certificate from its files, if any are configured, and watches them for changes.
pub(super) async fn watch(files: Option<&TlsFiles>) -> anyhow::Result<Option<ServerCertificate>> {
    let Some(files) = files else { return Ok(None) };
    let certificate = ServerCertificate::watch(files.clone()).await.map_err(anyhow::Error::msg)?;
    // Sharing a TLS key with a group is common practice.
    super::data_dir::warn_if_accessible(&files.key, Mode::RWXO);
    Ok(Some(certificate))
}

/// Returns the certificate to serve: an automatic one, or else `from_files`.
pub(super) async fn start(
    node: &Node<RealEnv>,
    settings: &HttpsSettings,
    from_files: Option<ServerCertificate>,
    http: SocketAddr,
) -> anyhow::Result<Option<ServerCertificate>> {
    let certificate = match settings.is_automatic {
        true => {
            let started = AutomaticTls::start(node, settings, http.ip()).await;
            Some(started.map_err(|fault| anyhow!(fault.detail))?.into())
        }
        false => from_files,
    };
    tokio::spawn(report(node.clone(), settings.clone(), certificate.clone(), http));
    Ok(certificate)
}

async fn report(
    node: Node<RealEnv>,
    settings: HttpsSettings,
    certificate: Option<ServerCertificate>,
    http: SocketAddr,
) {
    loop {
        let endpoint = own_endpoint(&settings, http, certificate.is_some());
        node.peers().stats().update_details(|details| {
            details.endpoint = endpoint;
            details.is_plain_by_default = settings.is_unchosen && certificate.is_none();
            if let Some(status) = certificate.as_ref().and_then(ServerCertificate::file_status) {
                details.certificates = vec![status];
            }
        });
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}
