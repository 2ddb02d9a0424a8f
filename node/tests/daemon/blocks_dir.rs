//! Segments on their own disk: `blocks-dir` and `shoald move-blocks`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::damage::{check_objects, flip, json, put_objects, stop};
use super::encryption::{WITH_KEY, workspace};
use super::process::{Daemon, shoald};

pub(super) const ON_HDD: &[&str] = &["--blocks-dir", "hdd"];

/// Returns a directory with a stopped peer in `data` that has stored objects.
pub(super) fn peer_with_objects(flags: &[&str]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "mkdir -p hdd/lost+found empty", flags);
    put_objects(&daemon, "box");
    daemon.use_lasting_token();
    stop(daemon);
    dir
}

/// Returns a directory on another file system than the usual temporary one.
fn other_disk() -> TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap()
}

/// Returns the size and the times of change of everything below `dir`, except the daemon's log.
pub(super) fn tree(dir: &Path) -> BTreeMap<PathBuf, (u64, i64, i64)> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let metadata = entry.metadata().unwrap();
        if metadata.is_dir() {
            found.extend(tree(&entry.path()));
        }
        found.insert(entry.path(), (metadata.len(), metadata.ctime(), metadata.ctime_nsec()));
    }
    found.remove(&dir.join("output"));
    found
}

/// Runs an offline command. Returns its output, or its error message.
pub(super) fn offline(dir: &Path, arguments: &[&str]) -> Result<String, String> {
    let output = shoald(dir, "true").args(arguments).arg("--data-dir=data").output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if output.status.success() { Ok(out) } else { Err(err) }
}

pub(super) fn assert_start_refused(dir: &Path, flags: &[&str], reason: &str) {
    let before = tree(dir);
    let mut daemon = Daemon::spawn(dir, "true", flags);
    daemon.wait_for(reason);
    assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
    assert_eq!(tree(dir), before, "{flags:?}");
}

pub(super) fn assert_command_refused(dir: &Path, arguments: &[&str], reason: &str) {
    let before = tree(dir);
    let error = offline(dir, arguments).unwrap_err();
    assert!(error.contains(reason), "{error}");
    assert_eq!(tree(dir), before, "{arguments:?}");
}

pub(super) fn assert_serves_objects(dir: &Path, flags: &[&str]) {
    let daemon = Daemon::start(dir, "true", flags);
    check_objects(&daemon, "box");
    stop(daemon);
}

#[test]
fn an_option_for_an_existing_peer_founds_no_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().canonicalize().unwrap().join("data");
    for option in ["--reset-admin-token", "--moved"] {
        assert_start_refused(dir.path(), &[option], &format!("none in {}", place.display()));
    }
}

#[test]
fn a_new_peer_needs_an_existing_empty_directory() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    assert_start_refused(dir, ON_HDD, "hdd does not exist");
    fs::create_dir_all(dir.join("hdd/photos")).unwrap();
    assert_start_refused(dir, ON_HDD, "hdd is not empty");
    fs::create_dir(dir.join("data")).unwrap();
    assert_start_refused(
        dir,
        &["--blocks-dir", "data"],
        "must not be or contain the data directory",
    );
    let other = peer_with_objects(ON_HDD);
    let taken = other.path().join("hdd");
    assert_start_refused(
        dir,
        &["--blocks-dir", taken.to_str().unwrap()],
        "belongs to another peer",
    );
}

#[test]
fn a_peer_starts_only_with_its_own_blocks_directory() {
    let (dir, other) = (peer_with_objects(ON_HDD), peer_with_objects(ON_HDD));
    let dir = dir.path();
    assert!(dir.join("hdd/segments/0000000001.segment").is_file());
    // This stops versions that do not know the setting.
    assert!(dir.join("data/segments").is_file());
    fs::rename(other.path().join("hdd"), dir.join("foreign")).unwrap();
    let cases: [(&[&str], &str); 4] = [
        (&[], "blocks-dir is not set"),
        (&["--blocks-dir", "missing"], "does not exist"),
        (&["--blocks-dir", "empty"], "does not hold this peer's segments"),
        (&["--blocks-dir", "foreign"], "belongs to another peer"),
    ];
    for (flags, reason) in cases {
        assert_start_refused(dir, flags, reason);
        assert_command_refused(dir, &[&["recover", "--yes"], flags].concat(), reason);
    }
    fs::rename(dir.join("hdd"), dir.join("remounted")).unwrap();
    assert_serves_objects(dir, &["--blocks-dir", "remounted"]);
    assert_start_refused(dir, &[], "remounted, but blocks-dir is not set");
}

