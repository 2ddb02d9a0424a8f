//! Loads the TLS certificate and reloads it when its files change.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tracing::{info, warn};

use crate::config::TlsFiles;

/// How often the files are read. Comparing contents detects every kind of renewal: a rewrite, a
/// rename or a swapped symlink.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum size of a PEM file. A certificate chain has a few KiB.
const PEM_BYTES_MAX: u64 = 1 << 20;

/// The last valid certificate and key found in a pair of files.
#[derive(Clone, Debug)]
pub struct ServerCertificate(watch::Receiver<Arc<ServerConfig>>);

/// The contents of both files.
#[derive(Clone, PartialEq, Eq)]
struct PemPair {
    cert: Vec<u8>,
    key: Vec<u8>,
}

impl ServerCertificate {
    /// Loads the files and watches them until the last clone is dropped.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the key does not match the certificate.
    pub async fn watch(files: TlsFiles) -> Result<Self, String> {
        let pair = read_pair(&files).await?;
        let (sender, receiver) = watch::channel(server_config(&files, &pair)?);
        tokio::spawn(reload(files, pair, sender));
        Ok(Self(receiver))
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.0.borrow()))
    }
}

async fn reload(files: TlsFiles, first: PemPair, sender: watch::Sender<Arc<ServerConfig>>) {
    let mut previous = Ok(first);
    while !sender.is_closed() {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let current = read_pair(&files).await;
        if current == previous {
            continue;
        }
        previous = current.clone();
        match current.and_then(|pair| server_config(&files, &pair)) {
            Ok(config) => {
                sender.send_replace(config);
                info!(path = %files.cert.display(), "TLS certificate reloaded");
            }
            Err(err) => warn!(%err, "cannot reload the TLS certificate; keeping the previous one"),
        }
    }
}

async fn read_pair(files: &TlsFiles) -> Result<PemPair, String> {
    let cert = read("tls-cert", &files.cert).await?;
    Ok(PemPair { cert, key: read("tls-key", &files.key).await? })
}

async fn read(setting: &str, path: &Path) -> Result<Vec<u8>, String> {
    let unreadable = |error| format!("cannot read {setting} {}: {error}", path.display());
    let metadata = tokio::fs::metadata(path).await.map_err(unreadable)?;
    if !metadata.is_file() || metadata.len() > PEM_BYTES_MAX {
        return Err(format!("{setting} {} is not a regular file of at most 1 MiB", path.display()));
    }
    tokio::fs::read(path).await.map_err(unreadable)
}

fn server_config(files: &TlsFiles, pair: &PemPair) -> Result<Arc<ServerConfig>, String> {
    let cert_path = files.cert.display();
    let key_path = files.key.display();
    // PEM errors quote their input, which may be key material, so they are not passed on.
    let chain = CertificateDer::pem_slice_iter(&pair.cert)
        .collect::<Result<Vec<_>, _>>()
        .ok()
        .filter(|chain| !chain.is_empty())
        .ok_or_else(|| format!("tls-cert {cert_path} is not a complete PEM certificate chain"))?;
    let key = PrivateKeyDer::from_pem_slice(&pair.key).map_err(|_| {
        format!("tls-key {key_path} is not a complete, unencrypted PEM private key")
    })?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(|error| {
            if matches!(error, rustls::Error::InconsistentKeys(_)) {
                format!("tls-key {key_path} does not match the first certificate in {cert_path}")
            } else {
                format!("cannot use tls-cert {cert_path} with tls-key {key_path}: {error}")
            }
        })?;
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    Ok(Arc::new(config))
}
