//! Tests of HTTPS endpoints and certificate verification.
#![expect(clippy::disallowed_methods, reason = "the TLS proxy is a real server")]

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use protocol_api::certificate_fingerprint;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, GeneralSubtree, IsCa, KeyPair,
    NameConstraints,
};
use rustls::pki_types::PrivateKeyDer;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use crate::fake::FakePeer;
use crate::{DeadPeer, assert_exit, bytes_of, command, home, login, shoal, text};

/// Terminates TLS in front of a fake peer.
struct TlsProxy {
    url: String,
    connections: Arc<AtomicUsize>,
    _runtime: Runtime,
}

impl TlsProxy {
    fn start(peer: &FakePeer, (certificate, key): &(Certificate, KeyPair)) -> Self {
        Self::with_chain(peer, &[certificate], key)
    }

    fn with_chain(peer: &FakePeer, chain: &[&Certificate], key: &KeyPair) -> Self {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let config = rustls::ServerConfig::builder_with_provider(provider.into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                chain.iter().map(|certificate| certificate.der().clone()).collect(),
                PrivateKeyDer::Pkcs8(key.serialize_der().into()),
            )
            .unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let runtime = Runtime::new().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let connections = Arc::new(AtomicUsize::new(0));
        let (count, backend) = (Arc::clone(&connections), peer.url.replace("http://", ""));
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::SeqCst);
                let (handshake, backend) = (acceptor.accept(stream), backend.clone());
                tokio::spawn(async move {
                    let mut client = handshake.await?;
                    tokio::io::copy_bidirectional(
                        &mut client,
                        &mut TcpStream::connect(backend).await?,
                    )
                    .await
                });
            }
        });
        Self { url, connections, _runtime: runtime }
    }
}

/// Creates a certificate marked as a CA, as `openssl req -x509` does.
fn self_signed(host: &str, expiry_year: i32) -> (Certificate, KeyPair) {
    let mut params = CertificateParams::new([host.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, host);
    params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap(), key)
}

fn signed_by((ca, ca_key): &(Certificate, KeyPair)) -> (Certificate, KeyPair) {
    let params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let key = KeyPair::generate().unwrap();
    (params.signed_by(&key, ca, ca_key).unwrap(), key)
}

#[test]
fn a_private_ca_is_trusted_by_flag_variable_or_profile() {
    let (peer, home, ca) = (login::peer(), home(), self_signed("ca", 4000));
    let proxy = TlsProxy::start(&peer, &signed_by(&ca));
    fs::write(home.path().join("ca.pem"), ca.0.pem()).unwrap();
    fs::write(home.path().join("in"), bytes_of(1, 100_000)).unwrap();
    let uploaded =
        shoal(&[&proxy.url], &["upload", "--pin", "in", "--ca-cert", "ca.pem"], home.path());
    assert_exit(&uploaded, 0, "");
    let uploaded = text(&uploaded);
    let cat = ["cat", uploaded.split_whitespace().next().unwrap()];
    for variable in ["SSL_CERT_FILE", "SHOAL_CA_CERT"] {
        let read = command(&[&proxy.url], &cat, home.path()).env(variable, "ca.pem").output();
        assert!(read.unwrap().stdout == bytes_of(1, 100_000), "{variable}");
    }
    let login = ["login", &proxy.url, "--token", "t", "--ca-cert", "ca.pem"];
    assert_exit(&shoal(&[], &login, home.path()), 0, "");
    // A second login keeps the CA, and its path works from any directory.
    assert_exit(&shoal(&[], &login[..4], home.path()), 0, "");
    assert_exit(&command(&[], &cat, home.path()).current_dir("/").output().unwrap(), 0, "");
}

