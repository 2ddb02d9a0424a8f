//! Tests the preconditions of `update` and `tag` under concurrent changes.

use std::fs;
use std::process::Output;

use protocol_base::Cid;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fake::{FakePeer, object, problem};
use crate::{assert_exit, command, home, shoal};

const GET_METADATA: &str = "GET /api/v1/objects/box/k?meta";
const SET: &str = "POST /api/v1/objects/box/k";
const PUT: &str = "PUT /api/v1/objects/box/k";

/// Returns the JSON of an object version whose tag `a` has the given value.
fn version_json(version: u64, cid: Cid, a: &str) -> String {
    let text = object("box", "k", &json!({ "cid": cid.to_string(), "size": 3 }), "text/plain");
    let mut object: Value = serde_json::from_str(&text).unwrap();
    object["version"] = json!(version.to_string());
    object["tags"]["a"] = json!(a);
    object.to_string()
}

fn precondition_failed() -> String {
    let detail = "the precondition failed: the object is at version 8";
    String::from_utf8(problem(412, "precondition_failed", detail)).unwrap()
}

/// A fake peer, the old and new content of an object, and a local file with the new content.
struct UpdateFixture {
    peer: FakePeer,
    home: TempDir,
    old: Cid,
    new: Cid,
}

impl UpdateFixture {
    fn new() -> Self {
        let (peer, home) = (FakePeer::start(), home());
        fs::write(home.path().join("in"), b"new").unwrap();
        let (old, new) = (peer.add_file(b"old").cid, peer.add_file(b"new").cid);
        Self { peer, home, old, new }
    }

    fn run(&self, args: &[&str]) -> Output {
        shoal(&[&self.peer.url], args, self.home.path())
    }

    /// Returns the tag `a` and the precondition of each write request that starts with `line`.
    fn writes(&self, line: &str) -> Vec<(String, String)> {
        let tag_of = |line: &str, body: &str| match line.split_once("tag=a%3D") {
            Some((_, value)) => value.to_owned(),
            None => {
                let body: Value = serde_json::from_str(body).unwrap();
                body["tags"]["a"].as_str().unwrap().to_owned()
            }
        };
        let recorded = self.peer.recorded(line).into_iter();
        recorded
            .map(|recorded| {
                (tag_of(&recorded.line, &recorded.body), recorded.headers["if-match"].clone())
            })
            .collect()
    }
}

fn pairs(expected: &[(&str, &str)]) -> Vec<(String, String)> {
    expected.iter().map(|(a, condition)| ((*a).to_owned(), format!("\"{condition}\""))).collect()
}

#[test]
fn update_keeps_concurrently_changed_labels() {
    let fixture = UpdateFixture::new();
    let UpdateFixture { peer, old, new, .. } = &fixture;
    peer.script(
        GET_METADATA,
        &[(200, &version_json(7, *old, "1")), (200, &version_json(8, *old, "2"))],
    );
    peer.script(PUT, &[(412, &precondition_failed()), (200, &version_json(9, *new, "2"))]);
    assert_exit(&fixture.run(&["update", "in", "box/k"]), 0, "");
    assert_eq!(fixture.writes(PUT), pairs(&[("1", "7"), ("2", "8")]));
    let ids: Vec<_> = peer
        .recorded(PUT)
        .iter()
        .map(|recorded| recorded.headers["x-shoal-request"].clone())
        .collect();
    assert_ne!(ids[0], ids[1], "a retry with new labels has a new request id");
}

#[test]
fn update_fails_after_repeated_conflicts() {
    let fixture = UpdateFixture::new();
    fixture.peer.script(GET_METADATA, &[(200, &version_json(7, fixture.old, "1"))]);
    fixture.peer.script(PUT, &[(412, &precondition_failed())]);
    assert_exit(&fixture.run(&["update", "in", "box/k"]), 4, "the object is at version 8");
    assert_eq!(fixture.writes(PUT).len(), 8);
}

