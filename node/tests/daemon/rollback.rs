//! The data directories are older than the blocks disks. No newer file may become unrecoverable.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::Value;
use tempfile::TempDir;

use super::blocks_dir::{ON_HDD, assert_command_refused, offline, tree};
use super::damage::{json, objects, stop};
use super::encryption::{WITH_KEY, workspace};
use super::export::start_appending;
use super::login::{Laptop, address, assert_fails};
use super::process::Daemon;

const GC: &str = "PUT /api/v1/cluster/gc";
const RESUME: &str = r#"{"paused": false}"#;
const GIVE_UP: &str = "gc --resume --give-up-newer-names";

/// Returns a free port below the ephemeral range, which no connection takes while the peer is down.
fn lasting_port() -> u16 {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let numbers = (0..100).map(|_| std::process::id() * 61 + GIVEN.fetch_add(1, Ordering::Relaxed));
    let mut ports = numbers.map(|number| u16::try_from(10_000 + number % 22_000).unwrap());
    ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).expect("no port is free")
}

/// A peer's directories, and the flags that it keeps across restarts.
struct Machine {
    dir: TempDir,
    flags: Vec<String>,
}

impl Machine {
    fn new(name: &str, flags: &[&str]) -> Self {
        let port = lasting_port();
        let own = [format!("--name={name}"), format!("--listen=/ip4/127.0.0.1/tcp/{port}")];
        let flags = flags.iter().map(ToString::to_string).chain(own).collect();
        Self { dir: workspace(), flags }
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn flags<'a>(&'a self, more: &[&'a str]) -> Vec<&'a str> {
        self.flags.iter().map(String::as_str).chain(more.iter().copied()).collect()
    }

    fn start(&self, flags: &[&str]) -> Daemon {
        Daemon::start(self.path(), "true", &self.flags(flags))
    }

    fn join(&self, option: &str, member: &Daemon) -> Daemon {
        let invite = json(&member.retry("POST /api/v1/cluster/invites", "{}"));
        let daemon = self.start(&["--moved", option, invite["ticket"].as_str().unwrap()]);
        fs::write(self.path().join("data/admin-token"), member.token()).unwrap();
        daemon
    }

    fn shell(&self, line: &str) {
        let status = Command::new("sh").args(["-c", line]).current_dir(self.path()).status();
        assert!(status.unwrap().success(), "{line}");
    }

    fn take_image(&self) {
        self.shell("cp -a data image");
    }

    fn roll_back(&self) {
        self.shell("rm -r data && cp -a image data");
    }

    fn rescue_copy(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        tree(&self.path().join("hdd/rescue"))
    }

    /// Runs the `shoald` command of a remedy.
    fn follow(&self, finding: &Value, command: &str) {
        let quoted = finding["remedy"].as_str().unwrap().split('`');
        let mut lines = quoted.filter_map(|line| line.strip_prefix("sudo shoald "));
        let words: Vec<_> = lines.find(|it| it.starts_with(command)).unwrap().split(' ').collect();
        let consent: &[&str] = if command == "recover" { &["--yes"] } else { &[] };
        offline(self.path(), &[words, self.flags(consent)].concat()).unwrap();
    }

    fn assert_exports_newer_files(&self, finding: &Value) {
        self.follow(finding, "export");
        for (key, body) in newer_files() {
            let path = self.path().join("restored/new").join(key);
            assert!(fs::read_to_string(path).unwrap() == body, "{key}");
        }
    }
}

/// Their blocks differ from those of the older files.
fn newer_files() -> [(&'static str, String); 3] {
    objects().map(|(key, body)| (key, format!("newer {body}")))
}

fn put_newer_files(daemon: &Daemon) {
    for (key, body) in newer_files() {
        daemon.retry(&format!("PUT /api/v1/objects/new/{key}"), &body);
    }
}

fn assert_serves_newer_files(daemon: &Daemon) {
    for (key, body) in newer_files() {
        assert!(daemon.retry(&format!("GET /api/v1/objects/new/{key}"), "").ends_with(&body));
    }
}

/// Waits until exactly these failures of the check are reported, and returns them.
fn wait_for_findings(daemon: &Daemon, texts: &[&str]) -> Vec<Value> {
    let mut found = Vec::new();
    daemon.wait_until(&format!("the findings {texts:?}"), || {
        let status = json(&daemon.retry("GET /api/v1/status", ""));
        found.clone_from(status["findings"].as_array().unwrap());
        found.retain(|finding| finding["check"] == "newer-names");
        let matches = |(it, text): (&Value, &&str)| it["message"].as_str().unwrap().contains(text);
        let is_expected = found.len() == texts.len() && found.iter().zip(texts).all(matches);
        let summary = status["safety"]["summary"].as_str().unwrap();
        assert!(!is_expected || texts.is_empty() || !summary.contains("are safe"), "{summary}");
        is_expected && (texts.is_empty() || status["gc_paused"] == true)
    });
    found
}

fn assert_resume_refused(daemon: &Daemon) {
    let mut response = (503, String::new());
    daemon.wait_until("a decision", || {
        response = daemon.request(daemon.connect(), GC, RESUME);
        response.0 != 503
    });
    assert!(response.0 == 409 && response.1.contains(GIVE_UP), "{response:?}");
}

/// Checks that nothing is held, and that collection frees none of the newer files.
fn assert_ended(daemons: &[Daemon]) {
    daemons.iter().for_each(|daemon| drop(wait_for_findings(daemon, &[])));
    daemons[0].retry(GC, RESUME);
    daemons[0].wait_for("block references restored after the recovery");
    daemons[0].wait_for("freed_blocks=");
    daemons.iter().for_each(assert_serves_newer_files);
    assert_eq!(json(&daemons[0].retry("GET /api/v1/cluster/settings", ""))["gc_paused"], false);
}

/// Returns a running cluster of three that has an older file.
fn three_peers() -> ([Machine; 3], [Daemon; 3]) {
    let machines = ["a", "b", "c"].map(|name| Machine::new(name, ON_HDD));
    let a = machines[0].start(&[]);
    a.use_lasting_token();
    let [b, c] = [1, 2].map(|index| machines[index].join("--join", &a));
    a.retry("PATCH /api/v1/cluster/settings", r#"{"replicas": 3}"#);
    a.wait_until("three voters", || {
        json(&a.retry("GET /api/v1/status", ""))["health"]["voters_online"] == 3
    });
    a.retry("PUT /api/v1/objects/old/file", "older");
    (machines, [a, b, c])
}

/// Waits until every peer has every block and name.
fn wait_for_copies(daemons: &[Daemon]) {
    for daemon in daemons {
        daemon.retry("GET /api/v1/objects/new/large", "");
        daemon.wait_until("every replica", || {
            json(&daemon.retry("GET /api/v1/fsck", ""))["problems"] == Value::Array(Vec::new())
        });
    }
}

/// Returns a stopped, lone peer whose data directory lacks the newer files.
fn rolled_back_peer(flags: &[&str]) -> Machine {
    let machine = Machine::new("a", &[ON_HDD, flags].concat());
    let daemon = machine.start(&[]);
    daemon.use_lasting_token();
    daemon.retry("PUT /api/v1/objects/old/file", "older");
    stop(daemon);
    machine.take_image();
    let daemon = start_appending(machine.path(), &machine.flags(&[]));
    put_newer_files(&daemon);
    stop(daemon);
    machine.roll_back();
    machine
}

#[test]
#[ignore = "long"]
fn a_copy_stays_held_after_the_log_has_passed_it_until_it_is_given_up() {
    let machine = rolled_back_peer(WITH_KEY);
    let before = machine.rescue_copy();
    let moving = [&["move-blocks", "--to=ssd"], WITH_KEY].concat();
    assert_command_refused(machine.path(), &moving, "has newer names than the data directory");
    let daemon = machine.start(&["--moved"]);
    for number in 0..50 {
        daemon.retry(&format!("PUT /api/v1/objects/other/{number}"), "other");
    }
    stop(daemon);
    let daemon = machine.start(&[]);
    let findings = wait_for_findings(&daemon, &["it names 3 files"]);
    let laptop = Laptop::new();
    laptop.log_in(&daemon, &address(&daemon), 1);
    assert_fails(&laptop.run("fsck"), 0, "is ahead of the cluster's history");
    assert_fails(&laptop.run("gc --resume"), 4, GIVE_UP);
    stop(daemon);
    assert_eq!(machine.rescue_copy(), before);
    assert_command_refused(machine.path(), &moving, "must keep its rescue copy");
    machine.assert_exports_newer_files(&findings[0]);

    let daemon = machine.start(&[]);
    wait_for_findings(&daemon, &["it names 3 files"]);
    let blocks = daemon.metric("shoal_store_blocks");
    laptop.log_in(&daemon, &address(&daemon), 1);
    laptop.retry(&daemon, GIVE_UP);
    wait_for_findings(&daemon, &[]);
    daemon.wait_until("collection", || daemon.metric("shoal_store_blocks") < blocks);
    stop(daemon);
    let daemon = machine.start(&[]);
    wait_for_findings(&daemon, &[]);
    assert_eq!(json(&daemon.retry("GET /api/v1/cluster/settings", ""))["gc_paused"], false);
}

#[test]
#[ignore = "long"]
fn a_disk_that_returns_is_compared() {
    let machine = rolled_back_peer(&["--blocks-dir=ssd"]);
    machine.shell("mv hdd away");
    let daemon = machine.start(&["--moved"]);
    wait_for_findings(&daemon, &["ssd on a is ahead"]);
    daemon.retry(&format!("{GC}?give_up_newer_names=true"), RESUME);
    wait_for_findings(&daemon, &[]);
    machine.shell("mv away hdd");
    wait_for_findings(&daemon, &["hdd on a is ahead"]);
    assert_resume_refused(&daemon);
}

#[test]
#[ignore = "long"]
fn a_recovery_from_the_disk_restores_the_small_blocks_that_the_old_index_lacks() {
    let machine = rolled_back_peer(&[]);
    let described = offline(machine.path(), &machine.flags(&["recover"])).unwrap();
    assert!(described.contains("is newer than this data directory"), "{described}");
    assert!(described.contains("gives up 3 files or versions"), "{described}");
    offline(machine.path(), &machine.flags(&["recover", "--from=hdd", "--yes"])).unwrap();
    assert_ended(&[machine.start(&[])]);
}

#[test]
fn a_recovery_counts_the_files_that_it_gives_up_and_says_how_to_save_them() {
    let machine = rolled_back_peer(WITH_KEY);
    let recover = || offline(machine.path(), &machine.flags(&["recover", "--from=hdd"])).unwrap();
    let described = recover();
    assert!(described.contains("gives up no file"), "{described}");
    let daemon = machine.start(&["--moved"]);
    for key in ["one", "two"] {
        daemon.retry(&format!("PUT /api/v1/objects/since/{key}"), &key.repeat(50_000));
    }
    stop(daemon);
    let described = recover();
    assert!(described.contains("gives up 2 files or versions"), "{described}");
    let line = described.split('`').find(|text| text.starts_with("shoald export ")).unwrap();
    offline(machine.path(), &line.split(' ').skip(1).collect::<Vec<_>>()).unwrap();
    let saved = fs::read_to_string(machine.path().join("restored/since/two")).unwrap();
    assert!(saved == "two".repeat(50_000));
}

#[test]
#[ignore = "long"]
fn one_or_all_peers_are_rolled_back() {
    let (machines, daemons) = three_peers();
    daemons.into_iter().for_each(stop);
    machines.iter().for_each(Machine::take_image);
    let daemons = machines.each_ref().map(|machine| machine.start(&[]));
    put_newer_files(&daemons[0]);
    wait_for_copies(&daemons);

    // The others refuse a single peer, and once it has rejoined, its disk has nothing that they lack.
    let [a, b, c] = daemons;
    stop(c);
    machines[2].roll_back();
    let before = machines[2].rescue_copy();
    let mut refused = Daemon::spawn(machines[2].path(), "true", &machines[2].flags(&["--moved"]));
    refused.wait_for("is an older copy");
    refused.child.wait().unwrap();
    assert_eq!(machines[2].rescue_copy(), before);
    let c = machines[2].join("--rejoin", &a);
    wait_for_findings(&c, &[]);
    assert_eq!(json(&c.retry("GET /api/v1/cluster/settings", ""))["gc_paused"], false);

    [c, b, a].into_iter().for_each(stop);
    machines.iter().for_each(Machine::roll_back);
    let before = machines.each_ref().map(Machine::rescue_copy);
    let daemons = machines.each_ref().map(|machine| machine.start(&["--moved"]));
    let held = ["on a is ahead", "on b is ahead", "on c is ahead"];
    let findings = wait_for_findings(&daemons[0], &held);
    assert_resume_refused(&daemons[1]);
    daemons.into_iter().for_each(stop);
    assert_eq!(machines.each_ref().map(Machine::rescue_copy), before);
    machines[2].assert_exports_newer_files(&findings[2]);

    machines[0].follow(&findings[0], "recover");
    let a = machines[0].start(&[]);
    let [b, c] = [1, 2].map(|index| machines[index].join("--rejoin", &a));
    assert_ended(&[a, b, c]);
}

#[test]
#[ignore = "long"]
fn disks_are_adopted_after_a_recovery_of_a_peer_that_was_offline() {
    let (machines, [a, b, c]) = three_peers();
    a.retry("GET /api/v1/objects/old/file", "");
    stop(a);
    put_newer_files(&b);
    assert_serves_newer_files(&c);
    [b, c].into_iter().for_each(stop);
    machines[1..].iter().for_each(|machine| machine.shell("rm -r data"));

    offline(machines[0].path(), &machines[0].flags(&["recover", "--yes"])).unwrap();
    let a = machines[0].start(&[]);
    // No peer can know of the newer names yet.
    a.retry(GC, RESUME);
    let before = machines[1].rescue_copy();
    let b = machines[1].join("--join", &a);
    b.wait_for("it names 3 files");
    stop(b);
    wait_for_findings(&a, &["no peer reports that disk"]);
    assert_resume_refused(&a);
    let b = machines[1].start(&[]);
    let c = machines[2].join("--join", &a);
    let findings = wait_for_findings(&a, &["on b is ahead", "on c is ahead"]);
    assert_resume_refused(&a);
    [c, b, a].into_iter().for_each(stop);
    assert_eq!(machines[1].rescue_copy(), before);
    machines[1].assert_exports_newer_files(&findings[0]);

    machines[1].follow(&findings[0], "recover");
    let b = machines[1].start(&[]);
    let [a, c] = [0, 2].map(|index| machines[index].join("--rejoin", &b));
    assert_ended(&[b, a, c]);
}
