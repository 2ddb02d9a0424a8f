//! Tests of `shoal car export` and `shoal car import`.

use std::fs::{self, File};

use protocol_base::{Cid, Codec, car};

use crate::folders::Fixture;
use crate::{MIB, assert_exit, bytes_of, command, json, names_in, text};

/// Returns the root and the CAR of a file with three leaves.
fn exported() -> (Cid, Vec<u8>) {
    let f = Fixture::new();
    let root = f.peer.add_file(&bytes_of(1, 2 * MIB + 100)).cid;
    let piped = f.run(&format!("car export {root}"));
    assert_exit(&piped, 0, "");
    (root, piped.stdout)
}

#[test]
fn a_file_round_trips_through_pipes_and_files() {
    let (f, (root, archive)) = (Fixture::new(), exported());
    f.write("in.car", &archive);
    let mut import = command(&[&f.peer.url], &["car", "import", "-", "--json"], &f.path(""));
    let rows = json(&import.stdin(File::open(f.path("in.car")).unwrap()).output().unwrap());
    assert_eq!(rows[0]["cid"], root.to_string());
    let pins = f.peer.recorded(&format!("PUT /api/v1/content/{root}"));
    assert!(pins[0].line.ends_with(&format!("size={}", 2 * MIB + 100)));
    assert_eq!(f.run(&format!("cat {root}")).stdout, bytes_of(1, 2 * MIB + 100));

    let export = format!("car export {root} -o out.car");
    assert_eq!(text(&f.run(&export)), format!("{root}  out.car\n"));
    assert_eq!(fs::read(f.path("out.car")).unwrap(), archive);
    assert_exit(&f.run(&export), 4, "--force");
}

#[test]
fn a_damaged_car_pins_nothing_and_ends_its_upload() {
    let (_, archive) = exported();
    let mut flipped = archive.clone();
    flipped[MIB] ^= 1;
    // The last section is a length of two bytes, a CID and 100 bytes.
    let without_last_block = &archive[..archive.len() - 2 - Cid::BYTES - 100];
    for (input, status, message) in [
        (&archive[..archive.len() - 1], 7, "is truncated"),
        (&flipped[..], 7, "does not match its CID"),
        (without_last_block, 7, "is incomplete"),
        (&b""[..], 7, "is truncated"),
        (&b"\x05hello"[..], 2, "not a valid CAR"),
    ] {
        let f = Fixture::new();
        f.write("bad.car", input);
        assert_exit(&f.run("car import bad.car"), status, message);
        assert!(f.peer.recorded("PUT /api/v1/content").is_empty());
        assert_eq!(f.peer.recorded("DELETE /api/v1/uploads").len(), 1);
    }
}

#[test]
fn all_roots_are_checked_before_any_is_pinned() {
    let f = Fixture::new();
    let section = |text: &str| {
        let cid = Cid::of(Codec::Raw, text.as_bytes());
        [&car::block_prefix(cid.into(), text.len())[..], text.as_bytes()].concat()
    };
    let roots = [b"a", b"b"].map(|bytes| Cid::of(Codec::Raw, bytes).into());
    let partial = [car::header(&roots).to_vec(), section("a"), section("unrelated")].concat();
    f.write("partial.car", &partial);
    assert_exit(&f.run("car import partial.car"), 7, "is missing");
    assert!(f.peer.recorded("PUT /api/v1/content").is_empty());

    f.write("whole.car", [partial, section("b")].concat());
    let imported = f.run("car import whole.car");
    assert_exit(&imported, 0, "belong to no root were not kept: 1");
    assert_eq!(text(&imported), format!("{}  whole.car\n{}  whole.car\n", roots[0], roots[1]));
}

#[test]
fn a_failed_export_leaves_no_file() {
    let f = Fixture::new();
    let content = bytes_of(1, 2 * MIB);
    let root = f.peer.add_file(&content).cid;
    f.peer.state.lock().unwrap().corrupt.insert(Cid::of(Codec::Raw, &content[MIB..]));
    assert_exit(&f.run(&format!("car export {root} -o out.car")), 7, "is corrupt");
    assert!(names_in(&f.path("")).iter().all(|name| !name.contains("out.car")));
}
