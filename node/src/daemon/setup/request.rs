//! The command line of `shoald setup`.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use node_api::config::Layer;
use toml::Table;

const AFTER_HELP: &str = "On the first machine:    sudo shoald setup --cluster NAME
On every other machine:  sudo shoald setup --join TICKET

Add --blocks-dir DIR for each disk that should store files. Setting flags go into the new \
configuration file, but SHOAL_* variables do not. If the command is interrupted, run it again.";

/// The arguments of the command.
#[derive(Debug)]
pub(crate) struct SetupRequest {
    /// The setting flags, as they were typed.
    pub(super) settings: Table,
    pub(super) config_file: Option<PathBuf>,
    pub(super) port: Option<u16>,
    pub(super) is_interactive: bool,
    pub(super) is_dry_run: bool,
    pub(super) is_for_user: bool,
    pub(super) wants_service: bool,
    pub(super) replacement: Option<DiskReplacement>,
}

/// `--replace-disk OLD --with NEW [--lost]`
#[derive(Debug)]
pub(super) struct DiskReplacement {
    pub(super) old: PathBuf,
    pub(super) new: PathBuf,
    pub(super) is_lost: bool,
}

pub(crate) fn command() -> Command {
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let path = |name: &'static str| Arg::new(name).long(name).value_parser(value_parser!(PathBuf));
    let port = Arg::new("port")
        .long("port")
        .value_name("N")
        .value_parser(value_parser!(u16).range(1..))
        .conflicts_with("replace-disk")
        .help("HTTPS port, the same on every peer. Default: 4780, or 443 if ACME needs it");
    Command::new("setup")
        .about("Configure this machine as a peer, and start it")
        .after_help(AFTER_HELP)
        .args([
            port,
            flag("yes").help("Ask no questions"),
            flag("dry-run").help("Print the plan and change nothing"),
            flag("user").help("Set up in the home directory, which is the default without root"),
            flag("no-service").help("Start a background process instead of a systemd service"),
            path("replace-disk")
                .value_name("OLD")
                .requires("with")
                .help("Replace this blocks directory"),
            path("with")
                .value_name("NEW")
                .requires("replace-disk")
                .help("The new disk's mount point, or an empty directory"),
            flag("lost")
                .requires("replace-disk")
                .help("Give up the blocks on an old disk that is gone"),
        ])
}

impl SetupRequest {
    pub(crate) fn new(matches: &ArgMatches, flags: Layer) -> Self {
        let path = |name: &str| matches.get_one::<PathBuf>(name).cloned();
        let is_lost = matches.get_flag("lost");
        let has_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
        Self {
            settings: flags.into_iter().map(|(name, (value, _))| (name, value)).collect(),
            config_file: path("config"),
            port: matches.get_one("port").copied(),
            is_interactive: has_terminal && !matches.get_flag("yes"),
            is_dry_run: matches.get_flag("dry-run"),
            is_for_user: matches.get_flag("user"),
            wants_service: !matches.get_flag("no-service"),
            replacement: path("replace-disk").zip(path("with")).map(|(old, new)| DiskReplacement {
                old,
                new,
                is_lost,
            }),
        }
    }
}
