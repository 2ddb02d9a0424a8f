//! Tests `shoal mkdir` in the home, and the advice for a path that lacks the home's name.

use serde_json::json;

use crate::folders::Fixture;
use crate::{assert_exit, json as json_of, text};

/// Returns a peer with no bucket but the home `b`, which has the folders `p` and `work`.
fn with_home() -> Fixture {
    let f = Fixture::new();
    f.remote(&["one"]);
    let page = json!({ "objects": [], "prefixes": ["x/"], "next": null }).to_string();
    f.peer.script("GET /api/v1/objects/b?prefix=work%2F&", &[(200, &page)]);
    f.peer.script("GET /api/v1/home", &[(200, r#"{"bucket":"b"}"#)]);
    f
}

#[test]
fn mkdir_creates_the_home_and_says_where_the_folder_is() {
    let f = Fixture::new();
    f.peer.script("POST /api/v1/home", &[(200, r#"{"bucket":null}"#)]);
    assert_exit(&f.run("mkdir Family"), 3, "shoal cluster upgrade");
    f.peer.script("POST /api/v1/home", &[(200, r#"{"bucket":"b"}"#)]);
    f.peer.script("PUT /api/v1/objects/", &[(201, "{}")]);
    assert_eq!(text(&f.run("mkdir family")), "Folder b/family/ is ready in your home\n");
    let made = json_of(&f.run("mkdir -p Family/2024/ --json"));
    assert_eq!(made, json!({ "bucket": "b", "key": "Family/2024/" }));
    assert_eq!(text(&f.run("mkdir photos/2024")), "Folder photos/2024/ is ready\n");
    assert_exit(&f.run("mkdir b"), 2, "b is your home");
    assert_eq!(f.peer.recorded("PUT").len(), 3);
}

#[test]
fn advice_keeps_the_exit_status_and_the_options_but_not_the_token() {
    let f = with_home();
    for (line, status, advice) in [
        ("ls work --json --token secret", 3, "work is in your home; run `shoal ls b/work/ --json`"),
        ("download work", 2, "`shoal download b/work -r`"),
        ("cat work", 2, "is a folder in your home; to see its files, run `shoal ls b/work/`"),
        ("upload work --to=work", 2, "`shoal upload work --to b/work/`"),
        ("upload a --to Letters", 2, "`shoal upload a --to b/Letters/`"),
        ("folder add work work", 2, "`shoal folder add work b/work/`"),
        ("rm -r work missing", 3, "`shoal rm -r b/work`"),
        ("cat Missing.txt", 2, "to see your own files, run `shoal ls b/`"),
        ("cp a.txt", 2, "example: `shoal cp "),
        ("cp a.txt box/c/", 2, "example: `shoal cp "),
        ("ls b/p/*.jpg", 0, "`shoal search jpg --names-only --in b/p/`"),
        ("rm box/IMG_*", 3, "`shoal ls box/IMG_`"),
    ] {
        f.peer.script("DELETE /api/v1/objects/", &[(404, r#"{"kind":"not_found","detail":""}"#)]);
        let output = f.run(line);
        assert_exit(&output, status, advice);
        assert!(output.stdout.is_empty(), "{line}");
    }
    assert!(f.peer.recorded("P").is_empty());
}

#[test]
fn a_script_still_writes_to_a_new_bucket_that_has_the_name_of_a_folder() {
    let f = with_home();
    f.local(&["one"]);
    assert_exit(&f.run("upload in/one --to work/"), 0, "");
    assert_eq!(f.peer.requests_with("PUT /api/v1/objects/work/one"), 1);
    assert_exit(&f.run("upload missing --to work/"), 3, "missing");
    assert_eq!(f.peer.requests_with("/home"), 0);
}