#[test]
fn segments_move_out_across_disks_and_back() {
    let (dir, disk) = (peer_with_objects(&[]), other_disk());
    let (dir, far) = (dir.path(), disk.path().to_str().unwrap());
    assert_start_refused(dir, ON_HDD, "shoald move-blocks --to hdd");
    assert_command_refused(dir, &["move-blocks", "--to=missing"], "does not exist");
    assert_command_refused(dir, &["move-blocks", "--to=data/index"], "is not empty");
    assert_command_refused(dir, &["move-blocks", "--to-data-dir"], "already in the data directory");
    let running = Daemon::start(dir, "true", &[]);
    assert!(offline(dir, &["move-blocks", "--to=hdd"]).unwrap_err().contains("another daemon"));
    stop(running);

    assert!(offline(dir, &["move-blocks", "--to=hdd"]).unwrap().contains("Moved 1 segment"));
    assert_start_refused(dir, &[], "blocks-dir is not set");
    assert_serves_objects(dir, ON_HDD);

    offline(dir, &["move-blocks", "--to", far]).unwrap();
    assert_eq!(tree(&dir.join("hdd")).len(), 1, "only lost+found remains");
    assert_start_refused(dir, ON_HDD, far);
    assert_serves_objects(dir, &["--blocks-dir", far]);

    offline(dir, &["move-blocks", "--to-data-dir"]).unwrap();
    assert!(tree(disk.path()).is_empty());
    assert_serves_objects(dir, &[]);
}

#[test]
fn a_move_marks_the_records_that_were_corrupt_on_the_old_disk() {
    for key in [&[][..], WITH_KEY] {
        let (dir, disk) = (workspace(), other_disk());
        let (dir, far) = (dir.path(), disk.path().to_str().unwrap());
        let daemon = Daemon::start(dir, "true", &[ON_HDD, key].concat());
        put_objects(&daemon, "box");
        stop(daemon);
        flip(&dir.join("hdd/segments/0000000001.segment"), 5000);
        offline(dir, &[&["move-blocks", "--to", far], key].concat()).unwrap();

        let daemon = Daemon::start(dir, "true", &[&["--blocks-dir", far], key].concat());
        let problems = &json(&daemon.retry("GET /api/v1/fsck", ""))["problems"];
        assert_eq!((problems[0]["key"].as_str(), problems.get(1)), (Some("medium"), None));
    }
}

#[test]
fn a_lost_disk_is_replaced_only_on_request() {
    let dir = peer_with_objects(ON_HDD);
    let dir = dir.path();
    let replace = ["move-blocks", "--to=empty", "--source-lost"];
    assert_command_refused(dir, &replace, "the segments are still in");
    fs::rename(dir.join("hdd"), dir.join("failed")).unwrap();
    assert_command_refused(dir, &replace[..2], "hdd does not exist");
    offline(dir, &replace).unwrap();

    let daemon = Daemon::start(dir, "true", &["--blocks-dir", "empty"]);
    daemon.wait_for("blocks of a segment were lost");
    put_objects(&daemon, "box");
    check_objects(&daemon, "box");
    stop(daemon);
    assert_start_refused(dir, &["--blocks-dir", "failed"], "has moved out of it");
}

#[test]
fn index_rebuild_and_recovery_use_the_blocks_directory() {
    let dir = peer_with_objects(ON_HDD);
    let dir = dir.path();
    let daemon = Daemon::start(dir, "rm data/index/CURRENT", ON_HDD);
    daemon.wait_for("the block index is corrupt; rebuilding it");
    check_objects(&daemon, "box");
    stop(daemon);
    offline(dir, &["recover", "--yes", "--blocks-dir=hdd"]).unwrap();
    assert_serves_objects(dir, ON_HDD);
}

#[test]
fn space_is_that_of_the_blocks_disk_and_an_idle_peer_leaves_it_unchanged() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), other_disk());
    let flags = ["--blocks-dir", disk.path().to_str().unwrap(), "--snapshot-interval", "1s"];
    let daemon = Daemon::start(dir.path(), "true", &flags);
    put_objects(&daemon, "box");
    let uploaded = daemon.metric("shoal_meta_applied_entries");
    let size = |path: &Path| {
        let device = rustix::fs::statvfs(path).unwrap();
        device.f_blocks * device.f_frsize
    };
    assert_eq!(daemon.metric("shoal_disk_total_bytes"), size(disk.path()));
    assert_eq!(daemon.metric("shoal_store_capacity_bytes"), size(disk.path()) / 10 * 9);
    assert_eq!(daemon.metric("shoal_data_dir_total_bytes"), size(dir.path()));

    // The peer is idle only once it has closed the uploads' session, which is a later change.
    daemon.wait_until("the end of the upload session in the rescue copy", || {
        let files = fs::read_dir(disk.path().join("rescue")).into_iter().flatten();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        let positions = names.filter_map(|name| name.strip_prefix("names-")?[..20].parse().ok());
        matches!(Vec::<u64>::from_iter(positions)[..], [one, copy] if one.min(copy) > uploaded)
    });
    let out = other_disk();
    let printed = offline(dir.path(), &["export", flags[1], "--to", out.path().to_str().unwrap()]);
    assert!(printed.unwrap().contains("Exported 3 files"));
    let segment = disk.path().join("segments/0000000001.segment");
    let state = || (tree(disk.path()), segment.metadata().unwrap().accessed().unwrap());
    let before = state();
    let verified = daemon.metric("shoal_scrub_blocks_total") + daemon.metric("shoal_store_blocks");
    daemon.retry("POST /api/v1/repair/scrub", "");
    daemon.wait_until("the scrub", || daemon.metric("shoal_scrub_blocks_total") >= verified);
    for request in
        ["GET /healthz", "GET /readyz", "GET /api/v1/fsck", "POST /api/v1/repair/collect"]
    {
        daemon.retry(request, "");
    }
    daemon.wait_until("a snapshot", || dir.path().join("data/snapshots").exists());
    stop(daemon);
    assert_eq!(state(), before);
}

