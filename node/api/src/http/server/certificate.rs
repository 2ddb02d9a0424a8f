//! Loads the TLS certificate and reloads it when its files change.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use protocol_api::CertificateStatus;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::{info, warn};

use crate::config::TlsFiles;
use crate::tls::validity::Validity;
use crate::tls::{self, AutomaticTls};

/// How often the files are read. Comparing contents detects every kind of renewal: a rewrite, a
/// rename or a swapped symlink.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum size of a PEM file. A certificate chain has a few KiB.
const PEM_BYTES_MAX: u64 = 1 << 20;

/// The last valid certificate and key found in a pair of files, or an automatic certificate.
#[derive(Clone, Debug)]
pub struct ServerCertificate(CertificateSource);

#[derive(Clone, Debug)]
enum CertificateSource {
    Files(watch::Receiver<FileCertificate>),
    Automatic(AutomaticTls),
}

#[derive(Debug)]
struct FileCertificate {
    config: Arc<ServerConfig>,
    validity: Option<Validity>,
}

impl From<AutomaticTls> for ServerCertificate {
    fn from(automatic: AutomaticTls) -> Self {
        Self(CertificateSource::Automatic(automatic))
    }
}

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
        let (sender, receiver) = watch::channel(load(&files, &pair)?);
        tokio::spawn(reload(files, pair, sender));
        Ok(Self(CertificateSource::Files(receiver)))
    }

    /// Returns the expiry of a certificate that came from files.
    #[must_use]
    pub fn file_status(&self) -> Option<CertificateStatus> {
        let CertificateSource::Files(loaded) = &self.0 else { return None };
        loaded.borrow().validity.map(|validity| validity.status("file"))
    }

    pub(super) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        match &self.0 {
            CertificateSource::Files(loaded) => {
                let config = Arc::clone(&loaded.borrow().config);
                TlsAcceptor::from(config).accept(stream).await
            }
            CertificateSource::Automatic(automatic) => automatic.accept(stream).await,
        }
    }
}

async fn reload(files: TlsFiles, first: PemPair, sender: watch::Sender<FileCertificate>) {
    let mut previous = Ok(first);
    while !sender.is_closed() {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let current = read_pair(&files).await;
        if current == previous {
            continue;
        }
        previous = current.clone();
        match current.and_then(|pair| load(&files, &pair)) {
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

fn load(files: &TlsFiles, pair: &PemPair) -> Result<FileCertificate, String> {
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
    let validity = chain.first().and_then(|leaf| Validity::of(leaf));
    let config = tls::server_config(chain, key).map_err(|error| {
        if matches!(error, rustls::Error::InconsistentKeys(_)) {
            format!("tls-key {key_path} does not match the first certificate in {cert_path}")
        } else {
            format!("cannot use tls-cert {cert_path} with tls-key {key_path}: {error}")
        }
    })?;
    Ok(FileCertificate { config, validity })
}
