//! Corrupt and outdated indexes are detected and rebuilt.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use protocol_base::{ClusterId, Kind, Prng};
use protocol_federation::catalog::EntryId;
use tantivy::TantivyDocument;
use tantivy::schema::{STORED, Schema};
use tempfile::TempDir;

use super::document::{LAYOUT, PREVIOUS_LAYOUT};
use super::index_test::{document, keys, put, sorted};
use super::{Document, Index, IndexChange};

const ENTRIES: u8 = 10;

fn remote(number: u8) -> Document {
    let listed = Some((ClusterId::from_bytes([1; 16]), EntryId([number; 32])));
    Document { listed, ..document(&format!("invoice{number}.pdf"), &[]) }
}

/// Returns an index of one segment, from which entry 0 is deleted.
fn filled() -> (TempDir, Index) {
    let folder = tempfile::tempdir().unwrap();
    let index = Index::open(folder.path(), &Default::default()).unwrap();
    index.change((0..ENTRIES).map(remote).map(put).collect()).unwrap();
    index.commit(1).unwrap();
    index.change(vec![IndexChange::Remove(remote(0).id())]).unwrap();
    index.commit(2).unwrap();
    index.close();
    (folder, index)
}

/// Returns every file but the empty lock files, by extension.
fn files(folder: &Path) -> BTreeMap<String, (PathBuf, Vec<u8>)> {
    let entries = fs::read_dir(folder.join(LAYOUT.to_string())).unwrap();
    let read = |path: PathBuf| {
        let bytes = fs::read(&path).unwrap();
        (path.extension().unwrap().to_str().unwrap().to_owned(), (path, bytes))
    };
    entries.map(|entry| read(entry.unwrap().path())).filter(|(kind, _)| kind != "lock").collect()
}

fn flip(path: &Path, bit: usize) {
    let byte = fs::read(path).unwrap()[bit / 8] ^ (1 << (bit % 8));
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[byte], bit as u64 / 8).unwrap();
}

fn assert_complete(index: &Index) {
    let expected: Vec<String> = (1..ENTRIES).map(|number| remote(number).key).collect();
    assert_eq!(sorted(keys(index, "invoice")), expected);
    for key in &expected {
        assert_eq!(keys(index, key), [key.as_str()]);
    }
    assert_eq!(index.ids(None, None, 100).unwrap().len(), expected.len());
}

/// Checks the outcome of a rebuild after damage to a file of this kind.
fn assert_rebuilt(index: &Index, kind: &str) {
    if ["json", "store", "del"].contains(&kind) {
        assert_eq!((index.documents(), index.position().unwrap()), (0, 0), "{kind}");
    } else {
        assert_complete(index);
        assert_eq!(index.position().unwrap(), 2, "{kind}");
    }
    index.storage().verify().unwrap();
}

#[test]
fn every_bit_flip_is_detected_or_harmless() {
    let (folder, index) = filled();
    let files = files(folder.path());
    assert_eq!(files.len(), 8, "{:?}", files.keys());
    let mut prng = Prng::new(1);
    for (kind, (path, bytes)) in files {
        for _ in 0..100 {
            let bit = prng.index(bytes.len() * 8).unwrap();
            flip(&path, bit);
            match index.storage().verify() {
                Err(error) => assert!(super::storage::is_corruption(&error), "{kind}: {error}"),
                // The library version in a segment footer is outside the CRC.
                Ok(()) => {
                    assert!(kind != "json" && bytes.len() - bit / 8 < 100, "{kind}, bit {bit}");
                    assert_complete(&Index::open(folder.path(), &Default::default()).unwrap());
                }
            }
            flip(&path, bit);
        }
    }
}

#[test]
fn opening_rebuilds_after_a_flipped_truncated_or_missing_file() {
    let (folder, _) = filled();
    let intact = files(folder.path());
    for (kind, (path, bytes)) in &intact {
        for damage in 0..3 {
            intact.values().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
            match damage {
                0 => flip(path, 9),
                1 => fs::write(path, &bytes[..5]).unwrap(),
                _ => fs::remove_file(path).unwrap(),
            }
            assert_rebuilt(&Index::open(folder.path(), &Default::default()).unwrap(), kind);
        }
    }
}

#[test]
fn an_open_index_that_is_corrupt_refuses_requests_until_it_is_rebuilt() {
    for kind in ["term", "store", "json"] {
        let (folder, index) = filled();
        index.verify();
        assert!(!index.is_corrupt());
        flip(&files(folder.path())[kind].0, 9);
        index.verify();
        assert_eq!(index.ids(None, None, 1).unwrap_err().kind, Kind::Busy);
        assert_eq!(index.commit(3).unwrap_err().kind, Kind::Busy);
        index.reopen().unwrap();
        assert_rebuilt(&index, kind);
        index.change(vec![put(document("later", &[]))]).unwrap();
        index.commit(3).unwrap();
        assert_eq!(keys(&index, "later"), ["later"]);
    }
}

#[test]
fn only_intact_segments_are_merged() {
    for is_corrupt in [false, true] {
        let (folder, index) = filled();
        let path = files(folder.path()).remove("fieldnorm").unwrap().0;
        if is_corrupt {
            flip(&path, 9);
        }
        index
            .change((1..6).map(|number| IndexChange::Remove(remote(number).id())).collect())
            .unwrap();
        index.commit(3).unwrap();
        index.close();
        index.verify();
        assert_eq!(index.is_corrupt(), is_corrupt);
        let segments = index.storage().index.searchable_segment_metas().unwrap();
        assert_eq!(segments[0].has_deletes(), is_corrupt);
    }
}

#[test]
fn the_previous_layout_is_upgraded_even_after_an_interrupted_attempt() {
    let folder = tempfile::tempdir().unwrap();
    drop(Index::open(folder.path(), &Default::default()).unwrap());
    fs::create_dir_all(folder.path().join("staging/partial")).unwrap();
    let previous = folder.path().join(PREVIOUS_LAYOUT.to_string());
    fs::create_dir(&previous).unwrap();
    let mut schema = Schema::builder();
    let field = schema.add_bytes_field("kept", STORED);
    let old = tantivy::Index::create_in_dir(&previous, schema.build()).unwrap();
    let mut writer = old.writer_with_num_threads(1, 15 << 20).unwrap();
    for number in 1..ENTRIES {
        let mut stored = TantivyDocument::new();
        stored.add_bytes(field, &serde_json::to_vec(&remote(number)).unwrap());
        writer.add_document(stored).unwrap();
    }
    writer.commit().unwrap();
    writer.wait_merging_threads().unwrap();
    assert_complete(&Index::open(folder.path(), &Default::default()).unwrap());
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}
