//! Lets the query of `shoal search` contain words that start with a dash.

use std::ffi::OsString;

use clap::{Arg, Command};

/// Puts a space before each argument of `search` that starts with a dash but does not look like an
/// option. clap then takes it as part of the query, and still accepts options after it.
pub(super) fn escape_dashes(root: &Command, argv: &[OsString]) -> Vec<OsString> {
    let mut escaped = argv.to_vec();
    let own = root.find_subcommand("search").into_iter().flat_map(Command::get_arguments);
    let options: Vec<&Arg> = root.get_arguments().chain(own).collect();
    let option = |name: &str| options.iter().find(|option| option.get_long() == Some(name));
    let mut is_search = false;
    let mut arguments = escaped.iter_mut().skip(1);
    while let Some(argument) = arguments.next() {
        let Some(word) = argument.to_str().filter(|word| *word != "--") else { break };
        if let Some(option) = word.strip_prefix("--").and_then(option) {
            if option.get_action().takes_values() && !option.is_require_equals_set() {
                arguments.next();
            }
        } else if let Some(rest) = word.strip_prefix('-') {
            // `-local` lacks a dash. Searching for it would send the query to other clusters.
            if is_search && option(rest).is_none() && !looks_like_option(rest) {
                *argument = format!(" {word}").into();
            }
        } else if word == "search" {
            is_search = true;
        } else if !is_search {
            break;
        }
    }
    escaped
}

/// Recognises `-x`, `-help`, `--name` and `--name=value` by the text after their first dash.
fn looks_like_option(rest: &str) -> bool {
    let starts_with_letter = |text: &str| text.starts_with(|c: char| c.is_ascii_alphabetic());
    let Some(long) = rest.strip_prefix('-') else {
        return rest == "help" || (rest.len() == 1 && starts_with_letter(rest));
    };
    let name = long.split_once('=').map_or(long, |(name, _)| name);
    starts_with_letter(name) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}
