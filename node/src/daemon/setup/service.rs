//! Starts, stops and watches the daemon, through systemd or as a detached process.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use rustix::process::{Signal, kill_process};

use super::machine::{Machine, output_of};
use super::units::UNIT;
use super::wait::POLL_INTERVAL;
use super::{account, detached};
use crate::daemon::{now, print_line};

/// Longer than the daemon's graceful shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// How many lines of the daemon's log an error shows.
const LOG_LINES: usize = 10;

fn systemctl(machine: &Machine, arguments: &[&str]) -> anyhow::Result<()> {
    let scope = if machine.is_system { "--system" } else { "--user" };
    output_of(Command::new("systemctl").arg(scope).args(arguments)).map(drop)
}

pub(super) fn has_systemd(machine: &Machine) -> bool {
    match machine.is_system {
        true => Path::new("/run/systemd/system").is_dir(),
        false => systemctl(machine, &["show-environment"]).is_ok(),
    }
}

/// A unit that is waiting to restart after a failure does not count as running.
pub(super) fn is_running(machine: &Machine) -> bool {
    match machine.uses_systemd {
        true => systemctl(machine, &["is-active", UNIT]).is_ok(),
        false => detached::running_pid(machine).is_some(),
    }
}

pub(super) fn is_enabled(machine: &Machine) -> bool {
    systemctl(machine, &["is-enabled", UNIT]).is_ok()
}

pub(super) fn enable(machine: &Machine) -> anyhow::Result<()> {
    if !machine.is_system {
        let uid = account::current_user().uid.to_string();
        let loginctl =
            |arguments: [&str; 2]| output_of(Command::new("loginctl").args(arguments).arg(&uid));
        let lingers =
            loginctl(["show-user", "--property=Linger"]).is_ok_and(|it| it == "Linger=yes");
        if !lingers && loginctl(["enable-linger", "--no-ask-password"]).is_err() {
            print_line(&format!(
                "The peer will run only while you are logged in. To change that, run `sudo loginctl enable-linger {uid}`."
            ))?;
        }
    }
    systemctl(machine, &["enable", UNIT])
}

pub(super) fn disable(machine: &Machine) -> anyhow::Result<()> {
    systemctl(machine, &["disable", UNIT])
}

/// Returns the shell command with which the operator stops the daemon.
pub(super) fn stop_command(machine: &Machine) -> String {
    let sudo = machine.sudo();
    if machine.uses_systemd {
        let scope = if machine.is_system { "" } else { " --user" };
        return format!("{sudo}systemctl{scope} stop {UNIT}");
    }
    let pid_file = machine.pid_file.to_string_lossy().replace('\'', r"'\''");
    format!("{sudo}pkill --pidfile '{pid_file}' shoald")
}

/// Whether a line of the daemon's log, as text or JSON, has one of these levels.
fn has_level(line: &str, levels: &[&str]) -> bool {
    levels.iter().any(|level| {
        line.split_whitespace().take(2).any(|word| word == *level)
            || line.contains(&format!("\"level\":\"{level}\""))
    })
}

/// Whether any process uses a data directory. A starting daemon outlasts this brief lock.
pub(super) fn is_locked(data_dir: &Path) -> bool {
    let lock = File::open(data_dir.join("lock"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// The daemon, while a plan is applied.
pub(super) struct Service<'a> {
    machine: &'a Machine,
    data_dir: &'a Path,
    /// The detached daemon, if this run started it.
    child: Option<Child>,
    /// Where the latest start's messages begin in the log file.
    log_offset: u64,
    /// When they begin in the journal, in Unix seconds.
    started_s: u64,
}

impl<'a> Service<'a> {
    pub(super) fn new(machine: &'a Machine, data_dir: &'a Path) -> Self {
        Self { machine, data_dir, child: None, log_offset: 0, started_s: 0 }
    }

    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        let machine = self.machine;
        if !machine.uses_systemd {
            self.log_offset = machine.log_file.metadata().map_or(0, |it| it.len());
            self.child = Some(detached::start(machine)?);
            return Ok(());
        }
        self.started_s = now().as_unix_millis() / 1_000;
        systemctl(machine, &["daemon-reload"])?;
        // This clears the limit on repeated starts. It fails for a unit that has never run.
        systemctl(machine, &["reset-failed", UNIT]).ok();
        if let Err(error) = systemctl(machine, &["restart", UNIT]) {
            bail!("{error:#}\n{}", self.recent_log());
        }
        Ok(())
    }

    pub(super) fn stop(&mut self) -> anyhow::Result<()> {
        if self.machine.uses_systemd {
            // Stopping fails for a unit that is not installed yet.
            if let Err(error) = systemctl(self.machine, &["stop", UNIT])
                && is_running(self.machine)
            {
                return Err(error);
            }
        } else if let Some(pid) = detached::running_pid(self.machine) {
            kill_process(pid, Signal::TERM).context("cannot stop the daemon")?;
        }
        let start = Instant::now();
        while self.is_alive() || is_locked(self.data_dir) {
            ensure!(start.elapsed() < STOP_TIMEOUT, "the peer did not stop. {}", self.recent_log());
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn is_alive(&mut self) -> bool {
        match &mut self.child {
            Some(child) => matches!(child.try_wait(), Ok(None)),
            None => is_running(self.machine),
        }
    }

    /// Fails with the daemon's own error if it has exited.
    pub(super) fn check_alive(&mut self) -> anyhow::Result<()> {
        if self.is_alive() {
            return Ok(());
        }
        // The journal stores the last line shortly after the exit.
        sleep(POLL_INTERVAL);
        bail!("the peer has stopped. {}", self.recent_log())
    }

    pub(super) fn recent_log(&self) -> String {
        let log = if self.machine.uses_systemd {
            let unit_flag = if self.machine.is_system { "--unit" } else { "--user-unit" };
            let mut command = Command::new("journalctl");
            command.args([unit_flag, UNIT, "--quiet", "--output=cat"]);
            output_of(
                command
                    .arg(format!("--since=@{}", self.started_s))
                    .args(["--reverse", &format!("--lines={LOG_LINES}")]),
            )
            .map(|newest_first| newest_first.lines().rev().collect::<Vec<_>>().join("\n"))
        } else {
            detached::read_log(self.machine, self.log_offset).map_err(anyhow::Error::from)
        };
        let log = log.unwrap_or_else(|error| format!("(unavailable: {error:#})"));
        let mut lines: Vec<&str> = log.lines().collect();
        if lines.iter().any(|it| it.starts_with("shoald: ") || has_level(it, &["WARN", "ERROR"])) {
            // A line without a level may be the rest of an error.
            lines.retain(|it| !has_level(it, &["INFO", "DEBUG", "TRACE"]));
        }
        format!(
            "Its log ends with:\n  {}",
            lines[lines.len().saturating_sub(LOG_LINES)..].join("\n  ")
        )
    }
}
