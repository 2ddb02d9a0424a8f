//! Runs the `testnet` executable against real daemons. Build the workspace first, so that `shoald` is next to it.
#![cfg(test)]

use std::path::Path;
use std::process::Command;

/// Runs `testnet` with space-separated arguments, in `dir` and with no rival on `PATH`. Returns its output.
fn testnet(dir: &Path, arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_testnet"));
    command.current_dir(dir).env("PATH", dir).args(arguments.split(' '));
    let output = command.output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "testnet {arguments}:\n{out}\n{err}");
    out
}

#[test]
fn up_works_with_private_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let status = testnet(dir.path(), "up --dir net --nodes 2 -- --private-metrics true");
    testnet(dir.path(), "down --dir net");
    assert_eq!(status.matches("sees 2 of 2 alive").count(), 2, "{status}");
}

#[test]
fn up_prints_the_lines_that_make_the_client_work() {
    let dir = tempfile::tempdir().unwrap();
    let status = testnet(dir.path(), "up --dir a'net --nodes 1 --replicas 1 --tls");
    let exports = Vec::from_iter(status.lines().filter(|line| line.starts_with("  export ")));
    let script = format!("{}\ncd / && \"$0\" user ls", exports.join("\n"));
    let shoal = Path::new(env!("CARGO_BIN_EXE_testnet")).with_file_name("shoal");
    let mut shell = Command::new("/bin/sh");
    // Without these lines, the client would contact whatever listens at its default endpoint.
    shell.env_clear().env("HOME", dir.path()).arg("-c").arg(script).arg(shoal);
    let output = (exports.len() == 2).then(|| shell.output().unwrap());
    testnet(dir.path(), "down --dir a'net");
    assert!(output.as_ref().is_some_and(|it| it.status.success()), "{status}\n{output:?}");
}

#[cfg(feature = "fault-tests")]
#[test]
fn skipped_scenarios_fail_the_run_unless_they_are_allowed() {
    // Without `unshare` on `PATH`, there are no network namespaces.
    let dir = tempfile::tempdir().unwrap();
    let arguments = "chaos --only nat --only wan";
    let mut command = Command::new(env!("CARGO_BIN_EXE_testnet"));
    command.env("PATH", dir.path()).env_remove("SHOAL_ALLOW_SKIPS").args(arguments.split(' '));
    assert_eq!(command.output().unwrap().status.code(), Some(1));
    let out = testnet(dir.path(), &format!("{arguments} --allow-skips"));
    assert!(out.contains("SKIPPED nat") && out.contains("SKIPPED wan"), "{out}");
    assert!(out.ends_with("0 passed, 0 failed, 2 skipped\n"), "{out}");
}

#[cfg(feature = "benchmarks")]
#[test]
#[ignore = "long"]
fn compare_measures_shoal_and_skips_missing_rivals() {
    let dir = tempfile::tempdir().unwrap();
    let arguments = "bench compare --operations put,signed-put,first-get,get,list,delete --sizes 4KiB --clients 2 --rounds 1 --seconds 0.1 --dir data --out out --json";
    let results: serde_json::Value = serde_json::from_str(&testnet(dir.path(), arguments)).unwrap();
    assert_eq!(
        results["skipped"],
        serde_json::json!(["seaweedfs", "seaweedfs-fsync", "garage", "minio"])
    );
    let operations = ["put", "signed-put", "first-get", "get", "list", "delete"];
    for (index, operation) in operations.into_iter().enumerate() {
        let row = &results["rows"][index];
        assert_eq!(row["operation"], operation);
        let sample = &row["systems"]["shoal"]["rounds"][0];
        assert!(sample["completed"].as_u64().unwrap() >= 2 && sample["failed"] == 0, "{sample}");
    }
    let peaks = &results["systems"]["shoal"]["peak_memory"]["rounds"][0];
    assert_eq!(peaks.as_object().unwrap().len(), 3);
    assert!(dir.path().join("out/compare.md").is_file());
    assert_eq!(std::fs::read_dir(dir.path().join("data")).unwrap().count(), 0);
}
