//! Tests shares with people, paths in `Shared`, and `shoal home`.

use serde_json::{Value, json};

use crate::fake::refused;
use crate::folders::Fixture;
use crate::{assert_exit, json as json_of, text};

const PULL: &str = "sync --delete shoal://Shared/Trip in";

pub(crate) fn share(id: &str, name: &str, key: &str) -> Value {
    json!({
        "id": id, "name": name, "bucket": "box", "key": key, "access": "write", "owner": "ann",
        "kind": if key.ends_with('/') { "folder" } else { "file" }, "moving": false,
    })
}

fn receive(f: &Fixture, shares: &[Value]) {
    f.peer.script("GET /api/v1/shared", &[(200, &json!({ "shared": shares }).to_string())]);
}

/// Returns a peer that shares `box/p/` as `Trip`.
pub(crate) fn trip() -> Fixture {
    let f = Fixture::new();
    f.remote(&["one", "two"]);
    receive(&f, &[share("7", "Trip", "p/"), share("8", "memo", "p/one")]);
    f
}

#[test]
fn a_share_is_given_listed_and_revoked() {
    let f = Fixture::new();
    let grant = json!({
        "id": "7", "bucket": "box", "key": "p/", "kind": "folder", "user": null, "group": "crew",
        "access": "write", "creator": "ann", "created": "2026", "state": "active", "no_trash": true,
    });
    f.peer.script("POST /api/v1/file-grants", &[(200, &grant.to_string())]);
    let output = f.run("share create box/p/ --group crew --write");
    assert_eq!(text(&output), "gave @crew write access to box/p/ (share 7)\n");
    assert_exit(&output, 0, "shoal bucket versioning enable box");
    let sent: Value = serde_json::from_str(&f.peer.recorded("POST")[0].body).unwrap();
    assert_eq!(sent, json!({ "bucket": "box", "key": "p/", "group": "crew", "access": "write" }));

    let page = json!({ "grants": [grant], "next": null });
    f.peer.script("GET /api/v1/file-grants", &[(200, &page.to_string())]);
    assert_eq!(json_of(&f.run("share ls --people --json"))["grants"], page["grants"]);
    f.peer.script("DELETE /api/v1/file-grants/7", &[(200, "")]);
    assert_eq!(text(&f.run("share rm 7")), "revoked share 7\n");
    assert_exit(&f.run("share rm 9"), 3, "no link or share");
}

#[test]
fn the_options_of_links_and_of_people_exclude_each_other() {
    let f = Fixture::new();
    for options in [
        "--write",
        "--write --upload",
        "--user a --group b",
        "--user a --expires 1d",
        "--group b --max-files 1",
    ] {
        let output = f.run(&format!("share create box/p/ {options}"));
        assert_eq!(output.status.code(), Some(2), "{options}");
    }
    assert_eq!(f.peer.requests_with("/api/"), 0);
}

#[test]
fn commands_accept_paths_in_shared() {
    let f = trip();
    assert!(text(&f.run("ls Shared")).contains("Trip/"));
    assert!(text(&f.run("ls Shared/Trip")).ends_with("  Shared/Trip/two\n"));
    assert!(text(&f.run("ls Shared/memo")).ends_with("  Shared/memo\n"));
    assert_eq!(json_of(&f.run("ls Shared/Trip --json"))["objects"][0]["key"], "p/one");
    assert_eq!(text(&f.run("cat shoal://Shared/Trip/two")), "two");
    assert_exit(&f.run("download Shared/memo -o saved"), 0, "");
    assert_eq!(f.read("saved"), "one");
    assert_exit(&f.run("upload saved --to Shared/Trip"), 0, "");
    assert_eq!(f.peer.requests_with("PUT /api/v1/objects/box/p/saved"), 1);
}

#[test]
fn wrong_paths_in_shared_change_nothing() {
    let f = trip();
    assert_exit(&f.run("ls Shared/trip"), 3, "shoal ls Shared");
    assert_exit(&f.run("cat Shared/memo/x"), 2, "not a folder");
    assert_exit(&f.run("sync shoal://Shared in"), 2, "expected Shared/NAME");
    assert_exit(&f.run("sync --two-way shoal://Shared/memo in"), 2, "is a file");
    assert_exit(&f.run("rm -r Shared/Trip"), 5, "shoal share rm 7");
    assert_exit(&f.run("mv -r Shared/Trip mine/"), 5, "belongs to ann");
    assert_eq!(f.peer.requests_with("/objects/"), 0);
    assert!(!f.path("in").exists());
}

