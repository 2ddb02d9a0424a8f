//! Keeps preconditions, cursors and logs from revealing what their reader may not see.

use node_services::meta::Freshness;
use protocol_api::TrashList;
use protocol_base::Fault;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::trash::Scope;
use protocol_metadata::metadata::{Match, ObjectName, Precondition, Source, Tag, query};

use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

/// The shortest word in a path that may be the secret of a link, or most of one.
const SECRET_CHARS_MIN: usize = 16;

/// Refuses a write whose precondition names a CID, unless the caller may see the object's CID.
pub(super) async fn check_precondition(
    api: &Api,
    caller: &Caller,
    name: &ObjectName,
    precondition: &Precondition,
) -> Result<(), Failure> {
    let is_cid = |tag: &Tag| matches!(tag, Tag::Root(_));
    let names_cid = [&precondition.if_match, &precondition.if_none_match]
        .iter()
        .any(|side| matches!(side, Some(Match::OneOf(tags)) if tags.iter().any(is_cid)));
    if !names_cid {
        return Ok(());
    }
    let ObjectName { bucket, key } = name.clone();
    let principal = caller.principal.clone();
    let read = move |state: &dyn Source| {
        let Some(rights) = principal.visible(state, &bucket)? else { return Ok(None) };
        let tags = query::object(state, &bucket, &key)?.map(|current| current.tags);
        Ok(Some(rights.check_comparison(key.as_str(), tags.as_ref())))
    };
    // Local state may be stale, so reject only after a linearizable read.
    if api.node.meta().read(Freshness::Local, read.clone()).await? == Some(Ok(())) {
        return Ok(());
    }
    // The write itself reports a missing or hidden bucket.
    let verdict = api.node.meta().read(Freshness::Latest, read).await?.unwrap_or(Ok(()));
    verdict.map_err(|refusal| Fault::from(refusal).into())
}

/// Returns whether the caller may see the content of a version that is gone, whatever its tags were.
pub(super) async fn may_see_trimmed(
    api: &Api,
    caller: &Caller,
    name: &ObjectName,
    version: u64,
) -> bool {
    let ObjectName { bucket, key } = name.clone();
    let principal = caller.principal.clone();
    let read = move |state: &dyn Source| {
        let rights = principal.visible(state, &bucket)?;
        Ok(rights.is_some_and(|rights| rights.may_find(key.as_str(), None)))
    };
    // The write has succeeded, so a failed read only withholds the CID.
    api.node.meta().read(Freshness::Since(version), read).await.unwrap_or(false)
}

/// Keeps the cursor of a trash listing from naming a key inside a subfolder, if the caller may list
/// only one level.
pub(super) fn conceal_cursor(
    mut page: TrashList,
    rights: &Rights,
    scope: &Scope,
    delimiter: Option<&str>,
) -> TrashList {
    if let Some(delimiter) = delimiter.filter(|text| !text.is_empty())
        && !rights.allows(&Operation::listing(Action::ListBucketVersions, &scope.prefix, None))
    {
        move_cursor_to_folder(&mut page, scope, delimiter);
    }
    page
}

fn move_cursor_to_folder(page: &mut TrashList, scope: &Scope, delimiter: &str) {
    let rest = page.next.as_deref().and_then(|next| next.strip_prefix(&scope.prefix));
    let Some((name, _)) = rest.and_then(|rest| rest.split_once(delimiter)) else { return };
    let folder = format!("{}{name}{delimiter}", scope.prefix);
    if folder > scope.start {
        page.next = Some(folder);
    } else {
        // The folder has more keys than a page examines. It is listed, because the rest may be deleted.
        page.next = end_of_prefix(folder.clone());
        page.prefixes.push(folder);
    }
}

/// Returns the first text after all those that start with `prefix`.
fn end_of_prefix(mut prefix: String) -> Option<String> {
    loop {
        if let Some(next) = (prefix.pop()?..=char::MAX).nth(1) {
            prefix.push(next);
            return Some(prefix);
        }
    }
}

/// Replaces each word that could be the secret of a link.
pub(super) fn without_secrets(text: &str) -> String {
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"-_".contains(letter);
    let pieces = text.split_inclusive(is_separator).flat_map(|piece| {
        let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
        [if word.len() < SECRET_CHARS_MIN { word } else { "{secret}" }, separator]
    });
    pieces.collect()
}

#[cfg(test)]
mod tests {
    use super::{Scope, TrashList, move_cursor_to_folder};

    #[test]
    fn a_concealed_cursor_advances_past_a_folder_that_fills_a_page() {
        let mut scope = Scope { prefix: "a/".to_owned(), start: String::new(), limit: 10 };
        for (expected, folders) in [("a/big/", &[][..]), ("a/big0", &["a/big/"])] {
            let next = Some("a/big/hidden".to_owned());
            let mut page = TrashList { objects: Vec::new(), prefixes: Vec::new(), next };
            move_cursor_to_folder(&mut page, &scope, "/");
            assert_eq!(page.prefixes, folders);
            scope.start = page.next.unwrap();
            assert_eq!(scope.start, expected);
        }
    }
}
