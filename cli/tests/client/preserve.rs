//! Tests that `--preserve` keeps file modes and modification times.

use std::os::unix::fs::MetadataExt;

use serde_json::{Value, json};

use crate::assert_exit;
use crate::fake::object;
use crate::folders::Fixture;

/// Returns a peer that lists `box/p/f` with this user metadata.
pub(crate) fn fixture(metadata: &Value) -> Fixture {
    let f = Fixture::new();
    list(&f, metadata);
    f
}

fn list(f: &Fixture, metadata: &Value) {
    let stored = json!({ "cid": f.peer.add_file(b"content").cid.to_string(), "size": 7 });
    let mut row: Value =
        serde_json::from_str(&object("box", "p/f", &stored, "text/plain")).unwrap();
    row["metadata"] = metadata.clone();
    let page = json!({ "objects": [row], "prefixes": [], "next": null });
    f.peer.script("GET /api/v1/objects/box?", &[(200, &page.to_string())]);
    f.peer.script("GET /api/v1/objects/box/p/f?meta", &[(200, &row.to_string())]);
    f.peer.script("POST /api/v1/objects/box/p/f", &[(200, &row.to_string())]);
}

fn attributes(f: &Fixture, path: &str) -> (u32, i64, i64) {
    let found = f.path(path).metadata().unwrap();
    (found.mode() & 0o7777, found.mtime(), found.mtime_nsec())
}

#[test]
fn attributes_are_restored_without_set_id_bits_even_if_the_content_is_unchanged() {
    let f = fixture(&json!({ "mode": "106750", "mtime": "1000.05" }));
    assert_exit(&f.run("sync --preserve shoal://box/p out"), 0, "");
    assert_eq!(attributes(&f, "out/f"), (0o750, 1000, 50_000_000));
    list(&f, &json!({ "mode": "4600", "mtime": "-1.25" }));
    assert_exit(&f.run("sync --preserve --dry-run shoal://box/p out"), 0, "");
    assert_eq!(attributes(&f, "out/f"), (0o750, 1000, 50_000_000));
    assert_exit(&f.run("sync --preserve shoal://box/p out"), 0, "");
    assert_eq!(attributes(&f, "out/f"), (0o600, -2, 750_000_000));
    assert_exit(&f.run("download --preserve box/p/f -o single"), 0, "");
    assert_eq!(attributes(&f, "single"), (0o600, -2, 750_000_000));
}

#[test]
fn a_changed_time_updates_the_object_and_keeps_its_other_metadata() {
    let f = fixture(&json!({ "mode": "100640", "mtime": "1000.5" }));
    assert_exit(&f.run("sync --preserve shoal://box/p in"), 0, "");
    assert_exit(&f.run("sync --preserve in shoal://box/p"), 0, "");
    assert!(f.peer.recorded("POST /api/v1/objects/").is_empty());
    list(&f, &json!({ "mode": "100640", "mtime": "7", "uid": "5" }));
    assert_exit(&f.run("sync --preserve in shoal://box/p"), 0, "");
    let body = r#"{"op":"set","metadata":{"mode":"100640","mtime":"1000.5","uid":"5"}}"#;
    assert_eq!(f.peer.recorded("POST /api/v1/objects/")[0].body, body);
    assert!(f.keys("PUT").iter().all(|key| key == "p/"));
}

#[test]
fn attributes_of_other_programs_do_not_stop_a_copy() {
    for metadata in [
        json!({ "mode": "33152", "mtime": "2024-01-01T00:00:00Z" }),
        json!({ "mode": "600", "mtime": "" }),
    ] {
        let f = fixture(&metadata);
        assert_exit(&f.run("download --preserve box/p/f"), 0, "");
        assert_exit(&f.run("sync --preserve shoal://box/p out"), 0, "");
        assert_eq!(["f", "out/f"].map(|path| attributes(&f, path).0), [0o600; 2]);
    }
}

#[test]
fn a_restore_without_the_option_says_that_it_drops_the_dates() {
    let f = fixture(&json!({ "mtime": "1000" }));
    assert_exit(&f.run("sync shoal://box/p out"), 0, "--preserve restores");
    assert!(f.run("sync shoal://box/p out").stderr.is_empty());
}
