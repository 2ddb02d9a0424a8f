//! Parses the command line, resolves flags against environment variables, and formats usage errors.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use protocol_base::{Fault, Kind};

use super::line::CommandLine;
use super::{Action, Cli, Command, LocalCommand, guess, help, search};

/// Commands that are suggested, but not run, for names whose meaning differs between tools.
const SUGGESTIONS: [(&str, &[&str]); 4] = [
    ("upload", &["add", "push"]),
    ("download", &["pull"]),
    ("create", &["make"]),
    ("bucket create", &["mb"]),
];

/// Parses `argv`, the program name first.
pub(crate) fn parse(argv: &[OsString]) -> Result<Cli, clap::Error> {
    let argv = &guess::without_units_flag(argv);
    let matches = matches_of(argv).or_else(|error| match error.use_stderr() {
        true => matches_of(&guess::rewrite(&help::command(), argv)),
        false => Err(error),
    })?;
    let mut cli = Cli::from_arg_matches(&matches)?;
    let common = &mut cli.common;
    let is_flag = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
    let login_urls = match &cli.action {
        Action::Local(LocalCommand::Login { urls, .. }) => Some(urls),
        Action::Local(_) | Action::Remote(_) => None,
    };
    let has_sync_profiles = matches!(&cli.action, Action::Remote(command)
        if matches!(&**command, Command::Sync(sync) if sync.has_profile_for_each_remote()));
    // `--profile` selects a cluster, so variables exported for another one must not redirect it.
    let ignore_variables = has_sync_profiles || (is_flag("profile") && login_urls.is_none());
    for (id, value) in [
        ("token", &mut common.token),
        ("profile", &mut common.profile),
        ("ca_cert", &mut common.ca_cert),
    ] {
        let is_blank = value.as_ref().is_some_and(|value| value.trim().is_empty());
        if is_flag(id) && is_blank {
            let message = format!("the value of --{} is empty", id.replace('_', "-"));
            return Err(clap::Error::raw(ErrorKind::InvalidValue, message));
        }
        if !is_flag(id) && (is_blank || ignore_variables) {
            *value = None;
        }
    }
    let mut endpoints = login_urls.cloned().unwrap_or_default();
    endpoints.extend(endpoint_flags(argv));
    if !endpoints.is_empty() || ignore_variables {
        common.endpoints = endpoints;
    }
    Ok(cli)
}

/// Parses the words after the program name.
pub(crate) fn words(words: &[String]) -> Result<Cli, clap::Error> {
    let argv = ["shoal"].into_iter().chain(words.iter().map(String::as_str));
    parse(&argv.map(OsString::from).collect::<Vec<_>>())
}

fn matches_of(argv: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let command = help::command();
    let argv = &search::escape_dashes(&command, argv);
    match command.try_get_matches_from(argv) {
        Err(error) if error.kind() == ErrorKind::UnknownArgument => {
            help::command().try_get_matches_from(join_negative_values(argv))
        }
        parsed => parsed,
    }
}

/// Rewrites `--ttl -5s` as `--ttl=-5s`, so that the error names the option.
fn join_negative_values(argv: &[OsString]) -> Vec<OsString> {
    let end = argv.iter().position(|word| word == "--").unwrap_or(argv.len());
    let mut joined: Vec<OsString> = Vec::new();
    for word in &argv[..end] {
        let is_negative = matches!(word.as_encoded_bytes(), [b'-', b'0'..=b'9', ..]);
        let is_option = |word: &str| word.starts_with("--") && !word.contains('=');
        match joined.last_mut() {
            Some(last) if is_negative && last.to_str().is_some_and(is_option) => {
                last.push("=");
                last.push(word);
            }
            _ => joined.push(word.clone()),
        }
    }
    joined.extend_from_slice(&argv[end..]);
    joined
}

/// Collects every `--endpoint`. clap drops those before a subcommand if more follow it.
fn endpoint_flags(argv: &[OsString]) -> Vec<String> {
    let mut argv = argv.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    let mut values = Vec::new();
    while let Some(word) = argv.next() {
        values.extend(if word == "--endpoint" {
            argv.next()
        } else {
            word.strip_prefix("--endpoint=")
        });
    }
    values.iter().flat_map(|value| value.split(',')).map(str::to_owned).collect()
}

