//! Where this machine keeps a peer's files, and what runs its daemon.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use etcetera::BaseStrategy;

use super::request::SetupRequest;
use super::{account, config_file, detached, files, service, units};

/// Where setup copies a program that the service's user could not run.
const INSTALLED_PROGRAM: &str = "/usr/local/bin/shoald";
const SYSTEM_CONFIG: &str = "/etc/shoal/shoald.toml";

#[derive(Debug)]
pub(super) struct Machine {
    /// Whether the peer runs as the service's user, instead of the user who runs setup.
    pub(super) is_system: bool,
    pub(super) uses_systemd: bool,
    pub(super) program: PathBuf,
    pub(super) config_file: PathBuf,
    pub(super) default_data_dir: PathBuf,
    pub(super) unit_dir: PathBuf,
    /// Used only without systemd, like `log_file`.
    pub(super) pid_file: PathBuf,
    pub(super) log_file: PathBuf,
}

impl Machine {
    pub(super) fn detect(request: &SetupRequest) -> anyhow::Result<Self> {
        let program = std::env::current_exe().context("cannot find the path of shoald")?;
        let is_system = rustix::process::geteuid().is_root() && !request.is_for_user;
        let mut machine = if is_system { Self::system(program) } else { Self::user(program)? };
        if let Some(given) = &request.config_file {
            ensure!(
                files::resolve(given) == files::resolve(&machine.config_file),
                "setup uses {}; move your file there, and omit --config and SHOAL_CONFIG",
                machine.config_file.display()
            );
        }
        machine.uses_systemd = request.wants_service && machine.can_use_systemd();
        Ok(machine)
    }

    /// Returns the installation that has a configuration: this user's own, or else the system's.
    pub(super) fn installed() -> Option<Self> {
        let program = std::env::current_exe().ok()?;
        // An invalid file counts, so that the command reports it.
        let is_configured = |machine: &Self| {
            File::open(&machine.config_file).is_ok()
                && !matches!(config_file::read(machine), Ok(None))
        };
        let own = Self::user(program.clone()).ok().filter(is_configured);
        let system = || Path::new(SYSTEM_CONFIG).exists().then(|| Self::system(program));
        own.or_else(|| system().filter(is_configured))
    }

    pub(super) fn can_use_systemd(&self) -> bool {
        detached::running_pid(self).is_none() && service::has_systemd(self)
    }

    /// Returns what precedes a command that administers this peer.
    pub(super) const fn sudo(&self) -> &'static str {
        if self.is_system { "sudo " } else { "" }
    }

    fn system(program: PathBuf) -> Self {
        let is_usable = !units::is_hidden(&program) && account::has_access("-x", &program);
        Self {
            is_system: true,
            uses_systemd: false,
            program: if is_usable { program } else { INSTALLED_PROGRAM.into() },
            config_file: SYSTEM_CONFIG.into(),
            default_data_dir: account::HOME.into(),
            unit_dir: "/etc/systemd/system".into(),
            pid_file: "/run/shoald.pid".into(),
            log_file: "/var/log/shoald.log".into(),
        }
    }

    fn user(program: PathBuf) -> anyhow::Result<Self> {
        let dirs =
            etcetera::choose_base_strategy().context("there is no home directory; set HOME")?;
        let state_dir = dirs.state_dir().unwrap_or_else(|| dirs.cache_dir());
        Ok(Self {
            is_system: false,
            uses_systemd: false,
            program,
            config_file: dirs.config_dir().join("shoal/shoald.toml"),
            default_data_dir: dirs.data_dir().join("shoal"),
            unit_dir: dirs.config_dir().join("systemd/user"),
            pid_file: state_dir.join("shoal/shoald.pid"),
            log_file: state_dir.join("shoal/shoald.log"),
        })
    }

    /// Whether the daemon runs in the sandbox of the system's unit.
    pub(super) fn is_sandboxed(&self) -> bool {
        self.is_system && self.uses_systemd
    }

    /// Returns the user that runs the daemon. Fails if setup has yet to create it.
    pub(super) fn account(&self) -> anyhow::Result<account::Account> {
        if self.is_system { account::service_user() } else { Ok(account::current_user()) }
    }

    /// Returns a command that runs as the daemon's user, without settings from the environment.
    pub(super) fn command_as_peer(&self, program: &Path) -> anyhow::Result<Command> {
        let mut command = Command::new(program);
        if self.is_system {
            self.account()?.apply_to(&mut command);
        }
        for (name, _) in std::env::vars_os() {
            if name.as_encoded_bytes().starts_with(b"SHOAL_") {
                command.env_remove(name);
            }
        }
        command.current_dir("/").stdin(Stdio::null());
        Ok(command)
    }
}

/// Runs a command and returns its standard output. A failure includes its standard error.
pub(super) fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} failed ({}): {}", output.status, message.trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
