//! Decides which keys can be local paths on each system, and which names collide.
//!
//! It imports nothing from the crate, so that a fuzz target can include it.

use unicode_normalization::UnicodeNormalization;

/// The longest name: in bytes on Linux, and in UTF-16 code units on macOS and Windows.
const NAME_LENGTH_MAX: usize = 255;
/// The reason that [`check_path`] gives if the length of a name is the key's only defect.
pub(crate) const TOO_LONG: &str = "its name is too long";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    Linux,
    MacOs,
    Windows,
}

impl System {
    pub const CURRENT: Self = if cfg!(windows) {
        Self::Windows
    } else if cfg!(target_os = "macos") {
        Self::MacOs
    } else {
        Self::Linux
    };
}

/// Checks that a relative key without a trailing slash names an ordinary entry below the directory
/// to which it is joined. The error is a reason that completes "cannot download KEY: ".
pub fn check_path(system: System, key: &str) -> Result<(), &'static str> {
    key.split('/').try_for_each(|name| check_name(system, name))?;
    let length = |name: &str| match system {
        System::Linux => name.len(),
        System::MacOs | System::Windows => name.encode_utf16().count(),
    };
    if key.split('/').any(|name| length(name) > NAME_LENGTH_MAX) {
        return Err(TOO_LONG);
    }
    Ok(())
}

fn check_name(system: System, name: &str) -> Result<(), &'static str> {
    if matches!(name, "" | "." | "..") {
        return Err("its path has an empty, `.` or `..` component");
    }
    if name.contains('\0') {
        return Err("its name contains a NUL character");
    }
    match system {
        System::Linux => Ok(()),
        System::MacOs => check_name(System::Linux, &name.replace(is_ignorable, "")),
        System::Windows => check_windows_name(name),
    }
}

fn check_windows_name(name: &str) -> Result<(), &'static str> {
    if name.contains(['\\', ':', '*', '?', '"', '<', '>', '|']) {
        Err("its name contains one of \\ : * ? \" < > |, which Windows does not allow")
    } else if name.contains(|character: char| character < ' ') {
        Err("its name contains a control character, which Windows does not allow")
    } else if name.ends_with(['.', ' ']) {
        Err("its name ends with a dot or a space, which Windows removes")
    } else if is_device_name(name) {
        Err("its name is a Windows device name")
    } else if is_short_alias(name) {
        Err("its name could be the Windows short name of another file")
    } else {
        Ok(())
    }
}

/// Windows ignores the extensions of a device name, and the spaces before them.
fn is_device_name(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end_matches(' ').to_ascii_uppercase();
    let is_digit = |character: char| character.is_ascii_digit() || "¹²³".contains(character);
    matches!(stem.as_str(), "CON" | "PRN" | "AUX" | "NUL" | "CONIN$" | "CONOUT$")
        || matches!(stem.strip_suffix(is_digit), Some("COM" | "LPT"))
}

/// Whether the name has the form of a generated 8.3 alias. `SHOAL~1` would open `.shoal`.
fn is_short_alias(name: &str) -> bool {
    let (stem, extension) = name.split_once('.').unwrap_or((name, ""));
    let Some((_, number)) = stem.rsplit_once('~') else { return false };
    stem.chars().count() <= 8
        && extension.chars().count() <= 3
        && !extension.contains('.')
        && !number.is_empty()
        && number.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether HFS+ skips this invisible character when it compares names.
fn is_ignorable(character: char) -> bool {
    matches!(
        character,
        '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{206a}'..='\u{206f}' | '\u{feff}'
    )
}

/// The differences between names that a file system ignores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Folding {
    pub case: bool,
    /// Whether the composed and decomposed forms of a character are equal.
    pub unicode: bool,
}

impl Folding {
    /// Returns a string that is equal for paths that may name the same file. Where file systems
    /// disagree, the paths collide.
    pub fn fold(self, path: &str) -> String {
        match (self.case, self.unicode) {
            (false, false) => path.to_owned(),
            (true, _) if path.is_ascii() => path.to_ascii_lowercase(),
            (false, true) => path.nfc().collect(),
            (true, false) => path.chars().map(fold_character).collect(),
            // APFS folds case fully. The three conversions turn both `ẞ` and `ß` into `ss`.
            (true, true) => path
                .chars()
                .filter(|character| !is_ignorable(*character))
                .nfd()
                .flat_map(char::to_lowercase)
                .flat_map(char::to_uppercase)
                .flat_map(char::to_lowercase)
                .nfc()
                .collect(),
        }
    }
}

