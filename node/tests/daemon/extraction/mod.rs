//! Tests that documents are parsed in confinement, and that a hostile one costs one skipped file.

mod documents;
mod kernels;
mod programs;
mod recognition;
mod thumbnails;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use protocol_base::limits::TEXT_BYTES_MAX;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::process::{Daemon, shoald};
use documents::{decompression_bomb, pdf, render, scanned_page, text_page};

/// Shell commands that choose which system programs `shoald` finds.
const REAL_PROGRAMS: &str = "true";
const NO_PROGRAMS: &str = "export PATH=";
const FAKE_PDFTOTEXT: &str = concat!(
    r#"install -D "$CARGO_MANIFEST_DIR/tests/daemon/extraction/pdftotext.sh" bin/pdftotext"#,
    r#" && export PATH="$PWD/bin""#
);

/// Leaves the parsers the least memory, on any machine.
const NO_SPARE_MEMORY: &str = "--memory=4096GiB";

/// Parsers have the lowest priority, so they are slow while other tests run.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Returns a document that makes the fake `pdftotext` run shell commands.
fn subverting(commands: &str) -> Vec<u8> {
    format!("%PDF-1.4\n{commands}\n").into()
}

/// Runs `shoald extract-text`, and returns the text or the error.
fn extract(setup: &str, flags: &[&str], file: &[u8]) -> Result<String, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("input");
    fs::write(&path, file).unwrap();
    let mut command = shoald(dir.path(), setup);
    command.arg("extract-text").args(flags).stdin(File::open(path).unwrap());
    let output = command.output().unwrap();
    if output.status.success() {
        Ok(String::from_utf8(output.stdout).unwrap())
    } else {
        Err(String::from_utf8(output.stderr).unwrap())
    }
}

#[track_caller]
fn assert_fails(outcome: Result<String, String>, expected: &str) {
    let error = outcome.unwrap_err();
    assert!(error.contains(expected), "{error}");
}

fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = probe() {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn pages(text: &str) -> Vec<&str> {
    text.trim_end_matches('\n').split_terminator('\x0c').map(str::trim).collect()
}

fn assert_reads_pdfs(setup: &str) {
    let file = pdf(&[text_page("herring"), String::new(), text_page("mackerel")]);
    assert_eq!(pages(&extract(setup, &[], &file).unwrap()), ["herring", "", "mackerel"]);
    assert_fails(extract(setup, &[], &file[..40]), "damaged: ");
}

#[test]
#[ignore = "needs pdftotext"]
fn pdfs_are_read_with_pdftotext() {
    // Without this check, the daemon would fall back to its own parser.
    assert_reads_pdfs("hash pdftotext");
}

#[test]
fn pdfs_are_read_without_pdftotext() {
    assert_reads_pdfs(NO_PROGRAMS);
    assert_fails(
        extract(NO_PROGRAMS, &[], &b"\x7fELF\x02\x01\x01\0\0\0\0\0".repeat(9)),
        "unsupported: ",
    );
}

#[test]
#[ignore = "needs tesseract, pdftoppm and pdftotext"]
fn pictures_and_scanned_pages_are_recognised_if_ocr_is_on() {
    let original = pdf(&[text_page("The harbour opens at seven")]);
    let picture = render(&original, "-png");
    let mixed = [text_page("cover"), scanned_page(&render(&original, "-gray"))];
    assert_fails(extract(REAL_PROGRAMS, &[], &picture), "needs_ocr: ");
    assert_fails(extract(REAL_PROGRAMS, &[], &pdf(&mixed[1..])), "needs_ocr: ");

    let text = extract(REAL_PROGRAMS, &["--ocr", "eng"], &picture).unwrap();
    assert!(text.contains("harbour") && !text.contains('\x0c'), "{text:?}");
    let text = extract(REAL_PROGRAMS, &["--ocr", "eng"], &pdf(&mixed)).unwrap();
    assert!(matches!(pages(&text)[..], ["cover", scan] if scan.contains("harbour")), "{text:?}");
}

#[test]
#[ignore = "needs tesseract and pdftoppm"]
fn ocr_needs_tesseract_and_each_language() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Daemon::spawn(dir.path(), NO_PROGRAMS, &["--ocr", "eng"]);
    daemon.wait_for("tesseract is not on PATH");
    assert!(!daemon.child.wait().unwrap().success());
    assert_fails(extract(REAL_PROGRAMS, &["--ocr", "eng+xyz"], b""), "lacks the language xyz");
    assert_fails(extract(REAL_PROGRAMS, &["--ocr", "true"], b""), "such as eng+deu");
}

