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
    let json: serde_json::Value = serde_json::from_str(&testnet(dir.path(), arguments)).unwrap();
    let results = &json["compare"];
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
    assert!(dir.path().join("out/compare.png").is_file());
    assert_eq!(std::fs::read_dir(dir.path().join("data")).unwrap().count(), 0);
}

#[cfg(feature = "benchmarks")]
#[test]
fn multipart_reports_every_daemon() {
    let dir = tempfile::tempdir().unwrap();
    let out = testnet(dir.path(), "bench multipart --size 9000000 --dir data --json");
    let json: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(json["multipart"]["daemons"].as_array().unwrap().len(), 3);
}

#[cfg(feature = "benchmarks")]
#[test]
#[ignore = "long"]
fn contents_finds_as_many_matches_as_sqlite() {
    let dir = tempfile::tempdir().unwrap();
    let arguments = "bench contents --contents-parts foreground,sqlite,best --contents-documents 100 --contents-peers 1 --contents-queries 3 --contents-seconds 1 --contents-encrypt --dir data --json";
    let json: serde_json::Value = serde_json::from_str(&testnet(dir.path(), arguments)).unwrap();
    let figures = json["contents"]["figures"].as_array().unwrap();
    let value = |name: &str| figures.iter().find(|it| it["name"] == name)?["value"].as_f64();
    assert_eq!(value("backfill: extractions"), Some(100.0));
    assert_eq!(value("queries whose match counts differ"), Some(0.0));
    assert!(value("best: p99 of Shoal / p99 of SQLite").is_some());
}

#[cfg(feature = "benchmarks")]
#[test]
#[ignore = "long"]
fn relevance_finds_the_judged_document_in_another_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let documents = ".I 1\n.W\nherring recipes\n.I 2\n.W\nthe herring quota";
    let question = ".I 1\n.W\nWho sets herring quotas?";
    for (name, text) in [("a.all", documents), ("a.qry", question), ("a.rel", "1 2")] {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let out = testnet(dir.path(), "bench relevance . --relevance-clusters 2 --dir data --json");
    let json: serde_json::Value = serde_json::from_str(&out).unwrap();
    for engine in 0..2 {
        assert_eq!(json["relevance"]["engines"][engine]["questions"]["ndcg"], 1.0, "{json}");
    }
}
