//! The operating system's user that runs the daemon.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::{getegid, geteuid};

use super::machine::output_of;

/// The name of the system service's user and group.
pub(super) const NAME: &str = "shoal";
pub(super) const HOME: &str = "/var/lib/shoal";

/// Has the same access to existing files as a user that does not exist yet.
const NOBODY: Account = Account { uid: 65534, gid: 65534 };

#[derive(Clone, Copy, Debug)]
pub(super) struct Account {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

impl Account {
    pub(super) fn apply_to(self, command: &mut Command) {
        command.uid(self.uid).gid(self.gid);
    }
}

pub(super) fn current_user() -> Account {
    Account { uid: geteuid().as_raw(), gid: getegid().as_raw() }
}

pub(super) fn service_user() -> anyhow::Result<Account> {
    let id = |flag: &str| output_of(Command::new("id").args([flag, NAME]));
    Ok(Account { uid: id("-u")?.parse()?, gid: id("-g")?.parse()? })
}

pub(super) fn create_service_user() -> anyhow::Result<()> {
    output_of(Command::new("groupadd").args(["--system", "--force", NAME]))?;
    let options = ["--system", "--gid", NAME, "--home-dir", HOME, "--shell", "/usr/sbin/nologin"];
    output_of(Command::new("useradd").args(options).arg(NAME)).map(drop)
}

/// Asks test(1), with an `operator` such as `-r`, whether the service's user can use a path.
pub(super) fn has_access(operator: &str, path: &Path) -> bool {
    let mut command = Command::new("test");
    service_user().unwrap_or(NOBODY).apply_to(&mut command);
    output_of(command.arg(operator).arg(path)).is_ok()
}