#[test]
fn a_system_program_cannot_reach_files_sockets_or_other_processes() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    fs::write(&secret, "secret\n").unwrap();
    let path = secret.path().display();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let inherit = format!("exec 7<'{path}' && export SECRET=1");
    let attempts = [
        format!("true <'{path}'"),
        format!("true >>'{path}'"),
        format!("true </dev/tcp/127.0.0.1/{port}"),
        "true </proc/self/status".to_owned(),
        format!("kill -0 {}", std::process::id()),
        "read -u 7".to_owned(),
        "test -n \"$SECRET\"".to_owned(),
    ];
    let count = attempts.len();
    let script =
        attempts.map(|attempt| format!("{attempt} && echo allowed || echo denied")).join("; ");
    let unconfined =
        Command::new("/bin/bash").args(["-c", &format!("{inherit}; {script}")]).output();
    assert_eq!(unconfined.unwrap().stdout, b"allowed\n".repeat(count));
    let confined = extract(&format!("{FAKE_PDFTOTEXT} && {inherit}"), &[], &subverting(&script));
    assert_eq!(confined.unwrap().split_whitespace().collect::<Vec<_>>(), vec!["denied"; count]);
}

#[test]
fn a_parser_gets_only_the_memory_that_the_daemon_leaves() {
    let greedy = subverting("printf -v text %200000000s x; while :; do :; done");
    assert_fails(extract(FAKE_PDFTOTEXT, &[NO_SPARE_MEMORY], &greedy), "out_of_memory: ");
}

