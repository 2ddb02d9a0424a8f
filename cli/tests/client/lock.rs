//! Tests of running a command under `shoal lock`.

use std::fs;
use std::path::Path;
use std::process::{Child, Output, Stdio};

use serde_json::{Value, json};

use crate::fake::{FakePeer, LOST, SILENT, problem};
use crate::{assert_exit, command, eventually, home, shoal, text};

const LOCK: &str = "POST /api/v1/locks/n";
const GRANTED: &str = r#"{"state":"granted","fence":7,"expires_in_ms":3000}"#;
const GRANTED_LONG: &str = r#"{"state":"granted","fence":7,"expires_in_ms":60000}"#;
const QUEUED: &str = r#"{"state":"queued","position":3}"#;
const RELEASED: &str = r#"{"state":"released"}"#;

/// Returns the operation and JSON body of each lock request.
fn operations(peer: &FakePeer) -> Vec<(String, Value)> {
    let bodies = peer.recorded(LOCK).into_iter();
    let bodies = bodies.map(|recorded| serde_json::from_str::<Value>(&recorded.body).unwrap());
    bodies.map(|body| (body["op"].as_str().unwrap().to_owned(), body)).collect()
}

fn ops(peer: &FakePeer) -> Vec<String> {
    operations(peer).into_iter().map(|(op, _)| op).collect()
}

fn lost() -> String {
    String::from_utf8(problem(409, "conflict", "the lease is over")).unwrap()
}

fn locked(peer: &FakePeer, options: &[&str], script: &str, directory: &Path) -> Output {
    let args = [&["lock", "n"], options, &["--", "sh", "-c", script]].concat();
    shoal(&[&peer.url], &args, directory)
}

#[test]
fn passes_the_fencing_token_and_forwards_the_exit_status() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(200, GRANTED_LONG), (200, RELEASED)]);
    let output = locked(&peer, &["--ttl", "60"], "echo $SHOAL_FENCE; exit 42", home.path());
    assert_exit(&output, 42, "");
    assert_eq!(text(&output), "7\n");
    let requests = operations(&peer);
    assert_eq!(ops(&peer), ["acquire", "release"]);
    assert_eq!((&requests[0].1["ttl_ms"], &requests[1].1["fence"]), (&json!(60_000), &json!(7)));
    assert_eq!(requests[0].1["owner"], requests[1].1["owner"]);
    peer.script(LOCK, &[(200, GRANTED_LONG), (200, RELEASED)]);
    assert_exit(&locked(&peer, &[], "kill -9 $$", home.path()), 137, "");
    peer.script(LOCK, &[(200, GRANTED_LONG), (200, RELEASED)]);
    let absent = shoal(&[&peer.url], &["lock", "n", "--", "./nowhere"], home.path());
    assert_exit(&absent, 3, "cannot run ./nowhere");
    assert_eq!(
        ops(&peer).last().unwrap(),
        "release",
        "the lock is released if the command cannot start"
    );
}

#[test]
fn retries_a_queued_acquisition_as_the_same_owner() {
    let (peer, home) = (FakePeer::start(), home());
    // During the wait, a response is lost and the cluster briefly has no leader.
    let no_leader = String::from_utf8(problem(503, "unavailable", "no leader")).unwrap();
    let responses = [
        (202, QUEUED),
        (LOST, ""),
        (503, &*no_leader),
        (202, QUEUED),
        (200, GRANTED_LONG),
        (200, RELEASED),
    ];
    peer.script(LOCK, &responses);
    assert_exit(&locked(&peer, &["--ttl", "9"], "true", home.path()), 0, "");
    let requests = operations(&peer);
    assert_eq!(ops(&peer), ["acquire", "acquire", "acquire", "acquire", "acquire", "release"]);
    assert!(requests.iter().all(|(_, body)| body["owner"] == requests[0].1["owner"]));
    assert_eq!(requests[0].1["wait_ms"], 3000, "shorter than the queue entry's lease");
    peer.state.lock().unwrap().recorded.clear();
    peer.script(LOCK, &[(LOST, "")]);
    assert_exit(&locked(&peer, &[], "true", home.path()), 6, "check that shoald is running");
}

#[test]
fn leaves_the_queue_when_the_wait_times_out() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(202, QUEUED), (200, RELEASED)]);
    let late = locked(&peer, &["--wait", "0"], "echo ran", home.path());
    assert_exit(&late, 6, "lock n was not granted in 0 s, 2 ahead in the queue");
    assert_eq!(
        (text(&late), ops(&peer)),
        (String::new(), vec!["acquire".into(), "release".into()])
    );
}

#[test]
fn lost_lease_terminates_the_process_group() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(200, GRANTED), (200, GRANTED), (409, &lost())]);
    let script = "trap 'echo terminated >> log; exit 0' TERM; sleep 1000 > /dev/null 2>&1 & echo $! > pid; echo started >> log; wait";
    let output = locked(&peer, &["--ttl", "3"], script, home.path());
    assert_exit(&output, 4, "lost lock n");
    assert_exit(&output, 4, "the lease is over");
    assert_eq!(fs::read_to_string(home.path().join("log")).unwrap(), "started\nterminated\n");
    let pid = fs::read_to_string(home.path().join("pid")).unwrap();
    assert!(eventually(|| !is_running(pid.trim())), "its descendants were terminated too");
    let renewed = &operations(&peer)[1];
    assert_eq!((renewed.0.as_str(), &renewed.1["fence"]), ("renew", &json!(7)));
}

