//! `shoald export`, and the rescue copy that it reads.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};

use super::blocks_dir::{ON_HDD, assert_command_refused, offline, peer_with_objects, tree};
use super::damage::{flip, json, objects, put_objects, stop};
use super::encryption::{WITH_KEY, workspace};
use super::login::{Laptop, address};
use super::process::{Daemon, shoald};

/// Exports to a new directory `out`, checks the exit status, and returns what was printed.
fn export(dir: &Path, arguments: &[&str], status: i32) -> String {
    fs::remove_dir_all(dir.join("out")).ok();
    let output = shoald(dir, "true").args(["export", "--to=out"]).args(arguments).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{printed}");
    printed
}

fn assert_exports_objects(dir: &Path, arguments: &[&str]) {
    export(dir, arguments, 0);
    for (key, body) in objects() {
        assert!(fs::read_to_string(dir.join("out/box").join(key)).unwrap() == body, "{key}");
    }
    assert_eq!(tree(&dir.join("out")).len(), 1 + objects().len());
}

/// Returns the files of the rescue copy that contain `text`.
fn copies_of(dir: &Path, text: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir.join("hdd/rescue")).into_iter().flatten();
    let has_text = |path: &PathBuf| {
        String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains(text)
    };
    paths.map(|entry| entry.unwrap().path()).filter(has_text).collect()
}

/// Returns the files with the names, and their metadata.
pub(super) fn names_files(dir: &Path) -> Vec<(PathBuf, fs::Metadata)> {
    let paths = fs::read_dir(dir.join("hdd/rescue")).into_iter().flatten();
    let mut paths: Vec<_> = paths.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == "backup"));
    paths.sort();
    paths.into_iter().filter_map(|path| Some((path.clone(), path.metadata().ok()?))).collect()
}

/// Starts a peer and waits until it has rewritten its names, so that it appends the changes that follow.
pub(super) fn start_appending(dir: &Path, flags: &[&str]) -> Daemon {
    let daemon = Daemon::start(dir, "rm -f hdd/rescue/names-*", flags);
    daemon.wait_until("the names", || names_files(dir).len() == 2);
    daemon
}

#[test]
fn changes_are_appended_and_survive_damage_and_power_cuts() {
    for key in [&[], WITH_KEY] {
        let (dir, flags, source) = (workspace(), [ON_HDD, key].concat(), [&["hdd"], key].concat());
        let dir = dir.path();
        let daemon = Daemon::start(dir, "true", &flags);
        daemon.retry("PUT /api/v1/objects/box/early", "early");
        daemon.retry("PUT /api/v1/objects/box/small", "replaced");
        stop(daemon);
        let daemon = start_appending(dir, &flags);
        let (old_path, old) = names_files(dir).remove(0);
        let _keeps_the_inode = File::open(&old_path).unwrap();
        put_objects(&daemon, "box");
        daemon.retry("DELETE /api/v1/objects/box/early", "");
        stop(daemon);
        let [(path, new), (duplicate, _)] = &names_files(dir)[..] else { panic!("not two files") };
        assert!(new.ino() == old.ino() && *path != old_path);
        assert_exports_objects(dir, &source);

        // A bad sector must not pass for a power cut, which would hide the newest files.
        let (whole, old_bytes) = (fs::read(path).unwrap(), usize::try_from(old.len()).unwrap());
        flip(path, old_bytes + 100);
        assert_exports_objects(dir, &source);
        fs::remove_file(duplicate).unwrap();
        assert!(export(dir, &source, 1).contains("its last changes are damaged"));

        // The tests of the format cut at every byte.
        fs::remove_file(path).unwrap();
        for cut in [old_bytes + 3, old_bytes + 100] {
            fs::write(&old_path, &whole[..cut]).unwrap();
            assert!(export(dir, &source, 0).contains("Exported 2 files"));
            assert_eq!(fs::read_to_string(dir.join("out/box/small")).unwrap(), "replaced");
        }
        stop(Daemon::start(dir, "true", &flags));
        assert_exports_objects(dir, &source);
    }
}

