//! Decides which paths a two-way sync leaves alone, and parses ignore files.
//!
//! Each line is read in two ways: by Git's rules, and as an `--exclude` glob, which is how earlier
//! releases read it. The second reading adds `{a,b}` and `./a`, and what it ignores stays ignored.

use std::collections::BTreeMap;
use std::path::Path;

use ::ignore::gitignore::{Gitignore, GitignoreBuilder};
use cli_base::pattern::Pattern;
use cli_base::target::parents;
use unicode_normalization::UnicodeNormalization;

/// The name of an ignore file. It syncs like any other file.
pub const IGNORE_FILE: &str = ".shoalignore";
pub const FILE_BYTES_MAX: usize = 64 << 10;
const RULES_MAX: usize = 1000;
const RULE_BYTES_MAX: usize = 256;

/// The files in which file managers keep a folder's appearance.
const DISPOSABLE_NAMES: [&str; 3] = [".DS_Store", "Thumbs.db", "desktop.ini"];
/// Folders that the system creates for itself.
const SYSTEM_NAMES: [&str; 3] = ["lost+found", "$RECYCLE.BIN", "System Volume Information"];

/// The starts and ends of the names of temporary files.
const TEMPORARY_NAMES: [(&str, &str); 17] = [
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
    (".", ".kate-swp"),
    ("", "___jb_tmp___"),
    ("", "___jb_old___"),
    // Unfinished downloads.
    ("", ".crdownload"),
    (".", ".part"),
];

/// What browsers and transfer programs add to a file's name until it is complete.
const DOWNLOAD_ENDINGS: [&str; 6] =
    [".part", ".partial", ".filepart", ".crdownload", ".opdownload", ".!qB"];

/// What a matching line says. The greatest verdict decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Verdict {
    line: usize,
    ignores: bool,
}

#[derive(Clone, Debug)]
struct IgnoreFile {
    globs: Vec<(Pattern, Verdict)>,
    /// Each pattern has its line number in place of a file name.
    git: Gitignore,
}

impl IgnoreFile {
    fn parse(text: &str) -> Result<Self, String> {
        let mut globs = Vec::new();
        let mut git = GitignoreBuilder::new(".");
        git.allow_unclosed_class(false);
        let mut count = 0;
        for (line, text) in (1_usize..).zip(text.trim_start_matches('\u{feff}').lines()) {
            let is_git_pattern =
                git.add_line(Some(line.to_string().into()), &translate(text)).is_ok()
                    && !text.starts_with('#');
            let parts = text.split('\r').map(|it| it.trim_start_matches('\u{feff}').trim());
            for part in parts.filter(|it| !it.is_empty() && !it.starts_with('#')) {
                count += 1;
                if count > RULES_MAX || part.len() > RULE_BYTES_MAX {
                    return Err(format!(
                        "line {line}: the limit is {RULES_MAX} patterns of {RULE_BYTES_MAX} bytes"
                    ));
                }
                let negated = part.strip_prefix('!');
                match negated.unwrap_or(part).parse() {
                    Ok(glob) => globs.push((glob, Verdict { line, ignores: negated.is_none() })),
                    Err(_) if is_git_pattern => {}
                    // Git skips such a line, but here a typing mistake would upload files.
                    Err(reason) => return Err(format!("line {line}: {reason}")),
                }
            }
        }
        Ok(Self { globs, git: git.build().map_err(|error| error.to_string())? })
    }

    /// Returns `Some(false)` if a `!` line overrides the default patterns for this path.
    fn ignores(&self, path: &str, is_folder: bool) -> Option<bool> {
        let as_glob = |path: &str| {
            let found = self.globs.iter().rfind(|it| it.0.matches(Path::new(path), is_folder));
            found.map(|(_, verdict)| *verdict)
        };
        let as_git = |path: &str| {
            let found = self.git.matched(path, is_folder);
            let line = found.inner()?.from()?.to_str()?.parse().ok()?;
            Some(Verdict { line, ignores: found.is_ignore() })
        };
        let exact = as_glob(path);
        let others = unicode_forms(path).map(|form| as_glob(&form).max(as_git(&form)));
        let last = others.fold(exact.max(as_git(path)), Ord::max)?;
        if last.ignores { Some(true) } else { exact.map(|it| it.ignores) }
    }
}

/// Yields the composed and decomposed spellings of a path, where they differ from it.
fn unicode_forms(path: &str) -> impl Iterator<Item = String> {
    let forms = (!path.is_ascii()).then(|| [path.nfc().collect::<String>(), path.nfd().collect()]);
    forms.into_iter().flatten().filter(move |form| form != path)
}

