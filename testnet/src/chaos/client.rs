//! Runs `shoal` and `shoald` as child processes and captures their exit status and output.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::process::{Child, Command};

use super::wait::within;
use crate::harness::{clear_settings, program, tokens};

/// Long enough to upload the largest test vector on a slow disk.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// The result of a finished command.
#[derive(Clone, Debug)]
pub(super) struct CommandOutput {
    /// `None` if a signal ended the process.
    pub(super) status: Option<i32>,
    pub(super) out: String,
    pub(super) err: String,
}

impl CommandOutput {
    /// Fails unless the command exited with this status.
    pub(super) fn expect(self, status: i32) -> anyhow::Result<Self> {
        let found = self.status;
        ensure!(
            found == Some(status),
            "exit status {found:?} instead of {status}: {}",
            self.err.trim()
        );
        Ok(self)
    }

    /// Fails unless standard error is one line that contains all of `words`.
    pub(super) fn expect_one_line(self, words: &[&str]) -> anyhow::Result<Self> {
        let err = self.err.trim();
        ensure!(err.lines().count() == 1, "standard error is not one line: {err:?}");
        for word in words {
            ensure!(err.contains(word), "standard error does not contain {word:?}: {err}");
        }
        Ok(self)
    }

    /// Returns the first word of standard output: the CID that an upload prints.
    pub(super) fn cid(&self) -> anyhow::Result<&str> {
        self.out.split_whitespace().next().context("nothing was printed")
    }
}

/// Starts a workspace binary in `dir`, with all standard streams piped.
pub(super) fn start(name: &str, dir: &Path, arguments: &[&str]) -> anyhow::Result<Child> {
    let mut command = Command::new(program(name)?);
    clear_settings(command.as_std_mut());
    // Pass the admin token in the environment, so that the arguments are what a user would type.
    if let Some(token) = arguments.iter().find_map(|argument| tokens::of(argument)) {
        command.env("SHOAL_TOKEN", token);
    }
    if name == "shoald" {
        command.env("SHOAL_S3", "off");
    }
    command
        .args(arguments)
        .current_dir(dir)
        .env("XDG_CONFIG_HOME", std::path::absolute(dir.join("config-home"))?)
        // Keeps upload journals out of the user's cache.
        .env("XDG_CACHE_HOME", dir.with_extension("cache"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot start {name}"))
}

/// Closes a program's standard input and waits for it to exit.
pub(super) async fn end(child: Child) -> anyhow::Result<CommandOutput> {
    let output = within(COMMAND_TIMEOUT, "a command", child.wait_with_output()).await??;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    Ok(CommandOutput {
        status: output.status.code(),
        out: text(output.stdout),
        err: text(output.stderr),
    })
}

/// Runs `shoal` in `dir` against the peers at `urls`.
pub(super) async fn shoal(
    dir: &Path,
    urls: &[&str],
    arguments: &[&str],
) -> anyhow::Result<CommandOutput> {
    let mut all = Vec::new();
    for url in urls {
        all.extend(["--endpoint", url]);
    }
    all.extend(arguments);
    end(start("shoal", dir, &all)?).await
}

/// Runs `shoald` until it exits on its own.
pub(super) async fn shoald(dir: &Path, arguments: &[&str]) -> anyhow::Result<CommandOutput> {
    end(start("shoald", dir, arguments)?).await
}
