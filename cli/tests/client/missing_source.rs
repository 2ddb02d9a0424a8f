//! Tests of `sync --delete` with an empty or unmounted source, and of downloads that omit objects.

use std::fs;

use serde_json::json;

use crate::folders::Fixture;
use crate::{assert_exit, command, names_in};

const PUSH: &str = "sync in shoal://box/p --delete";
const PULL: &str = "sync shoal://box in --delete";
const NONE: [&str; 0] = [];

/// Returns a fixture whose directory `in` was synced to `box/p`.
fn synced(names: &[&str]) -> Fixture {
    let f = Fixture::new();
    f.local(names);
    f.remote(names);
    assert_exit(&f.run("sync in shoal://box/p"), 0, "");
    f
}

/// Puts a different, empty directory in the place of `path`, as unmounting does.
fn replace(f: &Fixture, path: &str) {
    fs::rename(f.path(path), f.path("unmounted")).unwrap();
    fs::create_dir(f.path(path)).unwrap();
}

pub(crate) fn bucket(f: &Fixture, created: &str) {
    let bucket = json!({ "name": "box", "owner": "ann", "created": created, "objects": 0, "versions": 0, "bytes": 0 });
    f.peer.script("GET /api/v1/buckets/box", &[(200, &bucket.to_string())]);
}

#[test]
fn replaced_empty_source_deletes_nothing() {
    let f = synced(&["a", "d/b"]);
    replace(&f, "in");
    assert_exit(&f.run(PUSH), 4, "no earlier sync saw files in this directory");
    assert_exit(&f.run(&format!("{PUSH} --dry-run")), 4, "objects kept in box/p/: 2");
    // Neither another run nor an empty subdirectory makes it trusted.
    assert_exit(&f.run("sync in shoal://box/p"), 4, "--trust-source");
    fs::create_dir(f.path("in/lost+found")).unwrap();
    assert_exit(&f.run(PUSH), 4, "--trust-source");
    assert_eq!(f.keys("DELETE"), NONE);
    assert_exit(&f.run(&format!("{PUSH} --trust-source")), 0, "");
    assert_eq!(f.keys("DELETE"), ["p/a", "p/d/b"]);
}

#[test]
fn an_empty_directory_is_not_trusted_without_a_readable_record() {
    let f = synced(&["a"]);
    fs::remove_file(f.path("in/a")).unwrap();
    let records = f.path("cache-home/shoal/syncs");
    fs::write(records.join(&names_in(&records)[0]), "{").unwrap();
    for _ in 0..2 {
        assert_exit(&f.run(PUSH), 4, "--trust-source");
    }
    assert_eq!(f.keys("DELETE"), NONE);
}

#[test]
fn an_emptied_directory_empties_the_destination() {
    let f = synced(&["a", "d/b"]);
    fs::remove_file(f.path("in/a")).unwrap();
    fs::remove_dir_all(f.path("in/d")).unwrap();
    assert_exit(&f.run("sync in shoal://box/p"), 0, "");
    assert_exit(&f.run(PUSH), 0, "");
    assert_eq!(f.keys("DELETE"), ["p/a", "p/d/b"]);
}

#[test]
fn a_restored_directory_can_be_emptied() {
    let f = Fixture::new();
    f.remote(&["d/b"]);
    assert_exit(&f.run("sync shoal://box/p in"), 0, "");
    fs::remove_file(f.path("in/d/b")).unwrap();
    assert_exit(&f.run(PUSH), 0, "");
    assert_eq!(f.keys("DELETE"), ["p/d/b"]);
}

#[test]
fn replaced_empty_subdirectory_keeps_its_objects() {
    let f = synced(&["kept", "disk/deep/a", "emptied/b", "removed/c"]);
    replace(&f, "in/disk");
    fs::remove_file(f.path("in/emptied/b")).unwrap();
    fs::remove_dir_all(f.path("in/removed")).unwrap();
    assert_exit(&f.run(PUSH), 4, "in/disk is empty");
    assert_eq!(f.keys("DELETE"), ["p/emptied/b", "p/removed/c"]);

    // The original is still recognised when it returns.
    fs::rename(f.path("unmounted"), f.path("in/disk")).unwrap();
    fs::remove_file(f.path("in/disk/deep/a")).unwrap();
    assert_exit(&f.run(PUSH), 0, "");
    assert!(f.keys("DELETE").contains(&"p/disk/deep/a".to_owned()));
}

