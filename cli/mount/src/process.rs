//! What `/proc` tells about the thread that has made a request.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::state::Program;

/// The name of a program need not be UTF-8.
fn read_text(path: &str) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
}

fn status_field(thread: &str, name: &str) -> Option<String> {
    let status = read_text(&format!("/proc/{thread}/status"))?;
    Some(status.lines().find_map(|line| line.strip_prefix(name))?.trim().to_owned())
}

fn has_signal(thread: &str, set: &str, signal: Signal) -> bool {
    let mask = status_field(thread, set).and_then(|mask| u64::from_str_radix(&mask, 16).ok());
    mask.is_some_and(|mask| mask >> (signal.as_raw() - 1) & 1 == 1)
}

pub(crate) fn program_of(thread: u32) -> Program {
    status_field(&thread.to_string(), "Tgid:").and_then(|id| id.parse().ok()).unwrap_or(thread)
}

pub(crate) fn parent_of(program: Program) -> Option<Program> {
    status_field(&program.to_string(), "PPid:")?.parse().ok()
}

/// The kernel turns every fatal signal into a pending SIGKILL.
pub(crate) fn is_dying(thread: u32) -> bool {
    has_signal(&thread.to_string(), "SigPnd:", Signal::KILL)
}

/// Returns whether a thread is closing its files because a signal has ended its program.
pub(crate) fn was_killed(thread: u32) -> bool {
    /// The position of `exit_code` in `stat`, counted from the end of the program's name.
    const EXIT_CODE_FIELD: usize = 49;
    const SIGNAL_BITS: u32 = 0x7f;
    // Only an exiting thread has no memory. Reading `stat` would deadlock with one that closes a file in `exec`.
    if status_field(&thread.to_string(), "VmSize:").is_some() {
        return false;
    }
    let stat = read_text(&format!("/proc/{thread}/stat")).unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let code =
        fields.split_whitespace().nth(EXIT_CODE_FIELD).and_then(|code| code.parse::<u32>().ok());
    code.is_some_and(|code| code & SIGNAL_BITS != 0)
}

/// Returns whether this process runs under `nohup`.
pub(crate) fn ignores_hangups() -> bool {
    has_signal("self", "SigIgn:", Signal::HUP)
}

/// This sends the mount no request, because it only reads links.
pub(crate) fn has_open(thread: u32, file: &Path) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{thread}/fd")).into_iter().flatten().flatten();
    descriptors.filter_map(|it| fs::read_link(it.path()).ok()).any(|target| target == file)
}
