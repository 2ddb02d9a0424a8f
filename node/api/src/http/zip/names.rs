//! Turns keys into paths that every system extracts inside the target folder, each to its own file.

use std::collections::{BTreeMap, BTreeSet};

use unicode_normalization::UnicodeNormalization as _;

/// The usual file system limit on a name, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// Room for a number such as ` (2)`.
const NUMBER_BYTES_MAX: usize = 15;

/// A longer ending is not treated as an extension.
const EXTENSION_BYTES_MAX: usize = 16;

/// The names that are taken in one folder of the archive.
#[derive(Default)]
struct Folder {
    /// The folder's name in the object keys.
    original: String,
    /// The folder's path in the archive.
    path: String,
    /// The names of the folder's children, as [`folded`] returns them.
    taken: BTreeSet<String>,
    /// The last number given to each folded name, which keeps many collisions linear.
    numbers: BTreeMap<String, u32>,
}

impl Folder {
    /// Returns the path of a new child.
    fn claim(&mut self, original: &str) -> String {
        let name = portable(original);
        if self.taken.insert(folded(&name)) {
            return format!("{}{name}", self.path);
        }
        let (stem, extension) = split_within(&name, NAME_BYTES_MAX - NUMBER_BYTES_MAX);
        let number = self.numbers.entry(folded(&format!("{stem}{extension}"))).or_insert(1);
        loop {
            *number += 1;
            let name = format!("{stem} ({number}){extension}");
            if self.taken.insert(folded(&name)) {
                return format!("{}{name}", self.path);
            }
        }
    }
}

/// Assigns paths to keys, which must arrive in order. It remembers only the last key's folders.
#[derive(Default)]
pub(super) struct Paths {
    root: Folder,
    open: Vec<Folder>,
}

impl Paths {
    /// Returns the path of a key that is relative to the archive's root. A folder marker's key and
    /// path end in a slash.
    pub(super) fn assign(&mut self, key: &str, is_marker: bool) -> String {
        let mut folders: Vec<&str> = key.split('/').collect();
        let file = folders.pop().filter(|_| !is_marker);
        let shared = self.open.iter().zip(&folders);
        let shared = shared.take_while(|(open, name)| open.original == **name).count();
        self.open.truncate(shared);
        for name in &folders[shared..] {
            let path = self.innermost().claim(name) + "/";
            self.open.push(Folder { original: (*name).to_owned(), path, ..Folder::default() });
        }
        match file {
            Some(name) => self.innermost().claim(name),
            None => self.innermost().path.clone(),
        }
    }

    fn innermost(&mut self) -> &mut Folder {
        self.open.last_mut().unwrap_or(&mut self.root)
    }
}

/// Returns a name that Linux, macOS and Windows all accept as one path component.
pub(super) fn portable(name: &str) -> String {
    let mut name = name.replace(|c: char| c.is_control() || r#"\:*?"<>|"#.contains(c), "_");
    if is_device(&name) {
        name.insert(0, '_');
    }
    let (stem, extension) = split_within(&name, NAME_BYTES_MAX);
    let mut name = format!("{stem}{extension}");
    // Windows drops a final dot or space. This also covers `.`, `..` and the empty name.
    if name.is_empty() || name.ends_with(['.', ' ']) {
        name.pop();
        name.push('_');
    }
    name
}

/// Returns whether Windows takes the name for a device, as it does with any extension.
fn is_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end().to_ascii_uppercase();
    matches!(
        stem.as_bytes(),
        b"CON"
            | b"PRN"
            | b"AUX"
            | b"NUL"
            | [b'C', b'O', b'M', b'1'..=b'9']
            | [b'L', b'P', b'T', b'1'..=b'9']
    )
}

/// Returns the same text for names that a file system may confuse.
fn folded(name: &str) -> String {
    match name.is_ascii() {
        true => name.to_ascii_uppercase(),
        false => name.nfd().flat_map(char::to_uppercase).collect(),
    }
}

/// Returns a name's stem and extension. The stem is cut so that both have `bytes_max` bytes at most.
fn split_within(name: &str, bytes_max: usize) -> (&str, &str) {
    let dot = name.rfind('.').filter(|at| *at > 0 && name.len() - at <= EXTENSION_BYTES_MAX);
    let (stem, extension) = name.split_at(dot.unwrap_or(name.len()));
    (&stem[..stem.floor_char_boundary(bytes_max - extension.len())], extension)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use rawzip::path::ZipFilePath;

    use super::{NAME_BYTES_MAX, Paths, folded};

    fn paths<'a>(keys: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let mut paths = Paths::default();
        keys.into_iter().map(|key| paths.assign(key, key.ends_with('/'))).collect()
    }

    #[test]
    fn ordinary_names_are_kept() {
        let keys = [".profile", "a b/", "a b/c.tar.gz", "a b/d/", "e..f", "日本/ä.txt"];
        assert_eq!(paths(keys), keys);
    }

    #[test]
    fn unsafe_names_stay_inside_the_folder() {
        for (key, path) in [
            ("../../etc/passwd", "._/._/etc/passwd"),
            ("/root", "_/root"),
            ("a//./b", "a/_/_/b"),
            ("C:\\..\\x", "C__.._x"),
            ("nul.txt", "_nul.txt"),
            ("end. ", "end._"),
            ("line\nbreak?", "line_break_"),
        ] {
            assert_eq!(paths([key]), [path]);
        }
        assert_eq!(Paths::default().assign("data/", false), "data/_");
        assert_eq!(paths([&*("é".repeat(200) + ".jpg")]), ["é".repeat(125) + ".jpg"]);
    }

    #[test]
    fn colliding_names_are_numbered() {
        let keys = ["A.txt", "D/x", "a (2).txt", "a.txt", "d", "d/x", "e\u{301}", "\u{e9}"];
        let expected = [
            "A.txt",
            "D/x",
            "a (2).txt",
            "a (3).txt",
            "d (2)",
            "d (3)/x",
            "e\u{301}",
            "\u{e9} (2)",
        ];
        assert_eq!(paths(keys), expected);
    }

    proptest! {
        #[test]
        fn every_key_gets_its_own_safe_path(
            keys in prop::collection::btree_set("([aA./\\\\: _]|\\(2\\)|x{254}){1,6}", 1..40)
        ) {
            let assigned = paths(keys.iter().map(String::as_str));
            let all: BTreeSet<String> = assigned.iter().map(|path| folded(path)).collect();
            prop_assert_eq!(all.len(), keys.len());
            for path in &assigned {
                // The archive's length is computed from these paths, so the writer must keep them.
                let written = ZipFilePath::from_str(path);
                prop_assert_eq!(written.as_str(), path.as_str());
                let as_folder = folded(path) + "/";
                prop_assert!(!all.iter().any(|other| other.starts_with(&as_folder)), "{}", path);
                for name in path.split_terminator('/') {
                    prop_assert!((1..=NAME_BYTES_MAX).contains(&name.len()), "{}", path);
                    prop_assert!(!name.ends_with(['.', ' ']), "{}", path);
                }
            }
        }
    }
}
