//! Finds the command and the remote paths in a command line, even if the line does not parse.

use std::any::TypeId;
use std::ffi::OsString;

use clap::{Arg, ArgAction, Command, CommandFactory};
use cli_base::target::{RemotePath, SCHEME};

use super::sync::Location;
use super::{Cli, guess};

#[derive(Debug)]
pub(crate) struct CommandLine {
    /// The innermost command that the line names.
    command: Command,
    /// The last word, or the value in it, if that is a remote path.
    pub(crate) last_path: Option<String>,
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
        let (mut command, mut last_path) = (&root, None);
        let (mut position, mut has_options_ended) = (0, false);
        while let Some(word) = typed.next() {
            let (argument, value) = if word.starts_with('-') && word != "-" && !has_options_ended {
                has_options_ended = word == "--";
                let (name, value) = word.split_once('=').unzip();
                let known: Vec<_> = command.get_arguments().chain(root.get_arguments()).collect();
                let option =
                    guess::find(&known, name.unwrap_or(&word)).filter(|it| guess::takes_word(it));
                (option, option.and_then(|_| value.map(str::to_owned).or_else(|| typed.next())))
            } else if let Some(subcommand) = command.find_subcommand(&word) {
                command = subcommand;
                (None, None)
            } else {
                let positional = command.get_positionals().nth(position);
                position += usize::from(
                    !positional.is_some_and(|it| matches!(it.get_action(), ArgAction::Append)),
                );
                (positional, Some(word))
            };
            last_path = value.filter(|value| argument.is_some_and(|it| is_remote(it, value)));
        }
        Self { command: command.clone(), last_path }
    }

    /// Returns the first example in the command's help, without a remark after it.
    pub(crate) fn example(&self) -> Option<String> {
        let help = self.command.get_after_help()?.to_string();
        let line = help.split_once("Example")?.1.split_once(':')?.1.trim_start().lines().next()?;
        line.split("  ").next().map(str::to_owned)
    }
}

fn is_remote(argument: &Arg, value: &str) -> bool {
    let parsed = argument.get_value_parser().type_id();
    parsed == TypeId::of::<RemotePath>()
        || (parsed == TypeId::of::<Location>() && value.starts_with(SCHEME))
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
    fn finds_a_final_remote_path_and_no_local_one() {
        for (line, expected) in [
            ("upload Work Play --to=Wo", Some("Wo")),
            ("upload --to Work Pl", None),
            ("--profile ls list -R ", Some("")),
            ("download Work --to Wo", None),
            ("download Work Wo", None),
            ("rm a --version 7 b -- -c", Some("-c")),
            ("rm a --vers", None),
            ("sync Work shoal://Wo", Some("shoal://Wo")),
            ("sync shoal://Work Wo", None),
            ("folder add Work Wo", Some("Wo")),
            ("user rm ann --to bob", None),
            ("lock a/b -- ls a/b", None),
            ("upload a --to", None),
        ] {
            assert_eq!(read(&format!("shoal {line}")).last_path.as_deref(), expected, "{line}");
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
