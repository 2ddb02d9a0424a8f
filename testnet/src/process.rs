//! Reads a process's CPU time and memory use from `/proc`. Linux only.
//!
//! See proc_pid_stat(5) and proc_pid_status(5) for the formats.

use std::path::Path;

/// Clock ticks per second. The kernel ABI fixes this on every architecture that Rust supports.
#[cfg(any(test, feature = "benchmarks"))]
const TICKS_PER_S: f64 = 100.0;

/// The position of `utime`, which `stime` follows, after the command name.
#[cfg(any(test, feature = "benchmarks"))]
const UTIME_FIELD: usize = 11;

/// Returns user plus system CPU time in seconds. Also works for a zombie.
#[cfg(any(test, feature = "benchmarks"))]
pub(crate) fn cpu_s(pid: u32) -> Option<f64> {
    cpu_s_of(&std::fs::read_to_string(file(pid, "stat")).ok()?)
}

/// Returns the peak resident memory of a running process, in bytes.
pub(crate) fn peak_bytes(pid: u32) -> Option<u64> {
    bytes_of("VmHWM:", &std::fs::read_to_string(file(pid, "status")).ok()?)
}

/// Returns the resident memory of a running process, in bytes.
pub(crate) fn resident_bytes(pid: u32) -> Option<u64> {
    bytes_of("VmRSS:", &std::fs::read_to_string(file(pid, "status")).ok()?)
}

/// Returns whether a process has exited. A zombie counts as exited.
#[cfg(any(test, feature = "benchmarks"))]
pub(crate) fn has_ended(pid: u32) -> bool {
    let stat = std::fs::read_to_string(file(pid, "stat")).unwrap_or_default();
    matches!(fields(&stat).next(), None | Some("Z" | "X"))
}

fn file(pid: u32, name: &str) -> std::path::PathBuf {
    Path::new("/proc").join(pid.to_string()).join(name)
}

/// Returns the fields after the command name, which is in parentheses and may contain any
/// character.
#[cfg(any(test, feature = "benchmarks"))]
fn fields(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace()
}

#[cfg(any(test, feature = "benchmarks"))]
fn cpu_s_of(stat: &str) -> Option<f64> {
    let mut times = fields(stat).skip(UTIME_FIELD);
    let user: u32 = times.next()?.parse().ok()?;
    let system: u32 = times.next()?.parse().ok()?;
    Some((f64::from(user) + f64::from(system)) / TICKS_PER_S)
}

fn bytes_of(field: &str, status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kib: u64 = line.trim().strip_suffix(" kB")?.trim().parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::{bytes_of, cpu_s, cpu_s_of, has_ended, peak_bytes, resident_bytes};

    #[test]
    fn parses_counters_after_any_command_name() {
        let stat = "7 (a) b) (c) S 1 7 7 0 -1 4194560 22 0 0 0 150 25 0 0 20 0 1 0 5 6 7";
        assert_eq!(cpu_s_of(stat), Some(1.75));
        let status = "Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t 1 kB\n";
        assert_eq!(bytes_of("VmHWM:", status), Some(2 << 20));
        assert_eq!(bytes_of("VmRSS:", status), Some(1 << 10));
        assert_eq!((cpu_s_of(""), bytes_of("VmHWM:", "")), (None, None));
    }

    #[test]
    fn this_process_runs_and_has_memory() {
        let own = std::process::id();
        assert!(!has_ended(own) && cpu_s(own).is_some());
        // Read the peak last, because other tests in this process allocate concurrently.
        let resident = resident_bytes(own);
        assert!(resident.is_some_and(|bytes| bytes > 1 << 20));
        assert!(peak_bytes(own) >= resident);
        assert!(has_ended(u32::MAX));
    }
}
