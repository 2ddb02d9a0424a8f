//! A throwaway certificate authority and server certificate for a local network that serves HTTPS.

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, KeyUsagePurpose};

/// The subdirectory of a network that holds the files. The network uses TLS if it exists.
pub(super) const DIRECTORY: &str = "testnet-tls";

/// Creates the CA and one loopback certificate that all nodes share. The CA's key is discarded.
pub(super) fn create(dir: &Path) -> anyhow::Result<()> {
    let (ca_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, "Shoal testnet CA");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca = ca.self_signed(&ca_key)?;
    let mut server = CertificateParams::new(["127.0.0.1".to_owned(), "localhost".to_owned()])?;
    server.distinguished_name.push(DnType::CommonName, "Shoal testnet");
    server.use_authority_key_identifier_extension = true;
    let server = server.signed_by(&key, &ca, &ca_key)?;

    let dir = dir.join(DIRECTORY);
    DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
    fs::write(dir.join("ca.pem"), ca.pem())?;
    fs::write(dir.join("cert.pem"), server.pem())?;
    fs::write(dir.join("key.pem"), key.serialize_pem())?;
    Ok(fs::set_permissions(dir.join("key.pem"), Permissions::from_mode(0o600))?)
}

/// Returns the path of the CA certificate, if the network in `dir` uses TLS.
pub(super) fn ca_cert(dir: &Path) -> Option<PathBuf> {
    Some(dir.join(DIRECTORY).join("ca.pem")).filter(|path| path.exists())
}

/// Returns the daemon flags that enable TLS.
pub(super) fn flags(dir: &Path) -> [String; 4] {
    let path = |name| dir.join(DIRECTORY).join(name).to_string_lossy().into_owned();
    ["--tls-cert".to_owned(), path("cert.pem"), "--tls-key".to_owned(), path("key.pem")]
}
