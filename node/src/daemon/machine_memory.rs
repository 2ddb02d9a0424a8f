//! Finds how much memory the daemon and its children can have: the machine's, or less under a cgroup limit.

use std::fs;
use std::path::Path;

use node_api::config::Config;
use node_runtime::env::MemoryBudget;

/// Returns the configured budget, with the shares for decoding that this machine can afford.
pub(super) fn budget(config: &Config) -> MemoryBudget {
    let read = |path: &Path| fs::read_to_string(path).ok();
    let Some(machine_bytes) = limit(read) else { return config.memory };
    let extra_cache = config.settings.cache_bytes.saturating_sub(config.memory.block_cache_bytes);
    config.memory.on_machine(machine_bytes.saturating_sub(extra_cache))
}

fn limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let info = read(Path::new("/proc/meminfo"))?;
    let kibibytes: u64 = info.split_once("MemTotal:")?.1.split_whitespace().next()?.parse().ok()?;
    let mut bytes = kibibytes << 10;
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (mount, files): (&str, &[&str]) = match fields.next() {
            Some("") => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
            Some("memory") => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
            _ => continue,
        };
        // An ancestor's limit applies too. A container may see its own group at the mount's root.
        let group = Path::new(fields.next().unwrap_or_default().trim_start_matches('/'));
        for group in group.ancestors() {
            let values = files.iter().filter_map(|it| read(&Path::new(mount).join(group).join(it)));
            bytes = values.filter_map(|text| text.trim().parse().ok()).fold(bytes, u64::min);
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::limit;

    #[test]
    fn the_lowest_limit_of_the_machine_the_group_and_its_ancestors_applies() {
        for (groups, file, value, expected) in [
            ("0::/a/b", "a/b/memory.max", "max\n", 4096),
            ("0::/a/b", "a/b/memory.max", "1000\n", 1000),
            ("0::/a/b", "a/memory.high", "2000\n", 2000),
            ("0::/a/b", "c/memory.max", "1000\n", 4096),
            ("0::/", "memory.max", "9000\n", 4096),
            ("5:cpu:/\n4:memory:/docker/1\n0::/", "memory/memory.limit_in_bytes", "3000\n", 3000),
        ] {
            let limit_file = Path::new("/sys/fs/cgroup").join(file);
            let read = |path: &Path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:   4 kB\nMemFree: 1 kB\n".to_owned()),
                "/proc/self/cgroup" => Some(groups.to_owned()),
                _ => (path == limit_file).then(|| value.to_owned()),
            };
            assert_eq!(limit(read), Some(expected), "{groups} {file}");
        }
    }
}
