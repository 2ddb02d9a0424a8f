//! Every way to upload a file keeps its date and detects its media type.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::json;
use tokio::process::Command;

use super::daemon::{Daemon, Expect};
use super::s3::start;

const MTIME: &str = "1000000000";

async fn upload_with_cli(daemon: &Daemon) {
    let home = tempfile::tempdir().unwrap();
    let file = File::create(home.path().join("a.HEIC")).unwrap();
    file.set_modified(UNIX_EPOCH + Duration::from_secs(MTIME.parse().unwrap())).unwrap();
    let output = Command::new(Path::new(env!("CARGO_BIN_EXE_shoald")).with_file_name("shoal"))
        .args(["upload", "a.HEIC", "--to", "shoal://box/cli.HEIC", "--endpoint"])
        .arg(format!("http://{}", daemon.address("daemon started", "http").await))
        .current_dir(&home)
        .env_clear()
        .env("HOME", home.path())
        .env("SHOAL_TOKEN", &daemon.token)
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn all_interfaces_store_the_same_details() {
    let (daemon, s3) = start(&[]).await;
    let share =
        async |body| daemon.admin("POST /api/v1/shares").json(&body).expect(201).await.text("path");
    let drop_box = share(json!({ "bucket": "box", "key": "", "upload": {} })).await;
    for (request, status) in [
        (daemon.admin("PUT /api/v1/objects/box/native.HEIC"), 201),
        (daemon.guest("PUT /dav/box/dav.HEIC").basic_auth("admin", Some(&daemon.token)), 201),
        (daemon.guest(&format!("PUT {drop_box}/dropped.HEIC")), 204),
    ] {
        let dated = |date| request.try_clone().unwrap().header("x-oc-mtime", date).body("photo");
        dated("yesterday").expect(400).await;
        dated(MTIME).expect(status).await;
    }
    s3.with("PUT /box/s3.HEIC", &[("x-amz-meta-mtime", MTIME)]).body("photo").expect(200).await;
    upload_with_cli(&daemon).await;
    for name in ["native", "dav", "dropped", "s3", "cli"] {
        let stored = s3.request(&format!("HEAD /box/{name}.HEIC")).expect(200).await;
        assert_eq!(stored.header("content-type"), "image/heic", "{name}");
        assert_eq!(stored.header("x-amz-meta-mtime"), MTIME, "{name}");
    }
    let folder = share(json!({ "bucket": "box", "key": "" })).await;
    let page = daemon.guest(&format!("GET {folder}")).expect(200).await.body;
    assert_eq!(page.matches(">2001-09-09<").count(), 5, "{page}");
}

#[tokio::test]
async fn a_stated_type_and_time_are_kept() {
    let daemon = Daemon::start(&[]).await;
    let request = daemon.admin("PUT /api/v1/objects/box/a.MOV?metadata=mtime=7");
    let request = request.header("content-type", "application/octet-stream");
    let stored = request.header("x-oc-mtime", MTIME).body("a").expect(201).await.json();
    assert_eq!(stored["content_type"], "application/octet-stream");
    assert_eq!(stored["metadata"]["mtime"], "7");
}
