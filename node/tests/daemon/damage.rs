//! A single peer with one replica starts from a damaged block index or key file.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::process::Daemon;

const REBUILDING: &str = "the block index is corrupt; rebuilding it";
const RESTORED: &str = "block references restored";

fn start(dir: &Path) -> Daemon {
    Daemon::start(dir, "true", &["--grace", "1s"])
}

pub(crate) fn stop(mut daemon: Daemon) {
    kill_process(Pid::from_child(&daemon.child), Signal::TERM).unwrap();
    daemon.child.wait().unwrap();
}

/// A small block, a block in a segment, and a file whose root is a small block.
pub(crate) fn objects() -> [(&'static str, String); 3] {
    let text = |lines: u32| (0..lines).map(|line| format!("{line}\n")).collect();
    [("small", text(100)), ("medium", text(30_000)), ("large", text(400_000))]
}

pub(crate) fn put_objects(daemon: &Daemon, bucket: &str) {
    for (key, body) in objects() {
        daemon.retry(&format!("PUT /api/v1/objects/{bucket}/{key}"), &body);
    }
}

pub(crate) fn check_objects(daemon: &Daemon, bucket: &str) {
    for (key, body) in objects() {
        let response = daemon.retry(&format!("GET /api/v1/objects/{bucket}/{key}"), "");
        assert!(response.ends_with(&body), "{bucket}/{key} has the wrong content");
    }
}

fn delete_objects(daemon: &Daemon, bucket: &str) {
    daemon.shorten_trash(bucket);
    for (key, _) in objects() {
        daemon.retry(&format!("DELETE /api/v1/objects/{bucket}/{key}"), "");
    }
}

fn wait_for_blocks(daemon: &Daemon, count: u32) {
    let line = format!("\nshoal_store_blocks {count}\n");
    daemon.wait_until(&line, || daemon.retry("GET /metrics", "").contains(&line));
}

pub(crate) fn json(response: &str) -> Value {
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Returns the files of the index whose names contain `part`, oldest first.
pub(crate) fn index_files(dir: &Path, part: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("data/index")).unwrap().map(Result::unwrap);
    let matching = entries.filter(|entry| entry.file_name().to_string_lossy().contains(part));
    let mut paths: Vec<PathBuf> = matching.map(|entry| entry.path()).collect();
    assert!(!paths.is_empty(), "the index has no {part} file");
    paths.sort();
    paths
}

pub(crate) fn flip(path: &Path, offset: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[offset] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Returns the tables that do not hold the small blocks.
fn other_tables(dir: &Path) -> Vec<PathBuf> {
    let holds_small =
        |path: &PathBuf| fs::read(path).unwrap().windows(9).any(|bytes| bytes == b"97\n98\n99\n");
    index_files(dir, ".sst").into_iter().filter(|path| !holds_small(path)).collect()
}

/// Stores the objects and returns the stopped peer's directory. A restart moves the index's
/// contents from its WAL to tables.
fn populated(has_tables: bool) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let daemon = start(dir.path());
    put_objects(&daemon, "box");
    stop(daemon);
    if has_tables {
        stop(start(dir.path()));
    }
    dir
}

#[test]
#[ignore = "long"]
fn an_index_that_cannot_be_opened_is_rebuilt_with_its_small_blocks() {
    type Damage = fn(&Path);
    let corrupt_manifest: Damage = |dir| flip(&index_files(dir, "MANIFEST").pop().unwrap(), 20);
    let cases: [(&str, bool, Damage); 6] = [
        ("corrupt manifest, blocks in the WAL", false, corrupt_manifest),
        ("corrupt manifest, blocks in tables", true, corrupt_manifest),
        ("no manifest", true, |dir| {
            index_files(dir, "MANIFEST").iter().for_each(|path| fs::remove_file(path).unwrap());
        }),
        ("no CURRENT", true, |dir| fs::remove_file(dir.join("data/index/CURRENT")).unwrap()),
        ("missing table", true, |dir| fs::remove_file(&other_tables(dir)[0]).unwrap()),
        ("truncated table", true, |dir| fs::write(&other_tables(dir)[0], "x").unwrap()),
    ];
    for (case, has_tables, damage) in cases {
        let dir = populated(has_tables);
        damage(dir.path());
        let daemon = start(dir.path());
        assert!(daemon.output().contains(REBUILDING), "{case}: {}", daemon.output());
        check_objects(&daemon, "box");
        assert!(!dir.path().join("data/index.salvaging").exists(), "{case}");
    }
}

#[test]
fn corruption_found_after_opening_restarts_the_peer() {
    let dir = populated(true);
    // RocksDB reads the first data block of a table only when it needs a row.
    other_tables(dir.path()).iter().for_each(|table| flip(table, 10));
    let daemon = Daemon::spawn(dir.path(), "true", &[]);
    daemon.wait_for("restarting to rebuild the block index");
    daemon.wait_until("a start after the rebuild", || {
        daemon
            .output()
            .split_once(REBUILDING)
            .is_some_and(|(_, log)| log.contains("daemon started"))
    });
    check_objects(&daemon, "box");
    daemon.wait_until("the error count", || {
        let status = daemon.retry("GET /api/v1/status", "");
        status.contains(r#""errors":{"read_errors":0,"corrupt_blocks":1}"#)
    });
}

#[test]
fn missing_segment_files_count_against_their_disk() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = start(dir.path());
    put_objects(&daemon, "box");
    daemon.wait_until("the saved disks", || dir.path().join("data/disk-errors.json").exists());
    stop(daemon);
    fs::remove_file(dir.path().join("data/segments/0000000001.segment")).unwrap();
    let daemon = start(dir.path());
    daemon.wait_until("the error count", || {
        daemon.retry("GET /api/v1/status", "").contains(r#""lost_writes":1}"#)
    });
}

#[test]
fn an_interrupted_rebuild_continues() {
    let dir = populated(true);
    fs::rename(dir.path().join("data/index"), dir.path().join("data/index.salvaging")).unwrap();
    check_objects(&start(dir.path()), "box");
}

#[test]
#[ignore = "long"]
fn running_out_of_file_descriptors_does_not_replace_the_index() {
    let dir = populated(true);
    let inode = || fs::metadata(dir.path().join("data/index")).unwrap().ino();
    let (before, mut index_failures) = (inode(), 0);
    for limit in 12..40 {
        let mut daemon = Daemon::spawn(dir.path(), &format!("ulimit -n {limit}"), &[]);
        daemon.wait_until("a start or an error", || {
            ["daemon started", "shoald: ", "panicked"]
                .iter()
                .any(|end| daemon.output().contains(end))
        });
        index_failures += u32::from(daemon.output().contains("index/ cannot be opened"));
        daemon.child.kill().ok();
        assert_eq!(inode(), before, "{}", daemon.output());
    }
    assert!(index_failures > 0, "no limit made the index fail to open");
    let daemon = start(dir.path());
    assert!(!daemon.output().contains(REBUILDING));
    check_objects(&daemon, "box");
}

#[test]
#[ignore = "long"]
fn a_rebuild_keeps_shared_and_uploading_blocks_and_frees_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = start(dir.path());
    // The segments name only the first owner of a block.
    put_objects(&daemon, "first");
    put_objects(&daemon, "second");
    daemon.retry("PUT /api/v1/objects/first/garbage", &"x".repeat(100_000));
    let upload = json(&daemon.retry("POST /api/v1/uploads", ""))["upload"].take();
    let upload = upload.as_str().unwrap();
    let part = json(&daemon.retry(&format!("POST /api/v1/content?upload={upload}"), "part"));
    wait_for_blocks(&daemon, 8);
    stop(daemon);
    flip(&index_files(dir.path(), "MANIFEST").pop().unwrap(), 20);

    let daemon = start(dir.path());
    daemon.wait_for("uploads that began before this peer started are still open");
    delete_objects(&daemon, "first");
    daemon.retry("DELETE /api/v1/objects/first/garbage", "");
    let content = format!("/api/v1/content/{}", part["cid"].as_str().unwrap());
    daemon.retry(&format!("PUT {content}?upload={upload}&size=4"), "");
    daemon.wait_for(RESTORED);
    wait_for_blocks(&daemon, 7);
    check_objects(&daemon, "second");
    assert!(daemon.retry(&format!("GET {content}"), "").ends_with("part"));
    delete_objects(&daemon, "second");
    wait_for_blocks(&daemon, 1);
}

#[test]
fn a_damaged_key_is_named_and_nothing_changes() {
    let dir = populated(false);
    let path = dir.path().join("data/key");
    let key = fs::read(&path).unwrap();
    let refusal = |expected: &str| {
        let mut daemon = Daemon::spawn(dir.path(), "true", &[]);
        daemon.wait_for("shoald: ");
        assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
        let output = daemon.output();
        assert!(output.contains(expected) && output.contains("restore the file"), "{output}");
    };
    flip(&path, 7);
    refusal("the key file in the data directory is damaged");
    for length in [0, 31] {
        fs::write(&path, &key[..length]).unwrap();
        refusal(&format!("it has {length} bytes instead of 32"));
    }
    fs::write(&path, &key).unwrap();
    let aside = dir.path().join("key");
    fs::rename(&path, &aside).unwrap();
    refusal("data/key is missing");
    assert!(!path.exists());
    fs::rename(&aside, &path).unwrap();
    check_objects(&start(dir.path()), "box");
}
