//! Decides whether the file or the circumstances made a parser fail.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGKILL, SIGSEGV, SIGTRAP, SIGXCPU};
use protocol_federation::text::SkipReason;

use super::Failure;
use crate::child::{CANNOT_START, SIGNAL_STATUS};

/// The kernel kills a parser first, whichever process has used up the memory. The file is blamed
/// only if the parser had grown to this size.
const BLAMED_MEMORY_BYTES: u64 = 128 << 20;

/// What Rust, C++, Poppler, Leptonica and libheif print when an allocation fails.
const ALLOCATION_FAILURES: [&str; 5] = [
    "memory allocation of",
    "bad_alloc",
    "Out of memory",
    "malloc fail",
    "Memory allocation error",
];

/// `messages` is the end of the parser's standard error. Once parsing has begun it can quote the
/// document, so it must not reach the log.
pub(super) fn classify(status: ExitStatus, messages: &str, peak_memory_bytes: u64) -> Failure {
    if status.code() == Some(CANNOT_START.into()) {
        let line = messages.lines().next_back().unwrap_or_default().replace(char::is_control, " ");
        return Failure::retry(format!("cannot start the parser: {line:.300}"));
    }
    let ending = match status.code().map(|code| code - SIGNAL_STATUS) {
        Some(signal @ 1..=64) => (None, Some(signal)),
        _ => (status.code(), status.signal()),
    };
    Failure::Skip(match ending {
        (_, Some(SIGXCPU)) => SkipReason::Timeout,
        (_, Some(SIGKILL)) if peak_memory_bytes >= BLAMED_MEMORY_BYTES => SkipReason::OutOfMemory,
        (Some(_), _) | (_, Some(SIGABRT | SIGSEGV | SIGTRAP))
            if ALLOCATION_FAILURES.iter().any(|text| messages.contains(text)) =>
        {
            SkipReason::OutOfMemory
        }
        (_, Some(SIGABRT | SIGBUS | SIGFPE | SIGILL | SIGSEGV | SIGTRAP)) => SkipReason::Crashed,
        (None, _) => return Failure::retry(format!("the parser was stopped ({status})")),
        (Some(1), _) if messages.contains("Could not initialize tesseract") => {
            return Failure::retry("tesseract cannot load its languages; install them again");
        }
        (Some(1), _) if messages.contains("Incorrect password") => SkipReason::Password,
        // Some builds of Poppler refuse a PDF whose owner forbids copying.
        (Some(3), _) => SkipReason::Password,
        (Some(1 | 99), _) => SkipReason::Damaged,
        // Shells exit like this when they may not start another program.
        (Some(2 | 126 | 254), _) => {
            return Failure::retry(format!(
                "a system program does not work in the sandbox ({status}); make sure that PATH leads to the real program, not to a wrapper script"
            ));
        }
        (Some(_), _) => SkipReason::Crashed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_that_the_file_caused_are_stored() {
        let exit = |code: i32| code << 8;
        for (status, messages, memory, expected) in [
            (SIGXCPU, "", 0, Some(SkipReason::Timeout)),
            (SIGABRT, "memory allocation of 9 bytes failed", 0, Some(SkipReason::OutOfMemory)),
            (SIGABRT, "stack overflow", 0, Some(SkipReason::Crashed)),
            (SIGKILL, "", BLAMED_MEMORY_BYTES, Some(SkipReason::OutOfMemory)),
            (exit(128 + SIGSEGV), "bad_alloc", 0, Some(SkipReason::OutOfMemory)),
            (exit(128 + SIGKILL), "", 0, None),
            (exit(101), "panicked", 0, Some(SkipReason::Crashed)),
            (exit(1), "Incorrect password", 0, Some(SkipReason::Password)),
            (exit(1), "Syntax Error", 0, Some(SkipReason::Damaged)),
            (SIGKILL, "secret", 0, None),
            (libc::SIGTERM, "secret", BLAMED_MEMORY_BYTES, None),
            (libc::SIGSYS, "", 0, None),
            (exit(1), "Could not initialize tesseract.", 0, None),
            (exit(127), "cannot install a seccomp filter", 0, None),
        ] {
            match classify(ExitStatus::from_raw(status), messages, memory) {
                Failure::Skip(reason) => assert_eq!(Some(reason), expected, "{status} {messages}"),
                Failure::Retry(fault) => {
                    assert!(expected.is_none() && !fault.detail.contains("secret"), "{fault}");
                }
            }
        }
    }
}
