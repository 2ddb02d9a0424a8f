//! Starts, signals and stops the child process that runs under a lock.
//!
//! On a terminal the child stays in the foreground process group, so that it can read input and
//! receives the terminal's signals directly. Otherwise it leads its own group, so that its
//! descendants are stopped with it.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: a command takes real time to end"
)]

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::process::ExitStatus;
use std::time::Duration;

use protocol_base::{Fault, Kind};
use rustix::process::{Pid, Signal as SystemSignal, kill_process, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::signals::Signal;

/// The time between SIGTERM and SIGKILL.
pub(super) const GRACE: Duration = Duration::from_secs(5);
/// The environment variable that holds the fencing token.
const FENCE_VARIABLE: &str = "SHOAL_FENCE";

/// The child process.
#[derive(Debug)]
pub(super) struct ChildProcess {
    child: Child,
    /// The process id, which is also the group id if `leads_group`.
    pid: Option<Pid>,
    leads_group: bool,
    program_name: String,
}

impl ChildProcess {
    /// Starts the program `words[0]` with the remaining words as arguments.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if the program is missing, [`Kind::Denied`] if it is not executable, or
    /// another system error.
    pub(super) fn start(words: &[OsString], fence: u64) -> Result<Self, Fault> {
        let (program, arguments) = words.split_first().expect("a command has a word");
        let leads_group = !io::stdin().is_terminal();
        let mut command = Command::new(program);
        command.args(arguments).env(FENCE_VARIABLE, fence.to_string()).kill_on_drop(true);
        if leads_group {
            command.process_group(0);
        }
        let program_name = program.to_string_lossy().into_owned();
        let child = command.spawn().map_err(|error| {
            crate::failure::io_fault("cannot run", std::path::Path::new(program), &error)
        })?;
        let pid = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        Ok(Self { child, pid, leads_group, program_name })
    }

    /// Waits for the process to exit. Cancel-safe.
    ///
    /// # Errors
    /// [`Kind::Internal`] if the wait fails.
    pub(super) async fn wait(&mut self) -> Result<ExitStatus, Fault> {
        self.child.wait().await.map_err(|error| {
            Fault::new(Kind::Internal, format!("cannot wait for {}: {error}", self.program_name))
        })
    }

    /// Forwards a signal that this process received.
    pub(super) fn forward(&self, signal: Signal) {
        // The terminal has already sent its own signals to the whole foreground group.
        if self.leads_group || !signal.is_sent_by_terminal() {
            self.signal(signal.to_system());
        }
    }

    /// Sends SIGTERM, and SIGKILL once the process has exited or [`GRACE`] has passed.
    ///
    /// # Errors
    /// As [`ChildProcess::wait`].
    pub(super) async fn terminate(&mut self) -> Result<(), Fault> {
        self.signal(SystemSignal::TERM);
        let result = timeout(GRACE, self.wait()).await;
        // Descendants may have outlived it or ignored SIGTERM.
        self.signal(SystemSignal::KILL);
        match result {
            Ok(result) => result.map(drop),
            Err(_) => self.wait().await.map(drop),
        }
    }

    fn signal(&self, signal: SystemSignal) {
        let Some(pid) = self.pid else { return };
        let sent = if self.leads_group {
            kill_process_group(pid, signal)
        } else if self.child.id().is_some() {
            kill_process(pid, signal)
        } else {
            return;
        };
        // This fails if the process has already exited, which is fine.
        sent.unwrap_or(());
    }
}
