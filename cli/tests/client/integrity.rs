//! Tests that failed writes change nothing, uploads resume, and downloads treat local files as `cp`
//! does.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use protocol_base::{Cid, Codec};

use crate::fake::{LOST, OnContent, refused};
use crate::folders::Fixture;
use crate::{MIB, assert_exit, command, names_in, text};

#[test]
#[cfg(target_os = "linux")]
fn a_file_longer_than_its_reported_size_is_not_sent() {
    let f = Fixture::new();
    f.remote(&["k"]);
    symlink("/proc/version", f.path("in")).unwrap();
    for line in [
        "upload --pin in",
        "upload in --to box/p/k",
        "update in box/p/k",
        "append box/p/k in",
        "write box/p/k in --offset 0",
    ] {
        assert_exit(&f.run(line), 4, "changed while it was read");
    }
    assert_eq!(f.peer.recorded("").len(), f.peer.recorded("GET").len());
}

#[test]
fn content_is_verified_before_it_is_committed() {
    let f = Fixture::new();
    f.write("short", "hello");
    assert_exit(&f.run("upload short --to box/k"), 0, "");
    let cid = Cid::of(Codec::Raw, b"hello");
    assert_eq!(f.peer.recorded("PUT")[0].cid, Some(cid.to_string()));

    f.write("long", vec![1; 2 * MIB]);
    f.remote(&["k"]);
    f.peer.state.lock().unwrap().on_content = OnContent::ReturnWrongCid;
    let mut piped = command(&[&f.peer.url], &["upload", "-", "--to", "box/p/k"], &f.path(""));
    let failed = piped.stdin(File::open(f.path("long")).unwrap()).output().unwrap();
    assert_exit(&failed, 7, "do not rely on it");
    assert_eq!(f.peer.recorded("PUT").len(), 1);
    assert!(
        f.peer
            .recorded("POST /api/v1/objects")
            .iter()
            .all(|recorded| recorded.body == r#"{"op":"set"}"#)
    );
}

#[test]
fn an_interrupted_upload_resumes_unless_its_lease_expired() {
    let f = Fixture::new();
    let leaves: Vec<_> = (0..32).map(|i| vec![i; MIB]).collect();
    f.write("in/large", leaves.concat());
    let blocks_sent = |line: &str, commit: u16| {
        f.peer.script("PUT /api/v1/content/", &[(commit, "")]);
        let before = f.peer.requests_with("PUT /api/v1/blocks/");
        assert_exit(&f.run(line), if commit == LOST { 6 } else { 0 }, "");
        f.peer.requests_with("PUT /api/v1/blocks/") - before
    };
    assert_eq!(blocks_sent("upload --pin in/large", LOST), 33);
    assert_eq!(blocks_sent("upload --pin in/large", LOST), 1);
    assert_eq!(blocks_sent("upload --pin in", LOST), 2, "the first leaf and the directory");
    let first = format!("PUT /api/v1/blocks/{}", Cid::of(Codec::Raw, &leaves[0]));
    f.peer.script(&first, &[(409, &refused(409, "conflict", "expired").1), (201, "")]);
    assert_eq!(blocks_sent("upload --pin in/large", 201), 34);
    assert!(names_in(&f.path("cache-home/shoal/uploads")).is_empty());
}

#[test]
fn a_replaced_file_keeps_its_mode_and_symlink_and_survives_a_failure() {
    let f = Fixture::new();
    f.remote(&["k"]);
    f.write("old", "old");
    let mode = |name: &str| f.path(name).metadata().unwrap().mode() & 0o7777;
    assert_exit(&f.run("download box/p/k"), 0, "");
    assert_eq!(mode("k"), mode("old"), "a new file follows the umask");

    let broken = f.peer.add_file(&vec![1; MIB + 1]).cid;
    f.peer.state.lock().unwrap().corrupt.insert(Cid::of(Codec::Raw, &[1]));
    assert_exit(&f.run(&format!("download {broken} -o old --force")), 7, "corrupt");
    assert_eq!(f.read("old"), "old");

    fs::set_permissions(f.path("old"), Permissions::from_mode(0o4750)).unwrap();
    symlink("old", f.path("link")).unwrap();
    assert_exit(&f.run("download box/p/k -o link"), 4, "--force");
    assert_exit(&f.run("download box/p/k -o link --force"), 0, "");
    assert!(f.path("link").is_symlink());
    assert_eq!((f.read("old").as_str(), mode("old")), ("k", 0o750));
}

#[test]
fn directories_fifos_and_long_names_are_valid_outputs() {
    let f = Fixture::new();
    f.remote(&["k"]);
    fs::create_dir(f.path("dir")).unwrap();
    let long = "n".repeat(255);
    for (output, written) in [("dir", "dir/k"), (".", "k"), (&long, &long)] {
        assert_exit(&f.run(&format!("download box/p/k -o {output}")), 0, "");
        assert_eq!(f.read(written), "k");
    }
    assert_exit(&f.run("download box/p/k -o missing/"), 3, "missing/k");
    assert_eq!(text(&f.run("download box/p/k -o /dev/stdout")), "k");
    // Standard error is a pipe here.
    let piped = f.run("download box/p/k -o /dev/fd/2");
    assert_eq!((piped.status.code(), &piped.stderr[..]), (Some(0), &b"k"[..]));
}
