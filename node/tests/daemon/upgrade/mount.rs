//! Lists and sends the changes that an earlier client's mount left in its journal.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Child, Command, ExitStatus};

use protocol_base::{Cid, Codec};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::{FIXTURE_DISK, fixture, numbers, read, released_directory};
use crate::daemon::damage::json;
use crate::daemon::login::{Laptop, address};
use crate::daemon::process::Daemon;

const RECORDED_MOUNT_POINT: &str = "/home/format-7-mount/mnt";

/// A mount that is stopped when dropped. `SIGKILL` would leave its folder mounted.
struct RunningMount(Child);

impl RunningMount {
    fn stop(&mut self) -> ExitStatus {
        if self.0.try_wait().unwrap().is_none() {
            kill_process(Pid::from_child(&self.0), Signal::TERM).unwrap();
        }
        self.0.wait().unwrap()
    }
}

impl Drop for RunningMount {
    fn drop(&mut self) {
        self.stop();
    }
}

fn laptop_with(fixtures: &[&str]) -> Laptop {
    let laptop = Laptop::new();
    let mut copy = Command::new("cp");
    copy.arg("-r").args(fixtures.iter().map(|name| fixture(name))).arg(laptop.home.path());
    assert!(copy.status().unwrap().success());
    laptop
}

/// Returns the name of the journal of `shoal://desk` on a mount point.
fn journal_name(mount_point: &str) -> String {
    Cid::of(Codec::Raw, format!("default\0desk/\0{mount_point}").as_bytes()).to_string()
}

#[test]
fn the_unsent_drafts_of_a_format_7_mount_are_listed() {
    let laptop = laptop_with(&["format-7-mount/.local", "format-7-client/.config"]);
    let output = laptop.run(&format!("mount shoal://desk {RECORDED_MOUNT_POINT} --list-unsent"));
    assert!(output.status.success(), "{output:?}");
    let listing = String::from_utf8(output.stdout).unwrap();
    let files = Vec::from_iter(listing.lines().filter(|line| !line.starts_with(' ')));
    let expected = [
        "cut.txt (3 B)",
        "edited.txt (8.68 KiB)",
        "log.txt (8 B)",
        "new.txt (3 B)",
        "rewritten.txt (5 B)",
    ];
    assert_eq!(files, expected);
}

#[test]
#[ignore = "needs /dev/fuse"]
fn the_unsent_drafts_of_a_format_7_mount_are_delivered() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), &released_directory(7), &[FIXTURE_DISK]);
    let laptop = laptop_with(&["format-7-mount/.local"]);
    laptop.retry(
        &daemon,
        &format!("login http://{} --token fixture --no-discover", address(&daemon)),
    );
    let home = laptop.home.path().canonicalize().unwrap();
    let (journals, mount_point) = (home.join(".local/state/shoal/mounts"), home.join("mnt"));
    fs::create_dir(&mount_point).unwrap();
    let [recorded, moved] = [RECORDED_MOUNT_POINT, mount_point.to_str().unwrap()]
        .map(|path| journals.join(journal_name(path)));
    fs::rename(recorded, moved).unwrap();

    let keys = || {
        let listing = json(&daemon.retry("GET /api/v1/objects/desk", ""));
        let objects = listing["objects"].as_array().unwrap().iter();
        Vec::from_iter(objects.map(|object| object["key"].as_str().unwrap().to_owned()))
    };
    let mut mount = RunningMount(laptop.command("mount shoal://desk mnt").spawn().unwrap());
    daemon.wait_until("the delivery", || {
        assert_eq!(mount.0.try_wait().unwrap(), None);
        laptop.json(&daemon, "mount shoal://desk mnt --list-unsent")["unsent"] == json!([])
            && keys().iter().all(|key| !key.starts_with("old/"))
    });
    assert!(mount.stop().success());

    let mut edited = numbers(2_000);
    edited.replace_range(4_000..4_004, "EDIT");
    let keys = keys();
    let conflict_copy = keys.iter().find(|key| key.starts_with("cut (conflict ")).unwrap();
    let expected = BTreeMap::from([
        (conflict_copy.as_str(), "par"),
        ("cut.txt", "whole"),
        ("edited.txt", &edited),
        ("log.txt", "one\ntwo\n"),
        ("new.txt", "new"),
        ("new/a.txt", "a"),
        ("new/b.txt", "b"),
        ("rewritten.txt", "short"),
    ]);
    assert_eq!(keys, Vec::from_iter(expected.keys().copied()));
    for (key, content) in expected {
        assert_eq!(read(&daemon, &format!("desk/{key}")), content, "{key}");
    }
}
