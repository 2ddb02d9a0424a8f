//! Runs the `shoal` binary against fake peers that inject faults.
// The fixtures isolate the client through XDG variables, which it ignores on Windows.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod accounts;
mod all_buckets;
mod bucket_settings;
mod car;
mod changes;
mod classes;
mod cluster;
mod conditions;
mod content;
mod content_search;
mod customer_key;
mod delta;
mod fake;
mod folder_service;
mod folders;
mod https;
mod integrity;
mod local_edits;
mod lock;
mod login;
mod lost;
mod missing_source;
mod monitor;
mod names;
mod oidc;
mod preserve;
mod share;
mod shared;
mod sync_safety;
mod sync_watch;
mod usage;
mod visibility;
mod webhooks;

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use tokio::net::TcpSocket;

const MIB: usize = 1 << 20;

/// Generates the same bytes as the UnixFS test vectors.
fn bytes_of(seed: u32, count: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(count + 4);
    let mut word = seed;
    while out.len() < count {
        word = word.wrapping_add(0x9E37_79B9);
        let mut x = word;
        x = (x ^ (x >> 16)).wrapping_mul(0x85EB_CA6B);
        x = (x ^ (x >> 13)).wrapping_mul(0xC2B2_AE35);
        out.extend_from_slice(&(x ^ (x >> 16)).to_le_bytes());
    }
    out.truncate(count);
    out
}

/// Creates a temporary directory, in memory if possible: some disks take minutes to remove
/// thousands of files.
fn home() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn command(peers: &[&str], args: &[&str], directory: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shoal"));
    command.args(args).current_dir(directory).env("SHOAL_ENDPOINT", peers.join(","));
    // Keep the developer's daemon, profiles and trust settings out of the tests.
    command.env("XDG_DATA_HOME", directory.join("data-home"));
    command.env("XDG_CONFIG_HOME", directory.join("config-home"));
    for variable in
        ["SHOAL_TOKEN", "SHOAL_PROFILE", "SHOAL_CA_CERT", "SSL_CERT_FILE", "SSL_CERT_DIR"]
    {
        command.env_remove(variable);
    }
    if peers.is_empty() {
        command.env_remove("SHOAL_ENDPOINT");
    }
    command.env("XDG_CACHE_HOME", directory.join("cache-home"));
    command
}

fn shoal(peers: &[&str], args: &[&str], directory: &Path) -> Output {
    command(peers, args, directory).stdin(Stdio::null()).output().unwrap()
}

#[track_caller]
fn assert_exit(output: &Output, status: i32, message: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "{stderr}");
    assert!(stderr.contains(message), "expected {message:?} in {stderr:?}");
    assert!(stderr.lines().count() <= 1, "more than a line: {stderr}");
}

/// Asserts success, and that standard error has exactly one line for each note.
#[track_caller]
fn assert_notes(output: &Output, notes: &[&str]) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert_eq!(stderr.lines().count(), notes.len(), "{stderr}");
    assert!(stderr.lines().zip(notes).all(|(line, note)| line.contains(note)), "{stderr}");
}

fn text(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn json(output: &Output) -> Value {
    assert_exit(output, 0, "");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Polls until `condition` holds. Returns `false` after a timeout that only a hung client reaches.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "a real process is polled in real time")]
fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    true
}

fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// An address that refuses connections. Its socket stays bound, so no other test can listen there.
struct DeadPeer {
    url: String,
    _bound: TcpSocket,
}

impl DeadPeer {
    fn bind() -> Self {
        let bound = TcpSocket::new_v4().unwrap();
        bound.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        Self { url: format!("http://{}", bound.local_addr().unwrap()), _bound: bound }
    }
}

fn write_tree(directory: &Path, entries: &[(String, usize)]) {
    for (seed, (name, bytes)) in (1000..).zip(entries) {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes_of(seed, *bytes)).unwrap();
    }
}
