//! Tests of directory trees: `upload`, `sync`, and `download`, `cp` and `mv` with `-r`.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::Output;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fake::{FakePeer, object, refused};
use crate::{assert_exit, home, names_in, shoal, text};

/// A fake peer and a working directory.
pub(crate) struct Fixture {
    pub(crate) peer: FakePeer,
    home: TempDir,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        Self { peer: FakePeer::start(), home: home() }
    }

    pub(crate) fn path(&self, relative: &str) -> PathBuf {
        self.home.path().join(relative)
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        shoal(&[&self.peer.url], &line.split(' ').collect::<Vec<_>>(), self.home.path())
    }

    pub(crate) fn write(&self, relative: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(relative).parent().unwrap()).unwrap();
        fs::write(self.path(relative), content).unwrap();
    }

    pub(crate) fn read(&self, relative: &str) -> String {
        fs::read_to_string(self.path(relative)).unwrap()
    }

    /// Creates files below `in`, each with its own name as content.
    pub(crate) fn local(&self, names: &[&str]) {
        names.iter().for_each(|name| self.write(&format!("in/{name}"), name));
    }

    /// Lists objects below `box/p/`, each with its own name as content.
    pub(crate) fn remote(&self, names: &[&str]) {
        self.objects(&names.iter().map(|name| (*name, name.as_bytes())).collect::<Vec<_>>());
    }

    /// Lists objects below `box/p/` with these names and contents.
    pub(crate) fn objects(&self, objects: &[(&str, &[u8])]) {
        let rows = objects.iter().map(|(name, content)| {
            let cid = self.peer.add_file(content).cid.to_string();
            let stored = json!({ "cid": cid, "size": content.len() });
            let row = object("box", &format!("p/{name}"), &stored, "text/x-kept");
            self.peer.script(&format!("GET /api/v1/objects/box/p/{name}?meta"), &[(200, &row)]);
            self.peer.script("POST /api/v1/objects/", &[(200, &row)]);
            row
        });
        let page = |rows: &str| format!(r#"{{"objects":[{rows}],"prefixes":[],"next":null}}"#);
        let rows = rows.collect::<Vec<_>>().join(",");
        self.peer.script("GET /api/v1/objects/box?", &[(200, &page(""))]);
        self.peer.script("GET /api/v1/objects/box?prefix=p%2F&", &[(200, &page(&rows))]);
        self.peer.script("DELETE /api/v1/objects/", &[(200, "{}")]);
    }

    /// Returns the sorted keys of all requests with this method.
    pub(crate) fn keys(&self, method: &str) -> Vec<String> {
        let start = format!("{method} /api/v1/objects/box/");
        let recorded = self.peer.recorded(&start).into_iter();
        let mut keys: Vec<_> = recorded.map(|recorded| recorded.line.replace(&start, "")).collect();
        keys.sort();
        keys
    }

    /// Returns the counts of transferred, unchanged, skipped, failed and deleted files.
    #[track_caller]
    pub(crate) fn counts(&self, line: &str, status: i32) -> [u64; 5] {
        let output = self.run(&format!("{line} --json"));
        assert_eq!(output.status.code(), Some(status), "{output:?}");
        let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
        ["transferred", "unchanged", "skipped", "failed", "deleted"]
            .map(|count| summary[count].as_u64().unwrap())
    }
}

/// The CIDs are from Kubo 0.40.1 with the profile `unixfs-v1-2025`: `ipfs add -Qrn [-H] in`.
#[test]
fn trees_with_symlinks_get_the_cids_of_kubo_and_round_trip() {
    let f = Fixture::new();
    f.local(&["a.txt", ".hidden", ".git/config", "sub/b", "sub/.keep", "ünï/日本"]);
    fs::create_dir(f.path("in/empty")).unwrap();
    let links =
        [("link", "a.txt"), ("sub/up", ".."), ("dangling", "/no/such/file"), (".link", "sub")];
    for (link, target) in links {
        symlink(target, f.path("in").join(link)).unwrap();
    }
    let check = |all: &str, visible: &str| {
        assert_eq!(text(&f.run("upload --pin in")), format!("{all}  in\n"));
        assert_eq!(text(&f.run("upload --pin in --no-hidden")), format!("{visible}  in\n"));
        assert_exit(&f.run(&format!("download {all}")), 0, "");
        assert_eq!(text(&f.run(&format!("upload --pin {all}"))), format!("{all}  {all}\n"));
    };
    check(
        "bafybeigenfnyt2cph4vn6f37yzx6s7ya665fzmcyqbefhyrn4wmji7z5ga",
        "bafybeiesq7qh4ovonsk7plcq4mpefdp3axylnak44jbop4ytzpliwbxcim",
    );
    // Enough long names to shard the directory.
    (0..1000).for_each(|i| symlink("a.txt", f.path(&format!("in/{i:0240}"))).unwrap());
    check(
        "bafybeic66jcdzz6uxsvsjeytndr62klvjx7nkzesnslqw3oyrz3i6wsfta",
        "bafybeie2za2y7cnfaqhvxcwjrz22dlnxmabvt5j2zrz4ecyzrqf66vjrmq",
    );
}