#[test]
#[ignore = "long"]
fn renewals_reach_the_blocks_disk_only_when_the_peer_stops() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), other_disk());
    let flags = ["--blocks-dir", disk.path().to_str().unwrap(), "--snapshot-interval", "1s"];
    let daemon = Daemon::start(dir.path(), "true", &flags);
    let lock = |fields: &str| {
        let body = format!(r#"{{"owner": "me", "ttl_ms": 600000, {fields}}}"#);
        json(&daemon.retry("POST /api/v1/locks/held", &body))
    };
    let renew = format!(r#""op": "renew", "fence": {}"#, lock(r#""op": "acquire""#)["fence"]);
    let changed = || disk.path().join("rescue").metadata().and_then(|it| it.modified()).ok();
    let (mut last, mut unchanged) = (None, 0);
    daemon.wait_until("a hundred renewals without a write", || {
        lock(&renew);
        let earlier = std::mem::replace(&mut last, changed());
        unchanged = if earlier.is_some() && earlier == last { unchanged + 1 } else { 0 };
        unchanged == 100
    });
    stop(daemon);
    assert_ne!(changed(), last);
}

/// Returns a peer whose segments were copied from `hdd` to `empty` by a move that did not commit.
fn peer_with_interrupted_move() -> TempDir {
    let dir = peer_with_objects(ON_HDD);
    let obstacle = dir.path().join("data/blocks-dir.new");
    fs::create_dir(&obstacle).unwrap();
    offline(dir.path(), &["move-blocks", "--to=empty"]).unwrap_err();
    fs::remove_dir(obstacle).unwrap();
    assert!(dir.path().join("empty/segments/0000000001.segment").is_file());
    dir
}

#[test]
fn a_start_undoes_an_interrupted_move() {
    let dir = peer_with_interrupted_move();
    assert_serves_objects(dir.path(), ON_HDD);
    assert!(tree(&dir.path().join("empty")).is_empty());
}

#[test]
fn the_copies_of_an_interrupted_move_are_kept_if_the_source_is_lost() {
    let dir = peer_with_interrupted_move();
    fs::remove_dir_all(dir.path().join("hdd")).unwrap();
    offline(dir.path(), &["move-blocks", "--to=empty", "--source-lost"]).unwrap_err();
    assert!(dir.path().join("empty/segments/0000000001.segment").is_file());
}

#[test]
fn the_copies_of_an_interrupted_move_are_kept_if_the_source_lacks_them() {
    let dir = peer_with_interrupted_move();
    stop(Daemon::start(dir.path(), "rm hdd/segments/*", ON_HDD));
    assert!(dir.path().join("empty/segments/0000000001.segment").is_file());
}

#[test]
fn a_damaged_file_is_named_with_its_remedy() {
    let dir = peer_with_objects(ON_HDD);
    let dir = dir.path();
    let id = fs::read_to_string(dir.join("hdd/blocks-id")).unwrap();
    fs::write(dir.join("hdd/blocks-id"), &id[..9]).unwrap();
    assert_start_refused(dir, ON_HDD, &format!("write the line {}", id.trim()));
    assert_command_refused(dir, &["move-blocks", "--to=empty", "--source-lost"], id.trim());
    fs::write(dir.join("hdd/blocks-id"), id).unwrap();

    let place = fs::read(dir.join("data/place")).unwrap();
    for damaged in [&[][..], &place[..place.len() - 3], &[0xFF; 20]] {
        fs::write(dir.join("data/place"), damaged).unwrap();
        assert_start_refused(dir, ON_HDD, "data/place is damaged");
    }
    assert_serves_objects(dir, &[ON_HDD, &["--moved"]].concat());
}
