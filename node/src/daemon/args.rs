//! The command line of `shoald`. The flags are generated from the settings table.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command, value_parser};
use clap_complete::Shell;
use etcetera::BaseStrategy;
use node_api::config::{self, Config, Layer, SETTINGS, Source};
use protocol_base::invite::Ticket;
use toml::Value;

use super::setup::{self, SetupRequest};
use super::{export, move_blocks, print_line, recover, remove_disk};

const ABOUT: &str = "Run a Shoal storage peer.

With no arguments, shoald creates a single-peer cluster in the user's data directory. It serves the \
HTTP API on 127.0.0.1:4780 and S3 on 127.0.0.1:4781, and listens for peers on port 4779.";

const AFTER_HELP: &str =
    "Each setting can also be given in the configuration file (data-dir = \"...\") \
or the environment (SHOAL_DATA_DIR). Flags override the environment, which overrides the file.

To install a peer as a service with HTTPS, run `sudo shoald setup`. Commands then apply to that peer, \
unless --config or --data-dir selects another.

To add a peer, run `shoal cluster invite` to get a ticket, then on the new machine:
  shoald --join TICKET --zone rack2 --capacity 500GB";

const OTHER_SETTINGS_HELP: &str = "This command also accepts every setting in `shoald --help`.";

const RECOVER_HELP: &str =
    "Without --yes, this describes what would be lost and changes nothing. Recover only one peer. \
The other survivors then start with --rejoin TICKET and keep their blocks.

If the voters are only offline, start them instead. To read data meanwhile, use --stale-reads true.";

const EXPORT_HELP: &str = "The directories are only read, so their disks may be mounted read-only. Give all disks of a \
peer, and those of enough peers to hold every block. Each current object is verified and written to OUT/BUCKET/KEY. The \
command lists what it renamed or could not restore, and exits with status 1 if anything is missing.

Example:
  shoald export /mnt/disk1 /mnt/disk2 --to restored";

const MOVE_BLOCKS_HELP: &str = "The segments are copied and verified before the originals are deleted. If parts \
cannot be read, the rest is copied and the originals are kept. If the command is interrupted, run it again.";

const REMOVE_DISK_HELP: &str = "First run the peer with --drain-dir DIR until `shoal doctor` shows the disk as \
drained. That also works for a damaged or read-only disk, whose remaining files are kept. Use --lost only for a disk \
that cannot be mounted.";

const ROTATE_KEY_HELP: &str = "Give the current key with --encryption-key-file. No data is rewritten. If the command is \
interrupted, keep both keys and run it again.";

const EXTRACT_TEXT_HELP: &str = "The document is parsed in the same sandbox as in a running peer, and --ocr and \
--extract-timeout apply. If a peer would skip the file, the command prints the reason and exits with status 1.

Example:
  shoald extract-text < report.pdf";

/// The parsed command line.
#[derive(Debug)]
pub(crate) struct Args(ArgMatches);

