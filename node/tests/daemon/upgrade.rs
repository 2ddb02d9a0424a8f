//! Tests opening data directories of older and newer formats, and restoring from automatic
//! snapshots.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use protocol_metadata::backup::{BackupDecoder, BackupEncoder, COMPRESSED_MEDIA_TYPE};
use protocol_metadata::metadata::FeatureLevel;
use serde_json::Value;
use tempfile::TempDir;

use super::automatic_tls::download;
use super::blocks_dir::{ON_HDD, assert_command_refused, offline};
use super::login::{Laptop, address, assert_fails};
use super::process::{Daemon, shoald};

/// Returns whether a snapshot has a row for the object with this key.
pub(super) fn snapshot_has(snapshot: &[u8], object_key: &str) -> bool {
    let rows = BackupDecoder::default().push(snapshot).unwrap();
    rows.iter().any(|(key, _)| key.ends_with(object_key.as_bytes()))
}

/// Returns the shell commands that install a directory that a released build wrote.
pub(super) fn released_directory(format: u32) -> String {
    let fixture = fs::canonicalize(format!("tests/fixtures/format-{format}")).unwrap();
    format!(
        "cp -r '{}' data && printf %032d 1 >data/key && echo fixture >data/admin-token",
        fixture.display()
    )
}

/// Returns the text of the file `format` after an upgrade.
fn latest_format() -> String {
    format!("{}\n", FeatureLevel::LATEST)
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
fn a_directory_of_format_1_opens_and_upgrades() {
    let dir = tempfile::tempdir().unwrap();
    let format = || fs::read_to_string(dir.path().join("data/format")).unwrap();
    let daemon = Daemon::start(dir.path(), &released_directory(1), &[]);
    assert_has_the_fixture(&daemon);
    assert_eq!(format(), "1\n");
    let pause = "{\"paused\": true}";
    let (status, response) = daemon.request(daemon.connect(), "PUT /api/v1/cluster/gc", pause);
    assert!(status == 409 && response.contains("shoal cluster upgrade"), "{response}");

    daemon.retry("POST /api/v1/cluster/upgrade", "");
    daemon.retry("PUT /api/v1/cluster/gc", pause);
    daemon.wait_until("the new format", || format() == latest_format());
    drop(daemon);
    assert_has_the_fixture(&Daemon::start(dir.path(), "true", &[]));
}

/// Sends an anonymous S3 request and returns the response.
fn s3_get(daemon: &Daemon, target: &str) -> String {
    let output = daemon.output();
    let address = output.split_whitespace().find_map(|word| word.strip_prefix("s3=")).unwrap();
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    write!(stream, "GET {target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
        .unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn assert_has_the_s3_fixture(daemon: &Daemon) {
    assert_has_the_fixture(daemon);
    let locked = "/api/v1/objects/vault/ledger?version=15";
    assert!(daemon.retry(&format!("GET {locked}"), "").ends_with("\r\n\r\nlocked"));
    assert_eq!(daemon.request(daemon.connect(), &format!("DELETE {locked}"), "").0, 403);
    assert!(daemon.retry("GET /api/v1/grants?user=ann", "").contains("\"docs\""));
    let whole = s3_get(daemon, "/plain/parts");
    assert!(whole.contains("\"30dcfd3901d1c613b7fb532281748544-2\""));
    assert!(whole.ends_with(&format!("\r\n\r\n{}tail", "a".repeat(5 << 20))));
    let part = s3_get(daemon, "/plain/parts?partNumber=2");
    assert!(part.ends_with("\r\n\r\ntail"), "{part}");
}

#[test]
fn a_directory_of_format_2_opens_and_upgrades() {
    let dir = tempfile::tempdir().unwrap();
    let format = || fs::read_to_string(dir.path().join("data/format")).unwrap();
    let flags = ["--s3", "127.0.0.1:0"];
    let daemon = Daemon::start(dir.path(), &released_directory(2), &flags);
    assert_has_the_s3_fixture(&daemon);
    assert_eq!(format(), "2\n");
    daemon.retry("POST /api/v1/cluster/upgrade", "");
    daemon.wait_until("the new format", || format() == latest_format());
    drop(daemon);
    assert_has_the_s3_fixture(&Daemon::start(dir.path(), "true", &flags));
}

/// Returns what the share link of the format 3 fixture serves.
fn follow_link(daemon: &Daemon) -> String {
    let shares = daemon.retry("GET /api/v1/shares", "");
    let path = shares.split('"').find(|text| text.starts_with("/s/")).unwrap();
    daemon.retry(&format!("GET {path}?download"), "")
}

fn assert_has_the_level_3_fixture(daemon: &Daemon) {
    assert_has_the_fixture(daemon);
    assert!(follow_link(daemon).ends_with("\r\n\r\nsecond"));
    for (path, expected) in [
        ("trash/docs", "\"old.txt\""),
        ("objects/docs/old.txt?version=18", "\r\n\r\ndeleted"),
        ("groups/family", "[\"ann\"]"),
        ("users/ann/quota", ":5000000,"),
        ("buckets/docs/policy", "docs/home/ann/*"),
        ("buckets/events/notification", "indexer:webhook"),
        ("webhooks", "https://indexer.example/events"),
    ] {
        let response = daemon.retry(&format!("GET /api/v1/{path}"), "");
        assert!(response.contains(expected), "{response}");
    }
}

#[test]
fn a_directory_of_format_3_opens_and_upgrades() {
    let dir = tempfile::tempdir().unwrap();
    let format = || fs::read_to_string(dir.path().join("data/format")).unwrap();
    let daemon = Daemon::start(dir.path(), &released_directory(3), &[]);
    assert_has_the_level_3_fixture(&daemon);
    assert_eq!(format(), "3\n");
    daemon.retry("POST /api/v1/cluster/upgrade", "");
    daemon.wait_until("the new format", || format() == latest_format());
    drop(daemon);
    assert_has_the_level_3_fixture(&Daemon::start(dir.path(), "true", &[]));
}

fn assert_has_the_level_4_fixture(daemon: &Daemon) {
    assert_has_the_fixture(daemon);
    assert!(follow_link(daemon).ends_with("\r\n\r\nsecond"));
    for (path, expected) in [
        ("home", "home-admin"),
        ("trash/home-admin?prefix=folder/", "gone.txt"),
        ("file-grants", "folder/letters/"),
        ("cluster/options", "https://files.example"),
        ("search?q=lighthouse", "visit.txt"),
        ("search?mode=best&q=letters", "\"folder\":true"),
    ] {
        let line = format!("GET /api/v1/{path}");
        daemon.wait_until(&line, || daemon.retry(&line, "").contains(expected));
    }
}

#[test]
fn a_directory_of_format_4_opens_and_upgrades() {
    let dir = tempfile::tempdir().unwrap();
    let format = || fs::read_to_string(dir.path().join("data/format")).unwrap();
    let daemon = Daemon::start(dir.path(), &released_directory(4), &[]);
    // The released index answers from the first search on, and throughout the upgrade.
    let search = || {
        for query in ["lighthouse", "lighthouses&mode=best", "visits&mode=best"] {
            let found = daemon.retry(&format!("GET /api/v1/search?q={query}"), "");
            assert!(found.contains("visit.txt"), "{query}: {found}");
        }
    };
    search();
    assert_has_the_level_4_fixture(&daemon);
    assert_eq!(format(), "4\n");
    daemon.retry("POST /api/v1/cluster/upgrade", "");
    daemon.wait_until("the new format", || {
        search();
        format() == latest_format()
    });
    search();
    drop(daemon);
    assert_has_the_level_4_fixture(&Daemon::start(dir.path(), "true", &[]));
}

/// From format 5, each fixture has a blocks directory.
const FIXTURE_DISK: &str = "--blocks-dir=data/hdd";

/// Checks what format 5 adds, apart from the secrets that its rescue copy omits, and then `earlier`.
fn assert_has_the_level_5_fixture(daemon: &Daemon, earlier: fn(&Daemon)) {
    for (path, expected) in [
        ("cluster/options", r#""wait_for_zones":false,"audience":"friends""#),
        ("users", r#""display_name":"Ann Lee""#),
        ("users", r#""disabled_by":"administrator""#),
        ("shared", r#""hidden":true"#),
        ("objects/home-kim/plan.txt", "\r\n\r\nplan"),
        ("buckets/home-admin", r#""thin_history":true"#),
        ("buckets/album", r#""public_folders":["trip/"]"#),
        ("photos?bucket=album", "2024-07-14T10:30:00"),
        ("friends", r#""name":"ben""#),
        ("follows", r#""from":"shared/sea/","to":"copies/ben/""#),
        ("objects/copies/ben/tides.txt", "\r\n\r\ntides"),
    ] {
        let line = format!("GET /api/v1/{path}");
        daemon.wait_until(expected, || daemon.retry(&line, "").contains(expected));
    }
    let path = "/api/v1/thumbnails/album/trip/phone.jpg";
    let thumbnail = download(daemon.connect(), path, "authorization: Bearer fixture\r\n");
    assert!(thumbnail.starts_with(b"RIFF"));
    // The earlier checks read `/public`, which an audience of friends closes.
    daemon.retry("PATCH /api/v1/cluster/options", r#"{"audience": "everyone"}"#);
    earlier(daemon);
    daemon.retry("PATCH /api/v1/cluster/options", r#"{"audience": "friends"}"#);
}

/// Checks a fixture of format 5 or later, upgrades it, and checks it again after a restart.
fn assert_opens_and_upgrades(released: u32, check: impl Fn(&Daemon)) {
    let dir = tempfile::tempdir().unwrap();
    let format = || fs::read_to_string(dir.path().join("data/format")).unwrap();
    let first = (released_directory(released), format!("{released}\n"));
    for (setup, found) in [first, ("true".to_owned(), latest_format())] {
        let daemon = Daemon::start(dir.path(), &setup, &[FIXTURE_DISK]);
        assert_has_the_level_5_fixture(&daemon, assert_has_the_level_4_fixture);
        assert!(daemon.retry("GET /api/v1/alerts", "").contains("https://127.0.0.1:47180"));
        check(&daemon);
        assert_eq!(format(), found);
        daemon.retry("POST /api/v1/cluster/upgrade", "");
        daemon.wait_until("the new format", || format() == latest_format());
    }
}

/// Starts a peer from nothing but a fixture's blocks directory.
fn recover_from_rescue_copy(dir: &Path, format: u32) -> Daemon {
    let setup = format!("{} && mv data/hdd hdd && rm -r data", released_directory(format));
    assert!(shoald(dir, &setup).arg("--version").output().unwrap().status.success());
    offline(dir, &["recover", "--from=hdd", "--blocks-dir=hdd", "--yes"]).unwrap();
    Daemon::start(dir, "echo fixture >data/admin-token", ON_HDD)
}

#[test]
fn a_directory_of_format_5_opens_and_upgrades() {
    assert_opens_and_upgrades(5, |_| {});
}

#[test]
fn a_peer_is_recovered_from_a_rescue_copy_of_format_5() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = recover_from_rescue_copy(dir.path(), 5);
    assert_has_the_level_5_fixture(&daemon, assert_has_the_fixture);
}

/// Checks what format 6 adds, apart from what its rescue copy omits.
fn assert_has_the_level_6_fixture(daemon: &Daemon) {
    for (path, expected) in [
        ("objects/crumbs/3", "\r\n\r\ncrumb 159"),
        ("friends", r#""address":"127.0.0.1""#),
        ("follows", r#""to":"copies/charts/","user":"admin","publish":true"#),
        ("objects/copies?prefix=charts/", r#""public":true"#),
        ("versions/copies/ben/tides.txt", r#""mtime":"1600000000""#),
        ("whereabouts/kitchen/menu.txt?version=69", r#""key":null,"gains_readers":true"#),
    ] {
        let response = daemon.retry(&format!("GET /api/v1/{path}"), "");
        assert!(response.contains(expected), "{path}: {response}");
    }
}

/// Requests the file of the share link that has this label. Returns the status and the response.
fn download_link(daemon: &Daemon, label: &str) -> (u16, String) {
    let response = daemon.retry("GET /api/v1/shares", "");
    let list: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    let link = list["shares"].as_array().unwrap().iter().find(|link| link["label"] == label);
    let path = link.unwrap()["path"].as_str().unwrap();
    daemon.request(daemon.connect(), &format!("GET {path}?download"), "")
}

#[test]
fn a_directory_of_format_6_opens_and_upgrades() {
    assert_opens_and_upgrades(6, |daemon| {
        assert_has_the_level_6_fixture(daemon);
        assert!(download_link(daemon, "fixed").1.ends_with("\r\n\r\nsigned"));
        assert_eq!(download_link(daemon, "trashed").0, 404);
        assert!(daemon.retry("GET /api/v1/oidc/provider", "").contains(r#""ask_consent":true"#));
        daemon.wait_until("the disk's error count", || {
            daemon.retry("GET /api/v1/status", "").contains(r#""corrupt_blocks":1"#)
        });
    });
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
fn the_login_and_the_folder_of_a_format_4_client_keep_working() {
    assert_client_keeps_working(4, "/tmp/format-4", "https://127.0.0.1:47180", &[]);
}

#[test]
fn the_login_and_the_folder_of_a_format_5_client_keep_working() {
    assert_client_keeps_working(5, "/home/format-5", "https://files.example", &[FIXTURE_DISK]);
}

#[test]
fn the_login_and_the_folders_of_a_format_6_client_keep_working() {
    let (laptop, daemon, _dir) =
        assert_client_keeps_working(6, "/home/format-6", "https://files.example", &[FIXTURE_DISK]);
    let late_edit = laptop.run("sync --two-way late shoal://kitchen");
    assert_fails(&late_edit, 4, "could show the changes to new people");
    let listing = laptop.retry(&daemon, "ls kitchen");
    assert!(listing.contains("stock.txt") && !listing.contains("menu.txt"), "{listing}");
}

fn assert_client_keeps_working(
    format: u32,
    old_home: &str,
    learned_url: &str,
    flags: &[&str],
) -> (Laptop, Daemon, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let laptop = Laptop::new();
    let home = laptop.home.path();
    let fixture = fs::canonicalize(format!("tests/fixtures/format-{format}-client")).unwrap();
    let setup = format!(
        "{} && cp -r '{}/.' '{}'",
        released_directory(format),
        fixture.display(),
        home.display()
    );
    let daemon = Daemon::start(dir.path(), &setup, &[flags, &["--tls", "auto"]].concat());
    assert!(laptop.retry(&daemon, "profiles").contains(learned_url));
    let config = home.join(".config/shoal");
    let read = |name: &str| fs::read_to_string(config.join(name)).unwrap();
    for (name, old, new) in [
        ("profiles.toml", "127.0.0.1:47180", address(&daemon)),
        ("folders.toml", old_home, home.display().to_string()),
    ] {
        fs::write(config.join(name), read(name).replace(old, &new)).unwrap();
    }
    laptop.retry(&daemon, "cluster upgrade");
    assert!(laptop.retry(&daemon, "folder ls").contains("home-admin/folder"));
    let summary = laptop.retry(&daemon, "sync --two-way folder shoal://home-admin/folder");
    assert!(summary.contains("(0 B)") && summary.ends_with("0 failed, 0 deleted"), "{summary}");

    laptop.retry(&daemon, "login --token fixture");
    assert!(!read("profiles.toml").contains("cluster-ca"));
    assert_eq!(laptop.retry(&daemon, "cat docs/note.txt"), "second");
    (laptop, daemon, dir)
}

#[test]
#[ignore = "long"]
fn an_index_rebuild_keeps_the_part_list_of_a_format_2_object() {
    let dir = tempfile::tempdir().unwrap();
    let setup = format!("{} && rm data/index/CURRENT", released_directory(2));
    let daemon = Daemon::start(dir.path(), &setup, &["--s3", "127.0.0.1:0"]);
    daemon.wait_for("block references restored");
    assert_has_the_s3_fixture(&daemon);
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
        ("*/*", FeatureLevel::ACCESS_CONTROL),
        (COMPRESSED_MEDIA_TYPE, FeatureLevel::FILES),
        (&format!("{COMPRESSED_MEDIA_TYPE}; level=99"), FeatureLevel::LATEST),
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
