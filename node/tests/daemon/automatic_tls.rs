//! HTTPS with the cluster's own CA, as a client that trusts only its root sees it.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;

use bytes::Bytes;
use protocol_api::{LocalNames, certificate_fingerprint};
use protocol_metadata::backup::BackupDecoder;
use protocol_metadata::metadata::https;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;

use super::blocks_dir::tree;
use super::damage::{json, stop};
use super::encryption::{WITH_KEY, workspace};
use super::process::{Daemon, shoald};
use super::tls::{TlsClient, client};
use super::upgrade::released_directory;

/// A daemon with `--tls auto`, and the root that its client trusts.
struct HttpsPeer {
    daemon: Daemon,
    root: CertificateDer<'static>,
}

impl HttpsPeer {
    /// Starts the daemon, and downloads the root without TLS, as a new device does.
    fn start(dir: &Path, flags: &[&str]) -> Self {
        let daemon = Daemon::start(dir, "true", &[&["--tls", "auto"], flags].concat());
        let root = CertificateDer::from_pem_slice(&download(daemon.connect(), "/ca.crt", ""));
        Self { daemon, root: root.unwrap() }
    }

    fn add_peer(&self, dir: &Path, flags: &[&str]) -> Self {
        let invite = json(&self.retry("POST /api/v1/cluster/invites", "{}"));
        let ticket = invite["ticket"].as_str().unwrap();
        let joiner = Self::start(dir, &[&["--join", ticket], flags].concat());
        fs::write(dir.join("data/admin-token"), self.daemon.token()).unwrap();
        joiner
    }

    /// Completes a handshake that verifies the certificate for `name`.
    fn handshake(&self, name: &str) -> io::Result<TlsClient> {
        let mut stream = client(self.daemon.connect(), &self.root, name);
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock)?;
        }
        Ok(stream)
    }

    /// Waits until the peer has a valid certificate from the trusted root.
    fn connect(&self) -> TlsClient {
        let mut stream = None;
        self.daemon.wait_until("a valid certificate", || {
            stream = self.handshake("localhost").ok();
            stream.is_some()
        });
        stream.unwrap()
    }

    /// Like [`Daemon::retry`], over TLS.
    fn retry(&self, line: &str, body: &str) -> String {
        let mut last = (0, String::new());
        self.daemon.wait_until(line, || {
            last = self.daemon.request(self.connect(), line, body);
            last.0 < 300
        });
        last.1
    }

    fn get(&self, path: &str) -> Value {
        json(&self.retry(&format!("GET /api/v1/{path}"), ""))
    }

    fn replace_root(&mut self) {
        let replaced = json(&self.retry("POST /api/v1/cluster/ca", ""));
        let pem = replaced["pem"].as_str().unwrap();
        let root = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        assert_eq!(replaced["fingerprint"], certificate_fingerprint(&root));
        assert_ne!(root, self.root);
        self.root = root;
    }

    fn backup(&self) -> Vec<u8> {
        self.retry("GET /readyz", "");
        let authorization = format!("authorization: Bearer {}\r\n", self.daemon.token());
        download(self.connect(), "/api/v1/cluster/backup", &authorization)
    }
}