/// A followed symlink to `/dev/shm`, where the fixture lives, stands in for a mount point. Mounting
/// a file system would need privileges.
#[test]
fn a_vanished_mount_point_keeps_its_objects_even_without_delete() {
    let f = Fixture::new();
    f.local(&["kept"]);
    f.remote(&["kept", "disk/a"]);
    std::os::unix::fs::symlink("/dev/shm", f.path("in/disk")).unwrap();
    let first = f.run("sync in shoal://box/p --follow-symlinks --exclude /disk/*");
    assert_exit(&first, 0, "");
    fs::remove_file(f.path("in/disk")).unwrap();
    assert_exit(&f.run(PUSH), 4, "in/disk is no longer mounted");
    // A program may write to the mount point while the disk is missing.
    f.local(&["disk/stray"]);
    assert_exit(&f.run("sync in shoal://box/p"), 4, "in/disk is no longer mounted");
    assert_exit(&f.run(PUSH), 4, "in/disk is no longer mounted");
    assert_eq!(f.keys("DELETE"), NONE);
    assert_exit(&f.run("sync in shoal://box/p --trust-source"), 0, "");
    assert_exit(&f.run(PUSH), 0, "");
    assert_eq!(f.keys("DELETE"), ["p/disk/a"]);
}

#[test]
fn an_empty_bucket_empties_a_directory_only_if_it_was_synced_before() {
    let f = Fixture::new();
    let empty = r#"{"objects":[],"prefixes":[],"next":null}"#;
    f.peer.script("GET /api/v1/objects/box?", &[(200, empty)]);
    f.local(&["a"]);
    bucket(&f, "first");
    assert_exit(&f.run(PULL), 4, "box/ is empty and is not the folder");
    assert_exit(&f.run("sync in shoal://box"), 0, "");
    bucket(&f, "recreated");
    for _ in 0..2 {
        assert_exit(&f.run(PULL), 4, "--trust-source");
    }
    assert_eq!(names_in(&f.path("in")), ["a"]);
    bucket(&f, "first");
    assert_exit(&f.run(PULL), 0, "");
    assert_eq!(names_in(&f.path("in")), [".shoal"]);

    f.local(&["a"]);
    bucket(&f, "recreated");
    assert_exit(&f.run(&format!("{PULL} --trust-source")), 0, "");
    assert_eq!(names_in(&f.path("in")), [".shoal"]);
}

#[test]
fn max_delete_allows_all_deletions_or_none() {
    let f = Fixture::new();
    f.local(&["new", "d/also-new"]);
    f.remote(&["x", "y"]);
    assert_eq!(f.counts(&format!("{PUSH} --max-delete 1 --trust-source"), 4), [2, 0, 0, 1, 0]);
    assert_eq!(f.keys("DELETE"), NONE);
    assert_eq!(f.counts(&format!("{PUSH} --max-delete 2"), 0), [2, 0, 0, 0, 2]);

    let pull = "sync shoal://box/p in --delete --max-delete";
    assert_exit(&f.run(&format!("{pull} 1 --trust-source")), 4, "2, exceeds --max-delete 1");
    assert_eq!([f.read("in/new"), f.read("in/x")], ["new", "x"]);
    assert_eq!(f.counts(&format!("{pull} 2"), 0), [0, 2, 0, 0, 2]);
    assert_eq!(f.run("sync in shoal://box/p --max-delete 1").status.code(), Some(2));
}

#[test]
fn a_download_that_leaves_out_an_object_fails() {
    for names in [["ok", "invoices/"], ["ok", "/apple.txt"], ["ok", "a/../b"], ["ok/x", "ok"]] {
        for line in
            ["sync shoal://box/p out", "download -r box/p -o out", "sync -n shoal://box/p out"]
        {
            let f = Fixture::new();
            f.remote(&names);
            let output = f.run(&format!("{line} --json"));
            assert_eq!(output.status.code(), Some(4), "{line} {names:?}");
            let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
            assert_eq!(summary["omitted"], json!([format!("box/p/{}", names[1])]));
            assert_eq!(summary["transferred"], 1);
        }
    }
}

/// Two hard links stand in for the two spellings of one file on a case-insensitive file system.
#[test]
fn different_objects_that_share_a_local_file_fail_the_download() {
    let f = Fixture::new();
    f.local(&["a"]);
    fs::hard_link(f.path("in/a"), f.path("in/A")).unwrap();
    f.remote(&["A", "a"]);
    assert_eq!(f.counts("sync shoal://box/p in --dry-run", 4), [1, 1, 1, 0, 0]);
}

#[test]
fn warns_when_a_directory_has_no_files() {
    let f = Fixture::new();
    fs::create_dir(f.path("in")).unwrap();
    assert_exit(&f.run("upload in --to box/p"), 0, "in has no files");
}

#[test]
fn a_recursive_command_finishes_despite_a_closed_pipe() {
    let names: Vec<String> = (0..40).map(|number| format!("{number:02}")).collect();
    let f = Fixture::new();
    f.remote(&names.iter().map(String::as_str).collect::<Vec<_>>());
    bucket(&f, "2026");
    let mut run = command(&[&f.peer.url], &["unpublish", "-r", "box/p/"], &f.path(""));
    run.stdout(std::io::pipe().unwrap().1);
    assert_exit(&run.output().unwrap(), 0, "");
    assert_eq!(f.keys("POST").len(), names.len());
}
