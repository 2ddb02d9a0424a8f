//! Starts the three peers of a recorded cluster.

use std::fs;

use node_drivers::disk::OfflineDatabase;
use node_runtime::env::{Database, Map, MapReader};
use protocol_metadata::raft::{Content, Progress, Record, decode};
use tempfile::TempDir;

use super::contents::assert_has_the_level_3_fixture;
use super::{assert_equal_rows, assert_raises_itself, fixture, install, invite, numbers, read};
use crate::daemon::damage::json;
use crate::daemon::process::{Daemon, shoald};

/// In both lists, the first peer's test key is the number 1, the second's 2 and the third's 3.
const LEVEL_3_PEERS: [&str; 3] = ["leader", "unapplied", "lagging"];
const CODED_PEERS: [&str; 3] = ["attic", "barn", "cellar"];
const WITH_KEY: &str = "--encryption-key-file=disk.key";

/// Copies a cluster's data directories, and writes each peer's test key to `key_file`.
fn copy_cluster(cluster: &str, peers: [&str; 3], key_file: &str) -> [TempDir; 3] {
    [0, 1, 2].map(|index| {
        let dir = tempfile::tempdir().unwrap();
        let setup = install(&format!("{cluster}/{}", peers[index]));
        assert!(shoald(dir.path(), &setup).arg("--version").output().unwrap().status.success());
        fs::write(dir.path().join(key_file), format!("{:032}", index + 1)).unwrap();
        dir
    })
}

/// Starts the peers on new ports, so each is told where the earlier ones listen.
fn start_cluster(dirs: &[TempDir], flags: &[&str]) -> Vec<Daemon> {
    let (mut peers, mut bootstrap) = (Vec::new(), Vec::<String>::new());
    for dir in dirs {
        let flags = flags.iter().copied().chain(bootstrap.iter().map(String::as_str));
        let peer = Daemon::start(dir.path(), "true", &Vec::from_iter(flags));
        let output = peer.output();
        let rest = output.split_once("listening address=").unwrap().1;
        bootstrap.push(format!("--bootstrap={}", rest.split_whitespace().next().unwrap()));
        peers.push(peer);
    }
    peers
}

/// Returns the index of the last entry that a stopped peer has applied, and its log.
fn stored_log(dir: &TempDir) -> (u64, Vec<Record>) {
    let data = dir.path().join("data");
    let database = OfflineDatabase::read_only(&data, Database::Metadata, None).unwrap();
    let progress = database.get(Map::RaftState, b"progress").unwrap().unwrap();
    let progress: Progress = decode("progress", &progress).unwrap();
    let entries = database.scan(Map::RaftLog, &[], None, 1_000).unwrap();
    let log = entries.iter().map(|(_, entry)| decode("an entry", entry).unwrap());
    (progress.applied.unwrap().index, log.collect())
}

#[test]
fn the_level_3_cluster_has_a_lagging_peer_and_one_with_unapplied_entries() {
    let dirs = copy_cluster("format-3-cluster", LEVEL_3_PEERS, "data/key");
    let [leader, unapplied, lagging] = dirs.each_ref().map(stored_log);
    assert_eq!([leader.0, unapplied.0, lagging.0], [60, 56, 52]);
    // The leader has applied its whole log, so every entry is committed.
    assert_eq!(leader.1.len(), 61);
    assert_eq!(unapplied.1, leader.1);
    assert_eq!(lagging.1, leader.1[..=52]);
    let names = ["shifted-a.txt", "shifted-b.txt", "shifted/c.txt", "home-ann"];
    for name in names {
        let has_name = |entry: &Record| matches!(&entry.content, Content::Command(it) if String::from_utf8_lossy(it).contains(name));
        assert!(unapplied.1[57..].iter().any(has_name), "{name}");
    }
}

#[test]
fn three_peers_at_different_positions_of_level_3_end_with_equal_rows() {
    let dirs = copy_cluster("format-3-cluster", LEVEL_3_PEERS, "data/key");
    let peers = start_cluster(&dirs, &[]);
    assert_raises_itself(&peers, 3);
    assert_equal_rows(&peers);
    for (peer, dir) in peers.iter().zip(&dirs) {
        assert_eq!(fs::read_to_string(dir.path().join("data/format")).unwrap(), "7\n");
        assert_has_the_level_3_fixture(peer);
        for (key, content) in [
            ("late.txt", "late"),
            ("renamed.txt", "early"),
            ("shifted-a.txt", "a.txt"),
            ("shifted-b.txt", "b.txt"),
            ("shifted/c.txt", "trip/c.txt"),
        ] {
            assert_eq!(read(peer, &format!("box/{key}")), content);
        }
        // At level 7, the same command would have made it the home of `ann`.
        assert_eq!(json(&peer.retry("GET /api/v1/buckets/home-ann", ""))["owner"], "admin");
    }
}

fn assert_has_the_coded_fixture(peer: &Daemon) {
    assert!(read(peer, "coded/large.bin") == numbers(24_000));
    assert_eq!(json(&peer.retry("GET /api/v1/buckets/coded", ""))["class"], "2+1");
    assert_eq!(read(peer, "copies/note.txt"), "a walrus");
    peer.wait_until("the indexed text", || {
        peer.retry("GET /api/v1/search?q=walrus", "").contains("note.txt")
    });
}

#[test]
fn an_encrypted_and_coded_cluster_opens() {
    let dirs = copy_cluster("format-7-coded", CODED_PEERS, "disk.key");
    let peers = start_cluster(&dirs, &[WITH_KEY]);
    assert_raises_itself(&peers, 7);
    assert_equal_rows(&peers);
    peers.iter().for_each(assert_has_the_coded_fixture);
}

/// Two of these pairs need the parity fragment.
#[test]
#[ignore = "long"]
fn any_two_peers_of_the_coded_cluster_serve_its_files() {
    for missing in 0..3 {
        let mut dirs = Vec::from(copy_cluster("format-7-coded", CODED_PEERS, "disk.key"));
        dirs.remove(missing);
        assert_has_the_coded_fixture(&start_cluster(&dirs, &[WITH_KEY])[0]);
    }
}

#[test]
fn the_coded_cluster_is_recovered_from_its_encrypted_backup() {
    let dirs = copy_cluster("format-7-coded", CODED_PEERS, "disk.key");
    let mut recover = shoald(dirs[0].path(), "rm -r data/metadata && printf %032d 4 >backup.key");
    recover.args(["recover", "--data-dir=data", WITH_KEY, "--backup-key-file=backup.key", "--yes"]);
    let output =
        recover.arg("--from").arg(fixture("format-7-coded/encrypted.backup")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let first = Daemon::start(dirs[0].path(), "true", &[WITH_KEY]);
    let _others = [&dirs[1], &dirs[2]]
        .map(|dir| Daemon::start(dir.path(), "true", &[WITH_KEY, "--rejoin", &invite(&first)]));
    assert_has_the_coded_fixture(&first);
}
