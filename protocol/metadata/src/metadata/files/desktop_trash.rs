//! The folders to which a desktop's file manager moves what its user deletes on a drive.
//!
//! Links and path grants follow an item there like anywhere else, which lets them follow it back.
//! From feature level 6, they give no access in between.

use crate::metadata::feature;
use crate::metadata::query;
use crate::metadata::source::{Source, SourceError};

/// Returns whether the links and path grants on this key or prefix are suspended.
pub(in crate::metadata) fn suspends(source: &dyn Source, key: &str) -> Result<bool, SourceError> {
    Ok(contains(key) && query::level(source)? >= feature::DESKTOP_TRASH)
}

/// Returns whether a key lies in a trash. That is at the top of a drive, and any folder can be mounted as one.
#[must_use]
pub fn contains(key: &str) -> bool {
    let is_uid = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let Some((folders, _)) = key.rsplit_once('/') else { return false };
    let parents = [""].into_iter().chain(folders.split('/'));
    parents.zip(folders.split('/')).any(|(parent, name)| {
        name == ".Trashes"
            || name.strip_prefix(".Trash-").is_some_and(is_uid)
            || (parent == ".Trash" && is_uid(name))
    })
}
