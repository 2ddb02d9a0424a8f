//! Installs and removes the per-user service that starts `shoal folder run` at login.

mod definition;

use std::ffi::OsStr;
use std::process::Command;
use std::{env, fs};

use cli_base::failure::io_fault;
use cli_base::platform::names::System;
use etcetera::BaseStrategy;
use protocol_base::{Fault, Kind};

use self::definition::{Installation, ManagerCommand, ServiceDefinition};
use crate::common::folders::files;
use crate::common::folders::registry::{REGISTRY_LOCK, Registry};

/// The variables that locate the client's files. A service does not inherit the shell's.
const FORWARDED_VARIABLES: [&str; 2] = ["XDG_CONFIG_HOME", "XDG_CACHE_HOME"];

/// Installs or updates the service, and starts it.
pub(super) fn install() -> Result<(), Fault> {
    let _lock = files::lock(REGISTRY_LOCK)?;
    let installed = current_definition().and_then(|service| {
        let is_new = service.file.as_ref().is_some_and(|file| !file.path.exists());
        if let Some(file) = &service.file {
            files::replace(&file.path, &file.text)?;
        }
        let started = service.install.iter().try_for_each(execute);
        if started.is_err() && is_new {
            // The first error is the one that explains the failure.
            drop(remove(&service));
        }
        started
    });
    installed
        .map_err(|fault| Fault::new(fault.kind, format!("cannot install the service: {fault}")))
}

/// Removes the service if it is installed and no folder is registered.
pub(super) fn uninstall_if_unused() -> Result<(), Fault> {
    let _lock = files::lock(REGISTRY_LOCK)?;
    if !Registry::load()?.folders.is_empty() {
        return Ok(());
    }
    let removed = current_definition().and_then(|service| remove(&service));
    removed
        .map_err(|fault| Fault::new(fault.kind, format!("cannot uninstall the service: {fault}")))
}

/// Deletes the service's file even if the service manager is unreachable.
fn remove(service: &ServiceDefinition) -> Result<(), Fault> {
    if service.file.as_ref().is_some_and(|file| !file.path.exists()) {
        return Ok(());
    }
    let stopped = service.uninstall.iter().try_for_each(execute);
    // `systemctl disable` has already removed the file if it was a symlink.
    if let Some(file) = service.file.as_ref().filter(|file| file.path.exists()) {
        fs::remove_file(&file.path)
            .map_err(|error| io_fault("cannot remove", &file.path, &error))?;
    }
    stopped
}

fn current_definition() -> Result<ServiceDefinition, Fault> {
    let directories = files::base_directories()?;
    let program = env::current_exe()
        .map_err(|error| Fault::new(Kind::Internal, format!("cannot locate shoal: {error}")))?;
    let mut variables = Vec::new();
    for name in FORWARDED_VARIABLES {
        if let Some(value) = env::var_os(name) {
            variables.push((name, utf8(&value)?));
        }
    }
    let installation = Installation {
        program: utf8(program.as_os_str())?,
        home: utf8(directories.home_dir().as_os_str())?,
        config_home: utf8(directories.config_dir().as_os_str())?,
        variables,
    };
    installation.define(System::CURRENT).map_err(|reason| Fault::new(Kind::Invalid, reason))
}

fn utf8(path: &OsStr) -> Result<String, Fault> {
    let invalid = || Fault::new(Kind::Invalid, format!("{} is not UTF-8", path.display()));
    path.to_str().map(str::to_owned).ok_or_else(invalid)
}

fn execute(command: &ManagerCommand) -> Result<(), Fault> {
    let program = command.program;
    let detail = match Command::new(program).args(&command.arguments).output() {
        Ok(output) if output.status.success() || command.may_fail => return Ok(()),
        Ok(output) => {
            let reason = String::from_utf8_lossy(&output.stderr);
            format!("{program} failed ({}): {}", output.status, reason.trim())
        }
        Err(error) => format!("cannot run {program}: {error}"),
    };
    Err(Fault::new(Kind::Unavailable, detail))
}
