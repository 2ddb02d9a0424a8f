//! The seccomp allow-lists. Every other system call fails with `EPERM`, so a parser cannot create a
//! socket or a process, change a file, or signal or trace another process. Only media decoders may
//! create threads.

use std::collections::BTreeMap;

use anyhow::Context;
use libc::{c_int, c_long};
use seccompiler::SeccompCmpArgLen::{Dword, Qword};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

/// What the child process is going to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Profile {
    /// The built-in parsers, which open no files.
    BuiltIn,
    /// A system program, which may open the files that Landlock allows, for reading.
    Program,
    /// libheif or ffmpeg. It may also start threads, and open its output pipe by name. Landlock keeps
    /// it from opening any file for writing.
    Media,
}

/// Calls that affect only the calling process.
const BASIC_CALLS: &[c_long] = &[
    libc::SYS_brk,
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_futex,
    libc::SYS_getpid,
    libc::SYS_getrandom,
    libc::SYS_gettid,
    libc::SYS_gettimeofday,
    libc::SYS_madvise,
    libc::SYS_mmap,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_nanosleep,
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sched_yield,
    libc::SYS_sigaltstack,
];

/// Calls whose first argument is a descriptor.
const DESCRIPTOR_CALLS: &[c_long] = &[
    libc::SYS_close,
    libc::SYS_dup,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_dup2,
    libc::SYS_dup3,
    libc::SYS_fstat,
    libc::SYS_fstatfs,
    libc::SYS_getdents64,
    libc::SYS_lseek,
    libc::SYS_pread64,
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_write,
    libc::SYS_writev,
];

/// Calls with which a program starts and finds its libraries and data.
const PROGRAM_CALLS: &[c_long] = &[
    #[cfg(target_arch = "x86_64")]
    libc::SYS_access,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_arch_prctl,
    libc::SYS_execve,
    libc::SYS_faccessat,
    libc::SYS_faccessat2,
    libc::SYS_getcwd,
    libc::SYS_getegid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getpgid,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_getpgrp,
    libc::SYS_getppid,
    libc::SYS_getrusage,
    libc::SYS_getuid,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_lstat,
    libc::SYS_newfstatat,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_readlink,
    libc::SYS_readlinkat,
    libc::SYS_rseq,
    libc::SYS_sched_getaffinity,
    libc::SYS_set_robust_list,
    libc::SYS_set_tid_address,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_stat,
    libc::SYS_statx,
    libc::SYS_sysinfo,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_time,
    libc::SYS_times,
    libc::SYS_uname,
];

/// Installs the part of the filter that all profiles share, and returns whether the kernel accepts it.
pub(super) fn prepare() -> bool {
    install(hide_clone3()).is_ok()
}

/// Installs the filter, after [`prepare`].
pub(super) fn restrict(profile: Profile) -> anyhow::Result<()> {
    install(compile(profile))
}

fn install(filter: Result<BpfProgram, BackendError>) -> anyhow::Result<()> {
    let filter = filter.context("cannot build the seccomp filter")?;
    seccompiler::apply_filter_all_threads(&filter).context("cannot install a seccomp filter")
}

/// A filter cannot inspect the flags of `clone3`, and glibc falls back to `clone` only on `ENOSYS`.
fn hide_clone3() -> Result<BpfProgram, BackendError> {
    let calls = BTreeMap::from([(libc::SYS_clone3, Vec::new())]);
    let missing = SeccompAction::Errno(libc::ENOSYS.unsigned_abs());
    let architecture = std::env::consts::ARCH.try_into()?;
    SeccompFilter::new(calls, SeccompAction::Allow, missing, architecture)?.try_into()
}

