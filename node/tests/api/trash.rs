//! The trash and restores to an earlier time, through the API and the `shoal` binary.

use std::collections::BTreeMap;
use std::path::Path;

use futures::stream::{self, StreamExt};
use serde_json::{Value, json};
use tokio::process::Command;

use super::daemon::{Daemon, Expect, eventually};
use super::policy_documents::{allow, document, when};

/// Runs the client, which the workspace builds beside the daemon. Returns its standard output.
pub(super) async fn shoal(daemon: &Daemon, arguments: &str, status: i32) -> String {
    shoal_as(daemon, &daemon.token, arguments, status).await
}

pub(super) async fn shoal_as(daemon: &Daemon, token: &str, arguments: &str, status: i32) -> String {
    shoal_output(daemon, token, arguments, status).await.0
}

/// Returns the client's standard output and standard error.
pub(super) async fn shoal_output(
    daemon: &Daemon,
    token: &str,
    arguments: &str,
    status: i32,
) -> (String, String) {
    let (home, url) = (tempfile::tempdir().unwrap(), daemon.guest("GET /").build().unwrap());
    let output = Command::new(Path::new(env!("CARGO_BIN_EXE_shoald")).with_file_name("shoal"))
        .args(arguments.split(' '))
        .env("SHOAL_ENDPOINT", url.url().as_str())
        .env("SHOAL_TOKEN", token)
        .env("XDG_CONFIG_HOME", home.path())
        .env("XDG_CACHE_HOME", home.path())
        .env_remove("SHOAL_PROFILE")
        .output()
        .await
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "shoal {arguments}: {errors}");
    (String::from_utf8(output.stdout).unwrap(), errors.into_owned())
}

async fn shoal_json(daemon: &Daemon, arguments: &str, status: i32) -> Value {
    serde_json::from_str(&shoal(daemon, &format!("{arguments} --json"), status).await).unwrap()
}

/// Returns the time of the latest write. Starting the client lets the clock move on from it.
pub(super) async fn moment(daemon: &Daemon) -> String {
    let written = daemon.admin("PUT /api/v1/objects/clock/now").body("now").send().await.unwrap();
    let time = written.json::<Value>().await.unwrap()["modified"].as_str().unwrap().to_owned();
    shoal(daemon, "ls clock", 0).await;
    time
}

/// Returns the CID, type, tags and user metadata of each object in `docs`.
async fn tree(daemon: &Daemon) -> BTreeMap<String, [Value; 4]> {
    let (mut tree, mut after) = (BTreeMap::new(), Some(String::new()));
    while let Some(key) = after {
        let line = format!("GET /api/v1/objects/docs?metadata=true&after={key}");
        let page = daemon.admin(&line).expect(200).await.json();
        for object in page["objects"].as_array().unwrap() {
            let fields = ["cid", "content_type", "tags", "metadata"].map(|it| object[it].clone());
            tree.insert(object["key"].as_str().unwrap().to_owned(), fields);
        }
        after = page["next"].as_str().map(str::to_owned);
    }
    tree
}

fn file(number: usize) -> String {
    format!("home/{}/{number:04}.txt", number % 7)
}

async fn for_each_file(work: impl AsyncFn(usize)) {
    stream::iter(0..1000).for_each_concurrent(16, |number| work(number)).await;
}

/// Damages a file in one of five ways.
async fn damage(daemon: &Daemon, number: usize) {
    let (key, way) = (file(number), number % 5);
    let path = format!("/api/v1/objects/docs/{key}");
    if way < 3 {
        daemon.admin(&format!("PUT {path}")).body(format!("ciphertext {number}")).expect(200).await;
    }
    if way == 3 {
        daemon.put(&format!("docs/{key}.locked"), "ciphertext").await;
    }
    if way == 1 || way == 3 {
        daemon.admin(&format!("DELETE {path}")).expect(200).await;
    }
    if way == 2 || way == 4 {
        let rename = json!({ "op": "move", "from": { "bucket": "docs", "key": key } });
        daemon.admin(&format!("POST {path}.locked")).json(&rename).expect(200).await;
    }
    if way == 4 {
        let relabel = json!({ "op": "set", "tags": { "pay": "now" }, "content_type": "x/locked" });
        daemon.admin(&format!("POST {path}.locked")).json(&relabel).expect(200).await;
    }
}

