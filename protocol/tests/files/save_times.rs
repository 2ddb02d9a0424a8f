//! From level 7 a moved file keeps the time at which it was saved.

use super::*;

/// Returns when a file was saved and when it was last modified, in milliseconds.
fn times(drive: &Drive, key: &str) -> [u64; 2] {
    let (state, name) = (&drive.cluster.state, in_box(key));
    let current = query::object(state, &name.bucket, &name.key).unwrap().unwrap();
    let saved = query::saved_at(state, &name, &current).unwrap();
    [saved, current.modified].map(WallTime::as_unix_millis)
}

fn rows(drive: &Drive) -> Vec<String> {
    let rows = drive.cluster.state.iter().filter(|(key, _)| key.starts_with(b"@v"));
    rows.map(|(_, value)| hex::encode(value)).collect()
}

#[test]
fn moves_keep_the_time_and_a_write_sets_it() {
    for mode in MODES {
        let mut drive = Drive::new(mode);
        drive.script("put a 1");
        let [saved, _] = times(&drive, "a");
        drive.script("mv a b; mv b c");
        assert_eq!(times(&drive, "c"), [saved, saved + 2]);
        drive.script("put c 2");
        assert_eq!(times(&drive, "c"), [saved + 3; 2]);
    }
}

#[test]
fn the_row_keeps_its_encoding_and_goes_with_its_version() {
    let mut drive = Drive::new(Versioning::Native);
    drive.script("put a 1; mv a b");
    assert_eq!(rows(&drive), ["0100000102"]);
    drive.script("rm b");
    drive.purge_after(10_000);
    assert_eq!(rows(&drive), [""; 0]);
}

#[test]
fn below_level_7_a_move_records_nothing() {
    let mut drive = Drive::at_level(6, Versioning::Native);
    drive.script("put a 1; mv a b");
    assert_eq!((times(&drive, "b"), rows(&drive)), ([3; 2], Vec::new()));
}
