//! What an encrypting cluster leaves on its disks, and how it handles damage there.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use protocol_base::compression::compress;
use protocol_base::sealing::{BACKUP_MAGIC, Cipher, DataKey, Secret};
use protocol_base::{Cid, Codec, Prng};
use rocksdb::{DB, Options};
use tempfile::TempDir;

use super::blocks_dir::{assert_serves_objects, offline, tree};
use super::damage::{check_objects, flip, index_files, json, put_objects, stop};
use super::process::Daemon;

pub(super) const KEY: &str = "7f1c0e9a55d24b38a6e0c4d1b97f3a2860de5b4c13a79f08e2c6d5b1a4938e70";
pub(super) const WITH_KEY: &[&str] = &["--encryption-key-file", "first.key"];

/// Returns a directory with the key file and two empty directories for blocks.
pub(super) fn workspace() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("first.key"), format!("{KEY}\n")).unwrap();
    ["hdd", "ssd"].iter().for_each(|name| fs::create_dir(dir.path().join(name)).unwrap());
    dir
}

/// Returns a directory with a stopped, encrypted peer in `data` that has stored objects.
pub(super) fn encrypted_peer() -> TempDir {
    let dir = workspace();
    let daemon = Daemon::start(dir.path(), "true", WITH_KEY);
    put_objects(&daemon, "box");
    stop(daemon);
    dir
}

