//! What `/proc` tells about the thread that has made a request.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::state::Program;

fn status_field(thread: &str, name: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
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

/// Returns whether this process runs under `nohup`.
pub(crate) fn ignores_hangups() -> bool {
    has_signal("self", "SigIgn:", Signal::HUP)
}

/// This sends the mount no request, because it only reads links.
pub(crate) fn has_open(thread: u32, file: &Path) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{thread}/fd")).into_iter().flatten().flatten();
    descriptors.filter_map(|it| fs::read_link(it.path()).ok()).any(|target| target == file)
}
