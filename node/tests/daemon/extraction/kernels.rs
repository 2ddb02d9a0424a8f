//! Tests confinement on kernels without Landlock, seccomp or namespaces, whose system calls are made to fail.

use libc::{
    SYS_landlock_create_ruleset as LANDLOCK, SYS_seccomp as SECCOMP, SYS_unshare as UNSHARE,
};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

use super::thumbnails::assert_media_decoder_may;
use super::{
    Daemon, FAKE_PDFTOTEXT, NO_PROGRAMS, a_parser_gets_only_the_memory_that_the_daemon_leaves,
    a_system_program_cannot_reach_files_sockets_or_other_processes, assert_fails,
    assert_reads_pdfs, extract, get, subverting, wait_for,
};

/// Runs `test` on a thread whose child processes get `ENOSYS` from `calls`.
fn without(calls: &[i64], test: impl FnOnce() + Send) {
    let rules = calls.iter().map(|call| (*call, Vec::new())).collect();
    let missing = SeccompAction::Errno(libc::ENOSYS.unsigned_abs());
    let architecture = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, missing, architecture).unwrap();
    let filter: BpfProgram = filter.try_into().unwrap();
    let filtered = move || {
        seccompiler::apply_filter(&filter).unwrap();
        test();
    };
    std::thread::scope(|scope| scope.spawn(filtered).join().unwrap());
}

#[test]
#[ignore = "needs user namespaces"]
fn namespaces_replace_landlock_and_seccomp() {
    for (calls, media_rights) in [
        (&[LANDLOCK][..], "input output"),
        (&[SECCOMP][..], "input output fork"),
        (&[LANDLOCK, SECCOMP][..], "input output fork"),
    ] {
        without(calls, || {
            assert_reads_pdfs(NO_PROGRAMS);
            a_system_program_cannot_reach_files_sockets_or_other_processes();
            assert_media_decoder_may(media_rights);
            // `$0` is the program's own file, which its user could change outside the sandbox.
            let changes = subverting("true >>\"$0\" || true >/new || echo denied");
            assert_eq!(extract(FAKE_PDFTOTEXT, &[], &changes).unwrap().trim(), "denied");
            a_parser_gets_only_the_memory_that_the_daemon_leaves();
            let endless = subverting("while :; do :; done");
            assert_fails(extract(FAKE_PDFTOTEXT, &["--extract-timeout=1s"], &endless), "timeout: ");
        });
    }
}

#[test]
fn without_any_confinement_no_program_runs_and_the_status_gives_the_cause() {
    for (call, name) in [(LANDLOCK, "Landlock"), (SECCOMP, "seccomp")] {
        without(&[call, UNSHARE], || {
            let cause = format!("{name} is unavailable");
            assert_fails(extract(FAKE_PDFTOTEXT, &[], &subverting("echo used")), &cause);
            let text = extract(NO_PROGRAMS, &[], b"plain words");
            assert_eq!(text.is_ok(), call == LANDLOCK, "the built-in parsers need only seccomp");
        });
    }
    without(&[LANDLOCK, SECCOMP, UNSHARE], || {
        let dir = tempfile::tempdir().unwrap();
        // Text recognition cannot work, but the peer must still store files.
        let daemon = Daemon::start(dir.path(), FAKE_PDFTOTEXT, &["--ocr=eng"]);
        daemon.retry("PUT /api/v1/objects/docs/ready", "");
        let status = wait_for("the report", || {
            Some(get(&daemon, "status").to_string()).filter(|it| it.contains("the sandbox"))
        });
        assert!(
            status.contains("seccomp is unavailable") && status.contains("allow user namespaces")
        );
    });
}
