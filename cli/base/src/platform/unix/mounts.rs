//! Identifies file systems and finds their mount points.

use std::fs;
use std::path::Path;
use std::process::Command;

/// Returns the file system ID from `statvfs`. Unlike a device number, it survives a reboot on most
/// file systems that have one.
pub fn file_system_id(path: &Path) -> Option<u64> {
    rustix::fs::statvfs(path).ok().map(|stats| stats.f_fsid).filter(|id| *id != 0)
}

/// Returns the mount points below a directory, as relative paths.
pub fn mounts_below(canonical_root: &Path) -> Vec<String> {
    if cfg!(target_os = "linux") {
        let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
        parse_mountinfo(&String::from_utf8_lossy(&table), canonical_root)
    } else {
        // Calling `getmntinfo` would need unsafe code.
        let table = Command::new("/sbin/mount").output().map(|output| output.stdout);
        parse_mount_output(&String::from_utf8_lossy(&table.unwrap_or_default()), canonical_root)
    }
}

/// Returns the mount points below `root` from lines of the form `DEVICE on PATH (OPTIONS)`.
fn parse_mount_output(table: &str, root: &Path) -> Vec<String> {
    /// macOS shows the directories of its data volume both here and in `/`.
    const DATA_VOLUME: &str = "/System/Volumes/Data";
    let below = |path: &str| Some(Path::new(path).strip_prefix(root).ok()?.to_str()?.to_owned());
    let relative = |line: &str| {
        let (path, _) = line[line.find(" on /")? + " on ".len()..].rsplit_once(" (")?;
        below(path).or_else(|| below(path.strip_prefix(DATA_VOLUME)?))
    };
    table.lines().filter_map(relative).filter(|path| !path.is_empty()).collect()
}

/// Returns the mount points below `root` that the kernel's mount table lists, as relative paths.
fn parse_mountinfo(table: &str, root: &Path) -> Vec<String> {
    const ESCAPES: [(&str, &str); 4] =
        [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    let relative = |line: &str| {
        let escaped = line.split(' ').nth(4)?.to_owned();
        let path = ESCAPES.into_iter().fold(escaped, |path, (from, to)| path.replace(from, to));
        Some(Path::new(&path).strip_prefix(root).ok()?.to_str()?.to_owned())
    };
    table.lines().filter_map(relative).filter(|path| !path.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{parse_mount_output, parse_mountinfo};

    #[test]
    fn finds_the_mount_points_below_a_directory() {
        let table = ["/", "/a\\040b", "/a\\040b/c\\134040", "/a\\040bc/d", "/a\\040b/e/f"]
            .map(|path| format!("30 1 8:1 / {path} rw - ext4 /dev/sda1 rw\n"))
            .concat();
        assert_eq!(parse_mountinfo(&(table + "cut"), Path::new("/a b")), ["c\\040", "e/f"]);
    }

    #[test]
    fn finds_the_mount_points_of_macos() {
        let table = ["/", "/a b", "/a b/c on d (1)", "/a bc/d", "/System/Volumes/Data/a b/e"]
            .map(|path| format!("/dev/disk3s1 on {path} (apfs, local)\n"))
            .concat();
        assert_eq!(parse_mount_output(&(table + "cut"), Path::new("/a b")), ["c on d (1)", "e"]);
    }
}
