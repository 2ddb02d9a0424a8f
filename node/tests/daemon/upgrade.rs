//! Data directories of other builds, and automatic snapshots.

use std::fs;
use std::path::Path;

use super::process::{Daemon, shoald};

/// Returns the shell commands that install the directory written by version 0.1.
fn released_directory() -> String {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/format-1");
    format!(
        "cp -r '{}' data && printf %032d 1 >data/key && echo fixture >data/admin-token",
        fixture.display()
    )
}

fn assert_has_the_fixture(daemon: &Daemon) {
    let get = |path: &str| daemon.retry(&format!("GET /api/v1/{path}"), "");
    let large: String = (1..=20_000).map(|line| format!("{line}\n")).collect();
    assert!(get("objects/docs/large.txt").ends_with(&format!("\r\n\r\n{large}")));
    let note = get("objects/docs/note.txt");
    assert!(note.ends_with("\r\n\r\nsecond") && note.contains("kind=memo"), "{note}");
    assert_eq!(get("versions/docs/note.txt").matches("\"cid\"").count(), 2);
    assert!(get("users").contains("\"ann\""));
    assert!(daemon.retry("GET /public/docs/large.txt", "").ends_with(&large));
    daemon.wait_until("a search hit", || get("search?q=memo").contains("note.txt"));
}

#[test]
fn a_directory_of_the_released_build_opens_and_upgrades() {
    let dir = tempfile::tempdir().unwrap();
    let format = || fs::read_to_string(dir.path().join("data/format")).unwrap();
    let daemon = Daemon::start(dir.path(), &released_directory(), &[]);
    assert_has_the_fixture(&daemon);
    assert_eq!(format(), "1\n");
    let pause = "{\"paused\": true}";
    let (status, response) = daemon.request(daemon.connect(), "PUT /api/v1/cluster/gc", pause);
    assert!(status == 409 && response.contains("shoal cluster upgrade"), "{response}");

    daemon.retry("POST /api/v1/cluster/upgrade", "");
    daemon.retry("PUT /api/v1/cluster/gc", pause);
    daemon.wait_until("the new format", || format() == "3\n");
    drop(daemon);
    assert_has_the_fixture(&Daemon::start(dir.path(), "true", &[]));
}

#[test]
fn a_newer_or_corrupt_format_is_refused_untouched() {
    for (marker, reason) in
        [("99\nmore", "has format 99"), ("", "is corrupt"), ("two", "is corrupt")]
    {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        fs::create_dir(&data).unwrap();
        fs::write(data.join("format"), marker).unwrap();
        let mut daemon = Daemon::spawn(dir.path(), "true", &[]);
        assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
        assert!(daemon.output().contains(reason), "{}", daemon.output());
        let recover =
            shoald(dir.path(), "true").args(["recover", "--data-dir=data", "--yes"]).output();
        assert!(String::from_utf8_lossy(&recover.unwrap().stderr).contains(reason));
        assert_eq!(fs::read_dir(&data).unwrap().count(), 1);
    }
}

#[test]
fn automatic_snapshots_rotate_and_restore_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let snapshots = || {
        let entries = fs::read_dir(dir.path().join("data/snapshots")).into_iter().flatten();
        let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        paths.retain(|path| path.extension().unwrap() == "backup");
        paths.sort();
        paths
    };
    let daemon = Daemon::start(dir.path(), &released_directory(), &["--snapshot-interval", "1s"]);
    daemon.wait_until("a snapshot", || !snapshots().is_empty());
    let first = snapshots().remove(0);
    daemon.wait_until("the rotation", || {
        daemon.retry("PUT /api/v1/objects/docs/counter", "x");
        !first.exists()
    });
    drop(daemon);
    assert_eq!(snapshots().len(), 3);

    fs::remove_dir_all(dir.path().join("data/metadata")).unwrap();
    let recover = || {
        let mut command = shoald(dir.path(), "true");
        command.args(["recover", "--data-dir=data", "--yes"]);
        command
    };
    let newest = snapshots().pop().unwrap();
    let hint = String::from_utf8(recover().output().unwrap().stderr).unwrap();
    assert!(hint.contains(newest.file_name().unwrap().to_str().unwrap()), "{hint}");
    assert!(recover().arg("--from").arg(newest).output().unwrap().status.success());
    assert_has_the_fixture(&Daemon::start(dir.path(), "true", &[]));
}