fn compile(profile: Profile) -> Result<BpfProgram, BackendError> {
    let mut list = AllowList::default();
    list.allow(BASIC_CALLS, &[])?;
    list.allow(DESCRIPTOR_CALLS, &[])?;
    // `abort` sends a signal to its own process.
    let own_process = SeccompCondition::new(0, Dword, SeccompCmpOp::Eq, std::process::id().into())?;
    list.allow(&[libc::SYS_kill, libc::SYS_tgkill], &[own_process])?;
    // The commands up to F_SETFL duplicate a descriptor or access its flags. Later ones can lock
    // files and direct signals at other processes.
    let is_basic = SeccompCondition::new(1, Dword, SeccompCmpOp::Le, widen(libc::F_SETFL))?;
    list.allow(&[libc::SYS_fcntl], &[is_basic])?;

    if profile != Profile::BuiltIn {
        list.allow(PROGRAM_CALLS, &[])?;
        list.allow(&[libc::SYS_openat], &[read_only(2)?])?;
        #[cfg(target_arch = "x86_64")]
        list.allow(&[libc::SYS_open], &[read_only(1)?])?;
        let no_new_limit = SeccompCondition::new(2, Qword, SeccompCmpOp::Eq, 0)?;
        list.allow(&[libc::SYS_prlimit64], &[no_new_limit])?;
    }
    if profile == Profile::Media {
        // The filter from `hide_clone3` denies this call. Denying it here would replace its error.
        list.allow(&[libc::SYS_clone3], &[])?;
        let thread = widen(libc::CLONE_THREAD);
        let is_thread = SeccompCondition::new(0, Dword, SeccompCmpOp::MaskedEq(thread), thread)?;
        list.allow(&[libc::SYS_clone], &[is_thread])?;
        // Only the flags of `fopen(path, "w")`. Landlock would not stop `O_RDONLY | O_TRUNC`.
        let output = widen(libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC);
        let is_output = SeccompCondition::new(2, Dword, SeccompCmpOp::Eq, output)?;
        list.allow(&[libc::SYS_openat], &[is_output])?;
    }
    let deny = SeccompAction::Errno(libc::EPERM.unsigned_abs());
    let architecture = std::env::consts::ARCH.try_into()?;
    SeccompFilter::new(list.0, deny, SeccompAction::Allow, architecture)?.try_into()
}

/// Requires that the flags of `open`, in the given argument, cannot change a file.
fn read_only(argument: u8) -> Result<SeccompCondition, BackendError> {
    let changing = widen(libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC);
    SeccompCondition::new(argument, Dword, SeccompCmpOp::MaskedEq(changing), 0)
}

fn widen(constant: c_int) -> u64 {
    constant.unsigned_abs().into()
}

#[derive(Default)]
struct AllowList(BTreeMap<i64, Vec<SeccompRule>>);

impl AllowList {
    /// Allows each of `calls` if all `conditions` hold, or those that were given for it earlier.
    fn allow(
        &mut self,
        calls: &[c_long],
        conditions: &[SeccompCondition],
    ) -> Result<(), BackendError> {
        let rules = match conditions {
            [] => Vec::new(),
            _ => vec![SeccompRule::new(conditions.to_vec())?],
        };
        for call in calls {
            self.0.entry(*call).or_default().extend_from_slice(&rules);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File, Permissions};
    use std::io::ErrorKind;
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::fs::PermissionsExt;

    use super::{Profile, compile};

    #[test]
    fn filters_deny_sockets_and_changes_to_files() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        for profile in [Profile::BuiltIn, Profile::Program] {
            let filter = compile(profile).unwrap();
            let confined = || {
                seccompiler::apply_filter(&filter).unwrap();
                assert_eq!(File::open(file.path()).is_ok(), profile == Profile::Program);
                for error in [
                    TcpStream::connect(address).unwrap_err(),
                    File::create(file.path()).unwrap_err(),
                    fs::set_permissions(file.path(), Permissions::from_mode(0o644)).unwrap_err(),
                    fs::remove_file(file.path()).unwrap_err(),
                ] {
                    assert_eq!(error.kind(), ErrorKind::PermissionDenied, "{profile:?}");
                }
            };
            std::thread::scope(|scope| scope.spawn(confined).join().unwrap());
        }
    }
}
