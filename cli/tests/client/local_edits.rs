//! Tests that a one-way download keeps a copy of local edits, and that no sync copies its trash.

use std::fs;

use crate::folders::Fixture;
use crate::{assert_exit, assert_notes, names_in};

const PUSH: &str = "sync in shoal://box/p --delete";
const PULL: &str = "sync shoal://box/p in --delete";

fn trashed(f: &Fixture, name: &str) -> Vec<String> {
    let trash = f.path("in/.shoal/trash");
    let read = |batch: String| fs::read_to_string(trash.join(batch).join(name)).ok();
    names_in(&trash).into_iter().filter_map(read).collect()
}

#[test]
fn an_edit_is_kept_when_its_file_is_replaced_or_deleted() {
    for remaining in [&["a", "d/b"][..], &["a"]] {
        let f = Fixture::new();
        f.remote(&["a", "d/b"]);
        assert_exit(&f.run(PULL), 0, "");
        f.write("in/d/b", "new");
        f.remote(remaining);
        assert_exit(&f.run(&format!("{PULL} --dry-run")), 0, "would be kept");
        assert!(!f.path("in/.shoal").exists());
        assert_exit(&f.run(PULL), 0, "--two-way");
        f.remote(&[remaining, &[".shoal/planted"][..]].concat());
        for line in [PULL, PUSH] {
            assert_eq!(f.counts(line, 0), [0, remaining.len() as u64, 0, 0, 0], "{line}");
        }
        assert_eq!(trashed(&f, "d/b"), ["new"]);
    }
}

#[test]
fn synced_files_go_to_the_trash_silently_and_unknown_ones_with_a_note() {
    let f = Fixture::new();
    f.local(&["matched", "uploaded"]);
    f.remote(&["matched"]);
    assert_exit(&f.run(PUSH), 0, "");
    f.local(&["matched", "unknown"]);
    for (content, notes) in [(&b"first"[..], &["never synced"][..]), (b"second", &[])] {
        f.objects(&[("matched", content), ("uploaded", content)]);
        assert_notes(&f.run(PULL), notes);
    }
    assert_eq!(f.read("in/uploaded"), "second");
    assert_eq!(["unknown", "uploaded"].map(|name| trashed(&f, name).len()), [1, 2]);
}

#[test]
fn an_unrelated_directory_is_synced_and_never_becomes_the_trash() {
    let f = Fixture::new();
    f.local(&["a", ".shoal/mine"]);
    f.remote(&["a"]);
    assert_eq!(f.counts(PUSH, 0), [1, 1, 0, 0, 0]);
    f.write("in/a", "edited");
    assert_exit(&f.run("sync shoal://box/p in"), 4, "not a directory that sync created");
    assert_eq!(f.read("in/a"), "edited");
    assert_eq!(names_in(&f.path("in/.shoal")), ["mine"]);
}
