//! Recognises the names that editors give to backups and temporary files.
//!
//! An editor that saves sends the same requests as a person who renames a file and uploads another,
//! so only the names tell them apart. Commands depend on these rules: a change needs a new level.

const EXTENSIONS: [&str; 9] = ["tmp", "temp", "bak", "bk", "backup", "old", "orig", "wbk", "xlk"];

/// Microsoft Office, Emacs, GNOME, FUSE and macOS start their temporary names with these.
const PREFIXES: [&str; 6] = ["~", ".~", ".#", ".goutputstream-", ".fuse_hidden", ".dat.nosync"];

/// Returns whether the key `other` looks like a backup or a temporary copy of the key `document`.
#[must_use]
pub fn is_scratch_for(other: &str, document: &str) -> bool {
    if other.ends_with('/') || document.ends_with('/') {
        return false;
    }
    let suffix = visible_name(other).strip_prefix(visible_name(document)).unwrap_or_default();
    if is_scratch(other) {
        return !suffix.is_empty() || !is_scratch(document);
    }
    // People keep an extension at the end of a name, and programs append to it.
    suffix.starts_with(|first: char| !first.is_alphabetic())
        && extension(document).is_some()
        && extension(document) != extension(other)
}

/// Returns whether the key `other` has the file name of `document` without being its temporary copy.
pub(in crate::metadata) fn is_namesake(other: &str, document: &str) -> bool {
    file_name(other) == file_name(document) && !is_scratch_for(other, document)
}

fn is_scratch(key: &str) -> bool {
    let name = file_name(key);
    let stem = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
    let is_listed = |found: &str| EXTENSIONS.iter().any(|it| it.eq_ignore_ascii_case(found));
    // Excel uses eight hexadecimal digits. Without a letter, they could be a date.
    let is_random = name.len() == 8
        && name.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'))
        && name.bytes().any(|byte| byte.is_ascii_alphabetic());
    is_random
        || name.ends_with('~')
        || name.ends_with("___")
        || stem.ends_with('~')
        || extension(key).is_some_and(is_listed)
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || key.split('/').any(|part| part == ".TemporaryItems" || part.contains(".sb-"))
}

fn file_name(key: &str) -> &str {
    key.rsplit('/').next().unwrap_or(key)
}

fn visible_name(key: &str) -> &str {
    file_name(key).trim_start_matches(['.', '#'])
}

fn extension(key: &str) -> Option<&str> {
    let (_, extension) = file_name(key).rsplit_once('.')?;
    let is_word = extension.starts_with(|first: char| first.is_ascii_alphabetic())
        && extension.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_word.then_some(extension)
}
