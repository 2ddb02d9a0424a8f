//! Tests of `top`, `doctor`, and output that differs on a terminal.

use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use protocol_api::{Health, Moved, Peer, PeerStatus, Queue, RepairStatus, Status, doctor};
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

use crate::fake::{CLUSTER, FakePeer, LOST};
use crate::{DeadPeer, assert_exit, command, home, login, shoal, text};

/// Starts a peer of a cluster that has warnings but no failures, and very long names.
fn peer(cluster_id: &str, summary: &str) -> FakePeer {
    let peer = Peer {
        peer_id: "1".repeat(52),
        name: "倉庫\x1b[2J".repeat(6),
        zone: "z".repeat(64),
        capacity: u64::MAX,
        used: 1023 << 30,
        state: "draining".into(),
        raft: "learner".into(),
        ..Peer::default()
    };
    let mut status = Status {
        cluster_id: cluster_id.into(),
        health: Health { summary: summary.into(), quorum: true, ..Health::default() },
        peers: vec![PeerStatus { peer, reachable: true, ..PeerStatus::default() }],
        ..Status::default()
    };
    doctor::assess(&mut status, &doctor::Facts::default());
    let fake = FakePeer::start();
    fake.script("GET /api/v1/status", &[(200, &json!(status).to_string())]);
    fake
}

#[test]
fn piped_and_json_status_show_the_usable_space() {
    let (home, fake) = (home(), FakePeer::start());
    let capacity = json!({ "state": "full", "summary": "", "replicas": 3, "raw_bytes": 9000,
        "usable_bytes": 2048, "free_bytes": 0, "writable_bytes": 0, "limited_by": ["b", "c"] });
    let mut status = json!(Status::default());
    status["capacity"] = capacity.clone();
    fake.script("GET /api/v1/status", &[(200, &status.to_string())]);
    fake.script("GET /api/v1/cluster", &[(200, CLUSTER)]);
    let run = |args: &[&str]| text(&shoal(&[&fake.url], args, home.path()));
    let piped = run(&["cluster", "status"]);
    let fields = "usable 2.00 KiB  free 0 B  limited by b,c  full: uploads fail\nPEER";
    assert!(piped.contains(fields), "{piped}");
    let document: Value = serde_json::from_str(&run(&["cluster", "status", "--json"])).unwrap();
    assert_eq!(document["capacity"], capacity);
}

#[test]
fn maintenance_commands_confirm_the_start() {
    let (home, fake) = (home(), FakePeer::start());
    fake.script("POST /api/v1/repair/", &[(202, "")]);
    let run = |args: &[&str]| text(&shoal(&[&fake.url], args, home.path()));
    assert!(run(&["gc"]).starts_with("garbage collection started"));
    assert!(run(&["scrub", "start"]).starts_with("scrub started"));
}

/// The client on a pseudo-terminal, provided by `script` from util-linux.
pub(crate) struct Terminal {
    child: Child,
    shown: Vec<u8>,
}

impl Terminal {
    pub(crate) fn start(peers: &[&str], args: &str, directory: &Path) -> Self {
        let client = command(peers, &[], directory);
        let line = format!("stty cols 120 rows 30; timeout --foreground 60 \"$CLIENT\" {args}");
        let mut script = Command::new("script");
        script
            .args(["-qec", &line, "/dev/null"])
            .env("SHELL", "/bin/sh")
            .env("CLIENT", client.get_program());
        for (name, value) in client.get_envs() {
            match value {
                Some(value) => script.env(name, value),
                None => script.env_remove(name),
            };
        }
        Self {
            child: script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap(),
            shown: Vec::new(),
        }
    }

    fn wait_for(&mut self, text: &str) {
        while !self.shown.ends_with(text.as_bytes()) {
            let mut byte = [0];
            let read = self.child.stdout.as_mut().unwrap().read_exact(&mut byte);
            assert!(read.is_ok(), "no {text:?} in {:?}", String::from_utf8_lossy(&self.shown));
            self.shown.extend(byte);
        }
    }

    /// Types `keys`, waits for a successful exit, and returns everything that was shown.
    pub(crate) fn finish(mut self, keys: &str) -> String {
        self.child.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
        self.child.stdout.as_mut().unwrap().read_to_end(&mut self.shown).unwrap();
        let shown = String::from_utf8(self.shown).unwrap();
        assert!(self.child.wait().unwrap().success(), "{shown:?}");
        shown
    }
}

#[test]
#[ignore = "needs script"]
fn cluster_status_leads_with_health_and_fits_a_terminal() {
    let (peer, home) = (peer("a", &"Healthy ".repeat(20)), home());
    let shown = Terminal::start(&[&peer.url], "cluster status", home.path()).finish("");
    assert!(shown.starts_with("Healthy") && !shown.contains('\x1b'), "{shown:?}");
    assert!(shown.lines().all(|line| line.width() <= 100), "{shown}");
    let piped = text(&shoal(&[&peer.url], &["cluster", "status"], home.path()));
    assert!(piped.starts_with("cluster a  id 00ff  epoch 7  leader -  peers alive 1 of 1\nPEER"));
}