#[test]
fn a_sync_stays_with_its_share_when_the_name_passes_to_another() {
    let f = trip();
    assert_eq!(f.counts(PULL, 0), [2, 0, 0, 0, 0]);
    receive(&f, &[share("7", "Oslo", "p/"), share("9", "Trip", "other/")]);
    assert_eq!(f.counts(PULL, 0), [0, 2, 0, 0, 0]);

    f.remote(&["three"]);
    receive(&f, &[]);
    assert_exit(&f.run(PULL), 4, "your files are kept");
    receive(&f, &[share("9", "Trip", "p/")]);
    assert_exit(&f.run(PULL), 4, "another share");
    assert_exit(&f.run("sync in shoal://Shared/Trip"), 4, "another share");
    assert_eq!(f.read("in/one"), "one");
    assert!(f.keys("PUT").is_empty());
    assert_eq!(f.counts(&format!("{PULL} --trust-source"), 0), [1, 0, 0, 0, 2]);
}

#[test]
fn a_move_that_begins_during_the_listing_deletes_nothing() {
    let f = trip();
    f.local(&["one", "two", "moved"]);
    let mut list = json!({ "shared": [share("7", "Trip", "p/")] });
    let before = list.to_string();
    list["shared"][0]["moving"] = true.into();
    let after = list.to_string();
    f.peer.script("GET /api/v1/shared", &[(200, &before), (200, &before), (200, &after)]);
    assert_exit(&f.run(PULL), 4, "being moved");
    assert!(f.peer.requests_with("objects/box?prefix=p%2F") > 0);
    assert_eq!(f.read("in/moved"), "moved");
}

#[test]
fn home_prints_only_the_name() {
    let f = Fixture::new();
    assert_exit(&f.run("home"), 3, "--create");
    f.peer.script("POST /api/v1/home", &[(200, r#"{"bucket":"home-ann"}"#)]);
    assert_eq!(text(&f.run("home --create")), "home-ann\n");
}

#[test]
fn a_sync_continues_through_another_share_of_its_folder() {
    let f = trip();
    assert_eq!(f.counts(PULL, 0), [2, 0, 0, 0, 0]);
    let mut remaining = share("9", "Trip", "p/");
    remaining["origin"] = "7".into();
    remaining["group"] = "crew".into();
    receive(&f, &[remaining]);
    assert_eq!(f.counts(PULL, 0), [0, 2, 0, 0, 0]);
    assert_exit(&f.run("rm -r Shared/Trip"), 5, "your group crew");
}

#[test]
fn hints_name_options_that_any_user_can_use() {
    let f = trip();
    assert_exit(&f.run("cp Shared/Trip mine/"), 2, "`shoal cp Shared/Trip mine/ -r`");
    let (status, body) = refused(404, "not_found", "user crew does not exist");
    f.peer.script("POST /api/v1/file-grants", &[(status, &body)]);
    assert_exit(&f.run("share create box/p/ --user crew"), 3, "for a group, use --group");
}

#[test]
fn a_removal_or_a_change_of_owner_says_what_becomes_of_shares() {
    let f = Fixture::new();
    let given = json!({ "shares": [{ "id": "7", "kind": "share", "bucket": "box", "key": "p/",
        "recipient": "@crew", "giver": "ann", "active": true }] });
    f.peer.script("GET /api/v1/users/ann/shares", &[(200, &given.to_string())]);
    f.peer.script("DELETE /api/v1/users/ann", &[(200, "")]);
    assert_exit(&f.run("user rm ann"), 0, "ended share 7 of box/p/ with @crew");

    let done = json!({ "buckets": ["box"], "pins": 0, "passed": given["shares"], "ended": [],
        "was_disabled": true });
    f.peer.script("POST /api/v1/users/bob/handover", &[(200, &done.to_string())]);
    let output = f.run("user rm bob --to ann");
    assert_exit(&output, 0, "now work again");
    assert!(text(&output).contains("passed share 7 of box/p/ with @crew to ann"));

    let bucket =
        r#"{"name":"c","owner":"ann","created":"2026","objects":0,"versions":0,"bytes":0}"#;
    f.peer.script("GET /api/v1/buckets/c", &[(200, bucket)]);
    f.peer.script("PATCH /api/v1/buckets/c", &[(200, bucket)]);
    let before = given.to_string().replace(r#""box""#, r#""c""#);
    let after = before.replace("true", "false");
    f.peer.script("GET /api/v1/users/ann/shares", &[(200, &before), (200, &after)]);
    let output = f.run("bucket set c --owner bob");
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && notes.contains("stopped share 7 of c/p/"), "{notes}");
}