#[tokio::test]
#[ignore = "long"]
async fn one_command_undoes_ransomware_on_a_thousand_files() {
    let daemon = &Daemon::start(&[]).await;
    shoal(daemon, "bucket create docs --keep-deleted 30d", 0).await;
    for_each_file(async |number| {
        let name = format!("docs/{}?tag=n%3D{number}&metadata=mtime%3D{number}", file(number));
        daemon.put(&name, &format!("content {number}")).await;
    })
    .await;
    let (before, time) = (tree(daemon).await, moment(daemon).await);
    assert_eq!(before.len(), 1000);
    for_each_file(async |number| damage(daemon, number).await).await;
    daemon.put("docs/home/README-ransom.txt", "pay").await;
    let damaged = tree(daemon).await;

    let command = format!("restore -r docs/home --at {time}");
    let planned = shoal(daemon, &format!("{command} --dry-run"), 0).await;
    assert!(
        planned.ends_with("dry run: 1000 restored, 601 deleted, 0 no longer retained, 0 failed\n")
    );
    assert!(tree(daemon).await == damaged, "a dry run changes nothing");

    let done = shoal_json(daemon, &command, 0).await;
    assert!(tree(daemon).await == before, "the earlier tree is back");
    for_each_file(async |number| {
        let line = format!("GET /api/v1/objects/docs/{}", file(number));
        assert_eq!(daemon.admin(&line).expect(200).await.body, format!("content {number}"));
    })
    .await;
    assert!(shoal(daemon, &command, 0).await.starts_with("0 restored, 0 deleted"));

    shoal(daemon, &format!("restore -r docs --at {}", done["undo_at"].as_str().unwrap()), 0).await;
    assert!(tree(daemon).await == damaged, "the restore is undone");
}

#[tokio::test]
async fn the_trash_is_listed_restored_and_emptied() {
    let daemon = &Daemon::start(&[]).await;
    let created = shoal(daemon, "bucket create docs --keep-deleted 30d", 0).await;
    assert!(created.ends_with("keep-deleted 30d\n"), "{created}");
    for key in ["a", "a/b", "ab"] {
        daemon.put(&format!("docs/{key}"), key).await;
    }
    shoal(daemon, "rm -r docs", 0).await;
    let listed = shoal(daemon, "ls --deleted docs", 0).await;
    let names: Vec<&str> = listed.lines().filter_map(|line| line.rsplit(' ').next()).collect();
    assert_eq!(names, ["docs/a", "docs/a/", "docs/ab"]);
    assert!(listed.contains("29d 23h left"), "{listed}");

    assert_eq!(shoal_json(daemon, "restore -r docs/a", 0).await["restored"], json!(["a", "a/b"]));
    assert_eq!(shoal(daemon, "cat docs/a/b", 0).await, "a/b");
    shoal(daemon, "restore -r docs/a", 3).await;
    shoal(daemon, "rm --deleted docs/a", 3).await;
    shoal(daemon, "rm --deleted docs", 2).await;

    shoal(daemon, "rm -r docs", 0).await;
    shoal(daemon, "bucket rm docs", 4).await;
    assert_eq!(shoal(daemon, "rm -r --deleted docs", 0).await.lines().count(), 3);
    shoal(daemon, "bucket rm docs", 0).await;
}

#[tokio::test]
async fn a_restore_reports_what_was_purged_and_refuses_impossible_times() {
    let daemon = &Daemon::start(&[]).await;
    shoal(daemon, "bucket create docs --keep-deleted 1s", 0).await;
    for name in ["docs/kept", "docs/purged"] {
        daemon.put(name, "one").await;
    }
    let time = moment(daemon).await;
    shoal(daemon, "mv docs/kept docs/renamed", 0).await;
    shoal(daemon, "rm docs/purged", 0).await;
    eventually("the purge", async || {
        let trash = daemon.admin("GET /api/v1/trash/docs").expect(200).await.json();
        (trash["objects"] == json!([])).then_some(())
    })
    .await;
    let done = shoal_json(daemon, &format!("restore -r docs --at {time}"), 3).await;
    assert_eq!(shoal(daemon, "cat docs/renamed", 0).await, "one");
    let lists = ["restored", "kept", "not_retained"].map(|list| done[list].clone());
    assert_eq!(lists, [json!(["kept"]), json!(["renamed"]), json!(["purged"])]);
    let forced = shoal_json(daemon, &format!("restore -r docs --at {time} --force"), 3).await;
    assert_eq!(forced["deleted"], json!(["renamed"]));

    for (at, status, reason) in [
        ("2024-01-01T00:00:00Z", 404, "the earliest time is"),
        ("2999-01-01T00:00:00Z", 400, "in the future"),
        ("yesterday", 400, "is not a time"),
    ] {
        let line = format!("GET /api/v1/restore-plan/docs?at={at}");
        let detail = daemon.admin(&line).expect(status).await.text("detail");
        assert!(detail.contains(reason), "{detail}");
    }
}

