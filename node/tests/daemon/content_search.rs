//! Tests search inside documents across an upgrade, a restart and a restore from a backup.

use std::fs;

use super::process::{Daemon, shoald};
use super::upgrade::{released_directory, snapshot_has};

const ON: &str = r#"{"index_contents": true}"#;

fn wait_for_note(daemon: &Daemon, word: &str) {
    let search = format!("GET /api/v1/search?q={word}");
    daemon.wait_until("a snippet", || {
        let found = daemon.retry(&search, "");
        found.contains("note.txt") && found.contains("\"snippet\"")
    });
}

#[test]
#[ignore = "long"]
fn the_files_of_a_level_3_cluster_can_be_indexed() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), &released_directory(3), &[]);
    daemon.retry("PATCH /api/v1/buckets/docs", ON);
    wait_for_note(&daemon, "second");
}

#[test]
fn contents_stay_searchable_after_a_crash_and_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &["--snapshot-interval", "1s"]);
    daemon.retry("PUT /api/v1/buckets/docs", ON);
    daemon.retry("PUT /api/v1/objects/docs/note.txt", "a walrus");
    wait_for_note(&daemon, "walrus");
    let backup = dir.path().join("metadata.backup");
    daemon.wait_until("a snapshot with the object", || {
        let entries = fs::read_dir(dir.path().join("data/snapshots")).into_iter().flatten();
        let paths = entries.map(|entry| entry.unwrap().path());
        let mut snapshots =
            paths.filter(|path| path.extension().unwrap() == "backup").flat_map(fs::read);
        let found = snapshots.find(|bytes| snapshot_has(bytes, "note.txt"));
        found.is_some_and(|bytes| fs::write(&backup, bytes).is_ok())
    });
    drop(daemon);

    let daemon = Daemon::start(dir.path(), "true", &[]);
    wait_for_note(&daemon, "walrus");
    assert_eq!(daemon.metric("shoal_text_extractions_total"), 0);
    daemon.retry("PATCH /api/v1/buckets/docs", r#"{"index_contents": false}"#);
    drop(daemon);

    let mut recover = shoald(dir.path(), "true");
    recover.args(["recover", "--data-dir=data", "--yes", "--from"]).arg(backup);
    assert!(recover.output().unwrap().status.success());
    wait_for_note(&Daemon::start(dir.path(), "true", &[]), "walrus");
}