#[test]
fn update_from_standard_input_reports_a_conflict() {
    let fixture = UpdateFixture::new();
    fixture.peer.script(GET_METADATA, &[(200, &version_json(7, fixture.old, "1"))]);
    fixture.peer.script(PUT, &[(412, &precondition_failed())]);
    let stdin = fs::File::open(fixture.home.path().join("in")).unwrap();
    let mut update = command(&[&fixture.peer.url], &["update", "-", "box/k"], fixture.home.path());
    let failed = update.stdin(stdin).output().unwrap();
    assert_exit(&failed, 4, "nothing was replaced; run the command again");
    assert_eq!(fixture.writes(PUT), pairs(&[("1", "7")]));
}

#[test]
fn conditional_update_keeps_the_labels_of_the_matching_version() {
    let fixture = UpdateFixture::new();
    let UpdateFixture { peer, old, new, .. } = &fixture;
    peer.script(GET_METADATA, &[(200, &version_json(7, *old, "1"))]);
    let failed = fixture.run(&["update", "in", "box/k", "--if-match", "5"]);
    assert_exit(&failed, 4, "it is at version 7");
    assert!(fixture.writes(PUT).is_empty(), "no byte is sent");
    // A CID precondition still holds after the tags change.
    peer.script(
        GET_METADATA,
        &[(200, &version_json(7, *old, "1")), (200, &version_json(8, *old, "2"))],
    );
    peer.script(PUT, &[(412, &precondition_failed()), (200, &version_json(9, *new, "2"))]);
    let by_content = ["update", "in", "box/k", "--if-match", &old.to_string()];
    assert_exit(&fixture.run(&by_content), 0, "");
    assert_eq!(fixture.writes(PUT), pairs(&[("1", "7"), ("2", "8")]));
    // It fails after the content changes.
    peer.script(
        GET_METADATA,
        &[(200, &version_json(7, *old, "1")), (200, &version_json(8, *new, "2"))],
    );
    peer.script(PUT, &[(412, &precondition_failed())]);
    assert_exit(&fixture.run(&by_content), 4, "it is at version 8");
    // A version precondition fails after any change.
    peer.script(
        GET_METADATA,
        &[(200, &version_json(7, *old, "1")), (200, &version_json(8, *old, "2"))],
    );
    let by_version = ["update", "in", "box/k", "--if-match", "7"];
    assert_exit(&fixture.run(&by_version), 4, "it is at version 8");
    assert_eq!(fixture.writes(PUT)[2..], pairs(&[("1", "7"), ("1", "7")]));
}

#[test]
fn tag_honours_preconditions() {
    let fixture = UpdateFixture::new();
    let UpdateFixture { peer, old, new, .. } = &fixture;
    peer.script(GET_METADATA, &[(200, &version_json(7, *old, "1"))]);
    peer.script(SET, &[(200, &version_json(8, *old, "1"))]);
    assert_exit(&fixture.run(&["tag", "box/k", "c=3", "--if-match", "7"]), 0, "");
    assert_eq!(fixture.writes(SET), pairs(&[("1", "7")]));
    let failed = fixture.run(&["tag", "box/k", "c=3", "--if-match", "6"]);
    assert_exit(&failed, 4, "it is at version 7");
    assert_exit(&fixture.run(&["tag", "box/k", "--if-match", &new.to_string()]), 4, "version 7");
    assert_eq!(fixture.writes(SET).len(), 1, "nothing is set");
    // With a CID precondition, while another client sets a tag.
    peer.script(
        GET_METADATA,
        &[(200, &version_json(7, *old, "1")), (200, &version_json(8, *old, "2"))],
    );
    peer.script(SET, &[(412, &precondition_failed()), (200, &version_json(9, *old, "2"))]);
    let by_content = ["tag", "box/k", "c=3", "--if-match", &old.to_string()];
    assert_exit(&fixture.run(&by_content), 0, "");
    assert_eq!(fixture.writes(SET)[1..], pairs(&[("1", "7"), ("2", "8")]));
}
