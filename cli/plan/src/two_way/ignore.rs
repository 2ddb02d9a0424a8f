//! Decides which paths a two-way sync leaves alone, and parses the ignore file.

use std::path::Path;

use cli_base::pattern::Pattern;

/// The ignore file, at the top of the folder. It syncs like any other file.
pub const IGNORE_FILE: &str = ".shoalignore";
pub const FILE_BYTES_MAX: usize = 64 << 10;
const RULES_MAX: usize = 1000;
const RULE_BYTES_MAX: usize = 256;

/// Files that the system creates for itself.
const SYSTEM_NAMES: [&str; 6] = [
    ".DS_Store",
    "Thumbs.db",
    "desktop.ini",
    "lost+found",
    "$RECYCLE.BIN",
    "System Volume Information",
];

/// The starts and ends of the names of temporary files.
const TEMPORARY_NAMES: [(&str, &str); 18] = [
    // Vim and Emacs.
    ("", "~"),
    (".", ".swp"),
    (".", ".swo"),
    (".", ".swn"),
    (".", ".swx"),
    (".#", ""),
    ("#", "#"),
    // LibreOffice and Microsoft Office.
    (".~lock.", "#"),
    ("lu", ".tmp"),
    ("~$", ""),
    ("~", ".tmp"),
    // GNOME, KDE and JetBrains.
    (".goutputstream-", ""),
    (".Trash-", ""),
    (".", ".kate-swp"),
    ("", "___jb_tmp___"),
    ("", "___jb_old___"),
    // Unfinished downloads.
    ("", ".crdownload"),
    (".", ".part"),
];

#[derive(Clone, Debug)]
struct Rule {
    pattern: Pattern,
    ignores: bool,
}

#[derive(Clone, Debug, Default)]
pub struct IgnoreRules {
    /// The last rule that matches a path decides.
    rules: Vec<Rule>,
    /// The rules of the ignore file's conflict copies. What one of them ignores stays ignored, so
    /// that a conflict does not upload a computer's private files.
    pub conflicting: Vec<Self>,
    /// The client's own directories in the folder, which no rule can include.
    pub private: Vec<String>,
}

impl IgnoreRules {
    /// Parses an ignore file in UTF-8, or in UTF-16 with a byte order mark.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() > FILE_BYTES_MAX {
            return Err(format!("it is larger than {} KiB", FILE_BYTES_MAX >> 10));
        }
        let text = decode(bytes)
            .filter(|text| !text.contains('\0'))
            .ok_or("it is not text in UTF-8; save it in that encoding")?;
        let mut rules = Vec::new();
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let line = line.trim_start_matches('\u{feff}').trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if rules.len() == RULES_MAX || line.len() > RULE_BYTES_MAX {
                return Err(format!(
                    "line {number}: the limit is {RULES_MAX} patterns of {RULE_BYTES_MAX} bytes"
                ));
            }
            let negated = line.strip_prefix('!');
            let pattern = negated
                .unwrap_or(line)
                .parse()
                .map_err(|reason| format!("line {number}: {reason}"))?;
            rules.push(Rule { pattern, ignores: negated.is_none() });
        }
        Ok(Self { rules, ..Self::default() })
    }

    /// Adds patterns that override the file's.
    pub fn exclude(&mut self, patterns: impl IntoIterator<Item = Pattern>) {
        self.rules.extend(patterns.into_iter().map(|pattern| Rule { pattern, ignores: true }));
    }

    /// Whether this path is ignored. Does not look at its parents.
    pub fn ignores(&self, path: &str, is_folder: bool) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        if is_state_directory(name) || self.private.iter().any(|private| private == path) {
            return true;
        }
        let verdict = |file: &Self| {
            let matches = |rule: &&Rule| rule.pattern.matches(Path::new(path), is_folder);
            file.rules.iter().rfind(matches).map(|rule| rule.ignores)
        };
        verdict(self).unwrap_or_else(|| is_ignored_by_default(path, name))
            || self.conflicting.iter().any(|copy| verdict(copy) == Some(true))
    }

    /// Whether this key, or a folder above it, is ignored. A folder's key ends in a slash.
    pub fn ignores_key(&self, key: &str) -> bool {
        key.match_indices('/').any(|(end, _)| self.ignores(&key[..end], true))
            || (!key.ends_with('/') && self.ignores(key, false))
    }
}

/// Whether some file system would open the state directory under this name. HFS+ skips certain
/// invisible characters.
fn is_state_directory(name: &str) -> bool {
    let is_visible = |letter: &char| !matches!(letter, '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{206a}'..='\u{206f}' | '\u{feff}');
    let letters = name.trim_end_matches(['.', ' ']).chars().filter(is_visible);
    letters.flat_map(char::to_uppercase).eq(".SHOAL".chars())
}

fn is_ignored_by_default(path: &str, name: &str) -> bool {
    let has_shape = |(start, end): &(&str, &str)| {
        name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
    };
    SYSTEM_NAMES.contains(&name)
        || TEMPORARY_NAMES.iter().any(has_shape)
        || (name.ends_with(".lock") && path.split('/').any(|part| part == ".git"))
}

fn decode(bytes: &[u8]) -> Option<String> {
    let unit: fn([u8; 2]) -> u16 = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8(bytes.to_vec()).ok(),
    };
    let (pairs, []) = bytes.as_chunks() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

#[cfg(test)]
mod tests {
    use super::IgnoreRules;

    #[test]
    fn reads_the_file_as_editors_save_it() {
        let text = "\u{feff}*.log\r\n# comment\r\n\r\nbuild/ \r!keep.log\n\t/größe";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), &little, &big] {
            let rules = IgnoreRules::parse(bytes).unwrap();
            for key in ["a/b.log", "a/build/", "build/keep.log", "größe"] {
                assert!(rules.ignores_key(key), "{key}");
            }
            for key in ["keep.log", "build", "a/größe", "# comment"] {
                assert!(!rules.ignores_key(key), "{key}");
            }
        }
    }

    #[test]
    fn refuses_what_it_cannot_read() {
        assert!(IgnoreRules::parse(b"a\r\n[b\r\n").unwrap_err().starts_with("line 2"));
        let nested = format!("{}a{}", "{a,".repeat(63), "}".repeat(63));
        assert!(IgnoreRules::parse(nested.as_bytes()).is_ok_and(|rules| rules.ignores_key("a")));
        for bytes in [&b"gr\xf6\xdfe"[..], b"a\0b\0", &b"a\n".repeat(1001), &[b'#'; 70_000]] {
            assert!(IgnoreRules::parse(bytes).is_err());
        }
    }

    #[test]
    fn a_rule_can_include_temporary_files_but_not_the_state() {
        let defaults = IgnoreRules::default();
        let everything = IgnoreRules::parse(b"!*").unwrap();
        for key in ["a/.b.txt.swp", "b~", ".~lock.b.odt#", "~$b.docx", "r/.git/index.lock"] {
            assert!(defaults.ignores_key(key) && !everything.ignores_key(key), "{key}");
        }
        for key in
            [".shoal/state", "a/.SHOAL/b", ".ſhoal/state", ".sho\u{200c}al/state", ".shoal./a"]
        {
            assert!(everything.ignores_key(key), "{key}");
        }
        for key in ["Cargo.lock", "#", "4913", ".shoalignore", "a.tmp"] {
            assert!(!defaults.ignores_key(key), "{key}");
        }
    }
}
