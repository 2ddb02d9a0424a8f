//! Starts, signals and monitors one `shoald` child process.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use super::state::NodeState;

/// Far longer than recovery takes with test-sized data.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Time between SIGTERM and SIGKILL.
const EXIT_TIMEOUT: Duration = Duration::from_secs(45);

const POLL: Duration = Duration::from_millis(20);

/// How much of a log to include in an error.
const LOG_TAIL_BYTES: u64 = 4096;

/// Replaces the workspace's `shoald`, if set.
static DAEMON: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Makes this process start the daemon at `path` from now on.
#[cfg(feature = "benchmarks")]
pub(crate) fn use_daemon(path: &Path) -> anyhow::Result<()> {
    let path = path.canonicalize().with_context(|| format!("cannot find {}", path.display()))?;
    *DAEMON.lock() = Some(path);
    Ok(())
}

/// Locates a workspace binary next to the current executable, where Cargo builds it.
pub fn program(name: &str) -> anyhow::Result<PathBuf> {
    let chosen = DAEMON.lock().clone();
    if let Some(path) = chosen.filter(|_| name == "shoald") {
        return Ok(path);
    }
    let own = std::env::current_exe().context("cannot locate the testnet executable")?;
    let beside = own.ancestors().skip(1).take(2).map(|dir| dir.join(name));
    beside.into_iter().find(|path| path.is_file()).with_context(|| {
        format!(
            "{name} not found next to {}; build it with `cargo build --workspace` and the same profile",
            own.display()
        )
    })
}

/// Starts a node's daemon and returns its PID, without waiting until it is ready.
pub(super) fn start(node: &NodeState, flags: &[String]) -> anyhow::Result<u32> {
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&node.log)
        .with_context(|| format!("cannot write {}", node.log.display()))?;
    let shoald = program("shoald")?;
    let mut command = match node.cable {
        Some(cable) => cable.command(&shoald),
        None => Command::new(shoald),
    };
    command
        .args(flags)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // A separate process group keeps Ctrl-C in the test from reaching the daemon.
        .process_group(0);
    clear_settings(&mut command);
    // Version 0.5 would print the token to the log, and failing tests print the log.
    command.env("SHOAL_PRINT_ADMIN_TOKEN", "false");
    // A virtual link is not loopback, so its node would otherwise choose automatic HTTPS.
    command.envs(node.cable.map(|_| ("SHOAL_TLS", "manual")));
    let s3 = node.s3.as_deref().and_then(|url| url.split_once("://"));
    command.env("SHOAL_S3", s3.map_or("off", |(_, address)| address));
    let child = command.spawn().context("cannot start shoald")?;
    Ok(child.id())
}

/// Returns whether a node's process is running. A paused process counts, and a zombie does not.
pub(super) fn is_running(node: &NodeState) -> bool {
    runs_with_argument(node.pid, &node.data_dir)
}

/// Returns whether process `pid` is running and has `path` among its arguments.
pub(super) fn runs_with_argument(pid: u32, path: &Path) -> bool {
    let proc = Path::new("/proc").join(pid.to_string());
    let Ok(stat) = std::fs::read_to_string(proc.join("stat")) else { return false };
    // The state follows the command name, which is in parentheses and may contain any character.
    let state = stat.rsplit(')').next().and_then(|rest| rest.trim_start().chars().next());
    if matches!(state, None | Some('Z' | 'X')) {
        // The main thread has exited, but files and locks are held until the last thread does.
        let threads = std::fs::read_dir(proc.join("task")).map_or(0, Iterator::count);
        return threads > 1;
    }
    // The PID may have been reused.
    let Ok(arguments) = std::fs::read(proc.join("cmdline")) else { return false };
    // The command line is briefly empty during exec.
    if arguments.is_empty() {
        return true;
    }
    let path = path.to_string_lossy();
    arguments.split(|byte| *byte == 0).any(|argument| argument == path.as_bytes())
}

/// Sends a signal to a node's process. Fails if it is not running.
pub(super) fn signal(node: &NodeState, signal: Signal) -> anyhow::Result<()> {
    if !is_running(node) {
        bail!("node {} is not running", node.name);
    }
    let pid = i32::try_from(node.pid).ok().and_then(Pid::from_raw).context("invalid process ID")?;
    kill_process(pid, signal).with_context(|| format!("cannot signal node {}", node.name))
}

/// Sends SIGKILL and waits for the process to exit.
pub(super) fn kill(node: &NodeState) -> anyhow::Result<()> {
    signal(node, Signal::KILL)?;
    wait_for_exit(node)
}

/// Stops a node gracefully, and kills it after a timeout. Does nothing if it is not running.
pub(super) fn stop(node: &NodeState) -> anyhow::Result<()> {
    request_stop(node)?;
    if wait_for_exit(node).is_ok() {
        return Ok(());
    }
    kill(node)
}

/// Sends SIGTERM if the node is running. Tolerates the process exiting concurrently.
pub(super) fn request_stop(node: &NodeState) -> anyhow::Result<()> {
    // A paused process handles SIGTERM only after SIGCONT.
    for wanted in [Signal::CONT, Signal::TERM] {
        if is_running(node)
            && let Err(fault) = signal(node, wanted)
            && is_running(node)
        {
            return Err(fault);
        }
    }
    Ok(())
}

pub(super) fn wait_for_exit(node: &NodeState) -> anyhow::Result<()> {
    let begin = Instant::now();
    while is_running(node) {
        if begin.elapsed() > EXIT_TIMEOUT {
            bail!("node {} did not exit within {} s", node.name, EXIT_TIMEOUT.as_secs());
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

pub(super) async fn wait_until_ready(
    client: &reqwest::Client,
    node: &NodeState,
) -> anyhow::Result<()> {
    wait_until(node, "become ready", || probe(client, node, "readyz")).await
}

/// Waits until the node serves HTTP, whether or not it is ready.
pub(super) async fn wait_until_serving(
    client: &reqwest::Client,
    node: &NodeState,
) -> anyhow::Result<()> {
    wait_until(node, "answer", || probe(client, node, "healthz")).await
}

/// Returns whether a health route responds with success.
async fn probe(client: &reqwest::Client, node: &NodeState, route: &str) -> bool {
    let response = client.get(format!("{}/{route}", node.http)).send().await;
    response.is_ok_and(|response| response.status().is_success())
}

/// Polls `condition`. Fails with the tail of the log if the node exits or the timeout passes.
pub(super) async fn wait_until<F: Future<Output = bool>>(
    node: &NodeState,
    what: &str,
    condition: impl Fn() -> F,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    while !condition().await {
        if !is_running(node) {
            bail!("node {} exited; last lines of its log:\n{}", node.name, log_tail(&node.log));
        }
        if begin.elapsed() > READY_TIMEOUT {
            bail!(
                "node {} did not {what} within {} s; last lines of its log:\n{}",
                node.name,
                READY_TIMEOUT.as_secs(),
                log_tail(&node.log)
            );
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Returns the last lines of a log.
#[must_use]
pub fn log_tail(path: &Path) -> String {
    let read = || -> std::io::Result<String> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    read().unwrap_or_else(|error| format!("({}: {error})", path.display()))
}

/// Keeps the user's `SHOAL_*` variables from a command.
pub(crate) fn clear_settings(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("SHOAL_") {
            command.env_remove(name);
        }
    }
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
