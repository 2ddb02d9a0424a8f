//! The `memory` setting and the allocator's options reach the components that they size.

use std::fs;
use std::path::Path;

use super::damage::{check_objects, put_objects};
use super::process::Daemon;
use super::settings::config;

const MIB: u64 = 1 << 20;

/// Returns the limit on write buffers that RocksDB recorded when it opened a database.
fn write_buffer_bytes(database: &Path) -> u64 {
    let paths = fs::read_dir(database).unwrap().map(|entry| entry.unwrap().path());
    let newest = paths.filter(|path| path.to_string_lossy().contains("/OPTIONS-")).max().unwrap();
    let options = fs::read_to_string(newest).unwrap();
    let value = options.lines().find_map(|line| line.trim().strip_prefix("db_write_buffer_size="));
    value.unwrap().parse().unwrap()
}

#[test]
fn memory_sizes_the_cache_and_the_databases_and_cache_overrides_its_share() {
    let cases: [(&[&str], [u64; 3]); 4] = [
        (&[], [32, 32, 16]),
        (&["--memory", "128MiB"], [8, 8, 4]),
        (&["--memory", "432MiB"], [64, 64, 32]),
        (&["--memory", "432MiB", "--cache", "5MiB"], [5, 64, 32]),
    ];
    for (flags, expected_mib) in cases {
        let dir = tempfile::tempdir().unwrap();
        let daemon = Daemon::start(dir.path(), "true", flags);
        put_objects(&daemon, "box");
        check_objects(&daemon, "box");
        let sizes = [
            daemon.metric("shoal_cache_capacity_bytes"),
            write_buffer_bytes(&dir.path().join("data/index")),
            write_buffer_bytes(&dir.path().join("data/metadata")),
        ];
        assert_eq!(sizes.map(|bytes| bytes / MIB), expected_mib, "{flags:?}");
    }
}

#[test]
fn too_little_memory_is_refused_and_a_larger_cache_draws_a_warning() {
    for value in ["0", "256", "127MiB", "128MB"] {
        let error = config("true", "", &["--memory", value]).unwrap_err();
        assert!(error.contains("--memory: ") && error.contains("minimum of 128MiB"), "{error}");
    }
    let (_, warnings) = config("true", "memory = '256MiB'\ncache = '1GiB'", &[]).unwrap();
    assert!(warnings.contains("the cache setting is larger"), "{warnings}");
}

#[test]
fn a_printed_configuration_keeps_the_cache_a_share_of_memory() {
    let (printed, _) = config("true", "memory = '1GiB'", &[]).unwrap();
    assert!(printed.contains("\nmemory = 1073741824\n"), "{printed}");
    assert!(printed.contains("\n# cache =\n"), "{printed}");
}

#[test]
#[cfg(feature = "jemalloc")]
fn the_allocator_options_are_linked_into_the_daemon() {
    let dir = tempfile::tempdir().unwrap();
    let setup = "export MALLOC_CONF=confirm_conf:true,stats_print:true";
    let output = super::process::shoald(dir.path(), setup).arg("--version").output().unwrap();
    let report = String::from_utf8(output.stderr).unwrap();
    let lines = include_str!("../../src/daemon/allocator.c").lines();
    let options: Vec<_> = lines.filter_map(|line| line.trim().strip_prefix('"')).collect();
    assert!(!options.is_empty());
    for option in options {
        let option = option.trim_end_matches([',', '"', ';']);
        assert!(report.contains(&format!("Set conf value: {option}\n")), "{option}:\n{report}");
    }
    assert!(report.contains("opt.cache_oblivious: false"), "{report}");
    // Options given to jemalloc's own build would be lost by `cargo install`.
    assert!(report.contains("config.malloc_conf: \"\""), "{report}");
}
