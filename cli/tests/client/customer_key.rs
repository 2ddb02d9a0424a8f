//! Tests that no command saves the ciphertext of an object with a customer key (SSE-C).

use serde_json::{Value, json};

use crate::fake::object;
use crate::folders::Fixture;
use crate::{assert_exit, names_in};

const REFUSAL: &str = "box/p/sealed: it is encrypted with a customer key";

/// Lists `box/p/plain` and `box/p/sealed`, and returns the CID of the latter.
fn folder(f: &Fixture) -> String {
    let [plain, mut sealed] = ["plain", "sealed"].map(|name| {
        let cid = f.peer.add_file(name.as_bytes()).cid.to_string();
        let stored = json!({ "cid": cid, "size": name.len() });
        let row = object("box", &format!("p/{name}"), &stored, "text/plain");
        serde_json::from_str::<Value>(&row).unwrap()
    });
    sealed["customer_key"] = true.into();
    f.peer.script("GET /api/v1/objects/box/p/sealed?meta", &[(200, &sealed.to_string())]);
    let page = json!({ "objects": [plain, sealed], "prefixes": [] });
    f.peer.script("GET /api/v1/objects/box?", &[(200, &page.to_string())]);
    sealed["cid"].as_str().unwrap().to_owned()
}

#[test]
fn a_single_object_is_refused_before_any_block_is_read() {
    let f = Fixture::new();
    folder(&f);
    for line in [
        "download box/p/sealed",
        "download box/p/sealed -o -",
        "download box/p/sealed --range 0-1 --version 7",
        "cat box/p/sealed",
        "car export box/p/sealed -o sealed.car",
    ] {
        let output = f.run(line);
        assert_exit(&output, 4, REFUSAL);
        assert!(output.stdout.is_empty(), "{line}");
    }
    assert_eq!(f.peer.requests_with("/blocks/"), 0);
    assert_eq!(names_in(&f.path("")), [""; 0]);
}

#[test]
fn a_folder_is_copied_without_it_and_a_local_namesake_stays() {
    let f = Fixture::new();
    let cid = folder(&f);
    assert_eq!(f.counts("download -r box/p -o out", 4), [1, 0, 0, 1, 0]);
    assert_eq!(names_in(&f.path("out")), ["plain"]);
    f.write("out/sealed", "mine");
    for flags in ["--delete", "--dry-run"] {
        assert_eq!(f.counts(&format!("sync shoal://box/p out {flags}"), 4), [0, 1, 0, 1, 0]);
    }
    assert_eq!(f.read("out/sealed"), "mine");

    assert_eq!(f.counts("sync out shoal://box/p --delete", 4), [0, 1, 0, 1, 0]);
    assert!(String::from_utf8_lossy(&f.run("sync out shoal://box/p").stderr).contains(REFUSAL));
    assert_eq!((f.keys("PUT"), f.keys("DELETE")), (vec![], vec![]));
    assert_eq!(f.peer.requests_with(&cid), 0);
}
