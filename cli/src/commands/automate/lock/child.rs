//! Starts, signals and stops the child process that runs under a lock.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: a command takes real time to end"
)]

use std::ffi::OsString;
use std::process::ExitStatus;
use std::time::Duration;

use cli_base::platform::{Process, Signal};
use protocol_base::{Fault, Kind};
use tokio::process::Command;
use tokio::time::timeout;

/// The time between SIGTERM and SIGKILL.
pub(super) const GRACE: Duration = Duration::from_secs(5);
/// The environment variable that holds the fencing token.
const FENCE_VARIABLE: &str = "SHOAL_FENCE";

/// The child process.
#[derive(Debug)]
pub(super) struct ChildProcess {
    child: Process,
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
        let mut command = Command::new(program);
        command.args(arguments).env(FENCE_VARIABLE, fence.to_string()).kill_on_drop(true);
        let program_name = program.to_string_lossy().into_owned();
        let child = Process::spawn(&mut command).map_err(|error| {
            cli_base::failure::io_fault("cannot run", std::path::Path::new(program), &error)
        })?;
        Ok(Self { child, program_name })
    }

    /// Waits for the process to exit. Cancel-safe.
    pub(super) async fn wait(&mut self) -> Result<ExitStatus, Fault> {
        self.child.wait().await.map_err(|error| {
            Fault::new(Kind::Internal, format!("cannot wait for {}: {error}", self.program_name))
        })
    }

    /// Forwards a signal that this process received.
    pub(super) fn forward(&self, signal: Signal) {
        self.child.forward(signal);
    }

    /// Sends SIGTERM, and SIGKILL once the process has exited or [`GRACE`] has passed.
    pub(super) async fn terminate(&mut self) -> Result<(), Fault> {
        self.child.terminate();
        let result = timeout(GRACE, self.wait()).await;
        // Descendants may have outlived it or ignored SIGTERM.
        self.child.kill();
        match result {
            Ok(result) => result.map(drop),
            Err(_) => self.wait().await.map(drop),
        }
    }
}