fn command() -> Command {
    let file = Arg::new("config")
        .long("config")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .env("SHOAL_CONFIG")
        .global(true)
        .help("TOML configuration file. `shoald config` prints a template");
    let moved = Arg::new("moved")
        .long("moved")
        .action(ArgAction::SetTrue)
        .help("Confirm that a moved or restored data directory is the only copy and is up to date");
    let rejoin = Arg::new("rejoin")
        .long("rejoin")
        .value_name("TICKET")
        .help("Set this peer's metadata aside and join again, keeping its blocks. Use this after a recovery, or if the metadata is corrupt");
    let reset = Arg::new("reset-admin-token")
        .long("reset-admin-token")
        .action(ArgAction::SetTrue)
        .help("Write a new admin token to the file admin-token, and revoke the previous one");
    let settings = SETTINGS.iter().map(|setting| {
        Arg::new(setting.name)
            .long(setting.name)
            .value_name(setting.value_name)
            .value_parser(value_parser!(OsString))
            .action(if setting.is_list() { ArgAction::Append } else { ArgAction::Set })
            .global(true)
            .help_heading("Settings")
            .help(setting.summary())
            .long_help(setting.help)
    });
    let print = Command::new("config")
        .about("Validate the settings and print them as a commented configuration file");
    let from = Arg::new("from")
        .long("from")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Restore the metadata from a backup, a snapshot or a blocks directory instead of using this peer's");
    let backup_key = Arg::new("backup-key-file")
        .long("backup-key-file")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .requires("from")
        .help("Key of an encrypted backup, if it is not the peer's encryption-key-file");
    let yes = Arg::new("yes")
        .long("yes")
        .action(ArgAction::SetTrue)
        .help("Perform the recovery instead of describing it");
    let recover = Command::new("recover")
        .about("Turn a stopped peer into a working cluster after the quorum is lost for good")
        .after_help(RECOVER_HELP)
        .args([from, backup_key, yes]);
    let extract_text = Command::new("extract-text")
        .about("Print the text that search would index for the document on standard input")
        .after_help(EXTRACT_TEXT_HELP);
    Command::new("shoald")
        .version(env!("CARGO_PKG_VERSION"))
        .about(ABOUT)
        .after_help(AFTER_HELP)
        .args([file, moved, rejoin, reset])
        .args(settings)
        .mut_arg("witness", |flag| flag.num_args(0..=1).default_missing_value("true"))
        .mut_arg("part-time", |flag| flag.num_args(0..=1).default_missing_value("true"))
        .mut_arg("upnp", |flag| flag.num_args(0..=1).default_missing_value("true"))
        .subcommands([setup::command(), setup::uninstall::command()])
        .subcommands([print, recover, move_blocks_command(), remove_disk_command()])
        .subcommands([export_command(), rotate_key_command(), extract_text])
        .subcommands(documentation_commands())
}

/// Returns the global options that the help of a subcommand shows.
fn related_options(subcommand: &str) -> &'static [&'static str] {
    match subcommand {
        "setup" => &[
            "config",
            "cluster",
            "join",
            "name",
            "zone",
            "data-dir",
            "blocks-dir",
            "capacity",
            "witness",
            "part-time",
            "upnp",
            "relay",
            "relay-for",
            "encryption-key-file",
            "acme-domain",
        ],
        "recover" => &["config", "data-dir", "blocks-dir", "encryption-key-file", "name", "zone"],
        "move-blocks" | "remove-disk" | "rotate-key" => {
            &["config", "data-dir", "blocks-dir", "encryption-key-file"]
        }
        "export" => &["config", "encryption-key-file"],
        "extract-text" => &["config", "ocr", "extract-timeout"],
        "config" => &["config"],
        _ => &[],
    }
}

/// Gives each subcommand a hidden copy of the other global options, which clap then does not replace.
fn hide_unrelated_options(root: Command) -> Command {
    let global: Vec<Arg> =
        root.get_arguments().filter(|arg| arg.is_global_set()).cloned().collect();
    root.mut_subcommands(|mut subcommand| {
        let related = related_options(subcommand.get_name());
        if !related.is_empty() {
            let notes = subcommand.get_after_help().map(|notes| format!("{notes}\n\n"));
            subcommand = subcommand.after_help(notes.unwrap_or_default() + OTHER_SETTINGS_HELP);
        }
        let unrelated = global.iter().filter(|arg| !related.contains(&arg.get_id().as_str()));
        subcommand.args(unrelated.map(|arg| arg.clone().hide(true)))
    })
}

fn export_command() -> Command {
    let path = |name, value_name| {
        Arg::new(name).value_name(value_name).value_parser(value_parser!(PathBuf))
    };
    let directories = path("directories", "DIR")
        .required(true)
        .num_args(1..)
        .help("Blocks directories or data directories of one cluster");
    let to =
        path("to", "OUT").long("to").required(true).help("New or empty directory for the files");
    let from = path("from", "FILE")
        .long("from")
        .help("Take the names from this metadata backup, or this one of the data directories, instead of the newest on the disks");
    let keys = path("key-file", "FILE")
        .long("key-file")
        .action(ArgAction::Append)
        .help("Key of an encrypted disk or backup, besides encryption-key-file. Repeat it for several keys");
    Command::new("export")
        .about("Copy the files off the disks of stopped peers, without a cluster")
        .after_help(EXPORT_HELP)
        .args([directories, to, from, keys])
}