#[test]
fn a_blocks_disk_alone_is_exported_and_stays_unchanged() {
    let (dir, other) = (peer_with_objects(ON_HDD), peer_with_objects(ON_HDD));
    let (dir, foreign) = (dir.path(), other.path().join("hdd"));
    fs::remove_dir_all(dir.join("data")).unwrap();
    let before = tree(&dir.join("hdd"));
    assert_exports_objects(dir, &["hdd"]);
    assert_eq!(tree(&dir.join("hdd")), before);

    assert_command_refused(dir, &["export", "hdd", "--to=out"], "is not empty");
    assert_command_refused(dir, &["export", "hdd", "--to=hdd/out"], "must not be in");
    assert_command_refused(dir, &["export", "empty", "--to=new"], "is neither");
    assert_command_refused(
        dir,
        &["export", "hdd", foreign.to_str().unwrap(), "--to=new"],
        "different clusters",
    );
}

#[test]
fn the_data_directory_of_a_killed_peer_is_exported_and_stays_unchanged() {
    for flags in [&[], WITH_KEY] {
        let dir = workspace();
        let dir = dir.path();
        put_objects(&Daemon::start(dir, "true", flags), "box");
        let before = tree(&dir.join("data"));
        assert_exports_objects(dir, &[&["data"], flags].concat());
        assert_eq!(tree(&dir.join("data")), before);
    }
}

#[test]
fn compressed_and_encrypted_disks_follow_a_key_rotation() {
    let dir = workspace();
    let dir = dir.path();
    let flags = ["--blocks-dir=hdd,ssd", "--compress=true"];
    let daemon = Daemon::start(dir, "true", &[&flags, WITH_KEY].concat());
    put_objects(&daemon, "box");
    assert!(daemon.metric("shoal_store_stored_bytes") < daemon.metric("shoal_store_logical_bytes"));
    stop(daemon);
    assert!(export(dir, &["hdd", "ssd"], 1).contains("give its key"));

    fs::write(dir.join("second.key"), "2".repeat(32)).unwrap();
    fs::rename(dir.join("ssd"), dir.join("away")).unwrap();
    let rotated = offline(dir, &[&["rotate-key", "--new-key-file=second.key"], WITH_KEY].concat());
    assert!(rotated.unwrap().contains("ssd: it is not mounted"));
    assert!(export(dir, &["hdd", "--key-file=first.key"], 1).contains("is not the encryption key"));
    assert_exports_objects(dir, &["hdd", "away", "--key-file=first.key", "--key-file=second.key"]);

    stop(Daemon::start(dir, "mv away ssd", &[flags[0], "--encryption-key-file=second.key"]));
    assert_exports_objects(dir, &["hdd", "ssd", "--key-file=second.key"]);
}

