//! The content index hides words on disk, and recovers from damage and from failed writes.

use std::fs;
use std::path::{Path, PathBuf};

use node_runtime::env::MemoryBudget;

use super::ContentIndex;
use super::search_test::{add, content, keys, put};
use crate::index::document::LAYOUT;
use crate::index::paged_test::cipher;

/// A term dictionary packs ASCII letters, but keeps these bytes as they are.
const WORD: &str = "зашифровано";

fn open(folder: &Path, key: Option<u8>) -> ContentIndex {
    ContentIndex::open(folder, &MemoryBudget::default(), key.map(cipher)).unwrap()
}

fn filled(folder: &Path, key: Option<u8>) -> ContentIndex {
    let index = open(folder, key);
    index.change(vec![put(content("zeppelin", WORD))]).unwrap();
    index.seal(7, "aardvark").unwrap();
    index.close();
    index
}

fn files(folder: &Path) -> Vec<PathBuf> {
    assert_eq!(fs::read_dir(folder).unwrap().count(), 1);
    let entries = fs::read_dir(folder.join(LAYOUT.to_string())).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Also finds a word in a term dictionary, which stores it backwards with one node for each byte.
fn is_on_disk(folder: &Path, word: &str) -> bool {
    files(folder).iter().any(|path| {
        let bytes = fs::read(path).unwrap();
        let inner = &word.as_bytes()[1..word.len() - 1];
        bytes.windows(word.len()).any(|window| window == word.as_bytes())
            || bytes.windows(2 * inner.len()).any(|window| window.iter().rev().step_by(2).eq(inner))
    })
}

#[test]
fn no_file_of_an_encrypted_index_holds_a_word() {
    let folder = tempfile::tempdir().unwrap();
    // The unencrypted index shows that the scan works. Turning encryption on must remove it.
    for key in [None, Some(1)] {
        let index = filled(folder.path(), key);
        assert_eq!(keys(&index, WORD), ["zeppelin"]);
        for word in [WORD, "zeppelin", "aardvark", "index_format_version"] {
            assert_eq!(is_on_disk(folder.path(), word), key.is_none(), "{word}");
        }
    }
}

#[test]
fn the_same_key_keeps_the_index_and_any_other_empties_it() {
    for written in [None, Some(1)] {
        for opened in [None, Some(1), Some(2)] {
            let folder = tempfile::tempdir().unwrap();
            drop(filled(folder.path(), written));
            let index = open(folder.path(), opened);
            let is_kept = written == opened;
            assert_eq!(keys(&index, WORD).len(), usize::from(is_kept));
            assert_eq!(index.sealed_state().unwrap().as_deref(), is_kept.then_some("aardvark"));
        }
    }
}

#[test]
fn damage_to_any_file_empties_the_index() {
    for key in [None, Some(1)] {
        let folder = tempfile::tempdir().unwrap();
        for kind in ["json", "term", "idx", "pos", "fast", "fieldnorm", "store"] {
            let index = filled(folder.path(), key);
            let mut paths = files(folder.path()).into_iter();
            let path = paths.find(|path| path.extension().is_some_and(|it| it == kind)).unwrap();
            let mut bytes = fs::read(&path).unwrap();
            bytes[1] ^= 1;
            fs::write(&path, bytes).unwrap();
            index.index.verify();
            assert!(index.is_corrupt() && index.counts(None, None).is_err(), "{kind}");
            index.index.reopen().unwrap();
            assert_eq!(index.documents(), 0, "{kind}");
            assert_eq!(index.position().unwrap(), 0, "{kind}");
        }
    }
}

#[test]
#[ignore = "long"]
fn segments_of_many_pages_are_merged() {
    let words: Vec<String> = (0..20_000).map(|number| format!("w{number}")).collect();
    for key in [None, Some(1)] {
        let folder = tempfile::tempdir().unwrap();
        let index = open(folder.path(), key);
        for name in ["a", "b", "c", "d"] {
            add(&index, [content(name, &words.join(" "))]);
        }
        index.close();
        let index = open(folder.path(), key);
        assert_eq!(index.index.searcher().segment_readers().len(), 1);
        assert_eq!(keys(&index, "\"w19998 w19999\" w9998-w*").len(), 4);
    }
}

#[test]
fn a_full_queue_is_written_out_but_not_committed() {
    let folder = tempfile::tempdir().unwrap();
    let mut index = filled(folder.path(), None);
    let committed_files = files(folder.path()).len();
    index.queue_bytes_max = 1;
    index.change(vec![put(content("zeppelin", "cod")), put(content("b", "cod"))]).unwrap();
    assert!(files(folder.path()).len() >= committed_files + 6);
    index.close();
    let index = open(folder.path(), None);
    index.commit(8).unwrap();
    assert!(keys(&index, "cod").is_empty());
    assert_eq!(keys(&index, WORD), ["zeppelin"]);
    assert_eq!(files(folder.path()).len(), committed_files);
}

#[test]
fn a_failed_write_returns_an_error_and_can_be_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let mut index = filled(folder.path(), Some(1));
    index.queue_bytes_max = 1;
    index.commit(8).unwrap();
    let current = folder.path().join(LAYOUT.to_string());
    let moved = folder.path().join("moved");
    fs::rename(&current, &moved).unwrap();
    assert!(index.change(vec![put(content("a", "cod")), put(content("b", "cod"))]).is_err());
    assert_eq!(keys(&index, WORD), ["zeppelin"]);
    fs::rename(&moved, &current).unwrap();
    add(&index, [content("a", "cod")]);
    assert_eq!(keys(&index, "cod"), ["a"]);
}