/// Folds case as NTFS and FAT do, which never expand one character to several.
fn fold_character(character: char) -> char {
    fn single(mut characters: impl Iterator<Item = char>) -> Option<char> {
        let first = characters.next()?;
        characters.next().is_none().then_some(first)
    }
    let upper = single(character.to_uppercase()).unwrap_or(character);
    single(upper.to_lowercase()).unwrap_or(upper)
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;

    use super::{Folding, System, TOO_LONG, check_path};

    const SYSTEMS: [System; 3] = [System::Linux, System::MacOs, System::Windows];

    /// Returns whether Linux, macOS and Windows accept the key.
    fn accepted(key: &str) -> [bool; 3] {
        SYSTEMS.map(|system| check_path(system, key).is_ok())
    }

    #[test]
    fn ordinary_names_are_valid_everywhere() {
        let keys =
            "a/b.txt,.git/x,..a, a,日本語,console,COM10,a.nul,a~,~$a.doc,long-name~1,a.c.~1~";
        for key in keys.split(',') {
            assert_eq!(accepted(key), [true; 3], "{key:?}");
        }
    }

    #[test]
    fn dot_components_and_empty_names_are_valid_nowhere() {
        for key in ["", "/a", "a/", "a//b", ".", "..", "a/../b", "a/./b", "a\0"] {
            assert_eq!(accepted(key), [false; 3], "{key:?}");
        }
        assert!(check_path(System::MacOs, ".\u{200c}./a").is_err());
    }

    #[test]
    fn only_windows_rejects_its_reserved_names() {
        let groups = [
            "..\\x,C:x,a:stream,a*,a?,a\",a<,a>,a|,a\n",
            "a.,a ,.. /x,...",
            "nul,a/Con/b,aux.tar.gz,PRN .txt,com1,LPT9.x,COM¹,lpt³.a,conin$,CONOUT$",
            "SHOAL~1/state,progra~1,AB12~345.TXT",
        ];
        for key in groups.iter().flat_map(|group| group.split(',')) {
            assert_eq!(accepted(key), [true, true, false], "{key:?}");
        }
    }

    #[test]
    fn each_system_measures_names_in_its_own_unit() {
        assert_eq!(accepted(&format!("a/{}", "n".repeat(255))), [true; 3]);
        assert_eq!(accepted(&"語".repeat(255)), [false, true, true]);
        assert_eq!(accepted(&"🐟".repeat(128)), [false; 3]);
        assert_eq!(check_path(System::Linux, &"n".repeat(256)), Err(TOO_LONG));
    }

    #[test]
    fn names_collide_only_in_what_the_file_system_ignores() {
        let foldings = [
            Folding::default(),
            Folding { case: true, unicode: false },
            Folding { case: false, unicode: true },
            Folding { case: true, unicode: true },
        ];
        for (first, second, expected) in [
            ("A/b", "a/B", [false, true, false, true]),
            ("ς", "Σ", [false, true, false, true]),
            (".ſhoal", ".shoal", [false, true, false, true]),
            ("\u{e9}", "e\u{301}", [false, false, true, true]),
            ("\u{c9}", "e\u{301}", [false, false, false, true]),
            ("Maße", "MASSE", [false, false, false, true]),
            (".sh\u{200c}oal", ".shoal", [false, false, false, true]),
            ("\u{e9}", "e", [false; 4]),
        ] {
            let collides = foldings.map(|folding| folding.fold(first) == folding.fold(second));
            assert_eq!(collides, expected, "{first} {second}");
        }
    }

    /// Models path resolution. Returns how far below the folder the key leads, or `None` if it
    /// leaves the folder.
    fn resolved_depth(system: System, key: &str) -> Option<usize> {
        let key = key.split('\0').next()?;
        let is_windows = system == System::Windows;
        let path = match system {
            System::Linux => key.to_owned(),
            System::MacOs => key.replace('\u{200c}', ""),
            System::Windows => key.replace('\\', "/"),
        };
        if path.starts_with('/') || (is_windows && path.contains(':')) {
            return None;
        }
        path.split('/').try_fold(0_usize, |depth, name| {
            let name = if is_windows { name.trim_end_matches(' ') } else { name };
            match name {
                "" | "." => Some(depth),
                ".." => depth.checked_sub(1),
                "nul" if is_windows => None,
                _ => Some(depth + 1),
            }
        })
    }

    #[test]
    fn no_accepted_key_escapes() {
        let pieces = ["a", "é", "/", "/", "\\", ".", "..", " ", "C:", "nul", "\0", "\u{200c}"];
        for system in SYSTEMS {
            let mut accepted_keys = 0;
            for seed in 0..20_000 {
                let mut prng = Prng::new(seed);
                let count = 1 + prng.below(7);
                let key: String =
                    (0..count).map(|_| pieces[prng.index(pieces.len()).unwrap()]).collect();
                if check_path(system, &key).is_ok() {
                    accepted_keys += 1;
                    let depth = Some(key.split('/').count());
                    assert_eq!(resolved_depth(system, &key), depth, "{system:?} {seed} {key:?}");
                }
            }
            assert!(accepted_keys > 1000, "{system:?}");
        }
    }
}
