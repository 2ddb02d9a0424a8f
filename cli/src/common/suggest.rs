//! Writes the commands that messages suggest, so that they run as printed on the same cluster.

use cli_base::target::{BucketPrefix, SCHEME};
use protocol_api::doctor::text::shell_word;

use crate::args::parse;

/// The options that select a cluster. A token is a secret, so no suggestion repeats it.
const CLUSTER_OPTIONS: [&str; 3] = ["--profile", "--endpoint", "--ca-cert"];

/// Returns another command, for the cluster that the running one uses.
pub(crate) fn command(words: &[&str]) -> String {
    let (options, _) = split_options(typed(), &CLUSTER_OPTIONS);
    line(words.iter().copied().chain(options.iter().map(String::as_str)))
}

/// Returns the running command with changed arguments, if it is still valid.
pub(crate) fn edited(edit: impl FnOnce(&mut Vec<String>)) -> Option<String> {
    let mut words = typed().collect();
    edit(&mut words);
    let (_, words) = split_options(words.into_iter(), &["--token"]);
    parse::words(&words).is_ok().then(|| line(words.iter().map(String::as_str)))
}

/// Returns the running command with `-r`, unless it lacks that option or another excludes it.
pub(crate) fn recursive() -> Option<String> {
    edited(|words| {
        let options_end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.insert(options_end, "-r".to_owned());
    })
}

/// Spells a path with the scheme if the running command did, because the bucket's name alone may be ambiguous.
pub(crate) fn path(location: &BucketPrefix) -> String {
    let bucket = format!("{SCHEME}{}", location.bucket);
    let scheme = if typed().any(|word| word.contains(&bucket)) { SCHEME } else { "" };
    format!("{scheme}{location}")
}

/// Returns the options of the running command that select its cluster and user.
pub(crate) fn connection_options() -> Vec<String> {
    split_options(typed(), &[&CLUSTER_OPTIONS[..], &["--token"]].concat()).0
}

fn typed() -> impl Iterator<Item = String> {
    std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned())
}

/// Separates the options `names` and their values from the other words.
fn split_options(
    mut words: impl Iterator<Item = String>,
    names: &[&str],
) -> (Vec<String>, Vec<String>) {
    let (mut options, mut others) = (Vec::new(), Vec::new());
    while let Some(word) = words.next() {
        if names.contains(&word.as_str()) {
            options.extend([word].into_iter().chain(words.next()));
        } else if word.split_once('=').is_some_and(|(name, _)| names.contains(&name)) {
            options.push(word);
        } else {
            others.push(word);
        }
    }
    (options, others)
}

fn line<'a>(words: impl Iterator<Item = &'a str>) -> String {
    words.fold("shoal".to_owned(), |line, word| format!("{line} {}", shell_word(word)))
}
