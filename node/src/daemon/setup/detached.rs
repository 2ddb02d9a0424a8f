//! Runs the daemon as a background process with a log file and a pid file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Child;

use anyhow::Context;
use rustix::process::Pid;

use super::files;
use super::machine::Machine;

/// The process writes its own id, so an interrupted setup cannot leave a daemon without a pid file.
const LAUNCHER: &str = r#"trap '' HUP; echo $$ && exec "$0" "$@" >&2"#;

const LOG_TAIL_BYTES: u64 = 16 << 10;

pub(super) fn start(machine: &Machine) -> anyhow::Result<Child> {
    let open = |path: &Path| -> anyhow::Result<File> {
        files::create_parent(path)?;
        let file = OpenOptions::new().create(true).append(true).mode(0o600).open(path);
        file.with_context(|| format!("cannot write {}", path.display()))
    };
    let pid_file = open(&machine.pid_file)?;
    pid_file.set_len(0)?;
    let mut command = machine.command_as_peer(Path::new("/bin/sh"))?;
    command.args(["-c", LAUNCHER]).arg(&machine.program);
    command.arg("--config").arg(&machine.config_file).args(["--print-admin-token", "false"]);
    command.stdout(pid_file).stderr(open(&machine.log_file)?).process_group(0);
    command.spawn().context("cannot start the daemon")
}

/// Returns the id in the pid file, unless that process has exited or is another program by now.
pub(super) fn running_pid(machine: &Machine) -> Option<Pid> {
    let pid: i32 = fs::read_to_string(&machine.pid_file).ok()?.trim().parse().ok()?;
    let arguments = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let expected = format!("\0--config\0{}\0--print-admin-token\0", machine.config_file.display());
    if String::from_utf8_lossy(&arguments).contains(&expected) { Pid::from_raw(pid) } else { None }
}

/// Returns the end of the log, but nothing before `offset`.
pub(super) fn read_log(machine: &Machine, offset: u64) -> io::Result<String> {
    let mut file = File::open(&machine.log_file)?;
    let start = file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES).max(offset);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(LOG_TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Tells the operator how to manage the process.
pub(super) fn instructions(machine: &Machine) -> String {
    let program = machine.program.to_string_lossy().replace('\'', r"'\''").replace('%', r"\%");
    let (sudo, scope) = if machine.is_system { ("sudo ", "") } else { ("", " --user") };
    format!(
        "The peer logs to {}, and its process id is in {}.\n\
         To start it at boot, add this line with `{sudo}crontab -e`:\n  \
         @reboot '{program}' setup{scope} --no-service >/dev/null\n",
        machine.log_file.display(),
        machine.pid_file.display()
    )
}
