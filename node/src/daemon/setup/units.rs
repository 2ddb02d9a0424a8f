//! Plans the systemd unit, and the drop-in that adapts the system unit's sandbox to the configuration.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use node_api::config::Config;

use super::checks::{self, FIRST_UNPRIVILEGED_PORT};
use super::machine::Machine;
use super::plan::Step;
use super::{files, mounts};

pub(super) const UNIT: &str = "shoald.service";

const SYSTEM_UNIT: &str = include_str!("../../../deploy/shoald.service");
const PACKAGE_UNIT_DIRS: [&str; 3] =
    ["/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// The unit's `ProtectHome` and `PrivateTmp` hide these directories.
const HIDDEN_DIRS: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// These stay read-only for the service even if they are mount points.
const SYSTEM_DIRS: [&str; 6] = ["/", "/opt", "/usr", "/usr/local", "/var", "/var/lib"];

/// Sorts before the `override.conf` of `systemctl edit`, which therefore takes precedence.
pub(super) const DROP_IN: &str = "shoald.service.d/10-setup.conf";
const DROP_IN_HEADER: &str = "# `shoald setup` derives this file from shoald.toml. Make your changes with `systemctl edit shoald`.";

pub(super) fn is_hidden(path: &Path) -> bool {
    let resolved = files::resolve(path);
    HIDDEN_DIRS.iter().any(|dir| path.starts_with(dir) || resolved.starts_with(dir))
}

/// Prepares a path for use between double quotes. The directives differ in their other escapes.
fn escape(path: &Path) -> anyhow::Result<String> {
    let text = path.to_string_lossy();
    ensure!(
        !text.contains(|c: char| c.is_control() || "\"\\:$\u{fffd}".contains(c)),
        "a systemd unit cannot name {path:?}; choose a path without \", \\, :, $ or control characters"
    );
    Ok(text.replace('%', "%%"))
}

/// Returns the steps that install the program and the unit. An existing unit is never replaced.
pub(super) fn install(machine: &Machine, runs_offline_commands: bool) -> anyhow::Result<Vec<Step>> {
    let path = machine.unit_dir.join(UNIT);
    let is_packaged =
        machine.is_system && PACKAGE_UNIT_DIRS.iter().any(|dir| Path::new(dir).join(UNIT).exists());
    let needs_unit = machine.uses_systemd && !is_packaged && path.symlink_metadata().is_err();
    let mut steps = Vec::new();
    let running = std::env::current_exe()?;
    if running != machine.program && (needs_unit || runs_offline_commands || !machine.uses_systemd)
    {
        match fs::read(&machine.program) {
            Ok(installed) => ensure!(
                installed == fs::read(&running)?,
                "the service cannot run {}, and {} is another build; run that one, or replace it",
                running.display(),
                machine.program.display()
            ),
            Err(_) => steps.push(Step::InstallProgram(running)),
        }
    }
    if needs_unit {
        let program = escape(&machine.program)?;
        let text = if machine.is_system {
            SYSTEM_UNIT.replace("=/usr/bin/shoald", &format!("=\"{program}\""))
        } else {
            let config = escape(&machine.config_file)?;
            format!(include_str!("user.service"), program = program, config = config)
        };
        steps.push(Step::WriteUnit { path, text });
    }
    Ok(steps)
}

/// Returns the step that writes the drop-in, unless the file is up to date or not needed.
pub(super) fn update_drop_in(machine: &Machine, config: &Config) -> anyhow::Result<Option<Step>> {
    let is_current = |step: &Step| matches!(step, Step::WriteUnit { path, text } if fs::read(path).is_ok_and(|it| it == text.as_bytes()));
    Ok(write_drop_in(machine, config)?.filter(|step| !is_current(step)))
}

pub(super) fn write_drop_in(machine: &Machine, config: &Config) -> anyhow::Result<Option<Step>> {
    if !machine.is_sandboxed() {
        return Ok(None);
    }
    let mut unit = vec!["[Unit]".to_owned()];
    let mut service = vec!["[Service]".to_owned()];
    let data_dir = Some(&config.settings.data_dir).filter(|it| **it != machine.default_data_dir);
    for path in config.blocks_dirs.iter().chain(data_dir) {
        let is_data_dir = Some(path) == data_dir;
        let mount_units = mount_units(path).join(" ");
        // systemd would stop the service with a required mount, and would not start it again with that mount.
        unit.push(match config.blocks_dirs.len() {
            _ if is_data_dir => format!("RequiresMountsFor=\"{}\"", escape(path)?),
            1 => format!("Wants={mount_units}\nAfter={mount_units}"),
            _ => format!("After={mount_units}"),
        });
        if is_hidden(path) {
            let resolved = escape(&files::resolve(path))?;
            service.push(format!("ProtectHome=tmpfs\nBindPaths=\"-{resolved}\""));
        } else {
            let escaped = escape(if is_data_dir { path } else { writable_path(path) })?;
            service.push(format!("ReadWritePaths=\"-{escaped}\""));
        }
    }
    if checks::listeners(config).iter().any(|it| it.address.port() < FIRST_UNPRIVILEGED_PORT) {
        service.push("AmbientCapabilities=CAP_NET_BIND_SERVICE".to_owned());
        service.push("CapabilityBoundingSet=CAP_NET_BIND_SERVICE".to_owned());
    }
    if let Some(key) = &config.encryption_key_file {
        service.push(format!("LoadCredential=encryption-key:{}", escape(key)?));
        service.push(format!(
            "Environment=SHOAL_ENCRYPTION_KEY_FILE=/run/credentials/{UNIT}/encryption-key"
        ));
    }
    // Without Landlock, the parsers confine themselves with namespaces.
    if !config.witness && !node_extract::has_landlock() {
        service.push("RestrictNamespaces=user mnt pid".to_owned());
        service.push("SystemCallFilter=mount chroot capset".to_owned());
    }
    let path = machine.unit_dir.join(DROP_IN);
    let is_needed = service.len() > 1 || path.exists();
    let text = format!("{DROP_IN_HEADER}\n{}\n\n{}\n", unit.join("\n"), service.join("\n"));
    Ok(is_needed.then_some(Step::WriteUnit { path, text }))
}

/// Returns the path to make writable for a blocks directory: its disk's mount point, if that is its parent. For the
/// directory itself, systemd adds a bind mount, which would keep the service on a failed file system after a remount.
fn writable_path(blocks_dir: &Path) -> &Path {
    let is_system_dir = |dir: &Path| SYSTEM_DIRS.iter().any(|system| dir == Path::new(system));
    let parent = blocks_dir.parent().filter(|_| !mounts::is_mount_point(blocks_dir));
    parent.filter(|it| mounts::is_mount_point(it) && !is_system_dir(it)).unwrap_or(blocks_dir)
}

/// Returns the names of all mount units that could hold `path`. Waiting for `local-fs.target` would
/// miss a disk with the option `nofail`.
fn mount_units(path: &Path) -> Vec<String> {
    let escape_byte = |byte: &u8| match *byte {
        b'/' => "-".to_owned(),
        b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' | b'.' | b'_' => char::from(*byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    let name = |dir: &Path| -> String {
        dir.as_os_str().as_encoded_bytes().iter().skip(1).map(escape_byte).collect()
    };
    path.ancestors().map(name).filter(|it| !it.is_empty()).map(|it| it + ".mount").collect()
}

/// Returns the operator's own drop-ins that mention a directory.
pub(super) fn overrides_naming(machine: &Machine, directory: &Path) -> Vec<PathBuf> {
    let own = machine.unit_dir.join(DROP_IN);
    let directory = directory.display().to_string();
    let entries = fs::read_dir(files::parent(&own)).into_iter().flatten().flatten();
    let names_it =
        |path: &PathBuf| fs::read_to_string(path).is_ok_and(|it| it.contains(&directory));
    entries.map(|entry| entry.path()).filter(|path| *path != own).filter(names_it).collect()
}