#[test]
fn a_bad_certificate_is_explained_and_not_retried() {
    let (peer, home) = (FakePeer::start(), home());
    let (expired, misnamed) = (self_signed("127.0.0.1", 2001), self_signed("other", 4000));
    fs::write(home.path().join("ca.pem"), expired.0.pem() + &misnamed.0.pem()).unwrap();
    for (identity, message) in [
        (expired, "has expired"),
        (misnamed, "not valid for name \"127.0.0.1\""),
        (self_signed("127.0.0.1", 4000), "not signed by a trusted authority"),
        (signed_by(&self_signed("ca", 4000)), "not signed by a trusted authority"),
    ] {
        let proxy = TlsProxy::start(&peer, &identity);
        for [verb, subject] in [["cluster", "status"], ["bucket", "ls"], ["upload", "ca.pem"]] {
            let args = [verb, subject, "--ca-cert", "ca.pem"];
            assert_exit(&shoal(&[&proxy.url], &args, home.path()), 5, message);
            assert_eq!(proxy.connections.swap(0, Ordering::SeqCst), 1, "{verb}");
        }
    }
    assert_eq!(peer.requests_with(""), 0);
}

#[test]
fn a_trusted_self_signed_peer_takes_over_from_an_untrusted_one() {
    let (peer, home, identity) = (FakePeer::start(), home(), self_signed("127.0.0.1", 4000));
    fs::write(home.path().join("ca.pem"), identity.0.pem()).unwrap();
    let good = TlsProxy::start(&peer, &identity);
    let bad = TlsProxy::start(&peer, &self_signed("127.0.0.1", 4000));
    let args = ["cluster", "status", "--ca-cert", "ca.pem"];
    assert_exit(&shoal(&[&bad.url, &good.url], &args, home.path()), 0, "");
    assert_exit(&shoal(&[&DeadPeer::bind().url, &bad.url], &args, home.path()), 5, "--ca-cert");
}

#[test]
fn roots_are_loaded_only_for_https() {
    let (peer, home) = (FakePeer::start(), home());
    let run = |url: &str, variable: &str, file: &str| {
        command(&[url], &["cluster", "status"], home.path()).env(variable, file).output().unwrap()
    };
    let https = peer.url.replace("http", "https");
    fs::write(home.path().join("junk"), "junk").unwrap();
    assert_exit(&run(&peer.url, "SSL_CERT_FILE", "missing"), 0, "");
    assert_exit(&run(&peer.url, "SHOAL_CA_CERT", "missing"), 0, "--ca-cert has no effect");
    assert_exit(&run(&https, "SSL_CERT_FILE", "missing"), 2, "SSL_CERT_FILE");
    assert_exit(&run(&https, "SHOAL_CA_CERT", "missing"), 2, "--ca-cert missing");
    assert_exit(&run(&https, "SHOAL_CA_CERT", "junk"), 2, "no certificate found");
}

#[test]
fn a_successor_is_bound_by_the_old_roots_constraints_and_by_the_overlap() {
    let subtree = |name: &str| match name.parse() {
        Ok(network) => GeneralSubtree::IpAddress(network),
        Err(()) => GeneralSubtree::DnsName(name.to_owned()),
    };
    for (host, permitted, excluded, overlap_end_year, status) in [
        ("127.0.0.1", "127.0.0.0/8", None, 4000, 0),
        ("127.0.0.1", "127.0.0.0/8", None, 2001, 5),
        ("127.0.0.1", "127.0.0.0/8", Some("127.0.0.1/32"), 4000, 5),
        ("127.0.0.1", "10.0.0.0/8", None, 4000, 5),
        ("127.0.0.1", "::/0", None, 4000, 5),
        ("localhost", "127.0.0.0/8", None, 4000, 5),
    ] {
        let [(old, old_key), (new, new_key)] = ["old", "new"].map(|name| self_signed(name, 4000));
        let mut params = old.params().clone();
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![subtree("new"), subtree(permitted)],
            excluded_subtrees: excluded.into_iter().map(subtree).collect(),
        });
        let old = params.self_signed(&old_key).unwrap();
        let mut params = new.params().clone();
        params.not_after = rcgen::date_time_ymd(overlap_end_year, 1, 1);
        let cross = params.signed_by(&new_key, &old, &old_key).unwrap();
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(["127.0.0.1", "localhost"].map(String::from)).unwrap();
        let leaf = params.signed_by(&key, &new, &new_key).unwrap();

        let peer = login::peer();
        peer.script("GET /ca.crt", &[(200, &old.pem())]);
        let proxy = TlsProxy::with_chain(&peer, &[&leaf, &cross, &new], &key);
        let url = proxy.url.replace("127.0.0.1", host);
        let link = format!("{url}/#ca={}", certificate_fingerprint(old.der()));
        let login = shoal(&[], &["login", &link, "--token", "t"], home().path());
        assert_exit(&login, status, if status == 0 { "" } else { "TLS" });
    }
}