#[test]
fn a_failed_file_affects_only_itself_and_every_stored_file_is_printed() {
    let f = Fixture::new();
    (0..40).for_each(|i| f.write(&format!("in/{i:02}"), "x"));
    f.peer.script("PUT /api/v1/objects/box/p/05", &[(403, &refused(403, "denied", "no").1)]);
    let stopped = f.run("upload in --to box/p");
    assert_exit(&stopped, 5, "in/05");
    assert!(f.keys("PUT").len() < 40);
    assert_eq!(text(&stopped).lines().count(), f.keys("PUT").len() - 1);

    fs::write(f.path("in").join(OsStr::from_bytes(b"caf\xe9")), "x").unwrap();
    UnixListener::bind(f.path("in/socket")).unwrap();
    symlink("00", f.path("in/link")).unwrap();
    let continued = f.run("upload in --to box/p --keep-going");
    assert_eq!((continued.status.code(), text(&continued).lines().count()), (Some(2), 40));
    let errors = String::from_utf8_lossy(&continued.stderr);
    for expected in ["in/05", "caf\\xE9", "skipped in/socket"] {
        assert!(errors.contains(expected), "{errors}");
    }
    assert_eq!(text(&f.run("upload --pin in")), "");
    let partial = f.run("upload --pin in --keep-going");
    assert!(!partial.status.success() && !partial.stdout.is_empty());
    assert_eq!(text(&partial), text(&f.run("upload --pin in --exclude caf*")));
}

#[test]
fn followed_symlinks_are_uploaded_and_loops_leave_the_copy_incomplete() {
    let f = Fixture::new();
    f.local(&["d/x"]);
    f.remote(&["dangling/kept"]);
    for (link, target) in [("e", "d"), ("top", "."), ("self", "self"), ("dangling", "nothing")] {
        symlink(target, f.path("in").join(link)).unwrap();
    }
    assert_eq!(f.counts("sync in shoal://box/p --follow-symlinks --delete", 4), [2, 0, 3, 0, 0]);
    assert_eq!(f.keys("PUT"), ["p/d/x", "p/e/x"]);
}

#[test]
fn sync_up_compares_content_and_deletes_only_what_the_source_lacks() {
    let f = Fixture::new();
    f.local(&["same", "new", "was-file/x", "was-folder", "new.tmp"]);
    f.write("in/edit", "EDIT");
    f.write(&format!("in/.x.{}.part", f.peer.add_file(b"x").cid), "x");
    symlink("was-file", f.path("in/link")).unwrap();
    f.remote(&["same", "edit", "gone", "was-file", "was-folder/x", "link", "d.tmp/x"]);
    let sync = "sync in shoal://box/p --delete --exclude *.tmp";
    assert_eq!(f.counts(&format!("{sync} --dry-run"), 0), [5, 1, 1, 0, 3]);
    assert!(f.keys("PUT").is_empty() && f.keys("DELETE").is_empty());
    assert_eq!(f.counts(sync, 0), [5, 1, 1, 0, 3]);
    assert_eq!(
        f.keys("PUT"),
        [
            "p/edit?tag=a%3D1",
            "p/link?tag=a%3D1&metadata=shoal-symlink%3D0%3A",
            "p/new",
            "p/was-file/x",
            "p/was-folder"
        ]
    );
    assert_eq!(f.keys("DELETE"), ["p/gone", "p/was-file", "p/was-folder/x"]);
    assert_eq!(f.peer.recorded("DELETE")[0].headers["if-match"], "\"7\"");
}

