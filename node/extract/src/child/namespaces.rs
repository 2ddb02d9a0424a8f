//! Confines a parser with namespaces, on a kernel that lacks Landlock or seccomp.
//!
//! The parser sees an empty read-only file system with only the paths that Landlock would allow, and
//! no other process. Without seccomp it also has no network. Only a new process can enter a PID
//! namespace, so the daemon's child starts another and passes on its exit status.

use std::ffi::CString;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::process::{chroot, getegid, geteuid, setsid};
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities, set_name, set_no_new_privs};

use super::{FLAG, files};

/// The parent's process id, as the first process of a PID namespace sees it.
pub(super) const HIDDEN_PARENT: u32 = 0;

/// Added to the number of the signal that killed the inner process, as shells do.
pub(crate) const SIGNAL_STATUS: i32 = 128;

/// The daemon's child takes this name, followed by the inner process's id, so that the watchdog finds the parser.
/// Kernels without `CONFIG_PROC_CHILDREN` do not list a process's children. A name has at most 15 bytes.
pub(crate) const OUTER_NAME_PREFIX: &str = "shoald:";

/// Where the new root is assembled. Every system has this directory, and no parser needs its content.
const STAGE: &str = "/dev";

const NONE: Option<&str> = None;

/// Runs this process's command again in new namespaces, and returns the status to exit with.
pub(super) fn run_inside(has_seccomp: bool) -> anyhow::Result<u8> {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    let mut kinds = CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID;
    if !has_seccomp {
        kinds |= CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWIPC;
    }
    unshare(kinds)?;
    // Only the namespace's root keeps the right to mount across `exec`.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))?;
    let mut inner = Command::new("/proc/self/exe")
        .arg0("shoald")
        .args([FLAG, &HIDDEN_PARENT.to_string()])
        .args(std::env::args_os().skip(3))
        .spawn()?;
    // After a failure here, the kernel kills the inner process together with this one.
    set_name(&CString::new(format!("{OUTER_NAME_PREFIX}{}", inner.id()))?)?;
    let status = inner.wait()?;
    let code = status.code().or(status.signal().map(|signal| SIGNAL_STATUS + signal));
    code.and_then(|code| u8::try_from(code).ok()).context("the parser has no exit status")
}

/// Hides all files but those that `program` needs, and gives up the privileges to undo that.
pub(super) fn restrict(program: Option<&Path>) -> anyhow::Result<()> {
    // Leave the daemon's process group and terminal.
    setsid()?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
    mount(Some("tmpfs"), STAGE, Some("tmpfs"), MsFlags::empty(), NONE)?;
    if let Some(program) = program {
        let mut paths = files::readable_by(program);
        // Media decoders open their standard streams by name.
        paths.push("/proc/self/fd".into());
        expose(paths)?;
        // The dynamic loader resolves `$ORIGIN` through this link.
        symlink(program, staged(Path::new("/proc/self/exe")))?;
    }
    make_read_only(Path::new(STAGE))?;
    // Unlike `pivot_root`, this also makes the kernel refuse further user namespaces.
    chroot(STAGE)?;
    std::env::set_current_dir("/")?;
    // With this flag, `exec` does not give the namespace's root its capabilities back.
    set_no_new_privs(true)?;
    let none = CapabilitySet::empty();
    let sets = CapabilitySets { effective: none, permitted: none, inheritable: none };
    Ok(set_capabilities(None, sets)?)
}

/// Mounts those of `paths` that exist in the new root, read-only.
fn expose(mut paths: Vec<PathBuf>) -> anyhow::Result<()> {
    paths.retain(|path| path.exists());
    paths.sort();
    paths.dedup_by(|path, ancestor| path.starts_with(&*ancestor));
    let targets: Vec<PathBuf> = paths.iter().map(|path| staged(path)).collect();
    for (path, target) in paths.iter().zip(&targets) {
        if path.is_dir() {
            fs::create_dir_all(target)?;
        } else {
            fs::create_dir_all(target.parent().unwrap_or(target))?;
            File::create(target)?;
        }
        mount(Some(path), target, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
    }
    // A directory brings along the mounts below it, and each has its own flags.
    let table = fs::read("/proc/self/mountinfo")?;
    for line in String::from_utf8_lossy(&table).lines() {
        let point = line.split(' ').nth(4).unwrap_or_default().replace("\\040", " ");
        let point = Path::new(&point);
        if targets.iter().any(|target| point.starts_with(target)) {
            make_read_only(point)?;
        }
    }
    // A mount whose name the table spells differently would have stayed writable.
    for target in &targets {
        let is_read_only = statvfs(target)?.f_flag.contains(StatVfsMountFlags::RDONLY);
        anyhow::ensure!(is_read_only, "cannot make a program's directory read-only");
    }
    Ok(())
}

fn staged(path: &Path) -> PathBuf {
    Path::new(STAGE).join(path.strip_prefix("/").unwrap_or(path))
}

fn make_read_only(point: &Path) -> anyhow::Result<()> {
    let mut flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    flags |= MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    // The kernel refuses to clear a flag that was inherited from outside the namespace.
    flags.set(MsFlags::MS_NOEXEC, statvfs(point)?.f_flag.contains(StatVfsMountFlags::NOEXEC));
    Ok(mount(NONE, point, NONE, flags, NONE)?)
}
