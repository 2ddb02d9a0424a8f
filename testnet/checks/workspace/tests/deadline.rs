//! Checks that `testnet/test` ends a step at its deadline, and says what was still running.
#![cfg(test)]

use std::path::Path;
use std::process::Command;
use std::{env, fs, thread};

/// Runs two steps in one lane. The first leaves a process behind, and runs the `sample` tests.
const RUN: &str = r#"
set -euo pipefail
for file in steps deadline schedule; do . "../$file.sh"; done
logs=$1 full=false resumes=false queue=(hangs passes)
printf 'samples\tCargo.toml\t%s\n' "$0" >"$logs/test-binaries"
step_hangs() {
    (setsid sleep 600 & echo $! >"$logs/orphan")
    SAMPLE_HANGS=1 RUST_TEST_THREADS=2 run_rust_tests samples sample_
}
step_passes() { true; }
# The short deadline starts once a test has finished, however slow this machine is.
deadline_of() {
    [ "$1" = hangs ] || { echo 600; return; }
    until grep -qs 'ok$' "$logs/hangs.log" || [ $SECONDS -gt 120 ]; do sleep 0.1; done
    echo 1
}
run_lanes "${queue[*]}"
"#;

#[test]
fn sample_that_finishes() {}

#[test]
fn sample_that_hangs_on_request() {
    while env::var_os("SAMPLE_HANGS").is_some() {
        thread::park();
    }
}

#[test]
fn a_hung_step_fails_and_the_next_one_runs() {
    let logs = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("logs-{}", std::process::id()));
    fs::create_dir_all(&logs).unwrap();
    let binary = env::current_exe().unwrap();
    let output = Command::new("bash").args(["-c", RUN]).args([&binary, &logs]).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let read = |name: &str| fs::read_to_string(logs.join(name)).unwrap();
    assert!(read("hangs.result").starts_with("FAILED") && read("passes.result").starts_with("ok"));

    let log = read("hangs.log");
    let command_line = format!("{} sample_\n", binary.display());
    assert!(log.contains(&command_line) && log.contains("sleep 600\n"), "{log}");
    assert!(log.contains("start):\nsample_that_hangs_on_request\nNote: "), "{log}");
    // A process that has ended has no command line, even before its parent reaps it.
    let orphan = fs::read(format!("/proc/{}/cmdline", read("orphan").trim()));
    assert!(orphan.unwrap_or_default().is_empty());
    fs::remove_dir_all(logs).unwrap();
}
