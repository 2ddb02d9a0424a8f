//! Tests of `sync --watch` against a fake peer.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Child;

use protocol_base::{Cid, Codec};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::fake::{LOST, SILENT, object, refused};
use crate::folders::Fixture;
use crate::sync_safety::set_recoveries;
use crate::{MIB, assert_exit, bytes_of, command, eventually, missing_source, names_in};

const PUSH: &str = "in shoal://box/p --delete --settle 20ms";
const PULL: &str = "shoal://box/p in --delete";
const NONE: [&str; 0] = [];

/// A running watch, whose two output streams go to one file.
struct Watch {
    child: Child,
    log: PathBuf,
}

impl Watch {
    fn start(f: &Fixture, line: &str) -> Self {
        let log = f.path("watch.log");
        let output = File::create(&log).unwrap();
        let args: Vec<_> = ["sync", "--watch"].into_iter().chain(line.split(' ')).collect();
        let mut command = command(&[&f.peer.url], &args, &f.path(""));
        command.stdout(output.try_clone().unwrap()).stderr(output);
        Self { child: command.spawn().unwrap(), log }
    }

    /// Starts a watch and waits for its first pass.
    fn synced(f: &Fixture, line: &str) -> Self {
        let watch = Self::start(f, line);
        watch.wait_for(" unchanged, ");
        watch
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    #[track_caller]
    fn until(&self, condition: impl FnMut() -> bool) {
        assert!(eventually(condition), "gave up waiting: {}", self.log());
    }

    #[track_caller]
    fn wait_for(&self, text: &str) {
        self.until(|| self.log().contains(text));
    }

    fn terminate(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert_eq!(self.child.wait().unwrap().code(), Some(0), "{}", self.log());
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn page(rows: &str) -> String {
    format!(r#"{{"objects":[{rows}],"prefixes":[],"next":null}}"#)
}

fn row(f: &Fixture, name: &str, content: &[u8]) -> String {
    let stored = json!({ "cid": f.peer.add_file(content).cid.to_string(), "size": content.len() });
    object("box", &format!("p/{name}"), &stored, "text/plain")
}

/// Returns a fixture with these files on both sides, which also answers a listing of each alone.
fn identical(names: &[&str]) -> Fixture {
    let f = Fixture::new();
    f.local(names);
    f.remote(names);
    for name in names {
        let request = format!("GET /api/v1/objects/box?prefix=p%2F{}&", name.replace('/', "%2F"));
        f.peer.script(&request, &[(200, &page(&row(&f, name, name.as_bytes())))]);
    }
    f
}

/// Scripts the bucket's creation time, and a feed that reports `keys` once and then hangs.
fn bucket(f: &Fixture, created: &str, keys: &[&str]) {
    missing_source::bucket(f, created);
    let list = |keys: &[&str]| {
        let changes: Vec<_> =
            keys.iter().map(|key| json!({ "key": key, "object": null })).collect();
        json!({ "changes": changes, "cursor": "c", "more": false }).to_string()
    };
    f.peer
        .script("GET /api/v1/changes/box", &[(200, &list(&[])), (200, &list(keys)), (SILENT, "")]);
}

#[test]
fn uploads_and_deletes_only_what_changed() {
    let f = identical(&["kept", "d/old"]);
    let watch = Watch::synced(&f, &format!("{PUSH} --exclude *.tmp"));
    f.local(&["x.tmp", "e/f/new"]);
    fs::remove_file(f.path("in/d/old")).unwrap();
    watch.until(|| f.keys("PUT").contains(&"p/e/f/new".to_owned()) && !f.keys("DELETE").is_empty());
    watch.terminate();
    // The emptied directory gets a marker.
    assert!(
        f.keys("PUT").iter().all(|key| key.starts_with("p/e/") || key == "p/d/"),
        "{:?}",
        f.keys("PUT")
    );
    assert_eq!(f.keys("DELETE"), ["p/d/old"]);
    assert_eq!(
        f.peer.requests_with("objects/box?prefix=p%2F&"),
        1,
        "the whole folder was listed again"
    );
}

#[test]
fn a_replaced_directory_deletes_nothing_even_with_files_and_after_a_restart() {
    let f = identical(&["a", "d/b"]);
    let watch = Watch::synced(&f, PUSH);
    f.write("other/stray", "stray");
    fs::rename(f.path("in"), f.path("away")).unwrap();
    fs::rename(f.path("other"), f.path("in")).unwrap();
    watch.wait_for("was unmounted or replaced; files kept: 2");
    drop(watch);
    let watch = Watch::start(&f, PUSH);
    watch.wait_for("was unmounted or replaced; files kept: 2");
    assert_eq!(f.keys("DELETE"), NONE);

    assert_exit(&f.run("sync in shoal://box/p --trust-source"), 0, "");
    watch.until(|| f.keys("DELETE").len() >= 2);
}

#[test]
fn a_source_that_was_empty_at_the_start_is_not_trusted_once_it_has_a_file() {
    let f = Fixture::new();
    f.remote(&["a"]);
    fs::create_dir(f.path("in")).unwrap();
    let watch = Watch::synced(&f, PUSH);
    f.local(&["stray"]);
    watch.wait_for("has no file in common");
    assert_eq!(f.keys("DELETE"), NONE);
}

#[test]
fn the_first_watch_notices_a_source_that_was_replaced_since_a_single_sync() {
    let f = identical(&["a", "bb"]);
    assert_exit(&f.run("sync in shoal://box/p"), 0, "");
    fs::rename(f.path("in"), f.path("old")).unwrap();
    f.local(&["a"]);
    for _restart in 0..2 {
        Watch::start(&f, PUSH).wait_for("replaced when the watch began; files kept: 1");
    }
    assert_eq!(f.keys("DELETE"), NONE);

    let f = identical(&["a", "bb"]);
    bucket(&f, "first", &[]);
    assert_exit(&f.run("sync shoal://box/p in"), 0, "");
    f.remote(&["a"]);
    bucket(&f, "recreated", &[]);
    Watch::start(&f, PULL).wait_for("replaced when the watch began; files kept: 1");
    assert_eq!(f.read("in/bb"), "bb");
}

#[test]
fn a_renamed_file_that_keeps_changing_is_stored_before_its_old_name_is_deleted() {
    let f = identical(&["log", "kept"]);
    let watch = Watch::synced(&f, "in shoal://box/p --delete --settle 50ms");
    let mut log = File::options().append(true).open(f.path("in/log")).unwrap();
    fs::rename(f.path("in/log"), f.path("in/new")).unwrap();
    watch.until(|| {
        log.write_all(b"line\n").unwrap();
        !f.keys("DELETE").is_empty()
    });
    assert!(f.keys("PUT").iter().any(|key| key.starts_with("p/new")), "{}", watch.log());
}

#[test]
fn a_deletion_waits_for_a_file_that_failed_in_another_pass() {
    let f = identical(&["old", "kept"]);
    let watch = Watch::synced(&f, PUSH);
    f.peer.script("PUT /api/v1/objects/box/p/new", &[(403, &refused(403, "denied", "no").1)]);
    f.write("in/new", "old, and edited");
    watch.wait_for("1 failed");
    fs::remove_file(f.path("in/old")).unwrap();
    watch.until(|| f.peer.requests_with("objects/box?prefix=p%2Fold&") > 0);
    let attempts = f.keys("PUT").len();
    watch.until(|| f.keys("PUT").len() > attempts);
    assert_eq!(f.keys("DELETE"), NONE);
    fs::rename(f.path("in/new"), f.path("in/allowed")).unwrap();
    watch.until(|| f.keys("DELETE") == ["p/old"]);
}

#[test]
fn a_recovered_source_deletes_nothing_until_it_is_trusted() {
    let f = identical(&["a", "newer"]);
    bucket(&f, "first", &[]);
    Watch::synced(&f, PULL).terminate();
    f.remote(&["a"]);
    set_recoveries(&f, 1);
    bucket(&f, "first", &["p/newer"]);
    let watch = Watch::start(&f, PULL);
    watch.until(|| watch.log().matches("was recovered from a disaster").count() > 1);
    assert_eq!(f.read("in/newer"), "newer");
    assert_exit(&f.run("sync shoal://box/p in --trust-source"), 0, "");
    watch.wait_for("1 deleted");
}

#[test]
fn a_removed_destination_bucket_is_refilled_at_once() {
    let f = identical(&["a"]);
    let watch = Watch::synced(&f, PUSH);
    let missing = refused(404, "not-found", "no such bucket").1;
    for request in ["box?", "box?prefix=p%2F&"] {
        f.peer.script(&format!("GET /api/v1/objects/{request}"), &[(404, &missing)]);
    }
    f.local(&["new"]);
    watch.wait_for("the destination has no bucket box");
    watch.wait_for("2 transferred");
}

#[test]
fn follows_a_symlink_to_a_directory_that_appears_later() {
    let f = identical(&["a"]);
    let watch = Watch::synced(&f, &format!("{PUSH} --follow-symlinks"));
    let is_stored = |key: &str| f.keys("PUT").iter().any(|it| it.starts_with(key));
    f.write("outside/first", "1");
    symlink("../outside", f.path("in/link")).unwrap();
    watch.until(|| is_stored("p/link/first"));
    f.write("outside/second", "2");
    watch.until(|| is_stored("p/link/second"));
}

#[test]
fn max_delete_counts_across_passes() {
    let f = identical(&["a", "b", "kept"]);
    let watch = Watch::synced(&f, &format!("{PUSH} --max-delete 1"));
    fs::remove_file(f.path("in/a")).unwrap();
    watch.wait_for("1 deleted");
    fs::remove_file(f.path("in/b")).unwrap();
    watch.wait_for("--max-delete 1 an hour (already deleted: 1, waiting: 1)");
    assert_eq!(f.keys("DELETE"), ["p/a"]);
}

#[test]
fn catches_up_after_an_outage() {
    let f = identical(&["a"]);
    let watch = Watch::synced(&f, PUSH);
    f.peer.script("GET /api/v1/objects/box?", &[(LOST, "")]);
    f.local(&["new"]);
    watch.wait_for("the watch keeps trying");
    f.remote(&["a"]);
    watch.wait_for("syncing again");
    assert!(f.keys("PUT")[0].starts_with("p/new"));
}

#[test]
fn uploads_a_file_that_never_stops_growing() {
    let f = identical(&["a"]);
    let watch = Watch::synced(&f, PUSH);
    let mut log = File::create(f.path("in/log")).unwrap();
    log.write_all(&bytes_of(1, 8 * MIB)).unwrap();
    watch.until(|| {
        log.write_all(b"line\n").unwrap();
        watch.log().contains("1 transferred")
    });
}

/// Comparing a file of several blocks fetches its root, which shows that the file is read.
#[test]
fn the_index_spares_unchanged_files_unless_it_is_corrupt_or_bypassed() {
    let (f, content) = (identical(&[]), bytes_of(1, 2 * MIB));
    f.write("in/large", &content);
    let listing = page(&row(&f, "large", &content));
    f.peer.script("GET /api/v1/objects/box?prefix=p%2F&", &[(200, &listing)]);
    let reads = |line: &str| {
        let before = f.peer.requests_with("GET /api/v1/blocks/");
        Watch::synced(&f, line).terminate();
        f.peer.requests_with("GET /api/v1/blocks/") > before
    };
    // The file enters the index only when its timestamp tick has passed.
    assert!(reads(PUSH) && (0..500).any(|_| !reads(PUSH)));
    assert!(reads(&format!("{PUSH} --checksum")) && !reads(PUSH));
    let indexes = f.path("cache-home/shoal/indexes");
    fs::write(indexes.join(&names_in(&indexes)[0]), bytes_of(2, 77)).unwrap();
    assert!(reads(PUSH));
    assert_eq!(f.keys("PUT"), NONE);
}

#[test]
fn a_recreated_bucket_deletes_no_local_file_even_if_it_has_objects() {
    let f = identical(&["a", "b"]);
    bucket(&f, "first", &[]);
    Watch::synced(&f, PULL).terminate();
    f.remote(&["a"]);
    bucket(&f, "recreated", &["p/b"]);
    let watch = Watch::start(&f, PULL);
    watch.wait_for("is not in the bucket that was synced before");
    watch.terminate();
    assert_eq!(f.read("in/b"), "b");

    bucket(&f, "first", &["p/b"]);
    Watch::start(&f, PULL).wait_for("1 deleted");
    assert_eq!(["in/a", "in/b"].map(|path| f.path(path).exists()), [true, false]);
}

#[test]
fn a_replaced_destination_is_left_alone() {
    let f = identical(&["a"]);
    bucket(&f, "first", &[]);
    let watch = Watch::synced(&f, PULL);
    f.write("other/mine", "mine");
    fs::rename(f.path("in"), f.path("away")).unwrap();
    fs::rename(f.path("other"), f.path("in")).unwrap();
    watch.terminate();
    bucket(&f, "first", &["p/a", "p/mine"]);
    Watch::start(&f, PULL).wait_for("was unmounted or replaced");
    assert_eq!(names_in(&f.path("in")), ["mine"]);
}

#[test]
fn rejects_wrong_arguments() {
    let f = identical(&["a"]);
    for options in
        ["--watch --dry-run", "--watch --trust-source", "--settle 1s", "--watch --settle 0"]
    {
        let output = f.run(&format!("sync in shoal://box/p {options}"));
        assert_eq!(output.status.code(), Some(2), "{options}");
    }
    let missing = f.run("sync missing shoal://box/p --watch");
    assert_exit(
        &missing,
        protocol_base::Kind::NotFound.exit_status().into(),
        "cannot list missing",
    );
}

#[test]
fn a_lone_download_fills_its_window_behind_a_late_block() {
    const LEAF_GET: &str = "GET /api/v1/blocks/bafk";
    let f = Fixture::new();
    let bytes = bytes_of(1, 40 * MIB);
    f.objects(&[("large", &bytes)]);
    let first = Cid::of(Codec::Raw, &bytes[..MIB]);
    f.peer.script(&format!("GET /api/v1/blocks/{first}"), &[(SILENT, "")]);
    fs::create_dir(f.path("in")).unwrap();
    let watch = Watch::start(&f, PULL);
    watch.until(|| f.peer.requests_with(LEAF_GET) >= 32);
    drop(watch);
    assert_eq!(f.peer.requests_with(LEAF_GET), 32);
}
