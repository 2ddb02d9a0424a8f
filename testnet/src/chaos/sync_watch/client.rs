//! Runs `shoal` with saved logins, either to its end or as a watch in the background.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::process::{Child, Command};

use crate::chaos::wait::{TIMEOUT, until, within};
use crate::harness::{clear_settings, program, tokens};

/// A working directory with its own profiles and cache.
#[derive(Debug)]
pub(crate) struct Client {
    home: PathBuf,
    /// The TOML table of each profile.
    profiles: BTreeMap<String, String>,
}

impl Client {
    pub(crate) fn new(home: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(home.join("config/shoal"))?;
        Ok(Self { home: std::path::absolute(home)?, profiles: BTreeMap::new() })
    }

    pub(crate) fn path(&self, relative: &str) -> PathBuf {
        self.home.join(relative)
    }

    /// Writes a file and creates its directory.
    pub(crate) fn write(&self, relative: &str, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let path = self.path(relative);
        fs::create_dir_all(path.parent().context("the file has no directory")?)?;
        Ok(fs::write(path, content)?)
    }

    /// Saves a profile with the admin token of the cluster at `urls`.
    pub(crate) fn login(&mut self, name: &str, urls: &[String]) -> anyhow::Result<()> {
        let token = urls.first().and_then(|url| tokens::of(url)).context("no admin token")?;
        let table = format!("[{name}]\nendpoints = {}\ntoken = {}\n", json!(urls), json!(token));
        self.profiles.insert(name.to_owned(), table);
        let path = self.path("config/shoal/profiles.toml");
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        Ok(file.write_all(self.profiles.values().cloned().collect::<String>().as_bytes())?)
    }

    fn command(&self, line: &str) -> anyhow::Result<Command> {
        let mut command = Command::new(program("shoal")?);
        clear_settings(command.as_std_mut());
        command.args(line.split(' ')).current_dir(&self.home).stdin(Stdio::null());
        command.env("XDG_CONFIG_HOME", self.path("config"));
        command.env("XDG_CACHE_HOME", self.path("cache")).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a command, which must succeed.
    pub(crate) async fn run(&self, line: &str) -> anyhow::Result<()> {
        let output = within(5 * TIMEOUT, line, self.command(line)?.output()).await??;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "`{line}`: {}: {errors}", output.status);
        Ok(())
    }

    /// Starts `shoal sync --watch` with these arguments. `name` names its log.
    pub(crate) fn watch(&self, name: &str, arguments: &str) -> anyhow::Result<Watch> {
        let log = self.path(&format!("{name}.log"));
        let output = File::create(&log)?;
        let mut command = self.command(&format!("sync --watch {arguments}"))?;
        let child = command.stdout(output.try_clone()?).stderr(output).spawn()?;
        Ok(Watch { child, log, seen: 0 })
    }
}

/// A running watch. Dropping it kills it.
#[derive(Debug)]
pub(crate) struct Watch {
    child: Child,
    log: PathBuf,
    /// The length of the log that [`Self::wait_for`] ignores.
    seen: usize,
}

impl Watch {
    pub(crate) fn pid(&self) -> anyhow::Result<u32> {
        self.child.id().context("the watch has ended")
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = Pid::from_raw(self.pid()?.try_into()?).context("the watch has no process id")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Returns its standard output and error since the last [`Self::skip_log`].
    pub(crate) fn log(&self) -> String {
        let bytes = fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(bytes.get(self.seen..).unwrap_or_default()).into_owned()
    }

    pub(crate) fn skip_log(&mut self) {
        self.seen = fs::read(&self.log).map_or(0, |bytes| bytes.len());
    }

    pub(crate) async fn wait_for(&self, text: &str, timeout: Duration) -> anyhow::Result<Duration> {
        until(timeout, async || {
            let log = self.log();
            ensure!(log.contains(text), "the watch did not print {text:?}: {log}");
            Ok(())
        })
        .await
    }

    /// Sends SIGKILL. Fails if the watch had ended by itself.
    pub(crate) async fn kill(mut self) -> anyhow::Result<()> {
        ensure!(self.child.try_wait()?.is_none(), "the watch ended: {}", self.log());
        Ok(self.child.kill().await?)
    }

    /// Sends SIGTERM. Fails unless the watch then exits with status 0.
    pub(crate) async fn terminate(mut self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)?;
        let status = within(TIMEOUT, "the watch's exit", self.child.wait()).await??;
        ensure!(status.success(), "the watch ended with {status}: {}", self.log());
        Ok(())
    }
}
