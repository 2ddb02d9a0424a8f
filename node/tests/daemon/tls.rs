//! Serving HTTPS and renewing the certificate.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use rcgen::CertifiedKey;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::process::Daemon;

const FLAGS: &[&str] = &["--tls-cert", "cert.pem", "--tls-key", "key.pem"];
const HEALTH: &str = "GET /healthz";

fn generate() -> CertifiedKey {
    rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap()
}

fn install(dir: &Path) -> CertifiedKey {
    let pair = generate();
    fs::write(dir.join("cert.pem"), pair.cert.pem()).unwrap();
    fs::write(dir.join("key.pem"), pair.key_pair.serialize_pem()).unwrap();
    pair
}

/// Connects, trusting only the given certificate.
fn connect(daemon: &Daemon, trusted: &CertifiedKey) -> StreamOwned<ClientConnection, TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.cert.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let client = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
    StreamOwned::new(client, daemon.connect())
}

#[test]
fn a_renewed_certificate_is_used_once_it_is_complete() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (install(dir.path()), generate());
    let daemon = Daemon::start(dir.path(), "chmod 644 key.pem", FLAGS);
    assert!(daemon.output().contains("path=key.pem mode=644"));
    let mut established = connect(&daemon, &old);
    let (cert, key) = (new.cert.pem(), new.key_pair.serialize_pem());
    for (file, contents, logged, served) in [
        ("cert.pem", &cert[..200], "not a complete PEM certificate", &old),
        ("cert.pem", &cert[..], "does not match", &old),
        ("key.pem", &key[..100], "unencrypted PEM private key", &old),
        ("key.pem", &key[..], "TLS certificate reloaded", &new),
    ] {
        assert_eq!(daemon.request(&mut established, HEALTH, "").0, 200);
        fs::write(dir.path().join(file), contents).unwrap();
        daemon.wait_for(logged);
        assert_eq!(daemon.request(connect(&daemon, served), HEALTH, "").0, 200);
    }
    assert_eq!(daemon.request(established, HEALTH, "").0, 200);
}

#[test]
fn stalled_plain_and_excess_connections_are_handled() {
    let dir = tempfile::tempdir().unwrap();
    let pair = install(dir.path());
    let daemon = Daemon::start(dir.path(), "ulimit -n 512", FLAGS);
    let mut stalled = daemon.connect();
    stalled.write_all(&[0x16, 3]).unwrap();
    assert_eq!(daemon.request(connect(&daemon, &pair), HEALTH, "").0, 200);

    let (status, response) = daemon.request(daemon.connect(), HEALTH, "");
    assert!(status == 400 && response.contains("use an https:// URL"), "{response}");

    let _idle: Vec<_> = (0..100).map(|_| daemon.connect()).collect();
    assert_eq!(daemon.request(connect(&daemon, &pair), HEALTH, "").0, 503);
    assert_eq!(stalled.read(&mut [0]).unwrap(), 0, "the handshake must time out");
}

#[test]
fn unusable_files_prevent_startup_and_change_nothing() {
    for (setup, expected) in [
        ("rm key.pem", "cannot read tls-key key.pem"),
        ("cp key.pem cert.pem", "tls-cert cert.pem is not a complete"),
        ("rm cert.pem && mkdir cert.pem", "tls-cert cert.pem is not a regular file"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        install(dir.path());
        let mut daemon = Daemon::spawn(dir.path(), setup, FLAGS);
        daemon.wait_for(expected);
        assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
        assert!(!dir.path().join("data").exists());
    }
}