/// Starts two peers that both store every block.
fn two_peers(dirs: &[TempDir; 2], flags: [&[&str]; 2]) -> [Daemon; 2] {
    let founder = Daemon::start(dirs[0].path(), "true", flags[0]);
    let ticket = json(&founder.retry("POST /api/v1/cluster/invites", "{}"))["ticket"].take();
    let join = ["--join", ticket.as_str().unwrap()];
    let joiner = Daemon::start(dirs[1].path(), "true", &[flags[1], &join].concat());
    fs::write(dirs[1].path().join("data/admin-token"), founder.token()).unwrap();
    founder.retry("PATCH /api/v1/cluster/settings", r#"{"replicas": 2}"#);
    [founder, joiner]
}

/// Returns random text, of which no part repeats.
fn text(seed: u64, length: usize) -> String {
    let mut prng = Prng::new(seed);
    (0..length / 16).map(|_| format!("{:016x}", prng.next_u64())).collect()
}

fn snapshots(dir: &Path) -> Vec<PathBuf> {
    let is_snapshot = |path: &PathBuf| path.extension().is_some_and(|it| it == "backup");
    let entries = fs::read_dir(dir.join("data/snapshots")).into_iter().flatten();
    entries.map(|entry| entry.unwrap().path()).filter(is_snapshot).collect()
}

fn peer_key(dir: &Path, is_encrypted: bool) -> Vec<u8> {
    let stored = fs::read(dir.join("data/key")).unwrap();
    if !is_encrypted {
        return stored;
    }
    let (wrapped, secret) =
        (fs::read(dir.join("data/data-key")).unwrap(), Secret::parse(KEY.as_bytes()));
    let cipher = Cipher::new(DataKey::from_wrapped(&wrapped, &secret.unwrap()).unwrap(), [0; 16]);
    cipher.open_value("file", b"key", stored.into()).unwrap().into()
}

/// Fills a cluster of two peers, and returns the secrets that each one's files reveal. The first
/// peer compresses, and the second has two disks.
fn revealed_secrets(is_encrypted: bool) -> [BTreeSet<&'static str>; 2] {
    let dirs = [workspace(), workspace()];
    let common =
        [&["--snapshot-interval", "1s"][..], if is_encrypted { WITH_KEY } else { &[] }].concat();
    let flags = [["--compress", "true"], ["--blocks-dir", "hdd,ssd"]]
        .map(|own| [&common[..], &own].concat());
    let daemons = two_peers(&dirs, [&flags[0], &flags[1]]);
    let founder = &daemons[0];
    founder.wait_until("compression", || {
        founder.retry("GET /api/v1/status", "").contains(r#""compresses":true"#)
    });

    let (small, large) = (text(1, 1_600), text(2, 160_000));
    for (key, body) in [("small", &small), ("large", &large)] {
        founder.retry(&format!("PUT /api/v1/objects/box/{key}"), body);
    }
    let s3_key = json(&founder.retry("POST /api/v1/s3-keys", r#"{"user": "admin"}"#));
    let s3_secret = s3_key["secret_key"].as_str().unwrap();
    for (daemon, dir) in daemons.iter().zip(&dirs) {
        daemon.wait_until("both blocks", || daemon.metric("shoal_store_blocks") == 2);
        assert!(daemon.retry("GET /api/v1/objects/box/large", "").ends_with(&large));
        let earlier = snapshots(dir.path());
        daemon.wait_until("two snapshots after the writes", || {
            founder.retry("PUT /api/v1/cluster/gc", r#"{"paused": false}"#);
            snapshots(dir.path()).iter().filter(|path| !earlier.contains(path)).count() >= 2
        });
    }
    assert!(founder.metric("shoal_store_stored_bytes") < 100_000);
    daemons.into_iter().for_each(stop);

    let unhex = |at: usize| u8::from_str_radix(&s3_secret[2 * at..2 * at + 2], 16).unwrap();
    dirs.each_ref().map(|dir| {
        // Compression could hide a secret in a snapshot from the search below.
        for snapshot in snapshots(dir.path()) {
            assert_eq!(fs::read(snapshot).unwrap().starts_with(BACKUP_MAGIC), is_encrypted);
        }
        let secrets: [(&str, Vec<u8>); 7] = [
            ("small", small[..32].into()),
            ("large", large[1_000..1_032].into()),
            ("compressed", compress(large.as_bytes()).unwrap()[1_000..1_032].into()),
            ("S3 secret", (0..20).map(unhex).collect()),
            ("S3 secret as text", s3_secret.into()),
            ("peer key", peer_key(dir.path(), is_encrypted)),
            ("encryption key", KEY.into()),
        ];
        let paths = ["data", "hdd", "ssd"]
            .into_iter()
            .flat_map(|name| tree(&dir.path().join(name)).into_keys());
        let mut revealed = BTreeSet::new();
        for file in paths.filter(|path| path.is_file()).map(|path| fs::read(path).unwrap()) {
            let found = secrets
                .iter()
                .filter(|(_, secret)| file.windows(secret.len()).any(|it| it == secret));
            revealed.extend(found.map(|(name, _)| *name));
        }
        revealed
    })
}

#[test]
#[ignore = "long"]
fn no_file_of_an_encrypting_cluster_reveals_content_or_a_secret() {
    assert_eq!(revealed_secrets(true), [BTreeSet::new(), BTreeSet::new()]);
}

/// Shows that the search of the test above finds what there is.
#[test]
#[ignore = "long"]
fn the_files_of_an_unencrypted_cluster_reveal_both() {
    let expected = ["compressed", "large"]
        .map(|form| BTreeSet::from([form, "small", "S3 secret", "peer key"]));
    assert_eq!(revealed_secrets(false), expected);
}

/// Changes the value of a key, or else the last value, through RocksDB, so that its checksums stay valid.
fn alter_value(database: &Path, family: &str, key: Option<&[u8]>) {
    let families = DB::list_cf(&Options::default(), database).unwrap();
    let db = DB::open_cf(&Options::default(), database, families).unwrap();
    let family = db.cf_handle(family).unwrap();
    let mut rows = db.iterator_cf(family, rocksdb::IteratorMode::End).map(Result::unwrap);
    let (key, mut value) = rows.find(|(found, _)| key.is_none_or(|key| **found == *key)).unwrap();
    drop(rows);
    value[0] ^= 1;
    db.put_cf(family, key, value).unwrap();
}

#[test]
#[ignore = "long"]
fn an_altered_record_and_an_altered_small_block_are_detected_and_repaired() {
    let dirs = [workspace(), workspace()];
    let [founder, joiner] = two_peers(&dirs, [WITH_KEY; 2]);
    let objects = [("small", text(1, 1_600)), ("large", text(2, 160_000))];
    let check = |daemon: &Daemon| {
        for (key, body) in &objects {
            assert!(daemon.retry(&format!("GET /api/v1/objects/box/{key}"), "").ends_with(body));
        }
    };
    for (key, body) in &objects {
        founder.retry(&format!("PUT /api/v1/objects/box/{key}"), body);
    }
    for daemon in [&founder, &joiner] {
        daemon.wait_until("both blocks", || daemon.metric("shoal_store_blocks") == 2);
    }
    stop(joiner);
    let data = dirs[1].path().join("data");
    flip(&data.join("segments/0000000001.segment"), 5_000);
    let small = protocol_base::index::block_key(&Cid::of(Codec::Raw, objects[0].1.as_bytes()));
    alter_value(&data.join("index"), "small", Some(&small));

    let joiner = Daemon::start(dirs[1].path(), "true", &[WITH_KEY, &["--cache", "0"]].concat());
    check(&joiner);
    joiner.wait_until("the repair", || {
        joiner.output().matches("corrupt block detected").count() == 2
            && joiner.metric("shoal_store_blocks") == 2
    });
    check(&joiner);
    assert_eq!(joiner.output().matches("corrupt block detected").count(), 2);
}

#[test]
fn an_altered_metadata_value_is_detected() {
    let dir = encrypted_peer();
    alter_value(&dir.path().join("data/metadata"), "metadata", None);
    let daemon = Daemon::spawn(dir.path(), "true", WITH_KEY);
    daemon.wait_for("column family metadata fails authentication; metadata/ is corrupt");
}

#[test]
fn an_altered_value_in_the_block_index_causes_a_rebuild() {
    let dir = encrypted_peer();
    let index = dir.path().join("data/index");
    let db =
        DB::open_cf(&Options::default(), &index, DB::list_cf(&Options::default(), &index).unwrap())
            .unwrap();
    db.put_cf(db.cf_handle("jobs").unwrap(), b"n", [0; 8]).unwrap();
    drop(db);
    let daemon = Daemon::spawn(dir.path(), "true", WITH_KEY);
    daemon.wait_until("a start after the rebuild", || {
        daemon
            .output()
            .split_once("rebuilding it")
            .is_some_and(|(_, log)| log.contains("daemon started"))
    });
    assert!(daemon.output().contains("column family jobs fails authentication"));
    check_objects(&daemon, "box");
}

#[test]
fn a_killed_peer_and_a_rebuilt_index_keep_every_block() {
    let dir = workspace();
    let dir = dir.path();
    let daemon = Daemon::start(dir, "true", WITH_KEY);
    put_objects(&daemon, "box");
    let sizes = |daemon: &Daemon| {
        ["used", "logical"].map(|kind| daemon.metric(&format!("shoal_store_{kind}_bytes")))
    };
    let before = sizes(&daemon);
    drop(daemon);
    assert_serves_objects(dir, WITH_KEY);

    flip(&index_files(dir, "MANIFEST").pop().unwrap(), 20);
    let daemon = Daemon::start(dir, "true", WITH_KEY);
    assert!(daemon.output().contains("the block index is corrupt; rebuilding it"));
    check_objects(&daemon, "box");
    assert_eq!(sizes(&daemon), before);
}

#[test]
fn blocks_move_between_disks_and_the_metadata_is_recovered() {
    let dir = encrypted_peer();
    let dir = dir.path();
    offline(dir, &["move-blocks", "--to=hdd"]).unwrap();
    let draining = [WITH_KEY, &["--blocks-dir", "hdd,ssd", "--drain-dir", "hdd"]].concat();
    let daemon = Daemon::start(dir, "true", &draining);
    daemon.wait_until("the drain", || {
        daemon.retry("GET /api/v1/status", "").contains(r#""state":"drained""#)
    });
    stop(daemon);
    offline(dir, &[WITH_KEY, &["remove-disk", "hdd"]].concat()).unwrap();

    let flags = [WITH_KEY, &["--blocks-dir", "ssd"]].concat();
    offline(dir, &[&["recover", "--yes"], &flags[..]].concat()).unwrap();
    assert_serves_objects(dir, &flags);
}

#[test]
fn a_snapshot_is_restored_after_a_rotation_and_only_with_its_data_key() {
    let dir = encrypted_peer();
    let dir = dir.path();
    let daemon = Daemon::start(dir, "true", &[WITH_KEY, &["--snapshot-interval", "1s"]].concat());
    daemon.wait_until("a snapshot", || !snapshots(dir).is_empty());
    stop(daemon);
    fs::copy(snapshots(dir).pop().unwrap(), dir.join("snapshot")).unwrap();
    fs::write(dir.join("second.key"), "2".repeat(32)).unwrap();
    offline(dir, &[&["rotate-key", "--new-key-file=second.key"], WITH_KEY].concat()).unwrap();
    let restore = ["recover", "--from=snapshot", "--yes", "--encryption-key-file=second.key"];

    fs::rename(dir.join("data"), dir.join("aside")).unwrap();
    assert!(offline(dir, &restore).unwrap_err().contains("another peer's data key"));
    assert!(!dir.join("data").exists());
    fs::create_dir(dir.join("data")).unwrap();
    fs::copy(dir.join("aside/data-key"), dir.join("data/data-key")).unwrap();
    offline(dir, &restore).unwrap();
    fs::remove_dir_all(dir.join("data")).unwrap();

    fs::rename(dir.join("aside"), dir.join("data")).unwrap();
    fs::remove_dir_all(dir.join("data/metadata")).unwrap();
    offline(dir, &restore).unwrap();
    assert_serves_objects(dir, &["--encryption-key-file", "second.key"]);
}