fn move_blocks_command() -> Command {
    let to = Arg::new("to")
        .long("to")
        .value_name("DIR")
        .value_parser(value_parser!(PathBuf))
        .help("Move the segments to this empty directory, which becomes the blocks directory");
    let to_data_dir = Arg::new("to-data-dir")
        .long("to-data-dir")
        .action(ArgAction::SetTrue)
        .help("Move the segments back into the data directory");
    let source_lost = Arg::new("source-lost").long("source-lost").action(ArgAction::SetTrue).help(
        "Give up the segments on a disk that is gone. The peer copies their blocks from other replicas",
    );
    Command::new("move-blocks")
        .about("Move a stopped peer's segments to another directory or disk")
        .after_help(MOVE_BLOCKS_HELP)
        .args([to, to_data_dir, source_lost])
        .group(ArgGroup::new("destination").args(["to", "to-data-dir"]).required(true))
}

fn remove_disk_command() -> Command {
    let directory = Arg::new("directory")
        .value_name("DIR")
        .required(true)
        .value_parser(value_parser!(PathBuf))
        .help("The blocks directory to remove, or its id");
    let lost = Arg::new("lost").long("lost").action(ArgAction::SetTrue).help(
        "Give up the blocks on a disk that is gone. The peer copies them from other replicas",
    );
    Command::new("remove-disk")
        .about("Remove one of a stopped peer's blocks directories")
        .after_help(REMOVE_DISK_HELP)
        .args([directory, lost])
}

fn rotate_key_command() -> Command {
    let new_key = Arg::new("new-key-file")
        .long("new-key-file")
        .value_name("FILE")
        .required(true)
        .value_parser(value_parser!(PathBuf))
        .help("File with the new key, a random secret of 32 bytes or more");
    Command::new("rotate-key")
        .about("Change the encryption key of a stopped peer")
        .after_help(ROTATE_KEY_HELP)
        .arg(new_key)
}

fn documentation_commands() -> [Command; 2] {
    let shell = Arg::new("shell")
        .value_name("SHELL")
        .required(true)
        .value_parser(value_parser!(Shell))
        .help("Shell to generate the script for");
    let directory = Arg::new("directory")
        .value_name("DIR")
        .required(true)
        .value_parser(value_parser!(PathBuf))
        .help("Existing directory to write the pages to");
    [
        Command::new("completions").about("Print a shell completion script").arg(shell),
        Command::new("man").about("Write man pages to a directory").arg(directory),
    ]
}

/// Rewrites `--cache -5MB` as `--cache=-5MB`, so that the error names the setting instead of an
/// unknown flag `-5`.
fn attach_negative_values(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let is_setting = |flag: &OsString| {
        let name = flag.to_str().and_then(|flag| flag.strip_prefix("--"));
        SETTINGS.iter().any(|setting| Some(setting.name) == name)
    };
    let mut attached: Vec<OsString> = Vec::new();
    for argument in arguments {
        let is_negative = matches!(argument.as_encoded_bytes(), [b'-', b'0'..=b'9' | b'.', ..]);
        match attached.last_mut() {
            Some(flag) if is_negative && is_setting(flag) => flag.extend(["=".into(), argument]),
            Some(_) | None => attached.push(argument),
        }
    }
    attached
}

impl Args {
    /// Parses the arguments of this process.
    pub(crate) fn parse() -> Result<Self, clap::Error> {
        let matches = hide_unrelated_options(command())
            .try_get_matches_from(attach_negative_values(std::env::args_os()))?;
        let args = Self(matches);
        let has_settings = args.file().is_some() || !args.flags().is_empty();
        let message = match args.0.subcommand_name() {
            Some(name @ ("setup" | "uninstall")) if args.has_start_flag() => {
                format!("--moved, --rejoin and --reset-admin-token do not apply to `{name}`")
            }
            Some("uninstall") if has_settings => {
                "`uninstall` applies to the peer that setup made; omit settings, --config and SHOAL_CONFIG".to_owned()
            }
            Some(_) | None => return Ok(args),
        };
        Err(clap::Error::raw(clap::error::ErrorKind::ArgumentConflict, message))
    }

