//! Controls child processes, and inspects the host.

use std::io::{self, IsTerminal};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::process::{Pid, Signal as SystemSignal, kill_process, kill_process_group};
use tokio::process::{Child, Command};

use super::signals::Signal;

/// A child process.
///
/// On a terminal the child stays in the foreground process group, so that it can read input and
/// receives the terminal's signals directly. Otherwise it leads its own group, so that its
/// descendants are stopped with it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// The process id, which is also the group id if `leads_group`.
    pid: Option<Pid>,
    leads_group: bool,
}

impl Process {
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        let leads_group = !io::stdin().is_terminal();
        if leads_group {
            command.process_group(0);
        }
        let child = command.spawn()?;
        let pid = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        Ok(Self { child, pid, leads_group })
    }

    /// Waits for the process to exit. Cancel-safe.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Forwards a signal that this process received.
    pub fn forward(&self, signal: Signal) {
        // The terminal has already sent its own signals to the whole foreground group.
        if self.leads_group || !signal.is_sent_by_terminal() {
            self.signal(signal.to_system());
        }
    }

    pub fn terminate(&self) {
        self.signal(SystemSignal::TERM);
    }

    pub fn kill(&mut self) {
        self.signal(SystemSignal::KILL);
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

/// Returns the signal that ended a process.
pub fn exit_signal(status: ExitStatus) -> Option<i32> {
    status.signal()
}

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
