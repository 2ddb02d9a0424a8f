//! Serving HTTPS and renewing the certificate.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use rcgen::{CertificateParams, CertifiedKey, date_time_ymd};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::damage::json;
use super::process::Daemon;

pub(super) type TlsClient = StreamOwned<ClientConnection, TcpStream>;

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
fn connect(daemon: &Daemon, trusted: &CertifiedKey) -> TlsClient {
    client(daemon.connect(), trusted.cert.der(), "localhost")
}

/// Returns a client that expects a certificate for `name` from `root`.
pub(super) fn client(stream: TcpStream, root: &CertificateDer<'_>, name: &str) -> TlsClient {
    let mut roots = RootCertStore::empty();
    roots.add(root.clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = ServerName::try_from(name.to_owned()).unwrap();
    StreamOwned::new(ClientConnection::new(Arc::new(config), name).unwrap(), stream)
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

#[test]
fn the_status_and_metrics_follow_the_expiry_of_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let pair = install(dir.path());
    let daemon = Daemon::start(dir.path(), "true", FLAGS);
    // This connection outlasts the change to an expired certificate.
    let mut established = connect(&daemon, &pair);
    assert_eq!(daemon.request(&mut established, HEALTH, "").0, 200);
    for (end, notice_days) in [(date_time_ymd(2020, 1, 13), 2), (date_time_ymd(2200, 1, 1), 30)] {
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = end;
        let certificate = params.self_signed(&pair.key_pair).unwrap();
        fs::write(dir.path().join("cert.pem"), certificate.pem()).unwrap();
        let expiry_s = end.unix_timestamp();
        daemon.wait_until("the new expiry time", || {
            let status = json(&daemon.request(&mut established, "GET /api/v1/status", "").1);
            let details = &status["peer_details"][status["peer_id"].as_str().unwrap_or_default()];
            details["certificates"][0]["expires_ms"] == expiry_s * 1000
        });
        let (_, metrics) = daemon.request(&mut established, "GET /metrics", "");
        for (name, time) in [("expiry", expiry_s), ("overdue", expiry_s - notice_days * 86_400)] {
            let sample =
                format!(r#"shoal_tls_{name}_time_seconds{{kind="file",domain=""}} {time}"#);
            assert!(metrics.lines().any(|line| line == sample), "{sample}");
        }
    }
}