/// Condenses a usage error to one line, with a suggestion if there is one, and the command's example.
pub(crate) fn usage_message(error: &clap::Error, argv: &[OsString]) -> String {
    let text = error.to_string();
    let problem = text.split("\n\n").next().unwrap_or(&text).trim_start_matches("error: ");
    let problem = problem.split_whitespace().collect::<Vec<_>>().join(" ");
    let suggestion = match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(typed)) => similar_command(typed, argv),
        _ => None,
    };
    // clap would also offer to pass an unknown option as a value, and take `--to` for `--token`.
    let is_typo = match [ContextKind::InvalidArg, ContextKind::SuggestedArg].map(|it| error.get(it))
    {
        [Some(ContextValue::String(typed)), Some(ContextValue::String(similar))] => {
            strsim::damerau_levenshtein(typed, similar) <= typed.len() / 2
        }
        _ => error.kind() != ErrorKind::UnknownArgument,
    };
    let tip = text.lines().find_map(|line| line.trim().strip_prefix("tip: ")).filter(|_| is_typo);
    let (problem, meant) = match (suggestion, tip) {
        (Some(command), _) => {
            let meant = command.split(' ').map(OsString::from).collect();
            (format!("{problem} (did you mean `{command}`?)"), meant)
        }
        (None, Some(tip)) => (format!("{problem} ({tip})"), argv.to_vec()),
        (None, None) => (problem, argv.to_vec()),
    };
    with_example(&problem, &CommandLine::read(&meant))
}

/// Returns the usage error for an argument that the command parses itself, such as the path of `rm`.
pub(crate) fn usage_fault(problem: &str) -> Fault {
    Fault::new(Kind::Invalid, with_example(problem, &CommandLine::typed()))
}

fn with_example(problem: &str, line: &CommandLine) -> String {
    let example = line.example().map(|example| format!("; example: `{example}`"));
    format!("{problem}{}; see --help", example.unwrap_or_default())
}

/// Looks for a synonym, then for a nested command of that name, then for a one-letter typo.
fn similar_command(typed: &str, argv: &[OsString]) -> Option<String> {
    let root = Cli::command();
    let argv = guess::rewrite(&root, argv);
    let (mut parent, mut path) = (&root, "shoal".to_owned());
    for word in argv.iter().skip(1).take_while(|word| *word != typed) {
        if let Some(command) = parent.find_subcommand(word) {
            parent = command;
            path = format!("{path} {command}");
        }
    }
    let typed = typed.to_lowercase();
    let exists = |name: &str| {
        name.split(' ').try_fold(parent, |command, word| command.find_subcommand(word)).is_some()
    };
    let synonym =
        SUGGESTIONS.iter().find(|(name, others)| others.contains(&&*typed) && exists(name));
    let commands = || parent.get_subcommands().map(ToString::to_string);
    let distance = |name: &String| strsim::damerau_levenshtein(name, &typed);
    let name = synonym
        .map(|(name, _)| (*name).to_owned())
        .or_else(|| commands().find(|name| *name == typed))
        .or_else(|| commands().map(|name| format!("{name} {typed}")).find(|name| exists(name)))
        .or_else(|| commands().find(|name| distance(name) == 1))?;
    Some(format!("{path} {name}"))
}

/// Returns a warning for each variable in `names` that looks like a misspelled client variable.
pub(crate) fn misspelled_variables(names: &[String]) -> Vec<String> {
    let command = Cli::command();
    let known = command.get_arguments().filter_map(|arg| arg.get_env()?.to_str());
    let unset = known.filter(|known| !names.iter().any(|name| name == known));
    unset
        .filter_map(|known| {
            let is_close =
                |name: &&String| strsim::damerau_levenshtein(&name.to_uppercase(), known) <= 1;
            let name = names.iter().find(is_close)?;
            Some(format!("ignoring the environment variable {name}; did you mean {known}?"))
        })
        .collect()
}
