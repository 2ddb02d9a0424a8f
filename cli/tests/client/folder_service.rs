//! Tests the registry, the runner and the service of `shoal folder`, with a fake `systemctl`.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::{DeadPeer, assert_exit, command, eventually, home, json, text};

const REGISTRY: &str = "config-home/shoal/folders.toml";

struct Computer {
    home: TempDir,
}

impl Computer {
    /// Registers directories that each hold one file.
    fn with_folders(names: &[&str]) -> Self {
        let computer = Self { home: home() };
        let mut registry = String::new();
        for name in names {
            computer.write(&format!("{name}/file"), "kept");
            let directory = Value::from(computer.path(name).to_str().unwrap());
            registry += &format!("[[folder]]\ndirectory = {directory}\n");
            registry += "remote = 'shoal://box/docs/'\nprofile = 'default'\n";
        }
        computer.write(REGISTRY, &registry);
        computer
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().canonicalize().unwrap().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Replaces a file atomically with one that only its owner can read.
    fn write(&self, name: &str, content: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let file = tempfile::NamedTempFile::new_in(self.home.path()).unwrap();
        fs::write(file.path(), content).unwrap();
        file.persist(path).unwrap();
    }

    fn log_in(&self, peer: &DeadPeer) {
        let profile = format!("[default]\nendpoints = ['{}']\ntoken = 'secret'\n", peer.url);
        self.write("config-home/shoal/profiles.toml", &profile);
    }

    /// Builds `shoal folder LINE` with a `PATH` that has no real service manager.
    fn command(&self, line: &str) -> Command {
        let mut command = command(&[], &["folder"], self.home.path());
        command.args(line.split(' ')).env("HOME", self.home.path()).env("PATH", self.path("bin"));
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    fn status(&self, name: &str) -> Value {
        json(&self.run(&format!("ls {name} --json")))["folders"][0].clone()
    }
}

struct Runner(Child);

impl Drop for Runner {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
fn a_refused_command_changes_nothing() {
    let computer = Computer::with_folders(&["all/docs"]);
    let before = computer.read(REGISTRY);
    assert_exit(&computer.run("add new shoal://box"), 2, "shoal login");
    let peer = DeadPeer::bind();
    computer.log_in(&peer);
    computer.write("plain", "");
    for (line, status, message) in [
        ("add all/../all/docs/ shoal://box", 4, "already syncs"),
        ("add all/docs/new shoal://box", 4, "cannot be nested"),
        ("add all shoal://box", 4, "cannot be nested"),
        ("add plain shoal://box", 2, "not a directory"),
        ("add config-home shoal://box", 2, "--exclude /shoal"),
        ("add shoal://box new", 2, "local directory"),
        ("add new shoal://box --exclude [a", 2, "--exclude"),
        ("add new shoal://box --limit-upload fast", 2, "--limit-upload"),
        ("add new shoal://box --token other", 2, "--profile"),
        ("add new shoal://box --profile lab", 2, "no profile"),
        ("pause new", 3, "not a registered folder"),
        ("rm all", 3, "not a registered folder"),
        ("ls new", 3, "not a synced folder"),
    ] {
        assert_exit(&computer.run(line), status, message);
    }
    assert_eq!(computer.read(REGISTRY), before);
    assert!(!computer.path("new").exists() && !computer.path("all/docs/new").exists());
}

#[test]
fn a_corrupt_registry_is_reported_and_kept() {
    let computer = Computer::with_folders(&[]);
    computer.write(REGISTRY, "[[folder");
    for line in ["ls", "rm docs", "run"] {
        assert_exit(&computer.run(line), 2, "folders.toml");
    }
    assert_eq!(computer.read(REGISTRY), "[[folder");
}

#[test]
fn a_limit_in_the_registry_may_have_a_unit_and_an_error_names_its_line() {
    let computer = Computer::with_folders(&["docs"]);
    let folder = computer.read(REGISTRY);
    for line in ["limit-upload = 'fast'", "limit-download = -1", "paused = 1"] {
        computer.write(REGISTRY, &format!("{folder}{line}"));
        assert_exit(&computer.run("ls"), 2, "line 5");
    }
    computer.write(REGISTRY, &format!("{folder}limit-upload = '1MB'\nlimit-download = 5"));
    assert_exit(&computer.run("pause docs"), 0, "");
    assert!(computer.read(REGISTRY).contains("limit-upload = 1000000\nlimit-download = 5"));
}

#[test]
fn the_list_says_how_to_start_syncing_and_prints_no_control_characters() {
    let listing = text(&Computer::with_folders(&["a\u{1b}[2J"]).run("ls"));
    assert!(listing.contains("shoal folder run") && !listing.contains('\u{1b}'), "{listing:?}");
}

#[test]
fn the_runner_follows_the_registry_and_the_profiles() {
    let computer = Computer::with_folders(&["docs"]);
    let peer = DeadPeer::bind();
    let mut runner = Runner(computer.command("run").stderr(Stdio::null()).spawn().unwrap());
    assert!(eventually(|| computer.status("docs")["state"] == "failed"));
    assert!(text(&computer.run("ls")).contains("no profile \"default\""));
    assert_exit(&computer.run("run"), 4, "already running");

    computer.log_in(&peer);
    assert!(eventually(|| computer.status("docs")["is_running"] == true));
    assert_exit(&computer.run("pause docs"), 0, "");
    assert_eq!(computer.status("docs")["state"], "paused");
    assert_exit(&computer.run("resume docs"), 0, "");
    assert!(eventually(|| computer.status("docs")["is_running"] == true));

    assert_exit(&computer.run("rm docs"), 0, "");
    assert!(eventually(|| runner.0.try_wait().unwrap().is_some_and(|status| status.success())));
    assert_eq!(computer.read("docs/file"), "kept");
}

#[test]
#[cfg(target_os = "linux")]
fn removing_the_last_folder_uninstalls_the_service() {
    let computer = Computer::with_folders(&["docs", "gone"]);
    let unit = "config-home/systemd/user/shoal-folders.service";
    computer.write(unit, "");
    // The test's home directory may be on a `noexec` file system.
    let bin = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let systemctl = bin.path().join("systemctl");
    fs::write(&systemctl, "#!/bin/sh\necho \"$*\" >> \"$HOME/calls\"\n").unwrap();
    assert!(Command::new("chmod").arg("+x").arg(&systemctl).status().unwrap().success());
    let run = |line: &str| computer.command(line).env("PATH", bin.path()).output().unwrap();

    fs::remove_dir_all(computer.path("gone")).unwrap();
    assert_exit(&run("rm gone"), 0, "");
    assert!(computer.path(unit).exists() && !computer.path("calls").exists());
    assert_exit(&run("rm docs"), 0, "");
    assert!(!computer.path(unit).exists());
    let calls = "--user stop shoal-folders.service\n--user disable shoal-folders.service\n";
    assert_eq!(computer.read("calls"), calls);
}
