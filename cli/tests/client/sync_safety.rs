//! Tests that a sync resends lost content, and destroys nothing on the word of an older or incomplete source.

use std::fs;

use protocol_base::{Cid, Codec};
use serde_json::{Value, json};

use crate::fake::{object, refused};
use crate::folders::Fixture;
use crate::{MIB, assert_exit};

const PUSH: &str = "sync in shoal://box/p --delete";
const PULL: &str = "sync shoal://box/p in --delete";
const MIRROR_BACK: &str = "sync shoal://box/q shoal://box/p --delete";

pub(crate) fn set_recoveries(f: &Fixture, recoveries: u64) {
    f.peer.script("GET /api/v1/cluster/settings", &[(200, &crate::fake::settings(recoveries))]);
}

fn row(f: &Fixture, key: &str, content: &str) -> Value {
    let stored = json!({ "cid": f.peer.add_file(content.as_bytes()).cid.to_string(), "size": content.len() });
    let row = object("box", key, &stored, "text/x-kept");
    f.peer.script(&format!("GET /api/v1/objects/box/{key}?meta"), &[(200, &row)]);
    serde_json::from_str(&row).unwrap()
}

fn list(f: &Fixture, route: &str, rows: &[Value]) {
    let page = json!({ "objects": rows, "prefixes": [], "next": null });
    f.peer.script(&format!("GET /api/v1/{route}"), &[(200, &page.to_string())]);
}

#[test]
fn an_equal_but_lost_object_is_sent_again() {
    for line in [PUSH, MIRROR_BACK] {
        let f = Fixture::new();
        f.local(&["intact", "lost"]);
        f.remote(&["intact", "lost"]);
        list(
            &f,
            "objects/box?prefix=q",
            &[row(&f, "q/intact", "intact"), row(&f, "q/lost", "lost")],
        );
        list(&f, "unreadable/box?prefix=p", &[row(&f, "p/lost", "lost")]);
        assert_eq!(f.counts(line, 0), [1, 1, 0, 0, 0], "{line}");
        assert_eq!(f.keys("PUT"), ["p/lost?tag=a%3D1"]);
    }
}

#[test]
fn a_resumed_upload_resends_the_blocks_that_were_lost_meanwhile() {
    for line in ["upload --pin in/large", "upload --pin in"] {
        let f = Fixture::new();
        f.write("in/large", [vec![0; 31 * MIB], vec![1; MIB]].concat());
        let last_block = format!("PUT /api/v1/blocks/{}", Cid::of(Codec::Raw, &vec![1; MIB]));
        let busy = r#"{"kind":"busy","retry_after_ms":1}"#;
        f.peer.script("PUT /api/v1/content/", &[(429, busy)]);
        assert_exit(&f.run(line), 6, "");
        let missing = refused(409, "conflict", "a block is not stored").1;
        f.peer.script("PUT /api/v1/content/", &[(409, &missing), (200, "{}")]);
        assert_exit(&f.run(line), 0, "");
        assert_eq!(f.peer.requests_with(&last_block), 2, "{line}");
    }
}

#[test]
fn a_stale_or_recovered_source_only_adds_files_until_it_is_trusted() {
    for is_stale in [true, false] {
        let f = Fixture::new();
        f.remote(&["edited", "added", "common"]);
        f.local(&["newer", "common"]);
        f.write("in/edited", "newer content");
        f.peer.state.lock().unwrap().is_stale = is_stale;
        set_recoveries(&f, u64::from(!is_stale));
        assert_eq!(f.counts(PULL, 4), [1, 1, 0, 1, 0]);
        assert_eq!(f.counts("sync shoal://box/p in", 4), [0, 2, 0, 1, 0]);
        assert_eq!(f.read("in/edited"), "newer content");
        assert_eq!(f.counts(&format!("{PULL} --trust-source"), 0), [1, 2, 0, 0, 1]);

        // A recovery needs one confirmation, and each stale listing its own.
        f.local(&["newer"]);
        assert_eq!(f.run(PULL).status.success(), !is_stale);
    }
}

#[test]
fn a_stale_destination_is_not_reported_as_unchanged() {
    let f = Fixture::new();
    f.local(&["a"]);
    f.remote(&["a"]);
    f.peer.state.lock().unwrap().is_stale = true;
    assert_eq!(f.run(PUSH).status.code(), Some(6));
}

#[test]
fn a_mirror_does_not_copy_a_version_older_than_the_listed_one() {
    let f = Fixture::new();
    f.remote(&["a"]);
    let mut newer = row(&f, "q/a", "other");
    newer["version"] = "10".into();
    list(&f, "objects/box?prefix=q", &[newer]);
    assert_exit(&f.run(MIRROR_BACK), 4, "went back to an older version");
    assert!(f.keys("PUT").is_empty());
}

#[test]
fn the_last_copy_of_a_renamed_and_lost_object_is_not_overwritten() {
    let f = Fixture::new();
    f.remote(&["log", "rotated"]);
    f.write("in/log", "rotated");
    list(&f, "unreadable/box?prefix=p%2Frotated", &[row(&f, "p/rotated", "rotated")]);
    assert_exit(&f.run(PULL), 7, "may be the last copy");
    assert_eq!(f.read("in/log"), "rotated");
}

#[test]
fn objects_that_no_sync_can_copy_are_never_deleted() {
    let f = Fixture::new();
    f.local(&["a"]);
    f.remote(&["a"]);
    let mut rows =
        ["a", "gone", "sealed", "tree", "x//y"].map(|it| row(&f, &format!("p/{it}"), it));
    rows[2]["customer_key"] = true.into();
    rows[3]["content_type"] = "inode/directory".into();
    list(&f, "objects/box?prefix=p", &rows);
    assert_eq!(f.counts(&format!("{PUSH} --trust-source"), 0), [0, 1, 3, 0, 1]);
    list(&f, "objects/box?prefix=p", &rows[..3]);
    list(&f, "objects/box?prefix=q", &[row(&f, "q/a", "a")]);
    assert_eq!(f.counts(MIRROR_BACK, 0), [0, 1, 1, 0, 1]);
    assert_eq!(f.keys("DELETE"), ["p/gone", "p/gone"]);
}

#[test]
fn an_incomplete_copy_does_not_delete_from_its_original() {
    let f = Fixture::new();
    f.local(&["a", "refused"]);
    f.remote(&["a"]);
    f.peer.script("PUT /api/v1/objects/box/p/refused", &[(403, &refused(403, "denied", "no").1)]);
    assert_eq!(f.counts(PUSH, 5), [0, 1, 0, 1, 0]);
    assert_exit(&f.run(PULL), 4, "did not copy every file");
    fs::remove_file(f.path("in/refused")).unwrap();
    assert_exit(&f.run(PUSH), 0, "");
    f.local(&["extra"]);
    assert_eq!(f.counts(PULL, 0), [0, 1, 0, 0, 1]);
}

#[test]
fn a_missing_bucket_is_announced() {
    let f = Fixture::new();
    f.local(&["a"]);
    set_recoveries(&f, 0);
    let output = f.run(PUSH);
    assert_exit(&output, 0, "if the name is free and you may create buckets");
}