#[test]
fn a_login_link_sends_credentials_only_to_a_server_under_its_root() {
    let peer = login::peer();
    let home = home();
    let [own, other] = ["own", "other"].map(|name| self_signed(name, 4000));
    peer.script("GET /ca.crt", &[(200, &(own.0.pem() + &other.0.pem()))]);
    // The system trusts another cluster, whose root covers the same addresses.
    fs::write(home.path().join("system.pem"), other.0.pem()).unwrap();
    let log_in = |proxy: &TlsProxy, root: &Certificate| {
        let link = format!("{}/#ca={}", proxy.url, certificate_fingerprint(root.der()));
        let mut login = command(&[], &["login", &link, "--token", "t"], home.path());
        login.env("SSL_CERT_FILE", "system.pem").output().unwrap()
    };
    let good = TlsProxy::start(&peer, &signed_by(&own));
    assert_exit(&log_in(&good, &other.0), 5, "does not match the link");
    let foreign = TlsProxy::start(&peer, &signed_by(&other));
    assert_exit(&log_in(&foreign, &own.0), 5, "not signed by a trusted authority");
    assert_exit(&log_in(&TlsProxy::start(&peer, &own), &own.0), 5, "not valid for name");
    assert!(peer.recorded("").iter().all(|request| !request.headers.contains_key("authorization")));

    assert_exit(&log_in(&good, &own.0), 0, "");
    assert_eq!(text(&shoal(&[], &["cluster", "ca"], home.path())), own.0.pem());

    // A root that only ends the chain does not become the successor.
    let (leaf, key) = signed_by(&own);
    let appended = TlsProxy::with_chain(&peer, &[&leaf, &own.0, &other.0], &key);
    assert_exit(&log_in(&appended, &own.0), 0, "");
    for _ in 0..2 {
        assert_exit(&shoal(&[], &["cluster", "ca"], home.path()), 0, "");
    }
}

#[test]
fn the_clusters_root_is_learned_over_a_verified_connection() {
    let peer = login::peer();
    let home = home();
    let [public, own] = ["public", "own"].map(|name| self_signed(name, 4000));
    let front = TlsProxy::start(&peer, &signed_by(&public));
    let direct = TlsProxy::start(&peer, &signed_by(&own));
    peer.script("GET /ca.crt", &[(200, &own.0.pem())]);
    let fingerprint = certificate_fingerprint(own.0.der());
    login::list_endpoints(&peer, &[&peer.url, &direct.url], Some(&fingerprint));
    fs::write(home.path().join("ca.pem"), public.0.pem()).unwrap();
    let run = |args: &[&str]| shoal(&[], args, home.path());
    let shown = text(&run(&["login", &front.url, "--token", "t", "--ca-cert", "ca.pem"]));
    assert!(shown.contains(&format!("fails over to {}\n", direct.url)), "{shown}");
    assert_exit(&run(&["cluster", "peers", "--endpoint", &front.url]), 0, "");
    assert_exit(&run(&["cluster", "peers", "--endpoint", &direct.url]), 0, "");
}
