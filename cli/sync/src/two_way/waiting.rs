//! Explains why a group of paths waits, and which commands end the wait.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cli_plan::two_way::{Reason, Target};
use sha2::{Digest, Sha256};

use super::TwoWay;
use super::engine::HeldBurst;
use super::status::{LISTED_MAX, Waiting, command_for};

/// How many paths a message names.
const EXAMPLES_MAX: usize = 3;
/// How many folders the summary of an answer names.
const PLACES_MAX: usize = 4;
/// How much of the paths' digest a group's id has.
const ID_BYTES: usize = 4;

/// Returns the reason's name, its explanation, and what `confirm` and `merge` do.
const fn wording(
    reason: Reason,
) -> (&'static str, &'static str, Option<&'static str>, Option<&'static str>) {
    let undo = Some("bring back the earlier files on both sides");
    let keep = Some("copy the deleted files back");
    match reason {
        Reason::Open => {
            ("open", "in use by a program; the sync continues when it has finished", None, None)
        }
        Reason::Incomplete => (
            "incomplete",
            "part of a database or repository that another computer has not finished sending; decide only if it never will",
            Some("take the server's files as they are"),
            Some("replace the server's files with this computer's"),
        ),
        Reason::Deletions(Target::Local) => (
            "deleted-remotely",
            "deleted on the server",
            Some("delete them on this computer too"),
            keep,
        ),
        Reason::Deletions(Target::Remote) => (
            "deleted-locally",
            "deleted on this computer",
            Some("delete them on the server too"),
            keep,
        ),
        Reason::Rewrites(Target::Local) => (
            "rewritten-remotely",
            "rewritten in a burst on the server, which can mean ransomware",
            Some("download the changes"),
            undo,
        ),
        Reason::Rewrites(Target::Remote) => (
            "rewritten-locally",
            "rewritten in a burst on this computer, which can mean ransomware",
            Some("upload the changes"),
            undo,
        ),
        Reason::Unignored => (
            "unignored",
            "no longer ignored; to keep them private, list them in .shoalignore or move them out of the folder",
            Some("upload them"),
            None,
        ),
        Reason::Outdated => (
            "outdated",
            "equal to what the server has since replaced or deleted",
            Some("take the server's side and move these files to the trash"),
            Some("keep the files of both sides"),
        ),
        Reason::NewReaders => (
            "new-readers",
            "in a place that another computer has moved, deleted or reused, so syncing could show the changes to new people; to keep them private, move them out of the shared folder",
            Some("let those people read them"),
            None,
        ),
        Reason::NoRoom(Target::Local) => {
            ("no-room-locally", "too large for the free space on this disk", None, None)
        }
        Reason::NoRoom(Target::Remote) => (
            "no-room-remotely",
            "too large for the quota or the free space on the server",
            None,
            None,
        ),
    }
}

fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..ID_BYTES])
}

/// Counts the paths in each entry of a folder, as in `520 in build/, 12 in letters/`.
fn places<'a>(folder: &str, paths: impl Iterator<Item = &'a String>) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for path in paths {
        let start = if path.starts_with(folder) { folder.len() } else { 0 };
        let end = path[start..].find('/').map_or(start, |slash| start + slash + 1);
        *counts.entry(if end == 0 { "the top folder" } else { &path[..end] }).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let named = counts.iter().take(PLACES_MAX).map(|(place, count)| format!("{count} in {place}"));
    let others: usize = counts.iter().skip(PLACES_MAX).map(|(_, count)| count).sum();
    let within = if folder.is_empty() { String::new() } else { format!(" in {folder}") };
    let others = (others > 0).then(|| format!("{others} elsewhere{within}"));
    Vec::from_iter(named.chain(others)).join(", ").replace('`', "'")
}

pub(super) fn describe(
    sync: TwoWay<'_>,
    reason: Reason,
    paths: &[String],
    burst: Option<HeldBurst>,
) -> Waiting {
    let (name, explanation, confirm, merge) = wording(reason);
    let folder = burst.as_ref().map(|burst| burst.folder.clone()).unwrap_or_default();
    let limit = if folder.is_empty() { String::new() } else { format!("-{}", digest(&folder)) };
    let id = format!("{name}{limit}-{}", digest(&paths.join("\0")));
    // A name must not pass for one of the message's commands.
    let mut message = paths[..paths.len().min(EXAMPLES_MAX)].join(", ").replace('`', "'");
    if paths.len() > EXAMPLES_MAX {
        message += &format!(" and {} more", paths.len() - EXAMPLES_MAX);
    }
    message += &format!(": {explanation}");
    if reason == Reason::Open && paths.iter().any(|path| path.ends_with(".lock")) {
        message += "; if Git is not running, delete the .lock file that it left in its repository";
    }
    for (verb, effect) in [("merge", merge), ("confirm", confirm)] {
        let Some(effect) = effect else { continue };
        message += &format!("; to {effect}");
        if let Some(burst) = &burst {
            let undone = burst.synced.iter().filter(|_| verb == "merge");
            message += &format!(" ({})", places(&folder, paths.iter().chain(undone)));
        }
        message += &format!(", run {}", command_for(verb, sync.directory, &id));
    }
    Waiting {
        id,
        reason: name.to_owned(),
        folder,
        message,
        paths: paths.iter().take(LISTED_MAX).cloned().collect(),
        count: paths.len(),
        needs_person: reason.needs_person(),
        confirm: confirm.map(str::to_owned),
        merge: merge.map(str::to_owned),
    }
}
