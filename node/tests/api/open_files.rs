//! Tests which versions `shoal sync --watch` stores of a file that is still being written.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::daemon::{Daemon, Expect, eventually};

/// Creates the bucket `box` and the directory `in`, both with a `file` of 4 bytes.
async fn prepare(settings: Value) -> (Daemon, TempDir) {
    let daemon = Daemon::start(&[]).await;
    daemon.admin("PUT /api/v1/buckets/box").json(&settings).expect(201).await;
    daemon.put("box/file", "good").await;
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join("in")).unwrap();
    fs::write(home.path().join("in/file"), "good").unwrap();
    (daemon, home)
}

fn watch(daemon: &Daemon, home: &TempDir, settle: &str) -> Child {
    Command::new(Path::new(env!("CARGO_BIN_EXE_shoald")).with_file_name("shoal"))
        .args(["sync", "in", "shoal://box", "--watch", "--settle", settle])
        .args(["--endpoint", &daemon.url, "--token", &daemon.token])
        .current_dir(home)
        .env_clear()
        .env("HOME", home.path())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

/// Returns the sizes of an object's versions, newest first.
async fn sizes(daemon: &Daemon, key: &str) -> Vec<u64> {
    let response = daemon.admin(&format!("GET /api/v1/versions/box/{key}")).send().await.unwrap();
    let page: Value = response.json().await.unwrap();
    let versions = page["versions"].as_array().into_iter().flatten();
    versions.map(|version| version["size"].as_u64().unwrap()).collect()
}

async fn wait_for_sizes(daemon: &Daemon, key: &str, expected: &[u64]) {
    let what = format!("versions of {key} with the sizes {expected:?}");
    eventually(&what, async || (sizes(daemon, key).await == expected).then_some(())).await;
}

/// Waits until the watch has handled a change that is later than all others.
async fn catch_up(daemon: &Daemon, home: &TempDir, marker: &str) {
    fs::write(home.path().join("in").join(marker), "x").unwrap();
    wait_for_sizes(daemon, marker, &[1]).await;
}

#[tokio::test]
async fn a_slowly_written_file_is_stored_once_it_is_closed() {
    let (daemon, home) = prepare(json!({})).await;
    let _watch = watch(&daemon, &home, "1s");
    catch_up(&daemon, &home, "started").await;
    let mut file = File::create(home.path().join("in/file")).unwrap();
    for marker in ["first", "second"] {
        file.write_all(b"piece").unwrap();
        catch_up(&daemon, &home, marker).await;
        assert_eq!(sizes(&daemon, "file").await, [4]);
    }
    drop(file);
    wait_for_sizes(&daemon, "file", &[10, 4]).await;
}

#[tokio::test]
#[ignore = "long"]
async fn a_file_that_stays_open_takes_one_version() {
    for settings in [json!({}), json!({ "keep_versions": 2 }), json!({ "quota_bytes": 24 })] {
        let (daemon, home) = prepare(settings).await;
        let mut file = File::create(home.path().join("in/file")).unwrap();
        file.write_all(b"piece").unwrap();
        let _watch = watch(&daemon, &home, "10ms");
        for size in [5, 10, 15] {
            wait_for_sizes(&daemon, "file", &[size, 4]).await;
            file.write_all(b"piece").unwrap();
        }
        drop(file);
        wait_for_sizes(&daemon, "file", &[20, 4]).await;
    }
}

#[tokio::test]
async fn an_open_file_does_not_replace_the_only_version_unless_it_extends_it() {
    let (daemon, home) = prepare(json!({ "keep_versions": 1 })).await;
    let mut file = File::create(home.path().join("in/file")).unwrap();
    file.write_all(b"other").unwrap();
    let mut log = File::create(home.path().join("in/log")).unwrap();
    daemon.put("box/log", "pie").await;
    let _watch = watch(&daemon, &home, "20ms");
    for size in [5, 10] {
        log.write_all(b"piece").unwrap();
        wait_for_sizes(&daemon, "log", &[size]).await;
    }
    assert_eq!(sizes(&daemon, "file").await, [4]);
    drop(file);
    wait_for_sizes(&daemon, "file", &[5]).await;
}
