//! Runs the `shoal` CLI as a child process and measures its time, CPU use and peak memory.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bytes::Bytes;
use serde_json::Value;
use tokio::process::Command;

use crate::harness::{program, tokens};
use crate::process;

/// Memory sampling interval. The kernel discards the peak at exit, so only growth after the last
/// sample is missed.
const POLL: Duration = Duration::from_millis(2);

/// The cost and output of one CLI run.
#[derive(Clone, Debug, Default)]
pub(super) struct Run {
    /// Wall-clock time.
    pub(super) elapsed_s: f64,
    /// User plus system CPU time.
    pub(super) cpu_s: f64,
    /// Peak resident memory.
    pub(super) peak_bytes: u64,
    pub(super) stdout: Bytes,
}

/// Runs the CLI against the peer at `url`. A failure includes its standard error.
pub(super) async fn run(url: &str, arguments: &[&str]) -> anyhow::Result<Run> {
    run_with_cache(url, arguments, None).await
}

/// Like [`run`]. The CLI keeps its records in `cache`, if given, instead of the user's cache directory.
pub(super) async fn run_with_cache(
    url: &str,
    arguments: &[&str],
    cache: Option<&Path>,
) -> anyhow::Result<Run> {
    run_program(&program("shoal")?, url, arguments, cache).await
}

/// Like [`run_with_cache`], for any build of the CLI.
pub(super) async fn run_program(
    program: &Path,
    url: &str,
    arguments: &[&str],
    cache: Option<&Path>,
) -> anyhow::Result<Run> {
    let mut command = Command::new(program);
    if let Some(cache) = cache {
        command.env("XDG_CACHE_HOME", std::path::absolute(cache)?);
    }
    command.args(arguments).args(["--endpoint", url]).env_remove("SHOAL_TOKEN");
    if let Some(token) = tokens::of(url) {
        command.env("SHOAL_TOKEN", token);
    }
    measure(&mut command, &format!("shoal {}", arguments.join(" "))).await
}

/// Runs any command, which errors call `name`.
pub(super) async fn measure(command: &mut Command, name: &str) -> anyhow::Result<Run> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let begin = Instant::now();
    let mut child = command.spawn().with_context(|| format!("cannot start {name}"))?;
    let pid = child.id().with_context(|| format!("{name} exited immediately"))?;
    let (mut stdout, mut stderr) = (child.stdout.take(), child.stderr.take());
    let output = async {
        let (mut output_bytes, mut why) = (Vec::new(), Vec::new());
        tokio::try_join!(
            read(stdout.as_mut(), &mut output_bytes),
            read(stderr.as_mut(), &mut why)
        )?;
        anyhow::Ok((output_bytes, why))
    };
    let watch = async {
        let mut peak_bytes = 0;
        while !process::has_ended(pid) {
            peak_bytes = process::peak_bytes(pid).unwrap_or(0).max(peak_bytes);
            tokio::time::sleep(POLL).await;
        }
        // The process has not been reaped yet, so its CPU time is still readable.
        Ok((begin.elapsed().as_secs_f64(), process::cpu_s(pid).unwrap_or(0.0), peak_bytes))
    };
    let ((output_bytes, why), (elapsed_s, cpu_s, peak_bytes)) = tokio::try_join!(output, watch)?;
    let status = child.wait().await?;
    if !status.success() {
        bail!("{name}: {status}: {}", String::from_utf8_lossy(&why).trim());
    }
    Ok(Run { elapsed_s, cpu_s, peak_bytes, stdout: output_bytes.into() })
}

async fn read(
    pipe: Option<&mut (impl tokio::io::AsyncRead + Unpin)>,
    bytes: &mut Vec<u8>,
) -> anyhow::Result<()> {
    if let Some(pipe) = pipe {
        tokio::io::AsyncReadExt::read_to_end(pipe, bytes).await?;
    }
    Ok(())
}

/// Uploads a file and returns its CID.
pub(super) async fn upload(url: &str, path: &Path) -> anyhow::Result<(String, Run)> {
    let run = run(url, &["upload", "--pin", "--json", text(path)?]).await?;
    let rows: Value =
        serde_json::from_slice(&run.stdout).context("shoal upload printed no JSON")?;
    let cid =
        rows.pointer("/0/cid").and_then(Value::as_str).context("shoal upload printed no CID")?;
    Ok((cid.to_owned(), run))
}

/// Downloads to `path`, which must not exist.
pub(super) async fn download(url: &str, cid: &str, path: &Path) -> anyhow::Result<Run> {
    run(url, &["download", cid, "-o", text(path)?]).await
}

/// Reads the bytes `first..=last` of a file.
pub(super) async fn range(url: &str, cid: &str, first: u64, last: u64) -> anyhow::Result<Run> {
    run(url, &["cat", cid, "--range", &format!("{first}-{last}")]).await
}

pub(super) fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("{} is not Unicode", path.display()))
}
