//! Limits the lifetime, CPU time and memory of the child process.

use std::path::Path;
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

/// Returns the open descriptors other than the standard streams. The daemon's own are closed on
/// `exec`, but it may itself have inherited some, such as one for its encryption key.
pub(super) fn inherited_descriptors() -> io::Result<Vec<u64>> {
    let directory = Path::new("/proc/self/fd");
    let mut descriptors = Vec::new();
    for entry in fs::read_dir(directory)? {
        descriptors.extend(entry?.file_name().to_string_lossy().parse::<u64>().ok());
    }
    // The listing included its own descriptor, which is closed by now.
    descriptors
        .retain(|number: &u64| *number > 2 && directory.join(number.to_string()).is_symlink());
    Ok(descriptors)
}
