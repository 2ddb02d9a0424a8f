//! Controls child processes, and inspects the host.

use std::io;
use std::os::windows::process::CommandExt;
use std::process::ExitStatus;

use tokio::process::{Child, Command};
use winapi_util::sysinfo::{ComputerNameKind, get_computer_name};

use super::signals::Signal;

const CREATE_NO_WINDOW: u32 = 0x0800_0000;

/// A child process that shares this process's console.
#[derive(Debug)]
pub struct Process {
    child: Child,
}

impl Process {
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        Ok(Self { child: command.spawn()? })
    }

    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Does nothing, because the console sends its events to all of its processes.
    pub fn forward(&self, _signal: Signal) {}

    /// Ends the process and its descendants at once, because Windows has no SIGTERM.
    pub fn terminate(&self) {
        if let Some(id) = self.child.id() {
            drop(
                system_command("taskkill.exe")
                    .args(["/F", "/T", "/PID"])
                    .arg(id.to_string())
                    .output(),
            );
        }
    }

    pub fn kill(&mut self) {
        // This fails if the process has already exited, which is fine.
        drop(self.child.start_kill());
    }
}

/// Prepares to run one of Windows' own programs, without searching for it or opening a window.
pub(super) fn system_command(program: &str) -> std::process::Command {
    let root = std::env::var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into());
    let mut command = std::process::Command::new(Path::new(&root).join("System32").join(program));
    command.creation_flags(CREATE_NO_WINDOW);
    command
}

pub fn exit_signal(_status: ExitStatus) -> Option<i32> {
    None
}

pub fn host_name() -> String {
    let name = get_computer_name(ComputerNameKind::PhysicalDnsHostname);
    name.map_or_else(|_| "windows".to_owned(), |name| name.to_string_lossy().into_owned())
}
