//! Uses Landlock to restrict a system program to reading its own code and data.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreated,
    RulesetCreatedAttr, RulesetError, path_beneath_rules,
};

/// The first version suffices, because the seccomp filter denies what later versions can restrict.
const VERSION: ABI = ABI::V1;

const SYSTEM_PATHS: [&str; 6] = [
    "/lib",
    "/lib64",
    "/etc/alternatives",
    "/etc/ld.so.cache",
    "/etc/fonts",
    "/var/cache/fontconfig",
];

/// Libraries and data, relative to an installation prefix such as `/usr`.
const PREFIX_PATHS: [&str; 8] = [
    "lib",
    "lib64",
    "share/fontconfig",
    "share/fonts",
    "share/poppler",
    "share/tessdata",
    "share/tesseract",
    "share/tesseract-ocr",
];

/// Package managers that give each library a prefix of its own below one directory.
const PACKAGE_STORES: [&str; 3] = ["/nix/store", "/gnu/store", "/home/linuxbrew/.linuxbrew/Cellar"];

/// The part of a script in which the kernel looks for its interpreter.
const SHEBANG_BYTES_MAX: u64 = 256;

/// Returns whether this process may use Landlock.
#[must_use]
pub fn has_landlock() -> bool {
    ruleset().is_ok()
}

/// Returns the files and directories that `program` may read. Some of them do not exist.
pub(crate) fn readable_by(program: &Path) -> Vec<PathBuf> {
    let mut prefixes = vec![Path::new("/usr"), Path::new("/usr/local")];
    prefixes.extend(program.ancestors().nth(2).filter(|prefix| *prefix != Path::new("/usr")));
    let mut paths = vec![program.to_owned()];
    paths.extend(interpreter(program));
    paths.extend(SYSTEM_PATHS.map(PathBuf::from));
    paths.extend(PACKAGE_STORES.iter().map(PathBuf::from).find(|store| program.starts_with(store)));
    for prefix in prefixes {
        paths.extend(PREFIX_PATHS.map(|path| prefix.join(path)));
    }
    paths
}

pub(super) fn restrict(program: &Path) -> Result<(), RulesetError> {
    let rules = path_beneath_rules(readable_by(program), AccessFs::from_read(VERSION));
    ruleset()?.add_rules(rules)?.restrict_self().map(drop)
}

fn ruleset() -> Result<RulesetCreated, RulesetError> {
    Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessFs::from_all(VERSION))?
        .create()
}

fn interpreter(program: &Path) -> Option<PathBuf> {
    let mut head = Vec::new();
    File::open(program).ok()?.take(SHEBANG_BYTES_MAX).read_to_end(&mut head).ok()?;
    let line = String::from_utf8_lossy(head.strip_prefix(b"#!")?);
    line.split_whitespace().next().map(PathBuf::from)
}