/// Rewrites what the `ignore` crate reads differently from Git: braces, runs of stars, and escapes in
/// a character class, where it takes `]` literally only at the start and `-` at the end.
fn translate(line: &str) -> String {
    let mut text = String::new();
    let mut class_start = None;
    let mut class_end = "]";
    let mut letters = line.chars().peekable();
    while let Some(letter) = letters.next() {
        let escaped = letters.next_if(|_| letter == '\\');
        match (letter, escaped, class_start) {
            (_, Some(']'), Some(start)) => text.insert(start, ']'),
            (_, Some('-'), Some(_)) => class_end = "-]",
            (_, Some(escaped), _) => text.extend([letter, escaped]),
            ('{' | '}', _, None) => text.extend(['\\', letter]),
            ('*', _, None) if text.rsplit('/').next() == Some("**") => {}
            ('[', _, None) => {
                text.push(letter);
                text.extend(letters.next_if(|next| matches!(next, '!' | '^')));
                class_start = Some(text.len());
                class_end = "]";
            }
            (']', _, Some(_)) => {
                text.push_str(class_end);
                class_start = None;
            }
            _ => text.push(letter),
        }
    }
    text
}

/// The text of each ignore file, by its path. A file above the synced folder has the key `/A/B/`
/// instead, where `A/B` leads from that file to the folder.
pub type IgnoreSources = BTreeMap<String, String>;

/// A path is ignored if any file ignores it. A conflict copy, or a colleague's file in a subfolder,
/// therefore never uploads what another file keeps private.
#[derive(Clone, Debug, Default)]
pub struct IgnoreRules {
    sources: IgnoreSources,
    /// The file at the top of the folder. Only it can override the default patterns.
    main: Option<IgnoreFile>,
    /// The other files in the folder, by their directory.
    nested: BTreeMap<String, Vec<IgnoreFile>>,
    /// The files above the folder, each with the prefix that the folder has there.
    above: Vec<(String, IgnoreFile)>,
    excluded: Vec<Pattern>,
    /// The client's own directories in the folder, which no rule can include.
    pub private: Vec<String>,
}

