//! The steps that change the machine. The same list is printed and applied.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::path::PathBuf;

use anyhow::{Context, bail};
use node_api::config::{Config, redact};
use toml::Table;

use super::machine::{Machine, output_of};
use super::questions::Confirmation;
use super::service::{self, Service};
use super::{account, config_file, files, lost_files, wait};
use crate::daemon::{format, print_line};

pub(super) enum Step {
    CreateUser,
    CreateDirectory(PathBuf),
    CreateConfig(Table),
    EditConfig(Table),
    /// Copies the program at this path to [`Machine::program`].
    InstallProgram(PathBuf),
    WriteUnit {
        path: PathBuf,
        text: String,
    },
    Enable,
    Disable,
    Remove(PathBuf),
    Start,
    Stop,
    /// Runs `shoald` as the stopped peer's user.
    Offline {
        purpose: String,
        arguments: Vec<OsString>,
    },
    WaitUntilReady,
    WaitUntilDrained(PathBuf),
    /// Ends the replacement of the disk `old`.
    ReportLostFiles {
        old: PathBuf,
        is_given_up: bool,
    },
}

pub(super) struct Plan {
    /// The configuration after the last step.
    pub(super) config: Config,
    pub(super) steps: Vec<Step>,
    pub(super) notes: Vec<String>,
    pub(super) confirmation: Option<Confirmation>,
    /// Whether the peer creates a cluster when it starts.
    pub(super) founds: bool,
}

impl Plan {
    pub(super) fn new(config: Config) -> Self {
        Self { config, steps: Vec::new(), notes: Vec::new(), confirmation: None, founds: false }
    }

    /// Adds the steps that leave the peer running and ready. Stopping it before the first change
    /// means that a later run can tell from a stopped peer that a restart is still due.
    pub(super) fn finish(&mut self, machine: &Machine, may_be_running: bool) {
        let has_changes = !self.steps.is_empty();
        if has_changes && may_be_running {
            self.steps.insert(0, Step::Stop);
        }
        if machine.uses_systemd && !service::is_enabled(machine) {
            self.steps.push(Step::Enable);
        }
        if has_changes || !service::is_running(machine) {
            self.steps.push(Step::Start);
        }
        self.steps.push(Step::WaitUntilReady);
    }

    pub(super) fn describe(&self, machine: &Machine) -> String {
        let mut lines = vec!["Plan:".to_owned()];
        for step in &self.steps {
            lines.push(format!("  - {}", step.describe(machine)));
            if let Step::CreateConfig(settings) | Step::EditConfig(settings) = step {
                lines
                    .extend(settings.iter().map(|(name, value)| format!("      {name} = {value}")));
            }
        }
        lines.extend(self.notes.iter().map(|note| format!("Note: {note}.")));
        redact(&lines.join("\n")) + "\n"
    }

    pub(super) fn apply(&self, machine: &Machine) -> anyhow::Result<()> {
        files::create_parent(&machine.config_file)?;
        let lock = File::open(files::parent(&machine.config_file))?;
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            bail!("another `shoald setup` is running; wait for it to finish");
        }
        let mut service = Service::new(machine, &self.config.settings.data_dir);
        for step in &self.steps {
            if self.founds && matches!(step, Step::Start) {
                format::permit_founding(&self.config.settings.data_dir)?;
            }
            let outcome = step.apply(machine, &self.config, &mut service);
            if outcome.is_err() {
                print_line("Setup did not finish. Fix the problem below, and run it again.")?;
                return outcome;
            }
        }
        Ok(())
    }
}

impl Step {
    fn describe(&self, machine: &Machine) -> String {
        let file = machine.config_file.display();
        match self {
            Self::CreateUser => format!("Create the user {}", account::NAME),
            Self::CreateDirectory(path) => format!("Prepare the directory {}", path.display()),
            Self::CreateConfig(_) => match config_file::backup_path(machine) {
                Some(backup) => {
                    format!("Keep the template as {}, and write {file}", backup.display())
                }
                None => format!("Write {file}"),
            },
            Self::EditConfig(_) => format!("Change only these settings in {file}"),
            Self::InstallProgram(from) => {
                format!("Copy {} to {}", from.display(), machine.program.display())
            }
            Self::WriteUnit { path, .. } => format!("Write {}", path.display()),
            Self::Enable => "Start the service at every boot".to_owned(),
            Self::Disable => "Stop starting the service at boot".to_owned(),
            Self::Remove(path) => format!("Remove {}", path.display()),
            Self::Start => "Start the peer".to_owned(),
            Self::Stop => "Stop the peer".to_owned(),
            Self::Offline { purpose, .. } => purpose.clone(),
            Self::WaitUntilReady => "Wait until the peer is ready".to_owned(),
            Self::WaitUntilDrained(path) => {
                format!("Wait until the blocks have left {}", path.display())
            }
            Self::ReportLostFiles { .. } => "Name any files that could not be saved".to_owned(),
        }
    }

    fn apply(
        &self,
        machine: &Machine,
        config: &Config,
        service: &mut Service<'_>,
    ) -> anyhow::Result<()> {
        let caller = account::current_user();
        match self {
            Self::CreateUser => account::create_service_user(),
            Self::CreateDirectory(path) => files::create_directory(path, machine.account()?),
            Self::CreateConfig(settings) => config_file::create(machine, settings),
            Self::EditConfig(changes) => config_file::edit(&machine.config_file, changes),
            Self::InstallProgram(from) => {
                files::write(&machine.program, &fs::read(from)?, caller, 0o755)
            }
            Self::WriteUnit { path, text } => files::write(path, text.as_bytes(), caller, 0o644),
            Self::Enable => service::enable(machine),
            Self::Disable => service::disable(machine),
            Self::Remove(path) => {
                fs::remove_file(path).with_context(|| format!("cannot remove {}", path.display()))
            }
            Self::Start => service.start(),
            Self::Stop => service.stop(),
            Self::Offline { purpose, arguments } => {
                print_line(&format!("{purpose}..."))?;
                let mut command = machine.command_as_peer(&machine.program)?;
                command.arg("--config").arg(&machine.config_file).args(arguments);
                output_of(&mut command).map(drop).context(
                    "the disk was not replaced, and the peer is stopped. To keep using the old disk, run `shoald setup`",
                )
            }
            Self::WaitUntilReady => wait::until_ready(machine, config, service),
            Self::WaitUntilDrained(path) => wait::until_drained(path, config, service),
            Self::ReportLostFiles { old, is_given_up } => {
                lost_files::report(machine, config, old, *is_given_up)
            }
        }
    }
}
