//! Folders and selections as ZIP archives.

use std::collections::BTreeMap;
use std::io::Read as _;

use flate2::bufread::DeflateDecoder;
use rawzip::ZipArchive;
use reqwest::RequestBuilder;
use serde_json::json;

use super::daemon::{Daemon, Expect};
use super::policy_documents::{deny, document};

/// Downloads an archive, verifies its checksums and returns its entries.
pub(super) async fn unzip(request: RequestBuilder) -> BTreeMap<String, String> {
    let response = request.send().await.unwrap().error_for_status().unwrap();
    assert_eq!(response.headers()["content-type"], "application/zip");
    let length = response.content_length();
    let bytes = response.bytes().await.unwrap();
    assert_eq!(length, Some(bytes.len() as u64));
    let archive = ZipArchive::from_slice(&bytes[..]).unwrap();
    let (mut records, mut entries) = (archive.entries(), BTreeMap::new());
    while let Some(record) = records.next_entry().unwrap() {
        let (entry, mut content) = (archive.get_entry(record.wayfinder()).unwrap(), String::new());
        if !record.is_dir() {
            let mut reader = entry.verifying_reader(DeflateDecoder::new(entry.data()));
            reader.read_to_string(&mut content).unwrap();
        }
        let path = String::from_utf8(record.file_path().as_bytes().to_vec()).unwrap();
        assert_eq!(entries.insert(path, content), None);
    }
    entries
}

pub(super) fn entries(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(path, content)| ((*path).to_owned(), (*content).to_owned())).collect()
}

fn post(request: RequestBuilder, form: &str) -> RequestBuilder {
    request.header("content-type", "application/x-www-form-urlencoded").body(form.to_owned())
}

#[tokio::test]
async fn a_folder_has_its_files_and_empty_folders_under_safe_names() {
    let daemon = Daemon::start(&[]).await;
    let large = "0123456789".repeat(300_000);
    for (key, content) in [
        ("d/", ""),
        ("d%2F..%2Fup", "up"),
        ("d/A", "upper"),
        ("d/a", "lower"),
        ("d/empty/", ""),
        ("d/nothing", ""),
        ("d/s%C3%B8k/large", large.as_str()),
        ("d2/outside", "no"),
    ] {
        daemon.put(&format!("box/{key}"), content).await;
    }
    let expected = entries(&[
        ("._/up", "up"),
        ("A", "upper"),
        ("a (2)", "lower"),
        ("empty/", ""),
        ("nothing", ""),
        ("søk/large", large.as_str()),
    ]);
    assert!(unzip(daemon.admin("GET /api/v1/zip/box?prefix=d/")).await == expected);
    let head = daemon.admin("HEAD /api/v1/zip/box?prefix=d/").expect(200).await;
    assert!(head.header("content-disposition").contains("\"d.zip\""));
    let summary = daemon.admin("GET /api/v1/zip/box?prefix=d/&check").expect(200).await.json();
    let bytes: u64 = head.header("content-length").parse().unwrap();
    assert_eq!(summary, json!({ "entries": 6, "bytes": bytes }));
}

#[tokio::test]
async fn a_preserved_time_and_mode_are_used() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/run?metadata=mtime=1000000001&metadata=mode=100755", "#!").await;
    let bytes = daemon.admin("GET /api/v1/zip/box").send().await.unwrap().bytes().await.unwrap();
    let archive = ZipArchive::from_slice(&bytes[..]).unwrap();
    let record = archive.entries().next_entry().unwrap().unwrap();
    let time = record.last_modified();
    assert_eq!((time.year(), time.minute(), time.second()), (2001, 46, 41));
    assert_eq!(record.mode().permissions(), 0o755);
}