    fn has_start_flag(&self) -> bool {
        self.0.get_flag("moved")
            || self.0.get_flag("reset-admin-token")
            || self.0.contains_id("rejoin")
    }

    /// The flags of `shoald uninstall`, if that is the command.
    pub(crate) fn uninstall(&self) -> Option<&ArgMatches> {
        self.0.subcommand_matches("uninstall")
    }

    /// The configuration file of the installed peer, unless the command selects or starts another peer.
    pub(crate) fn installed_file(&self) -> Option<PathBuf> {
        let mut given = environment();
        given.extend(self.flags());
        let is_maintenance = self.0.subcommand_name().is_some() || self.has_start_flag();
        let is_other = self.file().is_some() || given.contains_key("data-dir");
        let applies = !is_other && (is_maintenance || given.is_empty());
        applies.then(setup::installed::config_file).flatten()
    }

    /// The arguments of `shoald setup`, if that is the command.
    pub(crate) fn setup(&self) -> Option<SetupRequest> {
        Some(SetupRequest::new(self.0.subcommand_matches("setup")?, self.flags()))
    }

    /// Whether the command is `shoald config`.
    pub(crate) fn prints_config(&self) -> bool {
        self.0.subcommand_name() == Some("config")
    }

    /// Whether the command is `shoald extract-text`.
    pub(crate) fn extracts_text(&self) -> bool {
        self.0.subcommand_name() == Some("extract-text")
    }

    /// The arguments of `shoald recover`, if that is the command.
    pub(crate) fn recovery(&self) -> Option<recover::Request> {
        let matches = self.0.subcommand_matches("recover")?;
        let from = matches.get_one("from").cloned();
        let backup_key_file = matches.get_one("backup-key-file").cloned();
        Some(recover::Request { from, backup_key_file, is_confirmed: matches.get_flag("yes") })
    }

    /// The arguments of `shoald export`, if that is the command.
    pub(crate) fn export(&self) -> Option<export::Request> {
        let matches = self.0.subcommand_matches("export")?;
        let paths = |name| matches.get_many(name).into_iter().flatten().cloned().collect();
        Some(export::Request {
            directories: paths("directories"),
            to: matches.get_one::<PathBuf>("to")?.clone(),
            from: matches.get_one("from").cloned(),
            key_files: paths("key-file"),
        })
    }

    /// The arguments of `shoald move-blocks`, if that is the command.
    pub(crate) fn block_move(&self) -> Option<move_blocks::Request> {
        let matches = self.0.subcommand_matches("move-blocks")?;
        let to = matches.get_one("to").cloned();
        Some(move_blocks::Request { to, is_source_lost: matches.get_flag("source-lost") })
    }

    /// The arguments of `shoald remove-disk`, if that is the command.
    pub(crate) fn disk_removal(&self) -> Option<remove_disk::Request> {
        let matches = self.0.subcommand_matches("remove-disk")?;
        let path = matches.get_one::<PathBuf>("directory")?.clone();
        Some(remove_disk::Request { path, is_lost: matches.get_flag("lost") })
    }

    /// The new key file of `shoald rotate-key`, if that is the command.
    pub(crate) fn key_rotation(&self) -> Option<&PathBuf> {
        self.0.subcommand_matches("rotate-key")?.get_one("new-key-file")
    }

    /// Runs `shoald completions` or `shoald man`, if that is the command.
    pub(crate) fn write_documentation(&self) -> Option<anyhow::Result<()>> {
        if let Some(matches) = self.0.subcommand_matches("completions") {
            // Buffered because the generator panics on a closed pipe.
            let (shell, mut script) = (*matches.get_one::<Shell>("shell")?, Vec::new());
            clap_complete::generate(shell, &mut command(), "shoald", &mut script);
            return Some(print_line(String::from_utf8_lossy(&script).trim_end()));
        }
        let directory = self.0.subcommand_matches("man")?.get_one::<PathBuf>("directory")?;
        // A man page's NAME section takes one line.
        let command = command().about("Run a Shoal storage peer").long_about(ABOUT);
        let written = clap_mangen::generate_to(command, directory);
        Some(written.with_context(|| format!("cannot write to {}", directory.display())))
    }