#[test]
fn nothing_is_deleted_if_the_source_is_missing_or_incomplete() {
    let f = Fixture::new();
    f.remote(&["gone"]);
    assert_exit(&f.run("sync in shoal://box/p --delete"), 3, "cannot list in");
    f.local(&["kept"]);
    assert_exit(&f.run("sync shoal://box/typo in --delete"), 3, "box/typo does not exist");
    let first_page = r#"{"objects":[],"prefixes":[],"next":"n"}"#;
    f.peer.script("GET /api/v1/objects/cut?", &[(200, first_page), (500, "")]);
    assert_exit(&f.run("sync shoal://cut in --delete"), 1, "cannot list cut/");
    assert_eq!(f.read("in/kept"), "kept");

    // A path longer than PATH_MAX cannot be listed even by root.
    let half = format!("{:0250}/", 0).repeat(10);
    for top in ["in", "rest"] {
        fs::create_dir_all(f.path(top).join(&half)).unwrap();
    }
    fs::rename(f.path("rest"), f.path(&format!("in/{half}rest"))).unwrap();
    assert_eq!(f.counts("sync in shoal://box/p --delete --trust-source", 2), [1, 0, 0, 1, 0]);
    assert!(f.keys("DELETE").is_empty());
}

#[test]
fn sync_down_swaps_files_and_folders_and_keeps_excluded_paths() {
    let f = Fixture::new();
    f.local(&["same", "gone/x", "old/x.tmp", "was-file", "was-folder/deep/x"]);
    f.write("in/edit", "EDIT");
    f.write(&format!("in/.edit.{}.part", f.peer.add_file(b"x").cid), "x");
    symlink("same", f.path("in/link")).unwrap();
    let remote = ["same", "edit", "was-file/x", "was-folder"];
    f.remote(&remote);
    let sync = "sync shoal://box/p in --delete --exclude *.tmp";
    assert_eq!(f.counts(&format!("{sync} --dry-run"), 0), [3, 1, 0, 0, 3]);
    assert_eq!(f.counts("download -r box/p -o in", 4), [0, 1, 0, 3, 0]);
    assert_eq!(f.counts(sync, 0), [3, 1, 0, 0, 3]);
    remote.iter().for_each(|name| assert_eq!(f.read(&format!("in/{name}")), *name));
    let mut names = names_in(&f.path("in"));
    names.sort();
    assert_eq!(names, [".shoal", "edit", "link", "old", "same", "was-file", "was-folder"]);
    assert_eq!(f.counts(sync, 0), [0, 4, 0, 0, 0]);
}

#[test]
fn keys_and_symlinks_never_lead_outside_the_directory() {
    let f = Fixture::new();
    f.write("outside/file", "untouched");
    let absolute = f.path("outside/new").display().to_string();
    f.remote(&[
        "../outside/new",
        &absolute,
        "a//b",
        "./c",
        "both",
        "both.x",
        "both/x",
        "d/new",
        "f",
    ]);
    fs::create_dir(f.path("in")).unwrap();
    symlink("../outside", f.path("in/d")).unwrap();
    symlink("../outside/file", f.path("in/f")).unwrap();
    assert_eq!(f.counts("download -r box/p -o in --force", 4), [2, 0, 5, 2, 0]);
    assert_eq!(f.counts("sync shoal://box/p in --delete", 4), [0, 2, 5, 2, 0]);
    assert_eq!(names_in(&f.path("outside")), ["file"]);
    assert_eq!(f.read("outside/file"), "untouched");
}

#[test]
fn delete_keeps_the_old_name_of_a_file_whose_new_name_fails() {
    let f = Fixture::new();
    f.remote(&["old", "older", "oldest", "renamed-and-edited"]);
    f.local(&["new"]);
    f.peer.script("PUT /api/v1/objects/box/p/new", &[(403, &refused(403, "denied", "no").1)]);
    let invalid = |name: &[u8]| f.path("in").join(OsStr::from_bytes(name));
    fs::write(invalid(b"\xe9"), "older").unwrap();
    fs::create_dir(invalid(b"\xe8")).unwrap();
    fs::write(invalid(b"\xe8/file"), "oldest").unwrap();
    assert_eq!(f.counts("sync in shoal://box/p --delete --trust-source", 2), [0, 0, 4, 3, 0]);
    assert!(f.keys("DELETE").is_empty());

    let f = Fixture::new();
    f.remote(&["link/a", "../b"]);
    f.local(&["folder", "file", "renamed-and-edited"]);
    symlink("nowhere", f.path("in/link")).unwrap();
    assert_eq!(f.counts("sync shoal://box/p in --delete --trust-source", 4)[4], 0);
    assert_eq!([f.read("in/file"), f.read("in/folder")], ["file", "folder"]);
}
