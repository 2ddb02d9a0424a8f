//! Opens the data directory of a single peer in each format.

use std::fs;
use std::path::Path;
use std::slice;

use super::contents::{
    assert_has_everything, assert_has_the_fixture, assert_has_the_level_3_fixture,
    assert_has_the_level_4_fixture, assert_has_the_s3_fixture, assert_upload_completes,
};
use super::{
    FIXTURE_DISK, WITH_S3, assert_equal_rows, assert_raises_itself, feature_level, invite, read,
    released_directory,
};
use crate::daemon::process::{Daemon, shoald};

fn start(dir: &Path, setup: &str, format: u32) -> Daemon {
    let flags: &[&str] = if format >= 5 { &[WITH_S3, FIXTURE_DISK] } else { &[WITH_S3] };
    Daemon::start(dir, setup, flags)
}

/// Checks a fixture from its first start on, and again after the raise, a write and a restart.
fn assert_opens(format: u32, check: impl Fn(&Daemon)) {
    let dir = tempfile::tempdir().unwrap();
    let daemon = start(dir.path(), &released_directory(format), format);
    assert_eq!(fs::read_to_string(dir.path().join("data/format")).unwrap(), "7\n");
    check(&daemon);
    assert_raises_itself(slice::from_ref(&daemon), format);
    daemon.retry("PUT /api/v1/objects/docs/new.txt", "new");
    drop(daemon);

    let daemon = start(dir.path(), "true", format);
    check(&daemon);
    assert_raises_itself(slice::from_ref(&daemon), 7);
    assert_eq!(read(&daemon, "docs/new.txt"), "new");
}

#[test]
fn format_1_opens_at_level_7() {
    assert_opens(1, assert_has_the_fixture);
}

#[test]
fn format_2_opens_at_level_7() {
    assert_opens(2, assert_has_the_s3_fixture);
}

#[test]
fn format_3_opens_at_level_7() {
    assert_opens(3, assert_has_the_level_3_fixture);
}

#[test]
fn format_4_opens_at_level_7() {
    assert_opens(4, |daemon| {
        // The stored index answers from the first search on, and throughout the raise.
        let search = || {
            for query in ["lighthouse", "lighthouses&mode=best", "visits&mode=best"] {
                let found = daemon.retry(&format!("GET /api/v1/search?q={query}"), "");
                assert!(found.contains("visit.txt"), "{query}: {found}");
            }
        };
        daemon.wait_until("level 7", || {
            search();
            feature_level(daemon) == 7
        });
        search();
        assert_has_the_level_4_fixture(daemon);
    });
}

#[test]
fn format_5_opens_at_level_7() {
    assert_opens(5, |daemon| assert_has_everything(daemon, 5));
}

#[test]
fn format_6_opens_at_level_7() {
    assert_opens(6, |daemon| assert_has_everything(daemon, 6));
}

#[test]
fn format_7_opens_at_level_7() {
    assert_opens(7, |daemon| {
        assert_has_everything(daemon, 7);
        daemon.wait_until("the part-time member", || {
            daemon.retry("GET /api/v1/status", "").contains(r#""part_time":true"#)
        });
    });
}

#[test]
fn the_open_upload_of_format_7_completes() {
    let dir = tempfile::tempdir().unwrap();
    assert_upload_completes(&start(dir.path(), &released_directory(7), 7));
}

/// The old build applied the founder's entries, and this build applies them on the new peer.
#[test]
#[ignore = "long"]
fn a_new_peer_replays_the_log_of_each_format_to_the_same_rows() {
    for format in 1..=7 {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let founder = start(dirs[0].path(), &released_directory(format), format);
        let joiner = Daemon::start(dirs[1].path(), "true", &["--join", &invite(&founder)]);
        fs::write(dirs[1].path().join("data/admin-token"), founder.token()).unwrap();
        let peers = [founder, joiner];
        assert_raises_itself(&peers, format);
        assert_equal_rows(&peers);
        assert_eq!(peers[1].metric("shoal_meta_snapshots_installed_total"), 0, "format {format}");
    }
}

#[test]
#[ignore = "long"]
fn an_index_rebuild_keeps_the_part_list_of_a_format_2_object() {
    let dir = tempfile::tempdir().unwrap();
    let setup = format!("{} && rm data/index/CURRENT", released_directory(2));
    let daemon = Daemon::start(dir.path(), &setup, &[WITH_S3]);
    daemon.wait_for("block references restored");
    assert_has_the_s3_fixture(&daemon);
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