#[tokio::test]
async fn a_failed_restore_leaves_the_newer_names_in_place() {
    let daemon = &Daemon::start(&[]).await;
    daemon.put("docs/z", "one").await;
    daemon.put("docs/other", "two").await;
    let time = moment(daemon).await;
    shoal(daemon, "mv docs/z docs/a", 0).await;
    shoal(daemon, "bucket set docs --quota-objects 1", 0).await;
    for mode in [" --dry-run", ""] {
        let done = shoal_json(daemon, &format!("restore -r docs --at {time}{mode}"), 5).await;
        assert_eq!((&done["failed"], &done["deleted"]), (&json!(["z"]), &json!([])));
    }
    assert_eq!(shoal(daemon, "cat docs/a", 0).await, "one");
}

#[tokio::test]
async fn a_file_takes_a_folders_name_only_if_the_folder_goes() {
    let daemon = &Daemon::start(&[]).await;
    daemon.put("docs/notes", "file").await;
    let time = moment(daemon).await;
    shoal(daemon, "rm docs/notes", 0).await;
    daemon.put("docs/notes/a", "in the folder").await;
    for arguments in ["-r --dry-run", "-r", &format!("--at {time}")] {
        shoal(daemon, &format!("restore docs/notes {arguments}"), 4).await;
        assert!(tree(daemon).await.keys().eq(["notes/a"]));
    }
    shoal(daemon, &format!("restore docs/notes -r --at {time}"), 0).await;
    assert!(tree(daemon).await.keys().eq(["notes"]));
}

#[tokio::test]
async fn a_check_is_bounded() {
    let daemon = &Daemon::start(&[]).await;
    daemon.put("docs/a", "one").await;
    let restore = json!({ "op": "restore", "key": "a", "version": "1" });
    for (body, status) in [
        (json!({ "changes": vec![&restore; 101] }), 400),
        (json!({ "earlier": vec![&restore; 101] }), 400),
        (json!({ "changes": [{ "op": "purge", "key": "a", "marker": "1" }] }), 400),
        (json!({ "changes": [restore], "added_bytes": u64::MAX, "added_objects": u64::MAX }), 200),
    ] {
        daemon.admin("POST /api/v1/restore-check/docs").json(&body).expect(status).await;
    }
}

#[tokio::test]
async fn a_user_who_is_allowed_one_folder_sees_only_its_trash() {
    let daemon = &Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    for name in ["docs/home/ann/mine", "docs/home/bob/secret"] {
        daemon.put(name, "one").await;
        daemon.admin(&format!("DELETE /api/v1/objects/{name}")).expect(200).await;
    }
    let policy = document(&[
        allow("ann", "*", "docs/home/ann/*"),
        when(allow("ann", "List*", "docs"), "StringLike", "s3:prefix", "home/ann/*"),
    ]);
    let request = daemon.admin("PUT /api/v1/buckets/docs/policy");
    let request = request.header("content-type", "application/json").body(policy);
    assert!(request.send().await.unwrap().status().is_success());

    let home = ann.request("GET trash/docs?prefix=home/&delimiter=/").expect(200).await.json();
    assert_eq!(home, json!({ "objects": [], "prefixes": ["home/ann/"], "next": null }));
    ann.request("GET trash/docs").expect(403).await;
    ann.request("GET trash/docs?prefix=home/bob/&delimiter=/").expect(403).await;
    let own = ann.request("GET trash/docs?prefix=home/ann/&after=a").expect(200).await;
    assert!(own.body.contains("mine") && !own.body.contains("secret"), "{}", own.body);

    let all = daemon.admin("GET /api/v1/trash/docs").expect(200).await.json();
    for (entry, status) in all["objects"].as_array().unwrap().iter().zip([204, 403]) {
        let restore = json!({ "op": "restore", "key": entry["key"], "version": entry["version"] });
        ann.request("POST trash/docs").json(&restore).expect(status).await;
    }
}

#[tokio::test]
async fn a_user_with_one_allowed_folder_renames_edited_files_and_uses_the_trash() {
    let daemon = &Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    for key in ["ann/draft", "bob/notes"] {
        daemon.put(&format!("docs/{key}"), "first").await;
    }
    shoal(daemon, "bucket policy allow docs/ann/ --user ann --write", 0).await;
    ann.request("PUT objects/docs/ann/draft").body("second").expect(200).await;
    let as_ann = async |line, status| shoal_as(daemon, &ann.token, line, status).await;
    as_ann("mv docs/ann/draft docs/ann/letter", 0).await;
    as_ann("rm docs/ann/letter", 0).await;
    as_ann("restore -r docs/ann/", 0).await;
    assert_eq!(as_ann("cat docs/ann/letter", 0).await, "second");
    as_ann("ls --deleted docs/bob/", 5).await;
}