#[test]
#[ignore = "needs script"]
fn queue_and_repair_change_their_layout_only_on_a_terminal() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script("GET /api/v1/queue", &[(200, &json!(Queue::default()).to_string())]);
    peer.script("GET /api/v1/repair", &[(200, &json!(RepairStatus::default()).to_string())]);
    for (line, terminal, piped) in [
        ("queue", "Machine ", "0 waiting"),
        ("repair status", "Under-replicated blocks  0", "no under-replicated blocks"),
        ("scrub status", "Scrub ", "scrub: next pass"),
    ] {
        assert!(Terminal::start(&[&peer.url], line, home.path()).finish("").starts_with(terminal));
        let args: Vec<_> = line.split(' ').collect();
        assert!(text(&shoal(&[&peer.url], &args, home.path())).starts_with(piped));
    }
}

#[test]
#[ignore = "needs script"]
fn the_login_prompt_hides_the_token() {
    let (peer, home) = (login::peer(), home());
    let mut terminal = Terminal::start(&[&peer.url], "login", home.path());
    terminal.wait_for("API token");
    assert!(!terminal.finish("secret\n").contains("secret"));
    assert_eq!(peer.recorded("GET /api/v1/whoami")[0].headers["authorization"], "Bearer secret");
}

#[test]
#[ignore = "needs script"]
fn top_fails_over_and_restores_the_terminal() {
    let (first, second, home) = (peer("a", "FIRST"), peer("a", "SECOND"), home());
    let mut terminal =
        Terminal::start(&[&first.url, &second.url], "top --interval 100ms", home.path());
    terminal.wait_for("FIRST");
    first.script("GET", &[(LOST, "")]);
    terminal.wait_for("SECOND");
    second.script("GET", &[(LOST, "")]);
    terminal.wait_for("Reconnecting");
    assert!(terminal.finish("q").contains("\x1b[?1049l"), "it leaves the alternate screen");
}

#[test]
#[ignore = "needs script"]
fn a_progress_bar_is_erased_together_with_ctrl_c() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script("POST /api/v1/cluster/peers/12D3KooX/drain", &[(202, "")]);
    // The shell must survive the signal, and a dumb terminal gets no bar.
    let line = "--version; trap : INT; \
                TERM=xterm timeout --foreground 60 \"$CLIENT\" cluster drain a0; test $? = 130";
    let mut terminal = Terminal::start(&[&peer.url], line, home.path());
    terminal.wait_for("moving files off a0");
    let shown = terminal.finish("\x03");
    let drawings: Vec<_> = shown.split_once('\n').unwrap().1.split('\r').collect();
    assert!(drawings.iter().all(|it| it.width() < 120 && !it.contains('\n')), "{shown:?}");
    assert!(drawings.ends_with(&[&" ".repeat(119), ""]), "{shown:?}");
}

#[test]
#[ignore = "needs script"]
fn a_terminal_shows_machines_by_name_unless_ids_are_asked_for() {
    let (peer, home) = (FakePeer::start(), home());
    let moved = Moved { peer: "12D3KooX".into(), jobs: 7, bytes: 0 };
    let queue = Queue { peer: "other".into(), given: vec![moved], ..Queue::default() };
    peer.script("GET /api/v1/queue", &[(200, &json!(queue).to_string())]);
    peer.script("DELETE /api/v1/cluster/peers/12D3KooX", &[(204, "")]);
    for (line, expected) in [
        ("cluster peers", "a0    alive"),
        ("cluster remove a0", "removed a0"),
        ("queue", "a0 took over 7 jobs"),
    ] {
        let show = |line: &str| Terminal::start(&[&peer.url], line, home.path()).finish("");
        let shown = show(line);
        assert!(shown.contains(expected) && !shown.contains("12D3KooX"), "{shown}");
        assert!(show(&format!("{line} --ids")).contains("12D3KooX"), "{line}");
    }
}

#[test]
fn top_prints_snapshots_when_piped() {
    let (peer, home) = (peer("a", "Healthy"), home());
    let run = |args: &[&str]| text(&shoal(&[&peer.url], args, home.path()));
    let table = run(&["top"]);
    assert!(table.starts_with("Healthy\nNAME") && !table.contains('\x1b'), "{table:?}");
    let lines = run(&["top", "--json", "--count", "2", "--interval", "100ms"]);
    let ids = lines.lines().map(|line| serde_json::from_str::<Status>(line).unwrap().cluster_id);
    assert_eq!(ids.collect::<Vec<_>>(), ["a", "a"]);
}

#[test]
fn the_exit_status_of_doctor_reflects_its_worst_finding() {
    let (own, other, dead, home) = (peer("a", ""), peer("b", ""), DeadPeer::bind(), home());
    for (peers, status, message) in [
        (&[own.url.as_str()][..], 0, "warning"),
        (&[&dead.url, &own.url], 8, &dead.url),
        (&[&own.url, &other.url], 8, "different clusters"),
        (&[&dead.url], 6, "shoald is running"),
    ] {
        let checked = shoal(peers, &["doctor", "--json"], home.path());
        assert_exit(&checked, status, "");
        assert!(text(&checked).contains(message), "{}", text(&checked));
        let report: Value = serde_json::from_slice(&checked.stdout).unwrap();
        for finding in report["findings"].as_array().unwrap() {
            assert_eq!(finding["remedy"].is_null(), finding["severity"] == "ok", "{finding}");
        }
    }
    assert_exit(&shoal(&[&own.url], &["doctor", "--strict"], home.path()), 8, "");
}
