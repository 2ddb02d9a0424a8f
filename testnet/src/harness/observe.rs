//! Prometheus and Grafana for a local network. Both listen on loopback and keep all their files in one
//! subdirectory of the network.

mod grafana;
mod prometheus;

use std::fs::{self, DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};

use super::daemon;
pub(super) use grafana::start as start_grafana;
pub(super) use prometheus::{start as start_prometheus, update_targets};

const DIRECTORY: &str = "testnet-observe";

/// The subdirectory of each service, and its name for users.
const SERVICES: [(&str, &str); 2] = [("prometheus", "Prometheus"), ("grafana", "Grafana")];

/// Records the running process, in a service's directory.
const RECORD: &str = "process.json";

const POLL: Duration = Duration::from_millis(50);

/// Polls before a start or stop fails: two minutes. Grafana creates its database on startup.
const POLLS_MAX: u32 = 2_400;

#[derive(Serialize, Deserialize)]
struct Service {
    pid: u32,
    url: String,
    /// Appears in the command line, which tells the process from a later one with the same id.
    config: PathBuf,
}

impl Service {
    /// Creates a service's directory. It is private because the configuration contains tokens.
    fn create_dir(net_dir: &Path, name: &str) -> anyhow::Result<PathBuf> {
        let dir = net_dir.join(DIRECTORY).join(name);
        ensure!(!dir.join(RECORD).exists(), "{name} was already started for this network");
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        created.with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(dir)
    }

    /// Runs `command` with `config` as its last argument, and returns its URL once `ready_path` responds.
    #[expect(clippy::disallowed_methods, reason = "real processes run in real time")]
    async fn start(
        mut command: Command,
        config: PathBuf,
        port: u16,
        ready_path: &str,
        client: &reqwest::Client,
    ) -> anyhow::Result<String> {
        let program = command.get_program().display().to_string();
        let log_path = config.with_file_name("log");
        let log = File::create(&log_path)?;
        command.arg(&config).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let mut child =
            command.process_group(0).spawn().with_context(|| format!("cannot start {program}"))?;
        let service = Self { pid: child.id(), url: format!("http://127.0.0.1:{port}"), config };
        let record = service.config.with_file_name(RECORD);
        if let Err(error) = fs::write(&record, serde_json::to_vec(&service)?) {
            child.kill()?;
            return Err(error).with_context(|| format!("cannot write {}", record.display()));
        }
        for _ in 0..POLLS_MAX {
            let response = client.get(format!("{}{ready_path}", service.url)).send().await;
            if child.try_wait()?.is_some() {
                break;
            }
            if response.is_ok_and(|response| response.status().is_success()) {
                return Ok(service.url);
            }
            tokio::time::sleep(POLL).await;
        }
        bail!(
            "{program} did not become ready; last lines of its log:\n{}",
            daemon::log_tail(&log_path)
        )
    }

    fn running(net_dir: &Path, name: &str) -> Option<Self> {
        let record = fs::read(net_dir.join(DIRECTORY).join(name).join(RECORD)).ok()?;
        serde_json::from_slice(&record).ok().filter(Self::is_running)
    }

    fn is_running(&self) -> bool {
        daemon::runs_with_argument(self.pid, &self.config)
    }

    /// Kills the process and its children. Their data is about to be deleted, so nothing needs flushing.
    #[expect(clippy::disallowed_methods, reason = "real processes run in real time")]
    fn kill(&self) -> anyhow::Result<()> {
        let pid =
            i32::try_from(self.pid).ok().and_then(Pid::from_raw).context("invalid process ID")?;
        let signalled = kill_process_group(pid, Signal::KILL);
        for _ in 0..POLLS_MAX {
            if !self.is_running() {
                return Ok(());
            }
            signalled?;
            std::thread::sleep(POLL);
        }
        bail!("process {} did not exit", self.pid)
    }
}

pub(crate) fn find_on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(program)).find(|file| file.is_file())
}

/// Returns the name and URL of each running service.
pub(super) fn urls(net_dir: &Path) -> Vec<(&'static str, String)> {
    let url = |(name, title)| Some((title, Service::running(net_dir, name)?.url));
    SERVICES.into_iter().filter_map(url).collect()
}

/// Stops the services, if there are any, and deletes their files.
pub(super) fn stop(net_dir: &Path) -> anyhow::Result<()> {
    for (name, title) in SERVICES {
        if let Some(service) = Service::running(net_dir, name) {
            service.kill().with_context(|| format!("cannot stop {title}"))?;
        }
    }
    let dir = net_dir.join(DIRECTORY);
    match fs::remove_dir_all(&dir) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", dir.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
