//! Tests `shoal cluster replace` on the peer through which the client has logged in.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use protocol_base::Prng;
use tempfile::TempDir;

use super::login::{Laptop, address, assert_fails};
use super::process::Daemon;

/// With one replica each, some of this many files are almost certainly on the old machine.
const FILES: usize = 48;

/// A client that is killed when dropped.
struct RunningClient(Child);

impl Drop for RunningClient {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

struct Household {
    laptop: Laptop,
    old: Daemon,
    others: Vec<Daemon>,
    dirs: [TempDir; 4],
}

impl Household {
    fn start(replicas: u8) -> Self {
        let dirs = [(); 4].map(|()| tempfile::tempdir().unwrap());
        let old = Daemon::start(dirs[0].path(), "true", &["--name", "attic", "--zone", "attic"]);
        old.use_lasting_token();
        let mut house = Self { laptop: Laptop::new(), old, others: Vec::new(), dirs };
        let url = address(&house.old);
        house.laptop.log_in(&house.old, &url, 1);
        for name in ["barn", "cellar"] {
            let ticket = house.laptop.retry(&house.old, "cluster invite");
            house.join(name, &ticket);
        }
        let Self { laptop, old, .. } = &house;
        laptop.retry(old, &format!("cluster config --replicas {replicas}"));
        laptop.wait_for_three_voters(old);
        laptop.log_in(old, &url, 3);
        for index in 0..FILES {
            old.retry(&format!("PUT /api/v1/objects/box/{index}"), &format!("content {index}"));
        }
        old.wait_until("repair", || {
            laptop.json(old, "cluster status")["safety"]["settled"] == true
        });
        house
    }

    fn join(&mut self, name: &str, ticket: &str) {
        let dir = self.dirs[1 + self.others.len()].path();
        self.others.push(Daemon::start(
            dir,
            "true",
            &["--join", ticket, "--name", name, "--zone", name],
        ));
    }

    fn kill_old(&mut self) {
        self.old.child.kill().unwrap();
        self.old.child.wait().unwrap();
        self.laptop.retry(&self.others[0], "ls box");
    }

    /// Interrupts a replacement at its join line, and joins a machine with the old one's name.
    fn join_successor(&mut self) {
        let spawned = self.laptop.command("cluster replace attic").stdout(Stdio::piped()).spawn();
        let mut client = RunningClient(spawned.unwrap());
        let mut lines = BufReader::new(client.0.stdout.take().unwrap()).lines().map(Result::unwrap);
        let line = lines.find(|line| line.contains("sudo shoald setup --join")).unwrap();
        drop(client);
        assert!(line.ends_with("--zone attic"), "{line}");
        self.join("attic", line.split_whitespace().nth(4).unwrap().trim_matches('\''));
    }

    /// Runs a command that could otherwise wait forever, and checks how it ends.
    fn expect(&self, line: &str, status: i32, message: &str) {
        let path = self.laptop.home.path().join("output");
        let file = File::create(&path).unwrap();
        let spawned =
            self.laptop.command(line).stdout(file.try_clone().unwrap()).stderr(file).spawn();
        let mut client = RunningClient(spawned.unwrap());
        self.others[0].wait_until(line, || client.0.try_wait().unwrap().is_some());
        let output = fs::read_to_string(path).unwrap();
        assert_eq!(client.0.wait().unwrap().code(), Some(status), "{output}");
        assert!(output.contains(message), "{output}");
    }

    fn member_count(&self) -> usize {
        self.laptop.json(&self.others[0], "cluster peers").as_array().unwrap().len()
    }

    fn assert_replaced(&self) {
        let new = &self.others[2];
        self.expect("cluster replace attic --yes", 0, "has been removed already");
        assert_eq!(self.member_count(), 3);
        let profiles = self.laptop.json(new, "profiles");
        let saved = profiles["profiles"][0]["endpoints"].as_array().unwrap();
        assert_eq!(saved.len(), 3, "{profiles}");
        assert!(saved.contains(&format!("http://{}", address(new)).into()), "{profiles}");
        for index in 0..FILES {
            assert_eq!(
                self.laptop.retry(new, &format!("cat box/{index}")),
                format!("content {index}")
            );
        }
    }
}

#[test]
#[ignore = "long"]
fn a_live_machine_is_drained_before_its_removal() {
    let mut house = Household::start(1);
    assert_fails(&house.laptop.run("cluster replace attic --with attic"), 2, "itself");
    house.join_successor();
    house.expect("cluster replace attic", 0, "Replaced attic.");
    house.kill_old();
    house.assert_replaced();
}

#[test]
#[ignore = "long"]
fn a_dead_machine_is_removed_after_confirmation() {
    let mut house = Household::start(3);
    house.kill_old();
    house.join_successor();
    house.expect("cluster replace attic", 2, "add --yes");
    assert_eq!(house.member_count(), 4);
    // All peers run on this machine.
    house.expect("cluster replace attic --yes", 0, "one failure could still lose files");
    house.assert_replaced();
}

#[test]
#[ignore = "long"]
fn a_sync_and_the_status_say_when_files_are_at_one_site() {
    let mut house = Household::start(3);
    let safety = house.laptop.json(&house.old, "cluster status")["safety"].clone();
    assert_eq!(safety["counted"]["margin"]["peers"], 2, "{safety}");
    assert_eq!(safety["failures_tolerated"], 0, "all peers run on this machine: {safety}");
    house.laptop.retry(&house.old, "cluster set cellar --zone barn");
    house.kill_old();
    let folder = house.dirs[3].path();
    fs::write(folder.join("photo"), "new").unwrap();
    let gateway = &house.others[0];
    let summary = house.laptop.json(gateway, &format!("sync {} shoal://box/new", folder.display()));
    assert_eq!(summary["one_site_only"], true, "{summary}");
    gateway.wait_until("the count", || {
        house.laptop.retry(gateway, "cluster status").contains("one site only")
    });
}

#[test]
#[ignore = "long"]
fn a_dead_machine_with_the_only_copy_of_a_file_stays_a_member() {
    let mut house = Household::start(1);
    house.kill_old();
    house.expect("cluster remove attic", 4, "could lose files");
    house.join_successor();
    house.expect("cluster replace attic --yes", 4, "could lose files");
    assert_eq!(house.member_count(), 4);
}

#[test]
fn a_drain_onto_a_machine_that_is_too_small_is_refused() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let old = Daemon::start(dirs[0].path(), "true", &["--name=attic"]);
    let laptop = Laptop::new();
    laptop.log_in(&old, &address(&old), 1);
    let mut random = Prng::new(1);
    let content: Vec<u8> = (0..1_500_000).flat_map(|_| random.next_u64().to_le_bytes()).collect();
    fs::write(laptop.home.path().join("file"), content).unwrap();
    laptop.retry(&old, "upload file --to shoal://box/file");
    let ticket = laptop.retry(&old, "cluster invite");
    let flags = ["--name=small", "--capacity=10MB", "--join", &ticket];
    let _new = Daemon::start(dirs[1].path(), "true", &flags);
    old.wait_until("the peers' sizes", || {
        let status = laptop.json(&old, "top");
        status["peers"][0]["stats"]["stored_bytes"].as_u64() > Some(11_000_000)
            && status["peers"][1]["reachable"] == true
    });
    for line in ["cluster drain attic --wait 0", "cluster replace attic --with small"] {
        assert_fails(&laptop.run(line), 4, "limited by small");
    }
    assert!(!laptop.retry(&old, "cluster peers").contains("draining"));
    assert_fails(&laptop.run("cluster drain attic --wait 0 --force"), 6, "still draining");
}
