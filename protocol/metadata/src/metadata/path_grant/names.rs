//! The names under which a recipient sees shared files and folders side by side.
//!
//! A grant is named after the last component of its key. If that name is taken, it gets a *numbered*
//! name, which contains its [origin](PathGrant::origin).

use super::PathGrant;

const NUMBER_PREFIX: &str = " (share ";

fn last_component(key: &str) -> &str {
    let key = key.strip_suffix('/').unwrap_or(key);
    key.rsplit('/').next().unwrap_or(key)
}

/// Returns the last component of a key, unless it is no file name or could equal a numbered name.
pub(in crate::metadata) fn plain(key: &str) -> Option<&str> {
    let name = last_component(key);
    (!matches!(name, "" | "." | "..") && !name.contains(NUMBER_PREFIX)).then_some(name)
}

/// Returns a name that no other file or folder has. A file keeps its extension.
pub(in crate::metadata) fn numbered(grant: &PathGrant) -> String {
    let name = last_component(grant.key.as_str());
    let dot = name.rfind('.').filter(|dot| *dot > 0 && !name[*dot..].contains(' '));
    let (stem, extension) = name.split_at(dot.filter(|_| !grant.is_folder()).unwrap_or(name.len()));
    format!("{stem}{NUMBER_PREFIX}{}){extension}", grant.origin())
}

/// Returns the last component from which a numbered name was made.
pub(super) fn without_number(name: &str) -> Option<String> {
    let (stem, rest) = name.rsplit_once(NUMBER_PREFIX)?;
    let (_, extension) = rest.split_once(')')?;
    Some(format!("{stem}{extension}"))
}
