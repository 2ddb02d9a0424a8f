//! Paged files return what was written, and encrypted ones detect every change.

use std::fs;
use std::io::Write;
use std::path::Path;

use protocol_base::Prng;
use protocol_base::sealing::{Cipher, DataKey, SEAL_BYTES};
use tantivy::directory::{Directory, TerminatingWrite};

use super::directory::{CheckedDirectory, is_corruption};
use super::paged::{PAGE_BYTES, PagedFiles};

pub(super) fn cipher(key: u8) -> Cipher {
    Cipher::new(DataKey::from_bytes([key; 32]), [0; 16])
}

fn write(folder: &Path, name: &str, cipher: Option<Cipher>, bytes: &[u8]) -> CheckedDirectory {
    let directory = CheckedDirectory::open_paged(folder, cipher).unwrap();
    let mut file = directory.open_write(Path::new(name)).unwrap();
    for chunk in bytes.chunks(5_000) {
        file.write_all(chunk).unwrap();
        file.flush().unwrap();
    }
    file.terminate().unwrap();
    directory
}

#[test]
fn every_range_reads_back_even_after_the_file_is_deleted() {
    let mut prng = Prng::new(1);
    let folder = tempfile::tempdir().unwrap();
    for length in [0, 1, PAGE_BYTES - 1, PAGE_BYTES, PAGE_BYTES + 1, 5 * PAGE_BYTES] {
        let bytes: Vec<u8> = (0..length).map(|_| prng.next_u64().to_le_bytes()[0]).collect();
        for (name, cipher) in [("a.pos", None), ("a.term", None), ("a.term", Some(cipher(1)))] {
            let directory = write(folder.path(), name, cipher, &bytes);
            let held = directory.open_read(Path::new(name)).unwrap();
            assert_eq!(held.read_bytes().unwrap().as_slice(), &bytes[..]);
            directory.delete(Path::new(name)).unwrap();
            let file = directory.get_file_handle(Path::new(name)).unwrap();
            for _ in 0..50 {
                let end = prng.index(length + 1).unwrap();
                let start = prng.index(end + 1).unwrap();
                assert_eq!(file.read_bytes(start..end).unwrap().as_slice(), &bytes[start..end]);
            }
            assert!(file.read_bytes(0..length + 1).is_err());
        }
    }
}

#[test]
fn the_format_of_encrypted_pages_is_stable() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "a.pos", Some(cipher(1)), &[7; 16_387]);
    let cipher = cipher(1);
    let first = cipher.seal_value("index page 1", b"a.pos\0\0\0\0\0\0\0\0", &[7; 16_384]);
    let last = cipher.seal_value("index page 1", b"a.pos\0\0\0\0\0\0\0\x01", &[7; 3]);
    assert_eq!(fs::read(folder.path().join("a.pos")).unwrap(), [&first[..], &last[..]].concat());
}

#[test]
fn altered_moved_and_missing_pages_are_detected() {
    const STORED: usize = PAGE_BYTES + SEAL_BYTES;
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "a.pos", Some(cipher(1)), &[7; 2 * PAGE_BYTES]);
    let intact = fs::read(folder.path().join("a.pos")).unwrap();
    assert_ne!(intact[..PAGE_BYTES], intact[STORED..][..PAGE_BYTES], "a nonce was reused");
    let mappings = tantivy::directory::MmapDirectory::open(folder.path()).unwrap();
    let files = PagedFiles::new(folder.path(), mappings, Some(cipher(1)));
    files.authenticate(Path::new("a.pos")).unwrap();
    let assert_detected = |name: &str, stored: &[u8]| {
        fs::write(folder.path().join(name), stored).unwrap();
        assert!(is_corruption(&files.authenticate(Path::new(name)).unwrap_err()));
    };
    assert_detected("b.pos", &intact);
    let mut swapped = intact.clone();
    swapped[..2 * STORED].rotate_left(STORED);
    assert_detected("a.pos", &swapped);
    for at in [0, 1, SEAL_BYTES, PAGE_BYTES, STORED, STORED + SEAL_BYTES, 2 * STORED] {
        assert_detected("a.pos", &intact[..at]);
        let mut flipped = intact.clone();
        flipped[at] ^= 1;
        assert_detected("a.pos", &flipped);
    }
}