fn is_running(pid: &str) -> bool {
    // A zombie is still listed, but has an empty command line.
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty())
}

#[test]
fn failed_renewal_kills_a_command_that_ignores_sigterm() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(200, GRANTED), (LOST, "")]);
    let script = "trap '' TERM; echo started > log; while :; do sleep 0.1; done";
    let output = locked(&peer, &["--ttl", "3"], script, home.path());
    assert_exit(&output, 4, "no peer could renew it in time");
    assert!(home.path().join("log").exists());
}

#[test]
fn reports_a_lease_that_expired_before_release() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(200, GRANTED_LONG), (409, &lost())]);
    assert_exit(&locked(&peer, &["--ttl", "60"], "true", home.path()), 4, "the lease is over");
    peer.script(LOCK, &[(200, GRANTED_LONG), (LOST, "")]);
    let left = locked(&peer, &["--ttl", "60"], "exit 3", home.path());
    assert_exit(&left, 3, "the lock is released when its 60 s lease expires");
}

#[test]
fn forwards_signals() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(200, GRANTED_LONG), (200, GRANTED_LONG)]);
    let script = "trap 'echo int; exit 9' INT; trap 'echo usr1; kill -INT $PPID' USR1; kill -USR1 $PPID; while :; do sleep 0.1; done";
    let args = ["lock", "n", "--ttl", "60", "--", "sh", "-c", script];
    let output = shoal(&[&peer.url], &args, home.path());
    assert_exit(&output, 9, "");
    assert_eq!(text(&output), "usr1\nint\n");
}

#[test]
fn interrupted_wait_leaves_the_queue() {
    let (peer, home) = (FakePeer::start(), home());
    peer.script(LOCK, &[(202, QUEUED)]);
    let mut waiting = command(&[&peer.url], &["lock", "n", "--", "true"], home.path());
    let waiting = waiting.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    while ops(&peer).is_empty() {
        std::thread::yield_now();
    }
    interrupt(&waiting);
    assert_exit(&waiting.wait_with_output().unwrap(), 130, "");
    assert_eq!(ops(&peer).last().unwrap(), "release");
}

#[test]
fn interrupted_wait_releases_a_concurrent_grant() {
    let holds = String::from_utf8(problem(400, "invalid", "release needs the fence")).unwrap();
    // The withdrawal either is rejected because the lock is held, or succeeds just before the
    // acquisition arrives.
    for withdrawn in [(400, &*holds), (200, RELEASED)] {
        for holder in [None, Some("another owner")] {
            let (peer, home) = (FakePeer::start(), home());
            peer.script(LOCK, &[(SILENT, ""), withdrawn, (200, RELEASED)]);
            let mut waiting = command(&[&peer.url], &["lock", "n", "--", "true"], home.path());
            let waiting = waiting.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
            while ops(&peer).is_empty() {
                std::thread::yield_now();
            }
            let owner = operations(&peer)[0].1["owner"].as_str().unwrap().to_owned();
            let owner = holder.map_or(owner, str::to_owned);
            let held = json!({ "name": "n", "owner": owner, "fence": 9, "waiting": 0 });
            peer.script("GET /api/v1/locks/n", &[(200, &held.to_string())]);
            interrupt(&waiting);
            assert_exit(&waiting.wait_with_output().unwrap(), 130, "");
            let fences: Vec<_> =
                operations(&peer).into_iter().map(|(_, body)| body["fence"].clone()).collect();
            let released = if holder.is_none() { vec![json!(9)] } else { vec![] };
            assert_eq!(fences, [vec![Value::Null, Value::Null], released].concat());
        }
    }
}

#[test]
fn releases_a_grant_whose_first_renewal_fails() {
    let (peer, home) = (FakePeer::start(), home());
    let stale = r#"{"state":"granted","fence":7,"expires_in_ms":0}"#;
    let no_leader = String::from_utf8(problem(503, "unavailable", "no leader")).unwrap();
    peer.script(LOCK, &[(200, stale), (503, &no_leader), (200, RELEASED)]);
    assert_exit(&locked(&peer, &[], "true", home.path()), 6, "no leader");
    assert_eq!(ops(&peer), ["acquire", "renew", "release"]);
    assert_eq!(operations(&peer)[2].1["fence"], json!(7));
}

#[test]
fn help_explains_the_effect_of_sigkill() {
    let home = home();
    let help = text(&shoal(&["http://h"], &["lock", "--help"], home.path()));
    let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(help.contains("killed (SIGKILL), its command keeps running"), "{help}");
}

fn interrupt(child: &Child) {
    let pid = rustix::process::Pid::from_child(child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
}

#[test]
fn shows_the_lock_without_a_command() {
    let (peer, home) = (FakePeer::start(), home());
    let free = r#"{"name":"n","owner":null,"fence":null,"waiting":0}"#;
    peer.script("GET /api/v1/locks/n", &[(200, free)]);
    let shown = shoal(&[&peer.url], &["lock", "n"], home.path());
    assert_eq!(text(&shown), "lock n  free  waiting 0\n");
    let run = ["lock", "n", "--json", "--", "true"];
    assert_exit(&shoal(&[&peer.url], &run, home.path()), 2, "--json cannot be combined");
}