#[test]
fn damage_costs_only_the_files_that_it_touches_and_they_are_listed() {
    // The first record is the object `medium`. These offsets are in its header and in its payload.
    for offset in [20, 2_000] {
        let dir = peer_with_objects(ON_HDD);
        let dir = dir.path();
        let segment = File::options().write(true).open(dir.join("hdd/segments/0000000001.segment"));
        segment.unwrap().write_all_at(b"damage", offset).unwrap();
        let printed = export(dir, &["hdd"], 1);
        assert!(printed.contains(r#"not restored: "box/medium""#), "{printed}");
        assert!(printed.contains("Exported 2 files"), "{printed}");
        assert!(!dir.join("out/box/medium").exists());
    }
}

#[test]
fn a_running_peer_copies_new_content_and_removes_deleted_content() {
    let dir = workspace();
    let dir = dir.path();
    let flags = [ON_HDD, &["--snapshot-interval=1s", "--grace=1s"]].concat();
    let daemon = Daemon::start(dir, "true", &flags);
    for number in 0..40 {
        daemon
            .retry(&format!("PUT /api/v1/objects/box/old{number}"), &format!("regretted {number}"));
        daemon.retry(&format!("PUT /api/v1/objects/box/{number}"), &format!("wanted {number}"));
    }
    daemon.wait_until("the copy", || !copies_of(dir, "regretted 39").is_empty());
    daemon.shorten_trash("box");
    for number in 0..40 {
        daemon.retry(&format!("DELETE /api/v1/objects/box/old{number}"), "");
    }
    daemon.wait_until("the removal", || copies_of(dir, "regretted").is_empty());
    stop(daemon);
    assert!(export(dir, &["hdd"], 0).contains("Exported 40 files"));

    // The next start repairs files that a power cut has torn.
    stop(Daemon::start(dir, "truncate -s -3 hdd/rescue/*.blocks", &flags));
    assert!(export(dir, &["hdd"], 0).contains("Exported 40 files"));
}

#[test]
fn a_scrub_repairs_the_copy() {
    let dir = peer_with_objects(ON_HDD);
    let dir = dir.path();
    let shard = copies_of(dir, "97\n98\n99\n").pop().unwrap();
    let modified = shard.metadata().unwrap().modified().unwrap();
    // A bad sector changes neither the length of a file nor its time.
    flip(&shard, 200);
    File::options().write(true).open(&shard).unwrap().set_modified(modified).unwrap();
    assert!(export(dir, &["hdd"], 1).contains(r#"not restored: "box/small""#));

    let daemon = Daemon::start(dir, "true", ON_HDD);
    daemon.retry("POST /api/v1/repair/scrub", "");
    daemon.wait_for("repairing a damaged file of the rescue copy");
    daemon.wait_until("the repair of the names", || {
        fs::write(dir.join("hdd/rescue/names-1.backup"), "damage").unwrap();
        daemon.retry("POST /api/v1/repair/scrub", "");
        daemon.output().contains("repairing the names")
    });
    stop(daemon);
    assert_exports_objects(dir, &["hdd"]);
}

#[test]
fn an_export_states_its_last_change_and_what_it_left_out() {
    let dir = workspace();
    let dir = dir.path();
    let daemon = Daemon::start(dir, "true", ON_HDD);
    daemon.retry("PUT /api/v1/objects/box/file", "first");
    daemon.retry("PATCH /api/v1/buckets/box", r#"{"keep_versions": 5}"#);
    let saved = json(&daemon.retry("PUT /api/v1/objects/box/file", "second"))["modified"].take();
    let seconds = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let second = seconds();
    daemon.wait_until("a later time for the snapshot", || seconds() > second);
    stop(daemon);
    let time = format!("after {} UTC", saved.as_str().unwrap()[..19].replace('T', " "));
    assert!(export(dir, &["hdd"], 0).contains(&time));
    for source in ["hdd", "data"] {
        assert!(export(dir, &[source], 0).contains("Left out 1 older versions"));
    }
}

#[test]
fn no_key_or_symlink_leads_out_of_the_output_and_dates_are_kept() {
    let dir = workspace();
    let dir = dir.path();
    let setup = "mkdir -p tree/sub && echo text >tree/sub/file && chmod 750 tree/sub/file && touch -d @86400 tree/sub/file";
    let daemon = Daemon::start(dir, setup, ON_HDD);
    let (source, outside) = (dir.join("tree"), dir.join("ssd"));
    let laptop = Laptop::new();
    laptop.log_in(&daemon, &address(&daemon), 1);
    laptop.retry(&daemon, &format!("sync {} shoal://dated --preserve", source.display()));
    let links = [
        ("inner", "sub/file"),
        ("top", "../.."),
        ("chained", "top/.."),
        ("up", "../../../ssd"),
        ("absolute", outside.to_str().unwrap()),
    ];
    for (name, target) in links {
        symlink(target, source.join(name)).unwrap();
    }
    laptop.retry(&daemon, &format!("upload --pin {}", source.display()));
    let (long, absolute) = ("n".repeat(300), outside.join("file").display().to_string());
    let unusable =
        ["../../ssd/file", &absolute, &long, "a//b", "a/./b", "a", "slash/", "\x1b[2J/.."];
    for key in unusable.iter().chain(&["a/b"]) {
        let escaped: String = key.bytes().map(|byte| format!("%{byte:02X}")).collect();
        daemon.retry(&format!("PUT /api/v1/objects/box/{escaped}"), key);
    }
    daemon.retry("PUT /api/v1/objects/box/folder%2F", "");
    stop(daemon);

    let printed = export(dir, &["hdd"], 1);
    assert!(
        printed.contains("8 renamed, 3 not restored") && !printed.contains('\x1b'),
        "{printed}"
    );
    assert!(tree(&outside).is_empty());
    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    let renamed: Vec<String> = tree(&dir.join("out/_renamed")).into_keys().map(read).collect();
    assert!(unusable.iter().all(|key| renamed.iter().any(|body| body == key)), "{renamed:?}");
    assert_eq!(read(dir.join("out/box/a/b")), "a/b");
    assert!(dir.join("out/box/folder").is_dir());
    let pinned = fs::read_dir(dir.join("out/_pins")).unwrap().next().unwrap().unwrap().path();
    assert_eq!(read(pinned.join("inner")), "text\n");
    let dated = dir.join("out/dated/sub/file").metadata().unwrap();
    assert_eq!((dated.mtime(), dated.mode() & 0o777), (86_400, 0o750));
}
