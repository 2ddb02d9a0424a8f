//! Tests the S3 listener's port conflicts and connection limit.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use super::process::Daemon;

#[test]
fn a_taken_default_port_causes_only_a_warning() {
    // If this fails, another process holds the port, which has the same effect.
    let _taken = TcpListener::bind("127.0.0.1:4781");
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "unset SHOAL_S3", &[]);
    assert!(daemon.output().contains("cannot listen for S3, so"), "{}", daemon.output());
    daemon.retry("GET /readyz", "");
}

#[test]
fn a_taken_explicit_port_stops_the_daemon() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Daemon::spawn(dir.path(), "true", &["--s3", &address]);
    daemon.wait_for(&format!("cannot listen for S3 on {address} (set by --s3)"));
    assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
    assert!(!dir.path().join("data/admin-token").exists());
}

#[test]
fn excess_s3_connections_get_slow_down_and_spare_the_native_api() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "ulimit -n 512", &["--s3", "127.0.0.1:0"]);
    let output = daemon.output();
    let address = output.split_whitespace().find_map(|word| word.strip_prefix("s3=")).unwrap();
    let _idle: Vec<_> = (0..100).map(|_| TcpStream::connect(address).unwrap()).collect();
    let (mut excess, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    excess.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").unwrap();
    excess.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 503") && response.contains("SlowDown"), "{response}");
    assert_eq!(daemon.request(daemon.connect(), "GET /healthz", "").0, 200);
}
