//! Finds the stored spelling of a path whose names are in another Unicode normalisation form.
//!
//! macOS sends `é` as two code points, and most other systems as one. Each name matches exactly if
//! it can, and otherwise the only equivalent name that the user sees.

use protocol_api::dav::DavPath;
use protocol_metadata::metadata::files;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use super::call::DavView;
use super::error::{DavError, Result};
use super::tree::Tree;

/// Prefix lookups for one path. Beyond them, only fully composed and decomposed names are found.
const LOOKUPS_MAX: usize = 256;

/// Names of one path that are looked up. Deeper ones must match exactly.
const DEPTH_MAX: usize = 32;

impl DavView<'_> {
    /// Returns a path with each name in its stored spelling. A new name keeps the given one.
    pub(super) fn stored_path(&self, path: &DavPath) -> Result<DavPath> {
        if path.key().is_ascii() {
            return Ok(path.clone());
        }
        let tree = match self.tree(path) {
            Ok(tree) => tree,
            Err(error @ DavError::Unreadable(_)) => return Err(error),
            Err(_) => return Ok(path.clone()),
        };
        if tree.find(path)?.is_some() {
            return Ok(path.clone());
        }
        let mut lookups_left = LOOKUPS_MAX;
        let mut stored = path.with_key("");
        let mut names = path.key().split_inclusive('/');
        for name in names.by_ref().take(DEPTH_MAX) {
            stored = self.stored_member(&tree, &stored, name, &mut lookups_left)?;
        }
        Ok(path.with_key(format!("{}{}", stored.key(), names.collect::<String>())))
    }

    fn stored_member(
        &self,
        tree: &Tree<'_>,
        folder: &DavPath,
        name: &str,
        lookups_left: &mut usize,
    ) -> Result<DavPath> {
        let member = |name: &str| folder.with_key(format!("{}{name}", folder.key()));
        // The lookup comes first, because it costs less than a policy's evaluation.
        let exists = |path: &DavPath| -> Result<bool> {
            Ok(tree.has_prefix(path.key())? && tree.find(path)?.is_some())
        };
        let exact = member(name);
        if name.is_ascii() || exists(&exact)? {
            return Ok(exact);
        }
        let mut names = mixed_spellings(tree, folder, name, lookups_left)?;
        names.extend(both_forms(name));
        names.sort_unstable();
        names.dedup();
        let mut existing = Vec::new();
        let mut being_saved = Vec::new();
        for path in names.iter().map(|name| member(name)) {
            if exists(&path)? {
                existing.push(path);
            } else if !path.is_folder()
                && let Ok(object) = path.object()
                && files::is_being_saved(
                    self.state,
                    &object,
                    &self.request.caller.user().name,
                    self.request.received,
                )?
            {
                being_saved.push(path);
            }
        }
        Ok(match (existing.as_slice(), being_saved.as_slice()) {
            ([only], _) | ([], [only]) => only.clone(),
            _ => exact,
        })
    }
}

/// Returns the spellings of `name` that keys in a folder may have. A name that was edited on two
/// systems mixes both forms, so this tries them for each letter.
fn mixed_spellings(
    tree: &Tree<'_>,
    folder: &DavPath,
    name: &str,
    lookups_left: &mut usize,
) -> Result<Vec<String>> {
    let composed: Vec<char> = name.nfc().collect();
    let mut spellings = vec![String::new()];
    for letter in composed.chunk_by(|_, next| is_combining_mark(*next)) {
        let forms = both_forms(&String::from_iter(letter));
        if forms[0] == forms[1] {
            for spelling in &mut spellings {
                spelling.push_str(&forms[0]);
            }
            continue;
        }
        for start in std::mem::take(&mut spellings) {
            for form in &forms {
                let Some(left) = lookups_left.checked_sub(1) else { return Ok(Vec::new()) };
                *lookups_left = left;
                if tree.has_prefix(&format!("{}{start}{form}", folder.key()))? {
                    spellings.push(format!("{start}{form}"));
                }
            }
        }
    }
    Ok(spellings)
}

fn both_forms(text: &str) -> [String; 2] {
    [text.nfc().collect(), text.nfd().collect()]
}
