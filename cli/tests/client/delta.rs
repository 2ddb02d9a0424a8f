//! Tests that a one-way sync transfers only the blocks that the destination lacks.

use std::fs;

use crate::fake::refused;
use crate::folders::Fixture;
use crate::{MIB, assert_exit, bytes_of};

const PUSH: &str = "sync in shoal://box/p";
const LEAF_PUT: &str = "PUT /api/v1/blocks/bafk";
const LEAF_GET: &str = "GET /api/v1/blocks/bafk";

/// Repeats its first block, which must not shift the offsets of the others.
fn content() -> Vec<u8> {
    [vec![0; 2 * MIB], bytes_of(1, 2 * MIB + 5)].concat()
}

/// Returns a fixture whose file and object differ in one block.
fn edited() -> Fixture {
    let f = Fixture::new();
    let mut bytes = content();
    f.objects(&[("file", &bytes)]);
    bytes[2 * MIB] ^= 1;
    f.write("in/file", bytes);
    f
}

#[test]
fn an_edit_costs_one_leaf_in_each_direction() {
    let f = edited();
    assert_exit(&f.run(PUSH), 0, "");
    assert_eq!(f.peer.requests_with(LEAF_PUT), 1);
    assert!(f.keys("PUT").is_empty());
    let commit = f.peer.recorded("POST /api/v1/objects/").pop().unwrap();
    assert_eq!(commit.headers["x-shoal-object"], "box/p%2Ffile");

    // The fake peer still lists the old version.
    assert_exit(&f.run("sync shoal://box/p in"), 0, "");
    assert_eq!(f.peer.requests_with(LEAF_GET), 1);
    assert!(fs::read(f.path("in/file")).unwrap() == content());
}

#[test]
fn a_rename_costs_no_leaf() {
    for line in [PUSH, "sync shoal://box/p in", "sync shoal://box/p in --delete"] {
        let (f, line) = (Fixture::new(), &format!("{line} --trust-source"));
        f.objects(&[("a/file", &content())]);
        f.write("in/b/file", content());
        assert_eq!(f.counts(line, 0)[0], 1, "{line}");
        assert_eq!(f.peer.requests_with("PUT ") + f.peer.requests_with(LEAF_GET), 0, "{line}");
    }
}

#[test]
fn the_whole_file_is_sent_if_the_basis_is_unusable() {
    for (status, kind) in [(409, "conflict"), (507, "full")] {
        let f = edited();
        f.peer.script("POST /api/v1/objects/", &[(status, &refused(status, kind, "no").1)]);
        assert_exit(&f.run(PUSH), 0, "");
        assert_eq!(f.keys("PUT").len(), 1, "{kind}");
    }
    let f = edited();
    f.peer.state.lock().unwrap().blocks.clear();
    assert_exit(&f.run(PUSH), 0, "");
    assert_eq!(f.keys("PUT").len(), 1);
}