/// Returns the body of a successful GET. HTTP/1.0 spares the test from decoding chunks.
pub(super) fn download(mut stream: impl Read + Write, path: &str, headers: &str) -> Vec<u8> {
    let request = format!("GET {path} HTTP/1.0\r\nhost: localhost\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).unwrap();
    assert_eq!(&response[9..12], b"200", "{}", String::from_utf8_lossy(&response));
    let head_end = response.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap();
    response.split_off(head_end + 4)
}

fn chain(stream: &TlsClient) -> &[CertificateDer<'static>] {
    stream.conn.peer_certificates().unwrap()
}

#[test]
fn both_apis_have_a_certificate_for_the_clusters_names() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--cluster", "reef", "--s3", "127.0.0.1:0", "--tls-name", "*.s3.example.net"];
    let peer = HttpsPeer::start(dir.path(), &flags);
    assert_eq!(chain(&peer.connect()).last(), Some(&peer.root));
    let endpoints = peer.get("endpoints");
    assert_eq!(endpoints["ca_fingerprint"], certificate_fingerprint(&peer.root));
    let local = LocalNames::new("reef", endpoints["cluster_id"].as_str().unwrap());
    for name in ["reef.local", local.unique.as_str(), "127.0.0.1", "box.s3.example.net"] {
        peer.handshake(name).expect(name);
    }
    peer.handshake("example.net").unwrap_err();
    let url = format!("https://{}", peer.daemon.connect().peer_addr().unwrap());
    peer.daemon.wait_until("the endpoint", || peer.get("endpoints")["peers"][0]["url"] == url);
    let metrics = peer.retry("GET /metrics", "");
    for kind in ["peer", "root"] {
        assert!(metrics.contains(&format!("shoal_tls_overdue_time_seconds{{kind=\"{kind}\"")));
    }

    peer.retry("PUT /api/v1/objects/box/a", "content");
    let policy = r#"{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::box/*", "Condition": {"Bool": {"aws:SecureTransport": "true"}}}}"#;
    peer.retry("PUT /api/v1/buckets/box/policy", policy);
    let output = peer.daemon.output();
    let address = output.split_whitespace().find_map(|word| word.strip_prefix("s3=")).unwrap();
    let s3 = || TcpStream::connect(address).unwrap();
    assert_eq!(download(client(s3(), &peer.root, "reef.local"), "/box/a", ""), b"content");
    let (status, response) = peer.daemon.request(s3(), "GET /box/a", "");
    assert!(status == 400 && response.contains("use an https:// URL"), "{response}");
}

