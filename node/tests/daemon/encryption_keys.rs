//! `encryption-key-file` and `shoald rotate-key`: missing, wrong, damaged and rotated keys.

use std::fs;

use super::blocks_dir::{
    assert_command_refused, assert_serves_objects, assert_start_refused, offline,
    peer_with_objects, tree,
};
use super::damage::flip;
use super::encryption::{KEY, WITH_KEY, encrypted_peer, workspace};
use super::process::Daemon;
use super::settings::config;

const WITH_SECOND_KEY: &[&str] = &["--encryption-key-file", "second.key"];
const ROTATE: &[&str] =
    &["rotate-key", "--encryption-key-file=first.key", "--new-key-file=second.key"];
const WRONG_KEY: &str = "is not the encryption key of the data directory";

#[test]
fn a_missing_or_wrong_key_is_refused_and_changes_nothing() {
    let dir = encrypted_peer();
    let dir = dir.path();
    fs::write(dir.join("second.key"), "2".repeat(32)).unwrap();
    let cases: [(&[&str], &str); 3] = [
        (&[], "is encrypted; set --encryption-key-file"),
        (WITH_SECOND_KEY, WRONG_KEY),
        (&["--encryption-key-file", "absent.key"], "cannot read the encryption key absent.key"),
    ];
    for (flags, reason) in cases {
        assert_start_refused(dir, flags, reason);
        assert_command_refused(dir, &[&["recover", "--yes"], flags].concat(), reason);
    }
    fs::write(dir.join("first.key"), KEY).unwrap();
    assert_serves_objects(dir, WITH_KEY);
}

#[test]
fn an_unusable_key_creates_no_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("first.key"), "secret\n").unwrap();
    assert_start_refused(dir.path(), WITH_KEY, "it has 7 bytes, but a key needs at least 32");
    assert_start_refused(dir.path(), &["--encryption-key-file", "/dev/zero"], "larger than 64 KiB");
    let error = config("true", "", &["--encryption-key-file", KEY]).unwrap_err();
    assert!(error.contains("not its contents") && !error.contains(KEY), "{error}");
}

#[test]
fn an_unencrypted_directory_refuses_a_key() {
    let dir = peer_with_objects(&[]);
    let dir = dir.path();
    fs::write(dir.join("first.key"), KEY).unwrap();
    assert_start_refused(dir, WITH_KEY, "is not encrypted, and only a new peer can be");
    assert_command_refused(dir, ROTATE, "is not encrypted");
    assert_serves_objects(dir, &[]);
}

/// Version 0.2 refuses the format, and version 0.1 a key file that does not have 32 bytes.
#[test]
fn older_builds_are_locked_out_before_a_database_exists() {
    let dir = workspace();
    let mut daemon = Daemon::spawn(
        dir.path(),
        "true",
        &[WITH_KEY, &["--health-socket", "absent/socket"]].concat(),
    );
    assert_eq!(daemon.child.wait().unwrap().code(), Some(1));
    let data = dir.path().join("data");
    assert!(!data.join("metadata").exists());
    assert_eq!(fs::read_to_string(data.join("format")).unwrap(), "7\n");
    assert_eq!(fs::read(data.join("key")).unwrap().len(), 64);
    Daemon::start(dir.path(), "true", WITH_KEY).wait_for("the admin token is not encrypted");
}

#[test]
fn either_copy_of_the_data_key_suffices() {
    let (dir, other) = (encrypted_peer(), encrypted_peer());
    let dir = dir.path();
    let [first, second] = ["data/data-key", "data/data-key.copy"].map(|name| dir.join(name));
    let wrapped = fs::read(&first).unwrap();
    flip(&first, 50);
    assert_serves_objects(dir, WITH_KEY);
    fs::remove_file(&second).unwrap();
    assert_serves_objects(dir, WITH_KEY);
    assert!([&first, &second].iter().all(|path| fs::read(path).unwrap() == wrapped));

    fs::copy(other.path().join("data/data-key"), &first).unwrap();
    assert_start_refused(dir, WITH_KEY, "hold different keys");
    flip(&second, 50);
    assert_start_refused(dir, WITH_KEY, "it and data-key come from different peers");
    flip(&first, 50);
    assert_start_refused(dir, WITH_KEY, "has no usable data key");
    [&first, &second].iter().for_each(|path| fs::remove_file(path).unwrap());
    for flags in [WITH_KEY, &[]] {
        assert_start_refused(dir, flags, "its file data-key is missing");
    }
    fs::write(&first, wrapped).unwrap();
    assert_serves_objects(dir, WITH_KEY);
}

#[test]
fn a_rotation_replaces_only_the_data_key_files() {
    let dir = encrypted_peer();
    let dir = dir.path();
    fs::write(dir.join("second.key"), "short").unwrap();
    assert_command_refused(dir, ROTATE, "needs at least 32");
    fs::write(dir.join("second.key"), KEY).unwrap();
    assert_command_refused(dir, ROTATE, "the same as the current one");
    fs::write(dir.join("second.key"), "2".repeat(32)).unwrap();
    fs::write(dir.join("third.key"), "3".repeat(32)).unwrap();
    assert_command_refused(dir, &[ROTATE[0], ROTATE[2]], "set --encryption-key-file");
    assert_command_refused(
        dir,
        &[ROTATE[0], "--encryption-key-file=third.key", ROTATE[2]],
        WRONG_KEY,
    );
    let running = Daemon::start(dir, "true", WITH_KEY);
    assert!(offline(dir, ROTATE).unwrap_err().contains("another daemon"));
    drop(running);

    let before = tree(&dir.join("data"));
    offline(dir, ROTATE).unwrap();
    let changed =
        tree(&dir.join("data")).into_iter().filter(|(path, state)| before.get(path) != Some(state));
    let changed: Vec<_> = changed.map(|(path, _)| path).collect();
    assert_eq!(changed, ["data/data-key", "data/data-key.copy"].map(|name| dir.join(name)));
    offline(dir, ROTATE).expect("the command can be repeated");
    assert_start_refused(dir, WITH_KEY, WRONG_KEY);
    assert_serves_objects(dir, WITH_SECOND_KEY);
}

#[test]
fn after_an_interrupted_rotation_the_key_that_is_used_first_wins() {
    let dir = encrypted_peer();
    let dir = dir.path();
    let copy = dir.join("data/data-key.copy");
    let old = fs::read(&copy).unwrap();
    fs::write(dir.join("second.key"), "2".repeat(32)).unwrap();
    for (used, other) in [(WITH_KEY, WITH_SECOND_KEY), (WITH_SECOND_KEY, WITH_KEY)] {
        offline(dir, ROTATE).unwrap();
        fs::write(&copy, &old).unwrap();
        assert_serves_objects(dir, used);
        assert_start_refused(dir, other, WRONG_KEY);
    }
}
