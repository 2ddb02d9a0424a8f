//! Tests that this build opens whatever earlier builds stored. `fixtures/README.md` describes the data.

mod backups;
mod clients;
mod clusters;
mod contents;
mod directories;
mod mount;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use protocol_metadata::backup::BackupDecoder;

use super::automatic_tls::download;
use super::damage::json;
use super::process::Daemon;

/// From format 5, each single peer's fixture has a blocks directory.
pub(super) const FIXTURE_DISK: &str = "--blocks-dir=data/hdd";
const WITH_S3: &str = "--s3=127.0.0.1:0";
const RAISED: &str = "raised the cluster's feature level";

/// Returns whether a snapshot has a row for the object with this key.
pub(super) fn snapshot_has(snapshot: &[u8], object_key: &str) -> bool {
    let rows = BackupDecoder::default().push(snapshot).unwrap();
    rows.iter().any(|(key, _)| key.ends_with(object_key.as_bytes()))
}

fn fixture(name: &str) -> PathBuf {
    fs::canonicalize(Path::new("tests/fixtures").join(name)).unwrap()
}

/// Returns the shell commands that install a fixture as the data directory, with its admin token.
fn install(name: &str) -> String {
    format!("cp -r '{}' data && echo fixture >data/admin-token", fixture(name).display())
}

/// Returns the shell commands that install a directory that a released build wrote.
pub(super) fn released_directory(format: u32) -> String {
    format!("{} && printf %032d 1 >data/key", install(&format!("format-{format}")))
}

fn feature_level(daemon: &Daemon) -> u64 {
    json(&daemon.retry("GET /api/v1/cluster/settings", ""))["feature_level"].as_u64().unwrap()
}

/// Checks that a cluster whose stored level was `from` raises itself to exactly 7, and logs that.
fn assert_raises_itself(peers: &[Daemon], from: u32) {
    for peer in peers {
        peer.wait_until("level 7", || feature_level(peer) >= 7);
        assert_eq!(feature_level(peer), 7);
    }
    let logs = || String::from_iter(peers.iter().map(Daemon::output));
    if from == 7 {
        assert!(!logs().contains(RAISED), "{}", logs());
    } else {
        let line = format!("{RAISED} from={from} to=7");
        peers[0].wait_until(&line, || logs().contains(&line));
    }
}

/// Returns the last log index that a peer has applied, and its own metadata at that index.
fn applied_rows(peer: &Daemon) -> (u64, BTreeMap<Bytes, Bytes>) {
    // A download is not retried, so first wait until the peer can check the token.
    peer.retry("GET /api/v1/users", "");
    let token = "authorization: Bearer fixture\r\n";
    let mut decoder = BackupDecoder::default();
    let rows = decoder.push(&download(peer.connect(), "/api/v1/cluster/backup", token)).unwrap();
    (decoder.finish().unwrap().index, rows.into_iter().collect())
}

/// Waits until the peers have applied the same log index, and compares their metadata.
fn assert_equal_rows(peers: &[Daemon]) {
    let mut states = Vec::new();
    peers[0].wait_until("the same index on every peer", || {
        states = peers.iter().map(applied_rows).collect();
        states.iter().all(|(index, _)| *index == states[0].0)
    });
    let (_, expected) = &states[0];
    assert!(expected.keys().any(|key| key.ends_with(b"note.txt")));
    for (peer, (_, rows)) in states.iter().enumerate().skip(1) {
        for key in expected.keys().chain(rows.keys()) {
            assert_eq!(rows.get(key), expected.get(key), "peer {peer} differs in row {key:?}");
        }
    }
}

/// Returns a join ticket.
fn invite(member: &Daemon) -> String {
    let response = json(&member.retry("POST /api/v1/cluster/invites", "{}"));
    response["ticket"].as_str().unwrap().to_owned()
}

/// Returns the output of `seq LAST`.
fn numbers(last: u32) -> String {
    (1..=last).map(|line| format!("{line}\n")).collect()
}

/// Returns the content of the object `BUCKET/KEY`.
fn read(daemon: &Daemon, name: &str) -> String {
    let response = daemon.retry(&format!("GET /api/v1/objects/{}", name.replace(' ', "%20")), "");
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}
