//! Proves control of a domain, with TLS-ALPN-01 (RFC 8737) or DNS-01.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_services::meta::Freshness;
use protocol_metadata::metadata::{Source, https};
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::process::Command;
use tokio::time::timeout;

use super::client::AcmeError;
use crate::tls::pkcs8_key;

pub(in crate::tls) const ALPN_PROTOCOL: &[u8] = b"acme-tls/1";

/// The time limit of the DNS command, which waits for its record to propagate.
const DNS_COMMAND_TIMEOUT: Duration = Duration::from_mins(10);

/// Returns the configuration that responds to a domain's pending TLS-ALPN-01 challenge.
pub(in crate::tls) async fn challenge_config(
    node: &Node<RealEnv>,
    domain: String,
) -> Result<Arc<ServerConfig>, AcmeError> {
    // The server validates as soon as the challenge is committed, so a local read could miss it.
    let read = move |state: &dyn Source| https::acme_record(state, &domain);
    let record = node.meta().read(Freshness::Latest, read).await?;
    let digest = record.challenge.ok_or("no ACME challenge is pending")?;
    let mut params = CertificateParams::new([record.domain])?;
    params.custom_extensions.push(CustomExtension::new_acme_identifier(&digest));
    let key = KeyPair::generate()?;
    let chain = vec![params.self_signed(&key)?.der().clone()];
    let provider = aws_lc_rs::default_provider();
    let key = provider.key_provider.load_private_key(pkcs8_key(key.serialized_der()))?;
    // `with_single_cert` would parse the certificate, and refuse its critical extension.
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))));
    config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}

/// A TXT record that the operator's command creates and removes.
pub(super) struct DnsChallenge<'a> {
    pub(super) command: &'a Path,
    pub(super) domain: &'a str,
    pub(super) value: String,
}

impl DnsChallenge<'_> {
    /// Runs `COMMAND ACTION NAME VALUE`. Its output may contain credentials, so it goes only to the
    /// daemon's log, and not into the error that every user can read.
    pub(super) async fn run(&self, action: &str) -> Result<(), AcmeError> {
        let name = format!("_acme-challenge.{}.", self.domain);
        let mut command = Command::new(self.command);
        command.args([action, &name, &self.value]).stdin(Stdio::null()).kill_on_drop(true);
        let reason = match timeout(DNS_COMMAND_TIMEOUT, command.status()).await {
            Ok(Ok(status)) if status.success() => return Ok(()),
            Ok(Ok(status)) => status.to_string(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it timed out".to_owned(),
        };
        Err(format!("`{} {action}` failed: {reason}", self.command.display()).into())
    }
}
