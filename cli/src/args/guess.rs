//! Accepts the names that other tools give to commands and options.
//!
//! Only a command line that fails to parse is rewritten, so a valid one never changes its meaning.
//! The other names appear in neither the help nor the completions.

use std::ffi::OsString;

use clap::{Arg, Command};

/// Rows of a parent command or `*` for any, the guessed names, and the words that they stand for.
/// The first row whose command exists applies.
const COMMANDS: &[(&str, &[&str], &str)] = &[
    ("shoal", &["machine", "machines", "node", "nodes", "peer"], "cluster"),
    ("shoal", &["status", "health", "df"], "cluster status"),
    ("shoal", &["whoami"], "user whoami"),
    ("shoal", &["copy"], "cp"),
    ("shoal", &["move", "rename"], "mv"),
    ("shoal", &["put"], "upload"),
    ("shoal", &["get"], "download"),
    ("shoal", &["find"], "search"),
    ("shoal", &["history"], "versions"),
    ("shoal", &["changes", "undo"], "activity"),
    ("shoal", &["undelete"], "restore"),
    ("shoal", &["token", "tokens"], "key"),
    ("shoal", &["invite"], "user add"),
    ("cluster", &["ls", "list", "members"], "peers"),
    ("cluster", &["add"], "invite"),
    ("user", &["reset-password"], "invite"),
    ("user", &["password"], "passwd"),
    ("share", &["revoke"], "rm"),
    ("*", &["list", "dir"], "ls"),
    ("*", &["remove", "delete", "del"], "rm"),
    ("*", &["rm", "delete", "del"], "remove"),
    ("*", &["rm", "remove", "delete", "del"], "revoke"),
    ("*", &["add", "new"], "create"),
    ("*", &["create", "new"], "add"),
    ("*", &["info"], "show"),
    ("*", &["info"], "stat"),
];

/// Guessed options, each with the one that it stands for in a command that has that.
const OPTIONS: &[(&str, &str)] = &[
    ("-R", "--recursive"),
    ("-y", "--yes"),
    ("-n", "--dry-run"),
    ("--with", "--user"),
    ("--expires", "--valid-for"),
    ("--valid-for", "--expires"),
];

/// Options that ask a command for what it does anyway.
const IMPLIED: &[(&str, &[&str])] = &[
    ("ls", &["-l", "-a", "-h", "--long"]),
    ("du", &["-s", "-h"]),
    ("upload", &["-r", "-R", "--recursive"]),
    ("mkdir", &["-p", "--parents"]),
];

/// Removes `-h` from `df -h`, `du -h PATH` and `ls -h PATH`, where it asks for readable sizes and not for help.
pub(super) fn without_units_flag(argv: &[OsString]) -> Vec<OsString> {
    match argv {
        [program, command, flag, path] if flag == "-h" && (command == "du" || command == "ls") => {
            vec![program.clone(), command.clone(), path.clone()]
        }
        [program, command, flag] if flag == "-h" && command == "df" => {
            vec![program.clone(), command.clone()]
        }
        _ => argv.to_vec(),
    }
}

/// Returns `argv` with each guessed command and option replaced. Other words are kept.
pub(super) fn rewrite(root: &Command, argv: &[OsString]) -> Vec<OsString> {
    let mut words = argv.iter();
    let mut rewritten = Vec::from_iter(words.next().cloned());
    let mut command = root;
    let names_recipient =
        argv.iter().any(|word| ["--user", "--with", "--group"].iter().any(|it| word == it));
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        if text == "--" {
            rewritten.extend([word].into_iter().chain(words).cloned());
            break;
        }
        if text.starts_with('-') {
            let known: Vec<&Arg> = command.get_arguments().chain(root.get_arguments()).collect();
            let guessed = word.to_str().and_then(|text| options(command, &known, text));
            rewritten.extend(guessed.unwrap_or_else(|| vec![word.clone()]));
            let last = rewritten.last().and_then(|word| find(&known, word.to_str()?));
            if last.is_some_and(takes_word) {
                rewritten.extend(words.next().cloned());
            }
        } else if let Some((names, found)) = subcommand(command, &text) {
            rewritten.extend(names.split(' ').map(OsString::from));
            command = found;
        } else if command.get_name() == "trash" && text == "restore" {
            rewritten.pop_if(|last| *last == "trash");
            rewritten.push(word.clone());
            command = root.find_subcommand("restore").unwrap_or(command);
        } else if command.get_name() == "share" && (text.contains('/') || names_recipient) {
            // The slash or the recipient keeps a mistyped subcommand from sharing a bucket of that name.
            rewritten.extend(["create".into(), word.clone()]);
            command = command.find_subcommand("create").unwrap_or(command);
        } else {
            rewritten.push(word.clone());
        }
    }
    rewritten
}

