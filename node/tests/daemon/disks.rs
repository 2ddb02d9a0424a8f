//! Several blocks directories, `shoald remove-disk` and compression.

use std::fs;

use super::blocks_dir::{
    assert_command_refused, assert_serves_objects, assert_start_refused, offline,
    peer_with_objects, tree,
};
use super::damage::{check_objects, json, put_objects, stop};
use super::process::Daemon;

const BOTH: &[&str] = &["--blocks-dir", "hdd", "--blocks-dir", "empty"];

fn wait_for_status(daemon: &Daemon, text: &str) {
    daemon.wait_until(text, || daemon.retry("GET /api/v1/status", "").contains(text));
}

#[test]
fn a_disk_is_added_and_another_is_drained_and_removed() {
    let dir = peer_with_objects(&["--blocks-dir", "hdd"]);
    let dir = dir.path();
    assert_start_refused(dir, &["--blocks-dir", "hdd,absent"], "absent does not exist");
    assert_start_refused(dir, &["--blocks-dir", "hdd,data/index"], "is not empty");
    assert_command_refused(dir, &["remove-disk", "hdd"], "only blocks directory");
    assert_serves_objects(dir, BOTH);
    assert_start_refused(dir, &["--blocks-dir", "empty"], "no entry of blocks-dir is that disk");
    assert_start_refused(dir, &[], "no entry of blocks-dir is that disk");
    assert_command_refused(dir, &["move-blocks", "--to-data-dir"], "several blocks directories");
    assert_command_refused(dir, &["remove-disk", "other"], "is not a blocks directory");
    assert_command_refused(dir, &["remove-disk", "hdd", "--lost"], "still has 1 segment files");

    let daemon = Daemon::start(dir, "true", &[BOTH, &["--drain-dir", "hdd"]].concat());
    wait_for_status(&daemon, r#""state":"drained""#);
    assert!(offline(dir, &["remove-disk", "hdd"]).unwrap_err().contains("another daemon"));
    stop(daemon);
    offline(dir, &["remove-disk", "hdd"]).unwrap();
    assert_eq!(tree(&dir.join("hdd")).len(), 1, "only lost+found remains");
    assert_serves_objects(dir, &["--blocks-dir", "empty"]);
}

#[test]
fn an_unmounted_disk_is_never_written_and_its_blocks_return_with_it() {
    let dir = peer_with_objects(BOTH);
    let dir = dir.path();
    let is_used = |name: &&str| fs::read_dir(dir.join(name).join("segments")).unwrap().count() > 0;
    let used = ["hdd", "empty"].into_iter().find(is_used).unwrap();
    fs::rename(dir.join(used), dir.join("unmounted")).unwrap();
    fs::create_dir(dir.join(used)).unwrap();

    let daemon = Daemon::start(dir, "true", BOTH);
    wait_for_status(&daemon, r#""state":"missing""#);
    wait_for_status(&daemon, "has failed or is missing");
    let path = dir.canonicalize().unwrap().join(used);
    assert_eq!(daemon.metric(&format!("shoal_blocks_dir_up{{path={path:?}}}")), 0);
    assert!(daemon.metric("shoal_store_missing_bytes") > 0);
    daemon.retry("PUT /api/v1/objects/new/large", &"new".repeat(100_000));
    stop(daemon);
    assert!(tree(&dir.join(used)).is_empty());
    assert_command_refused(dir, &["remove-disk", used], "give up its blocks for good with --lost");

    // The disk returns at another path.
    let other = if used == "hdd" { "empty" } else { "hdd" };
    let moved = format!("--blocks-dir=unmounted,{other}");
    assert_command_refused(dir, &["remove-disk", used, "--lost", &moved], "is now at unmounted");
    assert_serves_objects(dir, &[&moved]);
}

#[test]
#[ignore = "long"]
fn scrub_waits_for_a_disk_that_mounts_late() {
    let dir = peer_with_objects(BOTH);
    let dir = dir.path();
    let is_used = |name: &&str| fs::read_dir(dir.join(name).join("segments")).unwrap().count() > 0;
    let used = dir.join(["hdd", "empty"].into_iter().find(is_used).unwrap());
    fs::rename(&used, dir.join("unmounted")).unwrap();
    fs::create_dir(&used).unwrap();

    let daemon = Daemon::start(dir, "true", &[BOTH, &["--scrub-within", "100s"]].concat());
    let status = || daemon.retry("GET /api/v1/repair?own=true", "");
    let scrub = || json(&status())["scrub"].take();
    daemon.wait_until("a burst", || scrub()["rate_bytes_per_s"].as_u64().unwrap() > 0);
    (0..20).for_each(|_| assert_eq!(scrub()["done_millionths"], 0));
    fs::rename(dir.join("unmounted"), &used).unwrap();
    daemon.wait_until("a verified block", || daemon.metric("shoal_scrub_blocks_total") > 0);
    stop(daemon);
}

#[test]
fn a_lost_disk_is_given_up_only_on_request() {
    let dir = peer_with_objects(BOTH);
    let dir = dir.path();
    fs::rename(dir.join("empty"), dir.join("failed")).unwrap();
    let mut daemon = Daemon::spawn(dir, "rm data/index/CURRENT", BOTH);
    daemon.wait_for("rebuilding the block index needs every disk");
    assert_eq!(daemon.child.wait().unwrap().code(), Some(1));

    offline(dir, &["remove-disk", "empty", "--lost"]).unwrap();
    assert_start_refused(dir, &["--blocks-dir", "hdd,failed"], "belongs to another peer");
    let daemon = Daemon::start(dir, "mkdir empty", BOTH);
    put_objects(&daemon, "box");
    check_objects(&daemon, "box");
}

#[test]
fn compressed_blocks_stay_readable_when_compression_is_turned_off() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &["--compress", "true"]);
    wait_for_status(&daemon, r#""compresses":true"#);
    put_objects(&daemon, "box");
    let sizes = |daemon: &Daemon| {
        ["logical", "stored"].map(|kind| daemon.metric(&format!("shoal_store_{kind}_bytes")))
    };
    let [logical, stored] = sizes(&daemon);
    assert!(2 * stored < logical, "{stored} of {logical}");
    assert!(2 * daemon.metric("shoal_store_used_bytes") < logical);
    stop(daemon);
    let daemon = Daemon::start(dir.path(), "rm data/index/CURRENT", &[]);
    check_objects(&daemon, "box");
    assert_eq!(sizes(&daemon), [logical, stored]);
}

#[test]
fn a_disk_that_mounts_in_place_of_a_dead_one_is_served_and_never_given_up() {
    let dir = peer_with_objects(&["--blocks-dir", "hdd"]);
    let dir = dir.path();
    assert_serves_objects(dir, BOTH);
    let id_at = |name: &str| fs::read_to_string(dir.join(name).join("blocks-id")).unwrap();
    let dead = id_at("empty");
    fs::remove_dir_all(dir.join("empty")).unwrap();
    fs::rename(dir.join("hdd"), dir.join("empty")).unwrap();
    fs::create_dir(dir.join("hdd")).unwrap();

    for path in ["hdd", "empty"] {
        assert_command_refused(dir, &["remove-disk", path, "--lost"], dead.trim());
    }
    assert_command_refused(dir, &["remove-disk", id_at("empty").trim(), "--lost"], "still has");
    assert_serves_objects(dir, BOTH);
    assert!(tree(&dir.join("hdd")).is_empty());
    offline(dir, &["remove-disk", dead.trim(), "--lost"]).unwrap();
    assert_serves_objects(dir, &["--blocks-dir", "empty"]);
}

#[test]
fn a_start_that_fails_while_adding_a_disk_can_be_repeated() {
    let dir = peer_with_objects(&["--blocks-dir", "hdd"]);
    let dir = dir.path();
    // The second attempt finds the marker as a power cut leaves it.
    for setup in ["mkdir data/blocks-dir.new", "rmdir empty/segments && : >empty/blocks-id"] {
        let mut daemon = Daemon::spawn(dir, setup, BOTH);
        daemon.wait_for("cannot write data/blocks-dir");
        daemon.child.wait().unwrap();
    }
    fs::remove_dir(dir.join("data/blocks-dir.new")).unwrap();
    assert_serves_objects(dir, BOTH);
}

#[test]
fn a_failed_disk_is_unlocked_until_it_returns() {
    let dir = peer_with_objects(BOTH);
    let dir = dir.path();
    let daemon = Daemon::start(dir, "true", BOTH);
    let is_locked =
        |name: &str| fs::File::open(dir.join(name).join("blocks-id")).unwrap().try_lock().is_err();
    assert!(is_locked("empty"));
    fs::rename(dir.join("empty"), dir.join("failed")).unwrap();
    daemon.wait_until("the release of the lock", || !is_locked("failed"));
    assert!(is_locked("hdd"));
    fs::rename(dir.join("failed"), dir.join("empty")).unwrap();
    daemon.wait_until("the lock", || is_locked("empty"));
}