impl IgnoreRules {
    /// Parses the ignore file at the top of a folder.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        Self::default().with_sources(&[(IGNORE_FILE.to_owned(), text_of(bytes)?)].into())
    }

    pub fn sources(&self) -> IgnoreSources {
        self.sources.clone()
    }

    /// Returns the rules of other files, with the same exclusions.
    pub fn with_sources(&self, sources: &IgnoreSources) -> Result<Self, String> {
        let mut rules = Self {
            excluded: self.excluded.clone(),
            private: self.private.clone(),
            ..Self::default()
        };
        sources.iter().try_for_each(|(path, text)| rules.add_source(path, text))?;
        Ok(rules)
    }

    /// Adds one entry of [`IgnoreSources`].
    pub fn add_source(&mut self, path: &str, text: &str) -> Result<(), String> {
        let file = IgnoreFile::parse(text)?;
        self.sources.insert(path.to_owned(), text.to_owned());
        if path == IGNORE_FILE {
            self.main = Some(file);
        } else if let Some(prefix) = path.strip_prefix('/') {
            // A folder is often ignored above because it is synced on its own.
            if !parents(prefix).any(|folder| file.ignores(folder, true) == Some(true)) {
                self.above.push((prefix.to_owned(), file));
            }
        } else {
            let folder = parents(path).last().unwrap_or_default();
            self.nested.entry(folder.to_owned()).or_default().push(file);
        }
        Ok(())
    }

    /// Adds patterns that override the files'.
    pub fn exclude(&mut self, patterns: impl IntoIterator<Item = Pattern>) {
        self.excluded.extend(patterns);
    }

    /// Whether a two-way sync ignores this path. Does not look at its parents.
    pub fn ignores(&self, path: &str, is_folder: bool) -> bool {
        let is_temporary =
            is_ignored_by_default(path, is_folder) || (!is_folder && is_unfinished_download(path));
        (is_temporary && self.main.as_ref().is_none_or(|it| it.ignores(path, is_folder).is_none()))
            || is_state_directory(name_of(path))
            || self.private.iter().any(|private| private == path)
            || self.excludes(path, is_folder)
    }

    /// Whether one of the user's own patterns matches this path. Does not look at its parents.
    pub fn excludes(&self, path: &str, is_folder: bool) -> bool {
        let is_excluded =
            |path: &str| self.excluded.iter().any(|it| it.matches(Path::new(path), is_folder));
        let ignores = |file: &IgnoreFile, path: &str| file.ignores(path, is_folder) == Some(true);
        let is_ignored_in = |folder: &str| {
            let mut files = self.nested.get(folder).into_iter().flatten();
            files.any(|file| ignores(file, path[folder.len()..].trim_start_matches('/')))
        };
        self.main.as_ref().is_some_and(|file| ignores(file, path))
            || is_excluded(path)
            || unicode_forms(path).any(|form| is_excluded(&form))
            || parents(path).chain([""]).any(is_ignored_in)
            || self.above.iter().any(|(prefix, file)| ignores(file, &format!("{prefix}{path}")))
    }

    /// Whether earlier releases skipped this directory, because it is named like a temporary file.
    pub fn was_skipped_folder(&self, path: &str) -> bool {
        is_ignored_by_default(path, false)
            && !self.ignores(path, true)
            && self.main.as_ref().is_none_or(|file| file.ignores(path, true).is_none())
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

fn name_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Whether this is an ignore file or a conflict copy of one, at any depth.
pub fn is_ignore_file(path: &str) -> bool {
    // An editor's backup of a copy has a further suffix.
    let ending = name_of(path).strip_prefix(IGNORE_FILE);
    ending.is_some_and(|it| it.is_empty() || (it.contains(" (conflict ") && it.ends_with(')')))
}

/// Whether this file is no reason to keep a deleted folder.
pub fn is_disposable(path: &str) -> bool {
    DISPOSABLE_NAMES.contains(&name_of(path))
}

/// Returns the name without its ending, if that is the ending of an unfinished download.
pub fn download_name(path: &str) -> Option<&str> {
    DOWNLOAD_ENDINGS.iter().find_map(|ending| name_of(path).strip_suffix(ending))
}

/// The ending must follow an extension, because `hinge.part` and `backup.001.part` can be finished
/// files. A Git branch can have any name.
fn is_unfinished_download(path: &str) -> bool {
    let extension = download_name(path).and_then(|name| name.rsplit_once('.'));
    extension.is_some_and(|(_, extension)| extension.contains(char::is_alphabetic))
        && !path.contains("/refs/")
}

fn is_ignored_by_default(path: &str, is_folder: bool) -> bool {
    let name = name_of(path);
    let has_shape = |(start, end): &(&str, &str)| {
        name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
    };
    SYSTEM_NAMES.contains(&name)
        || DISPOSABLE_NAMES.contains(&name)
        || name.starts_with(".Trash-")
        || (!is_folder && TEMPORARY_NAMES.iter().any(has_shape))
        || (name.ends_with(".lock") && path.split('/').any(|part| part == ".git"))
}

/// Decodes an ignore file in UTF-8, or in UTF-16 with a byte order mark.
pub fn text_of(bytes: &[u8]) -> Result<String, String> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(format!("it is larger than {} KiB", FILE_BYTES_MAX >> 10));
    }
    let text = decode(bytes).filter(|text| !text.contains('\0'));
    text.ok_or_else(|| "it is not text in UTF-8; save it in that encoding".to_owned())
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
    fn a_file_ignores_by_either_reading_from_any_place() {
        for (file, text, ignored, synced) in [
            (".shoalignore", "Icon[\r]\n", "Icon\r", "Icon"),
            (".shoalignore", "end\\ \n", "end ", "end"),
            (".shoalignore", "{{project}}/", "{{project}}/a", "{{project}}"),
            (".shoalignore", "[a\\]][a\\-z]", "]-", "bb"),
            (".shoalignore", "a/***/b", "a/c/d/b", "b"),
            (".shoalignore", "*.{key,pem}", "a.pem", "a.txt"),
            (".shoalignore", "./private", "private/a", "a/private"),
            (".shoalignore", "*\n!*.{jpg,png}", "{a}", "a.png"),
            (".shoalignore", "*\n!{a}", "{a}", "a"),
            (".shoalignore", "Pers\u{f6}nlich/", "Perso\u{308}nlich/a", "Personlich/a"),
            (".shoalignore", "o\u{308}*\n!\u{f6}l", "\u{f6}", "\u{f6}l"),
            (".shoalignore", "", ".Trash-1000/a", "#Taxes#/a"),
            (".shoalignore", "", "film.x7Qz.mp4.part", "hinge.part"),
            (".shoalignore", "", "a.7z.filepart", "backup.001.part"),
            (".shoalignore", "", "a.b.part", ".git/refs/heads/a.b.part"),
            (".shoalignore", "!*.part", "a.zip.partial", "a.zip.part"),
            ("docs/.shoalignore", "/a", "docs/a", "a"),
            ("docs/.shoalignore", "!*", "docs/a~", "docs/a"),
            ("/docs/", "docs/a\n/b", "a", "b"),
            ("/docs/", "*", "a~", "a"),
        ] {
            let sources = [(file.to_owned(), text.to_owned())].into();
            let rules = IgnoreRules::default().with_sources(&sources).unwrap();
            assert!(rules.ignores_key(ignored) && !rules.ignores_key(synced), "{file}: {text:?}");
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