/// Returns the real names for `word`, and the command that they select.
fn subcommand<'a, 'w>(parent: &'a Command, word: &'w str) -> Option<(&'w str, &'a Command)> {
    let rows = COMMANDS.iter().filter(|(scope, guesses, _)| {
        ["*", parent.get_name()].contains(scope) && guesses.contains(&word)
    });
    // `users` is a group of commands, but `rms` is not `rm`.
    let singular = word
        .strip_suffix('s')
        .filter(|name| parent.find_subcommand(name).is_some_and(Command::has_subcommands));
    let mut candidates = [word].into_iter().chain(rows.map(|row| row.2)).chain(singular);
    candidates.find_map(|names| {
        Some((names, names.split(' ').try_fold(parent, |it, name| it.find_subcommand(name))?))
    })
}

/// Returns the real options for a word such as `--with=ann` or `-lR`, if all of it is understood.
fn options(command: &Command, known: &[&Arg], word: &str) -> Option<Vec<OsString>> {
    let (name, value) = word.split_at(word.find('=').unwrap_or(word.len()));
    let names = match name.strip_prefix('-').filter(|letters| !letters.starts_with('-')) {
        Some(letters) if letters.is_empty() || !value.is_empty() => return None,
        Some(letters) => letters.chars().map(|letter| format!("-{letter}")).collect(),
        None => vec![name.to_owned()],
    };
    let mut real = Vec::new();
    for name in &names {
        let guesses = OPTIONS.iter().filter(|(guess, _)| guess == name).map(|(_, real)| *real);
        let is_implied = |(owner, implied): &(&str, &[&str])| {
            *owner == command.get_name() && implied.contains(&name.as_str())
        };
        match [name.as_str()].into_iter().chain(guesses).find(|it| find(known, it).is_some()) {
            Some(option) => real.push(format!("{option}{value}").into()),
            None if value.is_empty() && IMPLIED.iter().any(is_implied) => {}
            None => return None,
        }
    }
    Some(real)
}

/// Returns whether the option's value may be the next word.
pub(super) fn takes_word(option: &Arg) -> bool {
    option.get_action().takes_values() && !option.is_require_equals_set()
}

pub(super) fn find<'a>(known: &[&'a Arg], name: &str) -> Option<&'a Arg> {
    known.iter().copied().find(|option| {
        option.get_long().is_some_and(|long| name.strip_prefix("--") == Some(long))
            || option.get_short().is_some_and(|short| name == format!("-{short}"))
    })
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use crate::args::parse::parse;

    fn parsed(line: &str) -> Option<String> {
        let argv: Vec<OsString> = format!("shoal {line}").split(' ').map(Into::into).collect();
        parse(&argv).ok().map(|cli| format!("{cli:?}"))
    }

    #[test]
    fn a_guess_parses_as_the_real_command() {
        for (guess, real) in [
            ("list -lhR b/Work", "ls -r b/Work"),
            ("--profile list delete -R list", "--profile list rm -r list"),
            ("du -h b/Work", "du b/Work"),
            ("df -h", "cluster status"),
            ("delete -- -R", "rm -- -R"),
            ("status --json", "cluster status --json"),
            ("machine list", "cluster peers"),
            ("machine add --expires=2h", "cluster invite --valid-for 2h"),
            ("machine rm attic", "cluster remove attic"),
            ("users list", "user ls"),
            ("user reset-password ann", "user invite ann"),
            ("key delete 7", "key revoke 7"),
            ("folder create d shoal://b/d", "folder add d shoal://b/d"),
            ("share b/Work/ --with ann", "share create b/Work/ --user ann"),
            ("find ferry -draft", "search ferry -draft"),
            ("mkdir -p b/x/y", "mkdir b/x/y"),
            ("upload -r d --to b/", "upload d --to b/"),
            ("invite ann", "user add ann"),
            ("trash restore -R b/x", "restore -r b/x"),
        ] {
            assert_eq!(parsed(guess), parsed(real), "{guess}");
            assert!(parsed(real).is_some(), "{real}");
        }
    }

    #[test]
    fn a_guess_that_could_do_harm_is_refused() {
        for line in [
            "share lst",
            "user revoke ann",
            "revoke b/k",
            "rms b/k",
            "rm -Rf b",
            "cluster new",
            "rm -h b/k",
            "user add ann --admin --restricted",
        ] {
            assert_eq!(parsed(line), None, "{line}");
        }
    }
}