    /// The path of the configuration file.
    pub(crate) fn file(&self) -> Option<&PathBuf> {
        self.0.get_one("config")
    }

    /// Combines the file, the environment and the flags.
    ///
    /// # Errors
    /// One line for each invalid setting.
    pub(crate) fn config(&self, file: Option<&Path>) -> Result<Config, Vec<String>> {
        let mut layers = Vec::new();
        if let Some(path) = file {
            layers.push(config::file(path).map_err(|error| vec![error])?);
        }
        layers.extend([environment(), self.flags()]);
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let home = etcetera::choose_base_strategy().ok().map(|dirs| dirs.data_dir().join("shoal"));
        let needs_no_data_dir = matches!(self.0.subcommand_name(), Some("extract-text" | "export"));
        let home = home.or_else(|| needs_no_data_dir.then(PathBuf::new));
        let mut config = Config::read(layers, &host, home)?;
        config.settings.moved = self.0.get_flag("moved");
        config.reset_admin_token = self.0.get_flag("reset-admin-token");
        if let Some(ticket) = self.0.get_one::<String>("rejoin") {
            let ticket =
                Ticket::from_text(ticket).map_err(|error| vec![format!("--rejoin: {error}")])?;
            (config.rejoin, config.settings.join) = (true, Some(ticket));
        }
        if let Some(
            name @ ("recover" | "export" | "move-blocks" | "remove-disk" | "rotate-key"
            | "extract-text"),
        ) = self.0.subcommand_name()
            && (config.rejoin || config.reset_admin_token)
        {
            let detail = "--rejoin and --reset-admin-token apply when starting a peer";
            return Err(vec![format!("{detail}, not to `{name}`")]);
        }
        Ok(config)
    }

    fn flags(&self) -> Layer {
        let given = SETTINGS.iter().filter_map(|setting| {
            let mut values = self.0.get_many(setting.name)?.map(lossy).map(Value::String);
            let value =
                if setting.is_list() { Value::Array(values.collect()) } else { values.next()? };
            Some((setting.name.to_owned(), (value, Source::Flag)))
        });
        given.collect()
    }
}

fn environment() -> Layer {
    config::environment(std::env::vars_os().map(|(name, value)| (lossy(&name), lossy(&value))))
}

/// Invalid UTF-8 becomes U+FFFD, which every setting refuses by name.
fn lossy(text: &OsString) -> String {
    text.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::{Args, SETTINGS, command, hide_unrelated_options, related_options};

    /// Returns the options that have an entry in the help that `line` prints.
    fn options_in_help(line: &str) -> Vec<String> {
        let root = hide_unrelated_options(command()).term_width(0);
        let help = root.try_get_matches_from(line.split(' ')).unwrap_err().to_string();
        let entries = help.lines().filter_map(|line| line.strip_prefix("      --"));
        entries.map(|entry| entry.split(' ').next().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_subcommand_shows_only_its_own_options() {
        for subcommand in command().get_subcommands() {
            let mut expected = related_options(subcommand.get_name()).to_vec();
            expected.extend(subcommand.get_arguments().filter_map(clap::Arg::get_long));
            expected.sort_unstable();
            let mut shown = options_in_help(&format!("shoald {subcommand} --help"));
            shown.sort_unstable();
            assert_eq!(shown, expected, "{subcommand}");
        }
        let shown = options_in_help("shoald --help");
        assert!(SETTINGS.iter().all(|setting| shown.iter().any(|name| name == setting.name)));
    }

    #[test]
    fn every_setting_is_accepted_before_and_after_a_subcommand() {
        for name in SETTINGS.iter().map(|setting| setting.name) {
            let flag = &format!("--{name}=x");
            for line in [["shoald", flag, "recover"], ["shoald", "recover", flag]] {
                let matches = hide_unrelated_options(command()).try_get_matches_from(line);
                assert!(Args(matches.unwrap()).flags().contains_key(name), "{line:?}");
            }
        }
    }
}
