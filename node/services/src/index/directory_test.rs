//! An index directory's memory does not grow with the files that it has deleted.

use std::io::Write;
use std::path::Path;

use tantivy::directory::{Directory, MmapDirectory, TerminatingWrite};

use super::directory::{CheckedDirectory, META_FILE};
use super::paged::PAGE_BYTES;

const COMMITS: i64 = 20;

/// Returns how many allocations outlive a series of commits, each of which maps and deletes one file.
fn allocations_kept(directory: &dyn Directory) -> i64 {
    let commit = |number: i64| {
        // A paged directory maps only term dictionaries, and only for reads of more than a page.
        let name = format!("{number}.term");
        let name = Path::new(&name);
        let mut file = directory.open_write(name).unwrap();
        file.write_all(&vec![1; 2 * PAGE_BYTES]).unwrap();
        file.terminate().unwrap();
        directory.open_read(name).unwrap().read_bytes().unwrap();
        directory.delete(name).unwrap();
        directory.atomic_write(Path::new(META_FILE), b"{}").unwrap();
    };
    // The first commit allocates what later ones reuse.
    commit(0);
    allocation_counter::measure(|| (1..=COMMITS).for_each(commit)).count_current
}

#[test]
fn deleted_files_take_no_memory() {
    let folder = tempfile::tempdir().unwrap();
    let plain = allocations_kept(&MmapDirectory::open(folder.path()).unwrap());
    assert!(plain >= COMMITS, "tantivy now drops unused entries itself: {plain}");

    assert_eq!(allocations_kept(&CheckedDirectory::open(folder.path()).unwrap()), 0);
    assert_eq!(allocations_kept(&CheckedDirectory::open_paged(folder.path(), None).unwrap()), 0);
}
