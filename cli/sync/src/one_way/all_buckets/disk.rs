//! Adapts names and attributes to a file system that cannot store them all, such as exFAT.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use cli_base::platform::names::Folding;
use cli_base::platform::{self, FileFacts};
use protocol_api::FileAttributes;
use serde::{Deserialize, Serialize};
use tempfile::Builder;

use crate::local::short_hash;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct DiskLimits {
    pub(super) lacks_modes: bool,
    rounds_times: bool,
    ignores_case: bool,
    has_windows_names: bool,
}

impl DiskLimits {
    pub(super) fn probe(directory: &Path) -> io::Result<Self> {
        const TIME: (i64, i64) = (1_000_000_001, 1);
        let probe = Builder::new().prefix("probe").tempfile_in(directory)?;
        let file = probe.as_file();
        let facts = || file.metadata().map(|found| FileFacts::of(&found));
        let upper_case = probe.path().file_name().unwrap_or_default().to_ascii_uppercase();
        Ok(Self {
            lacks_modes: platform::set_mode(file, 0o604).is_err()
                || facts()?.mode.is_none_or(|mode| mode & 0o777 != 0o604),
            rounds_times: platform::set_modified(file, TIME).is_err() || facts()?.modified != TIME,
            ignores_case: directory.join(upper_case).try_exists()?,
            has_windows_names: match Builder::new().prefix("probe?").tempfile_in(directory) {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(error),
                created => created.is_err(),
            },
        })
    }

    /// Returns what the disk can store exactly, so that the next run finds the file unchanged.
    pub(super) fn attributes(self, attributes: FileAttributes) -> FileAttributes {
        let mut entries = attributes.to_metadata();
        if self.lacks_modes {
            entries.remove("mode");
        }
        if let Some((seconds, _)) = attributes.mtime().filter(|_| self.rounds_times) {
            // FAT stores even seconds.
            entries.insert("mtime".to_owned(), (seconds - seconds % 2).to_string());
        }
        FileAttributes::parse(&entries)
    }

    /// Returns a string that is equal for paths of the same file.
    pub(super) fn fold(self, path: &str) -> String {
        Folding { case: self.ignores_case, unicode: cfg!(target_os = "macos") }.fold(path)
    }

    /// Returns a path for `key` that the disk accepts and that no other file or folder has.
    /// `taken` maps each folded path to the key or folder that it was given to.
    pub(super) fn local_path(self, key: &str, taken: &mut BTreeMap<String, String>) -> String {
        let (mut path, mut original) = (String::new(), String::new());
        for name in key.split('/') {
            original.push_str(name);
            path.push_str(&self.escape(name));
            while *taken.entry(self.fold(&path)).or_insert_with(|| original.clone()) != original {
                let dot = path.rfind('.').filter(|dot| !path[*dot..].contains('/'));
                let suffix = format!("~{:08x}", u32::from_be_bytes(short_hash(&original)));
                path.insert_str(dot.unwrap_or(path.len()), &suffix);
            }
            original.push('/');
            path.push('/');
        }
        path.pop();
        path
    }

    fn escape(self, name: &str) -> String {
        if !self.has_windows_names {
            return name.to_owned();
        }
        let end = name.trim_end_matches(['.', ' ']).len();
        let escape = |(index, character): (usize, char)| {
            if index >= end || character < ' ' || "\\:*?\"<>|".contains(character) {
                format!("%{:02X}", u32::from(character))
            } else {
                character.to_string()
            }
        };
        name.char_indices().map(escape).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use cli_base::platform::names::{System, check_path};

    use super::DiskLimits;

    #[test]
    fn every_key_gets_its_own_valid_name_on_exfat() {
        let exfat =
            DiskLimits { ignores_case: true, has_windows_names: true, ..DiskLimits::default() };
        let (mut taken, mut paths) = (BTreeMap::new(), BTreeSet::new());
        for key in ["A.txt", "a.txt", "a%3Ab", "a:b", "etc./é?", "etc./É?", "../x", "x ", "\n"] {
            let path = exfat.local_path(key, &mut taken);
            assert_eq!(check_path(System::Windows, &path), Ok(()), "{path}");
            assert!(paths.insert(path.to_lowercase()), "{path}");
            assert_eq!(DiskLimits::default().local_path(key, &mut BTreeMap::new()), key);
        }
        assert_eq!(exfat.local_path("D/x", &mut taken), "D/x");
        let folder = exfat.local_path("d/", &mut taken);
        assert!(folder.starts_with("d~"), "{folder}");
        assert_eq!(exfat.local_path("d/y", &mut taken), format!("{folder}y"));
    }
}