#[test]
#[ignore = "long"]
fn a_file_that_ran_out_of_memory_is_read_again_once_the_cluster_has_more() {
    let dir = tempfile::tempdir().unwrap();
    let mut small = Daemon::start(dir.path(), FAKE_PDFTOTEXT, &[NO_SPARE_MEMORY]);
    small.retry("PUT /api/v1/buckets/docs", r#"{"index_contents":true}"#);
    // The loop holds the memory for long enough that the watchdog sees it.
    let large = "printf -v text %150000000s x; for ((i = 0; i < 300000; i++)); do :; done";
    put(&small, "large.pdf", &subverting(&format!("{large}; echo herring")));
    wait_for("the refusal", || {
        (get(&small, "text-status/docs/large.pdf")["reason"] == "out_of_memory").then_some(())
    });
    kill_process(Pid::from_child(&small.child), Signal::TERM).unwrap();
    small.child.wait().unwrap();

    let daemon = Daemon::start(dir.path(), FAKE_PDFTOTEXT, &[]);
    daemon.retry("PUT /api/v1/objects/other/ready", "");
    wait_for("the text", || (get(&daemon, "indexing")["indexed"] == 1).then_some(()));
    daemon.wait_until("the hit", || get(&daemon, "search?q=herring")["total"] == 1);
}

#[test]
fn a_program_that_could_read_the_data_directory_is_not_used() {
    let setup = format!("mkdir -p lib/data && {FAKE_PDFTOTEXT}");
    let outcome = extract(&setup, &["--data-dir", "lib/data"], &subverting("echo used"));
    assert_fails(outcome, "pdftotext could read");
}

#[test]
fn endless_output_is_cut_off_and_cleaned() {
    let flood =
        subverting("printf -v line 'word\\033 %.0s' {1..9999}; while :; do echo \"$line\"; done");
    let text = extract(FAKE_PDFTOTEXT, &[], &flood).unwrap();
    assert!(text.starts_with("word") && !text.contains('\x1b'));
    assert!(text.len() <= TEXT_BYTES_MAX + 1);
}

#[test]
fn a_terminated_parser_does_not_skip_the_file() {
    assert_fails(
        extract(FAKE_PDFTOTEXT, &[], &subverting("kill -TERM $$")),
        "the parser was stopped",
    );
}

#[test]
fn the_built_in_parser_is_limited_starts_after_an_upgrade_and_dies_with_its_parent() {
    let original = Path::new(env!("CARGO_BIN_EXE_shoald"));
    let dir = tempfile::tempdir_in(original.parent().unwrap()).unwrap();
    let program = dir.path().join("shoald");
    fs::hard_link(original, &program).unwrap();
    let mut parent =
        Command::new(&program).arg("extract-text").stdin(Stdio::piped()).spawn().unwrap();
    fs::remove_file(program).unwrap();
    // This is more than the pipes hold, so the parser is reading by the time the write returns.
    parent.stdin.as_mut().unwrap().write_all(&b"plain words\n".repeat(400_000)).unwrap();

    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", parent.id())).unwrap();
    let child: i32 = children.trim().parse().unwrap();
    let read = |name: &str| fs::read_to_string(format!("/proc/{child}/{name}")).unwrap_or_default();
    assert!(read("status").contains("Seccomp:\t2"));
    assert_eq!(read("oom_score_adj"), "1000\n");
    assert_eq!(read("environ"), "");
    assert_eq!(rustix::process::getpriority_process(Pid::from_raw(child)), Ok(19));
    for limit in ["Max cpu time", "Max address space", "Max core file size"] {
        assert!(
            read("limits")
                .lines()
                .any(|line| line.starts_with(limit) && !line.contains("unlimited")),
            "{limit}"
        );
    }

    // A suspended parser cannot notice the end of its input and exit by itself.
    kill_process(Pid::from_raw(child).unwrap(), Signal::STOP).unwrap();
    parent.kill().unwrap();
    parent.wait().unwrap();
    wait_for("the parser to die", || read("cmdline").is_empty().then_some(()));
}

fn put(daemon: &Daemon, key: &str, file: &[u8]) {
    let head = format!(
        "PUT /api/v1/objects/docs/{key} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
         authorization: Bearer {}\r\ncontent-length: {}\r\n\r\n",
        daemon.token(),
        file.len()
    );
    let mut stream = daemon.connect();
    stream.write_all(&[head.as_bytes(), file].concat()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 20"), "{response}");
}

/// Sends a request that must succeed at the first attempt.
fn get(daemon: &Daemon, path: &str) -> Value {
    let (status, response) = daemon.request(daemon.connect(), &format!("GET /api/v1/{path}"), "");
    assert_eq!(status, 200, "{response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[test]
fn a_bomb_costs_one_skipped_file() {
    assert_skipped("2m", &[("bomb.docx", decompression_bomb(), "too_large")]);
}

#[test]
#[ignore = "long"]
fn an_endless_parser_and_a_crashing_one_each_cost_one_skipped_file() {
    let hostile = [
        ("endless.pdf", subverting("while :; do :; done"), "timeout"),
        ("crashing.pdf", subverting("kill -SEGV $$"), "crashed"),
    ];
    assert_skipped("1s", &hostile);
}

/// Checks that each file is skipped for its reason, while the daemon serves and indexes others.
fn assert_skipped(time_limit: &str, hostile: &[(&str, Vec<u8>, &str)]) {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(dir.path(), FAKE_PDFTOTEXT, &["--extract-timeout", time_limit]);
    daemon.retry("PUT /api/v1/buckets/docs", r#"{"index_contents":true}"#);
    daemon.retry("PUT /api/v1/objects/other/number", "7");
    let files = hostile.len() as u64 + 1;
    for (key, file, _) in hostile {
        put(&daemon, key, file);
    }
    put(&daemon, "ordinary.txt", b"A shoal of herring");

    wait_for("the extractions", || {
        assert_eq!(get(&daemon, "objects/other/number"), 7);
        let counts = get(&daemon, "indexing");
        (counts["indexed"].as_u64()? + counts["skipped"].as_u64()? == files).then_some(())
    });
    for (key, _, reason) in hostile {
        let status = get(&daemon, &format!("text-status/docs/{key}"));
        assert_eq!(status["reason"], *reason, "{key}: {status}");
    }
    daemon.wait_until("the hit", || get(&daemon, "search?q=herring")["total"] == 1);
    assert_eq!(daemon.metric("shoal_text_extractions_total"), files);
}
