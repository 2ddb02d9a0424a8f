//! Limits the lifetime, CPU time, memory and open files of the child process.

use std::os::fd::RawFd;
use std::{fs, io};

use anyhow::{Context, ensure};
use protocol_base::limits::EXTRACT_MEMORY_BYTES_MAX;
use rustix::process::{
    Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit,
};

/// Applies the limits. All of them last across `exec`.
pub(super) fn limit(parent: u32, cpu_seconds: u64) -> anyhow::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    ensure!(std::os::unix::process::parent_id() == parent, "the daemon has exited");
    fs::write("/proc/self/oom_score_adj", "1000").context("cannot set oom_score_adj")?;

    // A core dump would put the document on disk unencrypted. The kernel ignores a limit of 0 when
    // it pipes dumps to a program, whereas 1 stops both those and dumps to files.
    lower(Resource::Core, 1, 1)?;
    // Any dump that is still made holds no memory. A kernel without core dumps lacks this file.
    fs::write("/proc/self/coredump_filter", "0").ok();

    // The gap makes the kernel send SIGXCPU, which identifies the cause, before SIGKILL.
    lower(Resource::Cpu, cpu_seconds, cpu_seconds + 2)?;
    // The executable and jemalloc have already reserved address space.
    let address_space = mapped_bytes().context("cannot read /proc/self/status")?;
    let address_space = address_space + EXTRACT_MEMORY_BYTES_MAX;
    Ok(lower(Resource::As, address_space, address_space)?)
}

/// Limits the processes and threads of this user, where no seccomp filter denies new ones.
pub(super) fn limit_tasks(tasks: u64) -> rustix::io::Result<()> {
    lower(Resource::Nproc, tasks, tasks)
}

/// Sets a limit, but never above the hard limit that the operator has set.
fn lower(resource: Resource, soft: u64, hard: u64) -> rustix::io::Result<()> {
    let hard = hard.min(getrlimit(resource).maximum.unwrap_or(u64::MAX));
    setrlimit(resource, Rlimit { current: Some(soft.min(hard)), maximum: Some(hard) })
}

fn mapped_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes = status.split_once("VmSize:")?.1.split_whitespace().next()?;
    Some(kibibytes.parse::<u64>().ok()? << 10)
}

/// Closes every descriptor other than the standard streams. The daemon's own are closed on `exec`,
/// but it may itself have inherited some, such as one for its encryption key. Landlock would not
/// stop a program from reopening a pipe or a memory file through `/proc/self/fd`.
///
/// Nothing in this process may own a descriptor when this is called.
pub(super) fn close_inherited_descriptors() -> io::Result<()> {
    let mut descriptors: Vec<RawFd> = Vec::new();
    for entry in fs::read_dir("/proc/self/fd")? {
        descriptors.extend(entry?.file_name().to_string_lossy().parse::<RawFd>().ok());
    }
    for descriptor in descriptors.into_iter().filter(|number| *number > libc::STDERR_FILENO) {
        // Linux releases a descriptor even if `close` fails. The listing's own is already closed.
        nix::unistd::close(descriptor).ok();
    }
    Ok(())
}
