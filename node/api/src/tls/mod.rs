//! Automatic HTTPS: the cluster's own certificate authority (CA), and ACME.
//!
//! The metadata holds the CA's key, so each peer signs its own certificate and keeps it in memory.
//! Neither a start nor a renewal therefore needs a quorum or a writable disk.
#![expect(clippy::disallowed_methods, reason = "TLS runs only in the real daemon")]

mod acme;
mod addresses;
pub(crate) mod authority;
mod automatic;
mod issuer;
pub(crate) mod validity;

use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub use addresses::{is_private, own_addresses, own_endpoint};
pub use automatic::AutomaticTls;

/// How often a peer compares its certificates with the metadata, the clock and its addresses.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the configuration that serves HTTP with a certificate.
pub(crate) fn server_config(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    Ok(Arc::new(config))
}

fn pkcs8_key(der: &[u8]) -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(der.to_vec().into())
}