#[tokio::test]
async fn a_selection_can_be_posted_with_only_a_session_cookie() {
    let daemon = Daemon::start(&[]).await;
    for key in ["a b", "c", "d/e", "d/f"] {
        daemon.put(&format!("box/p/{}", key.replace(' ', "%20")), key).await;
    }
    let session = daemon.sign_in(&daemon.token).expect(200).await;
    let form = || daemon.guest("POST /api/v1/zip/box?prefix=p/").header("cookie", session.cookie());
    let expected = entries(&[("a b", "a b"), ("d/e", "d/e"), ("d/f", "d/f")]);
    assert_eq!(unzip(post(form(), "name=d%2Fe&name=a+b&name=d%2F")).await, expected);
    assert_eq!(
        unzip(daemon.admin("GET /api/v1/zip/box?prefix=p/&name=d/&name=a+b")).await,
        expected
    );
    post(form(), "name=c").header("sec-fetch-site", "cross-site").expect(403).await;
    for invalid in ["name=", "names=c", "name=%FF", &"name=c&".repeat(10_001)] {
        post(form(), invalid).expect(400).await;
    }
    form().body("name=c").expect(400).await;
    daemon.admin("GET /api/v1/zip/box?prefix=p").expect(400).await;
}

#[tokio::test]
async fn a_file_that_cannot_be_included_fails_the_request() {
    let daemon = Daemon::start(&[]).await;
    for key in ["a", "d/secret"] {
        daemon.put(&format!("box/{key}"), key).await;
    }
    for query in ["name=a&name=gone", "name=a&name=gone/", "prefix=gone/"] {
        daemon.admin(&format!("GET /api/v1/zip/box?{query}")).expect(404).await;
    }
    let policy = document(&[deny("*", "GetObject", "box/d/secret")]);
    let set = daemon.admin("PUT /api/v1/buckets/box/policy").body(policy);
    set.send().await.unwrap().error_for_status().unwrap();
    let refused = daemon.admin("GET /api/v1/zip/box").expect(403).await;
    assert!(refused.text("detail").contains("d/secret"), "{}", refused.body);
    assert_eq!(unzip(daemon.admin("GET /api/v1/zip/box?name=a")).await, entries(&[("a", "a")]));
}

#[tokio::test]
async fn content_that_is_lost_never_gives_a_complete_response() {
    let daemon = Daemon::start(&["--cache", "0"]).await;
    daemon.put("box/a", "intact").await;
    daemon.put("box/b", &"victim".repeat(50_000)).await;
    for entry in std::fs::read_dir(daemon.data_dir().join("segments")).unwrap() {
        let path = entry.unwrap().path();
        let file = std::fs::File::options().read(true).write(true).open(path).unwrap();
        let mut start = Vec::new();
        (&file).take(1 << 20).read_to_end(&mut start).unwrap();
        if let Some(at) = start.windows(6).position(|bytes| bytes == b"victim") {
            std::os::unix::fs::FileExt::write_all_at(&file, b"!", at as u64).unwrap();
            file.sync_all().unwrap();
        }
    }
    let download = async {
        daemon.admin("GET /api/v1/zip/box").send().await?.error_for_status()?.bytes().await
    };
    assert!(download.await.is_err());
}

#[tokio::test]
#[ignore = "needs a JDK"]
async fn full_only_java_reads_an_archive_without_seeking() {
    let daemon = Daemon::start(&[]).await;
    let mut expected = String::new();
    for (key, size) in [("a", 0), ("b/", 0), ("c", 65_535), ("d", 65_536), ("e", 3_000_000)] {
        daemon.put(&format!("box/{key}"), &"x".repeat(size)).await;
        expected += &format!("{key} {size}\n");
    }
    let bytes = daemon.admin("GET /api/v1/zip/box").send().await.unwrap().bytes().await.unwrap();
    let archive = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&archive, bytes).unwrap();
    let mut java = tokio::process::Command::new("java");
    java.arg("tests/api/StreamZip.java");
    let output = java.stdin(archive.reopen().unwrap()).output().await.unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}
