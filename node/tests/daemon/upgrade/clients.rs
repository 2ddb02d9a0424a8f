//! Runs the client in the home directories that earlier clients wrote.

use std::fs;

use tempfile::TempDir;

use super::{FIXTURE_DISK, fixture, released_directory};
use crate::daemon::login::{Laptop, address, assert_fails};
use crate::daemon::process::Daemon;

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
    assert_late_edit_stays_held(6, "menu.txt");
}

#[test]
fn the_login_and_the_folders_of_a_format_7_client_keep_working() {
    assert_late_edit_stays_held(7, "soup.txt");
}

fn assert_late_edit_stays_held(format: u32, file: &str) {
    let home = format!("/home/format-{format}");
    let (laptop, daemon, _dir) =
        assert_client_keeps_working(format, &home, "https://files.example", &[FIXTURE_DISK]);
    let late_edit = laptop.run("sync --two-way late shoal://kitchen");
    assert_fails(&late_edit, 4, "could show the changes to new people");
    let listing = laptop.retry(&daemon, "ls kitchen");
    assert!(listing.contains("stock.txt") && !listing.contains(file), "{listing}");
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
    let fixture = fixture(&format!("format-{format}-client"));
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
    assert!(laptop.retry(&daemon, "folder ls").contains("home-admin/folder"));
    let summary = laptop.retry(&daemon, "sync --two-way folder shoal://home-admin/folder");
    assert!(summary.contains("(0 B)") && summary.ends_with("0 failed, 0 deleted"), "{summary}");

    laptop.retry(&daemon, "login --token fixture");
    assert!(!read("profiles.toml").contains("cluster-ca"));
    assert_eq!(laptop.retry(&daemon, "cat docs/note.txt"), "second");
    (laptop, daemon, dir)
}
