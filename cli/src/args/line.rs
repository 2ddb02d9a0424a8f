//! Finds the command and the remote paths in a command line, even if the line does not parse.
//!
//! An argument is a remote path if its value name says so, so advice covers every command.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Command, CommandFactory};
use cli_base::target::SCHEME;

use super::mkdir::NewFolder;
use super::{Cli, guess};

/// A command line, in which the guessed names of commands and options are replaced.
#[derive(Debug)]
pub(crate) struct CommandLine {
    /// The words after the program's name. An option and its value are two words.
    pub(crate) words: Vec<String>,
    /// The innermost command that the line names.
    pub(crate) command: Command,
    pub(crate) paths: Vec<RemotePath>,
}

/// A word that names a remote file or folder.
#[derive(Debug)]
pub(crate) struct RemotePath {
    /// The position in [`CommandLine::words`].
    pub(crate) index: usize,
    /// Whether the command writes to the path, which therefore need not exist.
    pub(crate) is_destination: bool,
    /// Whether the path names a file, unless the command has `--recursive`.
    pub(crate) expects_file: bool,
    pub(crate) is_repeatable: bool,
}

impl CommandLine {
    pub(crate) fn typed() -> Self {
        Self::read(&std::env::args_os().collect::<Vec<_>>())
    }

    /// Reads `argv`, the program name first.
    pub(crate) fn read(argv: &[OsString]) -> Self {
        let root = Cli::command();
        let argv = guess::rewrite(&root, argv);
        let mut typed = argv.iter().skip(1).map(|word| word.to_string_lossy().into_owned());
        let (mut command, mut words, mut paths) = (&root, Vec::new(), Vec::new());
        let (mut position, mut has_options_ended) = (0, false);
        while let Some(word) = typed.next() {
            let (argument, value) = if word.starts_with('-') && word != "-" && !has_options_ended {
                has_options_ended = word == "--";
                let (name, value) = word.split_once('=').unzip();
                let name = name.unwrap_or(&word);
                let known: Vec<_> = command.get_arguments().chain(root.get_arguments()).collect();
                let Some(option) = guess::find(&known, name).filter(|it| guess::takes_word(it))
                else {
                    words.push(word);
                    continue;
                };
                words.push(name.to_owned());
                (Some(option), value.map(str::to_owned).or_else(|| typed.next()))
            } else if let Some(subcommand) = command.find_subcommand(&word) {
                command = subcommand;
                (None, Some(word))
            } else {
                let positional = command.get_positionals().nth(position);
                position += usize::from(!positional.is_some_and(is_repeatable));
                (positional, Some(word))
            };
            let Some(value) = value else { break };
            paths.extend(argument.and_then(|it| remote_path(it, &value, words.len())));
            words.push(value);
        }
        Self { words, command: command.clone(), paths }
    }

    /// Returns the first example in the command's help, without a remark after it.
    pub(crate) fn example(&self) -> Option<String> {
        let help = self.command.get_after_help()?.to_string();
        let line = help.split_once("Example")?.1.split_once(':')?.1.trim_start().lines().next()?;
        line.split("  ").next().map(str::to_owned)
    }

    pub(crate) fn has_word(&self, wanted: &str) -> bool {
        self.words.iter().any(|word| word == wanted)
    }
}

fn is_repeatable(argument: &Arg) -> bool {
    matches!(argument.get_action(), ArgAction::Append)
}

fn remote_path(argument: &Arg, value: &str, index: usize) -> Option<RemotePath> {
    let name = argument.get_value_names()?.first()?.as_str();
    let expects_file = matches!(name, "TARGET" | "FROM" | "BUCKET/KEY");
    let is_remote = match name {
        "SRC" | "DST" => value.starts_with(SCHEME),
        "[BUCKET/]FOLDER" => matches!(value.parse(), Ok(NewFolder::InBucket(_))),
        "TO" | "REMOTE" => true,
        _ => expects_file || name.contains("BUCKET/") || name.contains("BUCKET["),
    };
    let is_destination = matches!(name, "TO" | "DST" | "REMOTE" | "[BUCKET/]FOLDER")
        || matches!(argument.get_long(), Some("to" | "import"));
    let is_repeatable = is_repeatable(argument);
    is_remote.then_some(RemotePath { index, is_destination, expects_file, is_repeatable })
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use clap::CommandFactory;

    use super::{Cli, CommandLine};

    fn read(line: &str) -> CommandLine {
        CommandLine::read(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn finds_the_remote_paths_and_no_local_ones() {
        for (line, expected) in [
            ("upload Work Play --to=Work --tag a=b", ">Work"),
            ("--profile ls list -R Work", "Work"),
            ("download Work --to Work -o x", "Work"),
            ("rm a --version 7 b -- -c", "a b -c"),
            ("cp a b", "a >b"),
            ("sync Work shoal://Work", ">shoal://Work"),
            ("folder add Work Work", ">Work"),
            ("update a b", "b"),
            ("search a --in b --best=false", "b"),
            ("share Work --with ann", "Work"),
            ("publish a b", "a b"),
            ("mkdir Work/2024", ""),
            ("mkdir work/2024", ">work/2024"),
            ("user rm ann --to bob", ""),
            ("lock a/b -- ls a/b", ""),
            ("upload a --to", ""),
        ] {
            let read = read(&format!("shoal {line}"));
            let paths = read.paths.iter().map(|path| {
                format!("{}{}", if path.is_destination { ">" } else { "" }, read.words[path.index])
            });
            assert_eq!(paths.collect::<Vec<_>>().join(" "), expected, "{line}");
        }
    }

    #[test]
    fn every_command_is_valid_and_has_an_example_of_itself() {
        Cli::command().debug_assert();
        let mut pending = vec![("shoal".to_owned(), Cli::command())];
        while let Some((path, command)) = pending.pop() {
            let example = read(&path).example().unwrap_or_default();
            assert!(example.contains(&path), "{path}: {example}");
            pending
                .extend(command.get_subcommands().map(|it| (format!("{path} {it}"), it.clone())));
        }
    }
}
