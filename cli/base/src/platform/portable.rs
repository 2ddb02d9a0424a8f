//! File operations that have one implementation for all systems.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{MAIN_SEPARATOR, Path};

use walkdir::WalkDir;

use super::names::{System, TOO_LONG, check_path};
use super::{sync_directory_strictly, sync_file, sync_file_system};

/// Returns a relative path with `/` separators. Invalid Unicode is replaced.
pub fn relative_key(path: &Path) -> String {
    path.to_string_lossy().replace(MAIN_SEPARATOR, "/")
}

/// Like [`check_path`] for this system, but leaves the length of names to the file system. Some
/// exceed the usual limit, such as NTFS on Linux.
pub fn check_download_path(key: &str) -> Result<(), &'static str> {
    match check_path(System::CURRENT, key) {
        Err(TOO_LONG) => Ok(()),
        checked => checked,
    }
}

/// Makes the entries of a directory durable, unless the directory is write-only or the file system
/// cannot sync directories.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    use ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match sync_directory_strictly(path) {
        Err(error) if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported) => {
            Ok(())
        }
        synced => synced,
    }
}

/// Makes everything below `root` durable.
///
/// It syncs the whole file system where that is possible, because syncing thousands of small files
/// one by one takes minutes.
pub fn sync_tree(root: &Path) -> io::Result<()> {
    if sync_file_system(root)? {
        return Ok(());
    }
    for entry in WalkDir::new(root).contents_first(true) {
        let entry = entry?;
        if entry.file_type().is_dir() {
            sync_directory(entry.path())?;
        } else if entry.file_type().is_file() {
            sync_file(entry.path())?;
        }
    }
    Ok(())
}

/// Like [`super::rename_new`], but without `RENAME_NOREPLACE`, which Windows, NFS and many FUSE file
/// systems lack.
pub(super) fn rename_new_portably(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Ok(()) => return fs::remove_file(from),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(error),
        // Directories have no hard links, and neither do some file systems.
        Err(_) => {}
    }
    match fs::symlink_metadata(to) {
        Ok(_) => Err(ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == ErrorKind::NotFound => fs::rename(from, to),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::{check_download_path, relative_key, rename_new_portably};
    use crate::platform::{FileFacts, is_same_file, open_for_attributes, rename_new, set_modified};

    #[test]
    fn a_directory_is_not_replaced_even_if_it_is_empty() {
        let home = tempfile::tempdir().unwrap();
        let (from, to) = (home.path().join("from"), home.path().join("to"));
        fs::create_dir(&from).unwrap();
        fs::create_dir(&to).unwrap();
        assert!(rename_new(&from, &to).is_err());
        fs::remove_dir(&to).unwrap();
        rename_new(&from, &to).unwrap();
    }

    #[test]
    fn the_portable_rename_moves_files_and_directories_and_replaces_nothing() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name);
        fs::create_dir_all(at("tree/inner")).unwrap();
        fs::create_dir(at("empty")).unwrap();
        fs::write(at("new"), "new").unwrap();
        fs::write(at("old"), "old").unwrap();
        assert!(rename_new_portably(&at("tree"), &at("empty")).is_err());
        assert!(rename_new_portably(&at("new"), &at("old")).is_err());
        rename_new_portably(&at("tree"), &at("moved")).unwrap();
        rename_new_portably(&at("new"), &at("moved/inner/file")).unwrap();
        assert_eq!(fs::read(at("moved/inner/file")).unwrap(), b"new");
        assert!(!at("new").exists());
    }

    #[test]
    fn keys_are_separated_by_slashes() {
        assert_eq!(relative_key(&Path::new("a").join("b")), "a/b");
    }

    #[test]
    fn a_long_name_does_not_hide_an_escape() {
        let long = "n".repeat(300);
        assert_eq!(check_download_path(&long), Ok(()));
        assert!(check_download_path(&format!("{long}/../../x")).is_err());
    }

    #[test]
    fn a_hard_link_is_the_same_file_and_a_copy_is_not() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name);
        fs::write(at("file"), "text").unwrap();
        fs::hard_link(at("file"), at("link")).unwrap();
        fs::copy(at("file"), at("copy")).unwrap();
        assert!(is_same_file(&at("file"), &at("link")));
        assert!(!is_same_file(&at("file"), &at("copy")));
        assert!(!is_same_file(&at("missing"), &at("missing")));
    }

    #[test]
    fn modification_times_round_trip_on_both_sides_of_the_epoch() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for time in [(1_700_000_000, 123_456_700), (-2, 250_000_000)] {
            set_modified(&open_for_attributes(file.path()).unwrap(), time).unwrap();
            assert_eq!(FileFacts::of(&file.path().metadata().unwrap()).modified, time);
        }
    }
}