#[test]
fn every_configured_name_is_covered_or_reported() {
    let dir = tempfile::tempdir().unwrap();
    let flags = [
        "--cluster=reef",
        "--s3-domain=s3.reef.local",
        "--website-domain=www.reef.local,sites.test",
    ];
    let peer = HttpsPeer::start(dir.path(), &flags);
    for name in ["box.localhost", "s3.reef.local", "my.box.s3.reef.local", "box.www.reef.local"] {
        peer.handshake(name).expect(name);
    }
    peer.daemon.wait_for("does not cover sites.test");
    peer.handshake("files.reef.local").unwrap_err();
    peer.retry("PATCH /api/v1/cluster/options", r#"{"url": "https://files.reef.local"}"#);
    peer.daemon.wait_until("the URL's name", || peer.handshake("files.reef.local").is_ok());
    peer.retry("PATCH /api/v1/cluster/options", r#"{"url": "https://nas.test"}"#);
    peer.daemon.wait_for("does not cover nas.test");
}

#[test]
fn plain_http_serves_only_the_trust_page_and_its_files() {
    let dir = tempfile::tempdir().unwrap();
    let peer = HttpsPeer::start(dir.path(), &[]);
    let daemon = &peer.daemon;
    let page = String::from_utf8(download(daemon.connect(), "/trust", "")).unwrap();
    let link = format!("https://localhost/#ca={}", certificate_fingerprint(&peer.root));
    assert!(page.contains(&link), "{page}");
    let assets: Vec<_> = page.split('"').filter(|it| it.starts_with("/console/")).collect();
    assert!(!assets.is_empty(), "{page}");
    for path in assets.into_iter().chain(["/trust", "/ca.crt"]) {
        assert_eq!(download(daemon.connect(), path, ""), download(peer.connect(), path, ""));
    }
    let (status, response) = daemon.request(daemon.connect(), "GET /", "");
    assert!(status == 307 && response.contains("location: /trust#\r\n"), "{response}");

    peer.retry("PATCH /api/v1/cluster/options", r#"{"audience": "everyone"}"#);
    peer.retry("PUT /api/v1/objects/box/a?public=true", "content");
    for line in [
        "GET /api/v1/objects/box/a",
        "DELETE /api/v1/objects/box/a",
        "POST /api/v1/login",
        "POST /api/v1/cluster/ca",
        "GET /public/box/a",
        "GET /s/link",
        "PROPFIND /dav/box",
        "GET /metrics",
        "GET /healthz",
        "POST /trust",
    ] {
        let (status, response) = daemon.request(daemon.connect(), line, "");
        assert!(status == 400 && response.contains("use an https:// URL"), "{line}: {response}");
    }
    assert_eq!(download(peer.connect(), "/public/box/a", ""), b"content");
}

#[test]
#[ignore = "long"]
fn a_joiner_shares_the_root_and_restarts_and_renews_without_a_quorum() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let founder = HttpsPeer::start(dirs[0].path(), &[]);
    let joiner = founder.add_peer(dirs[1].path(), &[]);
    assert_eq!(joiner.root, founder.root);
    joiner.retry("GET /readyz", "");
    stop(joiner.daemon);
    drop(founder.daemon);

    let peer = HttpsPeer::start(dirs[1].path(), &["--tls-lifetime", "10s"]);
    assert_eq!(peer.root, founder.root);
    let daemon = &peer.daemon;
    let mut established = peer.connect();
    daemon.wait_until("a renewal", || {
        let is_renewed = chain(&peer.connect()) != chain(&established);
        assert_eq!(daemon.request(&mut established, "GET /healthz", "").0, 200);
        is_renewed
    });
    assert_eq!(daemon.request(established, "GET /readyz", "").0, 503);
}

#[test]
fn a_name_outside_the_constraints_is_reported_until_the_root_is_replaced() {
    const NAME: &str = "files.example.net";
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let mut founder = HttpsPeer::start(dirs[0].path(), &[]);
    let mut joiner = founder.add_peer(dirs[1].path(), &["--tls-name", NAME]);
    joiner.handshake(NAME).unwrap_err();
    assert!(joiner.retry("GET /metrics", "").contains("\nshoal_tls_problems 1\n"));
    let problem = format!("does not cover {NAME}");
    joiner.daemon.wait_for(&problem);
    founder.daemon.wait_until(&problem, || {
        founder.get("status")["peer_details"].to_string().contains(&problem)
    });

    founder.replace_root();
    joiner
        .daemon
        .wait_until("the new root", || chain(&joiner.connect()).last() == Some(&founder.root));
    // The old root vouches for the new one, but only within its own constraints.
    joiner.handshake(NAME).unwrap_err();
    joiner.root.clone_from(&founder.root);
    for peer in [&founder, &joiner] {
        assert!(peer.retry("GET /metrics", "").contains("\nshoal_tls_problems 0\n"));
        peer.handshake(NAME).unwrap();
    }
}

#[test]
fn a_level_3_cluster_can_turn_it_on_in_its_first_start() {
    let dir = tempfile::tempdir().unwrap();
    assert!(
        shoald(dir.path(), &released_directory(3))
            .arg("--version")
            .output()
            .unwrap()
            .status
            .success()
    );
    let peer = HttpsPeer::start(dir.path(), &[]);
    assert!(peer.retry("GET /api/v1/objects/docs/note.txt", "").ends_with("\r\n\r\nsecond"));
}

#[test]
fn a_backup_restores_its_root_and_options() {
    let dir = tempfile::tempdir().unwrap();
    let mut peer = HttpsPeer::start(dir.path(), &[]);
    let change = r#"{"url": "https://reef.local", "degraded_writes": true}"#;
    let mut options = json(&peer.retry("PATCH /api/v1/cluster/options", change));
    options["hold_deliveries"] = true.into();
    fs::write(dir.path().join("saved.backup"), peer.backup()).unwrap();
    let saved_root = peer.root.clone();
    peer.replace_root();
    drop(peer);

    let mut recover = shoald(dir.path(), "true");
    recover.args(["recover", "--data-dir=data", "--yes", "--from=saved.backup"]);
    assert!(recover.output().unwrap().status.success());
    let peer = HttpsPeer::start(dir.path(), &[]);
    assert_eq!(peer.root, saved_root);
    assert_eq!(peer.get("cluster/options"), options);
}

fn leaves_the_key_on_disk(flags: &[&str]) -> bool {
    let dir = workspace();
    let peer = HttpsPeer::start(dir.path(), flags);
    let rows = BackupDecoder::default().push(&peer.backup()).unwrap();
    let state: BTreeMap<Bytes, Bytes> = rows.into_iter().collect();
    let pkcs8 = https::authority(&state).unwrap().unwrap().key.0;
    // These bytes are the secret of a P-256 key. They are random, so compression cannot hide them.
    let secret = &pkcs8[40..64];
    drop(peer);
    let files = tree(&dir.path().join("data")).into_keys().filter(|path| path.is_file());
    files.map(|path| fs::read(path).unwrap()).any(|file| {
        file.windows(secret.len()).any(|bytes| bytes == secret || bytes.ends_with(b"PRIVATE KEY"))
    })
}

#[test]
fn only_an_unencrypted_peer_leaves_the_roots_key_readable() {
    assert!(leaves_the_key_on_disk(&[]));
    assert!(!leaves_the_key_on_disk(WITH_KEY));
}
