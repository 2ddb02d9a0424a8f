//! Recovers peers from rescue copies, saved backups and automatic snapshots.

use std::fs;
use std::path::Path;

use protocol_metadata::backup::{BackupDecoder, BackupEncoder, COMPRESSED_MEDIA_TYPE};
use protocol_metadata::metadata::FeatureLevel;

use super::contents::{
    assert_has_everything, assert_has_the_fixture, assert_has_the_level_5_fixture,
    assert_has_the_level_6_fixture, assert_has_the_level_7_fixture, assert_upload_completes,
};
use super::{FIXTURE_DISK, WITH_S3, fixture, released_directory, snapshot_has};
use crate::daemon::automatic_tls::download;
use crate::daemon::blocks_dir::{ON_HDD, assert_command_refused, offline};
use crate::daemon::process::{Daemon, shoald};

/// Starts a peer from nothing but a fixture's blocks directory.
fn recover_from_rescue_copy(dir: &Path, format: u32) -> Daemon {
    let setup = format!("{} && mv data/hdd hdd && rm -r data", released_directory(format));
    assert!(shoald(dir, &setup).arg("--version").output().unwrap().status.success());
    offline(dir, &["recover", "--from=hdd", "--blocks-dir=hdd", "--yes"]).unwrap();
    Daemon::start(dir, "echo fixture >data/admin-token", &[ON_HDD, &[WITH_S3]].concat())
}

#[test]
fn a_peer_is_recovered_from_a_rescue_copy_of_format_5() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = recover_from_rescue_copy(dir.path(), 5);
    assert_has_the_level_5_fixture(&daemon, assert_has_the_fixture);
}

/// The names of level 6 are in an addition, and the block of `crumbs/3` is in an amended listing.
#[test]
fn a_peer_is_recovered_from_a_rescue_copy_of_format_6() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = recover_from_rescue_copy(dir.path(), 6);
    assert_has_the_level_5_fixture(&daemon, assert_has_the_fixture);
    assert_has_the_level_6_fixture(&daemon);
}

#[test]
fn a_peer_is_recovered_from_a_rescue_copy_of_format_7() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = recover_from_rescue_copy(dir.path(), 7);
    assert_has_the_level_5_fixture(&daemon, assert_has_the_fixture);
    assert_has_the_level_6_fixture(&daemon);
    assert_has_the_level_7_fixture(&daemon);
}

#[test]
fn a_peer_is_recovered_from_a_saved_backup_of_format_7() {
    let dir = tempfile::tempdir().unwrap();
    let setup = format!("{} && rm -r data/metadata", released_directory(7));
    let mut recover = shoald(dir.path(), &setup);
    recover.args(["recover", "--data-dir=data", FIXTURE_DISK, "--yes", "--from"]);
    let output = recover.arg(fixture("format-7.backup")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let daemon = Daemon::start(dir.path(), "true", &[FIXTURE_DISK, WITH_S3]);
    assert_has_everything(&daemon, 7);
    assert_upload_completes(&daemon);
}

#[test]
fn resumed_collection_keeps_blocks_that_only_the_lost_history_referenced() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--grace", "1s", "--snapshot-interval", "1s"];
    let daemon = Daemon::start(dir.path(), "true", &flags);
    let (kept, extra) = ("kept ".repeat(100), "extra ".repeat(100));
    daemon.retry("PUT /api/v1/objects/docs/kept", &kept);
    let backup = dir.path().join("metadata.backup");
    daemon.wait_until("a snapshot with the object", || {
        let entries = fs::read_dir(dir.path().join("data/snapshots")).into_iter().flatten();
        let paths = entries.map(|entry| entry.unwrap().path());
        let bytes = paths.filter(|path| path.extension().unwrap() == "backup").flat_map(fs::read);
        let found = bytes.into_iter().find(|bytes| snapshot_has(bytes, "kept"));
        found.is_some_and(|bytes| fs::write(&backup, bytes).is_ok())
    });
    daemon.shorten_trash("docs");
    // The same bytes get a second upload, and the first is purged and released.
    daemon.retry("PUT /api/v1/objects/docs/again", &kept);
    daemon.retry("PUT /api/v1/objects/docs/extra", &extra);
    daemon.retry("DELETE /api/v1/objects/docs/kept", "");
    daemon.retry("PUT /api/v1/objects/docs/sentinel", "sentinel");
    daemon.retry("DELETE /api/v1/objects/docs/sentinel", "");
    daemon.wait_until("the purge", || daemon.metric("shoal_collect_blocks_total") == 1);
    drop(daemon);

    let mut recover = shoald(dir.path(), "true");
    recover.args(["recover", "--data-dir=data", "--yes", "--from"]).arg(backup);
    assert!(recover.output().unwrap().status.success());
    let daemon = Daemon::start(dir.path(), "true", &flags);
    daemon.retry("PUT /api/v1/cluster/gc", "{\"paused\": false}");
    daemon.wait_until("the collection", || daemon.metric("shoal_collect_blocks_total") > 0);
    assert_eq!(daemon.metric("shoal_collect_bytes_total"), extra.len() as u64);
    drop(daemon);
    let daemon = Daemon::start(dir.path(), "true", &flags);
    assert!(daemon.retry("GET /api/v1/objects/docs/kept", "").ends_with(&kept));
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
    let daemon = Daemon::start(dir.path(), &released_directory(1), &["--snapshot-interval", "1s"]);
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

#[test]
fn each_client_gets_a_backup_header_that_it_accepts() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), "true", &[]);
    daemon.retry("PUT /api/v1/objects/docs/note", "kept");
    for (accept, level) in [
        (format!("{COMPRESSED_MEDIA_TYPE}; level=7"), FeatureLevel(7)),
        (format!("{COMPRESSED_MEDIA_TYPE}; level=99"), FeatureLevel::LATEST),
    ] {
        let headers = format!("authorization: Bearer {}\r\naccept: {accept}\r\n", daemon.token());
        let backup = download(daemon.connect(), "/api/v1/cluster/backup", &headers);
        let mut decoder = BackupDecoder::default();
        decoder.push(&backup).unwrap();
        let header = decoder.finish().unwrap();
        assert_eq!(header.level, level);
        assert!(snapshot_has(&backup, "note"));
        let target = tempfile::tempdir().unwrap();
        fs::write(target.path().join("saved"), backup).unwrap();
        offline(target.path(), &["recover", "--yes", "--from=saved"]).unwrap();

        // The rows record the real level, whatever the header says.
        let (mut encoder, start) = BackupEncoder::start(header).unwrap();
        let page = encoder.rows(vec![("L".into(), vec![1, 99].into())]).unwrap();
        fs::write(target.path().join("newer"), [start, page, encoder.finish().unwrap()].concat())
            .unwrap();
        assert_command_refused(target.path(), &["recover", "--yes", "--from=newer"], "level 99");
    }
}
