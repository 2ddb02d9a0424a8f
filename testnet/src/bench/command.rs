//! `testnet bench`: parses the options, runs one benchmark and prints its tables or JSON.

use std::fmt::Display;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::compare::{self, CompareArgs};
use super::links::{self, LinksArgs};
use super::raft_commands;
use crate::harness::use_daemon;

/// Measure real daemons and the real client.
#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    #[command(subcommand)]
    bench: Bench,
    /// Parent directory for temporary files and daemon data (default: `$TMPDIR`).
    #[arg(long, global = true, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// The daemon to measure (default: the `shoald` next to this program).
    #[arg(long, global = true, value_name = "FILE")]
    shoald: Option<PathBuf>,
    /// Print one JSON document instead of tables.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Clone, Debug, Subcommand)]
enum Bench {
    /// S3 throughput, latency, CPU and memory, compared with SeaweedFS, Garage and MinIO.
    Compare(CompareArgs),
    /// Upload and download speed on limited links, compared with plain TCP and SeaweedFS.
    Links {
        #[command(flatten)]
        options: Box<LinksArgs>,
        /// The data in each row.
        #[arg(long, value_name = "BYTES", default_value_t = links::SIZE_DEFAULT, value_parser = clap::value_parser!(u64).range(1..))]
        size: u64,
        /// Extra flags for every Shoal daemon, after `--`.
        #[arg(last = true)]
        flags: Vec<String>,
    },
    /// CPU time and work of each Raft command in its worst case.
    Commands,
    /// Two-way sync from a laptop through a server to a desktop, compared with Syncthing. Run it in the repository's root.
    Sync(Workload),
    /// Moving, copying, deleting and restoring a large folder, compared with rclone and MinIO. Run it in the repository's root.
    Folders(Workload),
}

/// A benchmark in `testnet/e2e`. It drives the same programs as the suites there, and prints its own table.
#[derive(Clone, Debug, Args)]
struct Workload {
    /// The options of the workload, which `-- --help` lists.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

impl Workload {
    fn run(&self, suite: &str, args: &BenchArgs, scratch: &Path) -> anyhow::Result<bool> {
        let program = args.shoald.clone().map_or_else(std::env::current_exe, Ok)?;
        let mut workload = std::process::Command::new("python3");
        workload.args(["testnet/e2e/run.py", suite]).arg(program.with_file_name(""));
        let status = workload.args(&self.options).env("TMPDIR", scratch).status();
        Ok(status.context("cannot run python3")?.success())
    }
}

impl BenchArgs {
    /// Returns whether the benchmark needs virtual links or mounts, and so private namespaces.
    #[must_use]
    pub const fn needs_cables(&self) -> bool {
        match &self.bench {
            Bench::Compare(options) => options.sync_ms.is_some(),
            Bench::Links { .. } => true,
            Bench::Commands | Bench::Sync(_) | Bench::Folders(_) => false,
        }
    }

    fn render(&self, results: &impl Serialize, tables: &impl Display) -> anyhow::Result<String> {
        Ok(if self.json { serde_json::to_string_pretty(results)? } else { tables.to_string() })
    }
}

/// Runs the benchmark and returns whether all its checks passed.
///
/// # Errors
/// A daemon or the client fails, or a download is wrong. The networks are still shut down.
pub async fn main(args: &BenchArgs, out: &mut (impl Write + Send)) -> anyhow::Result<bool> {
    if let Some(path) = &args.shoald {
        use_daemon(path)?;
    }
    let parent = args.dir.clone().unwrap_or_else(std::env::temp_dir);
    let scratch = std::fs::create_dir_all(&parent)
        .and_then(|()| tempfile::TempDir::with_prefix_in("shoal-measure-", &parent))
        .with_context(|| format!("cannot create a directory in {}", parent.display()))?;
    let (report, holds) = match &args.bench {
        Bench::Compare(options) => {
            let measured = Box::pin(compare::run(scratch.path(), options, options.rounds)).await?;
            (args.render(&measured, &measured)?, measured.holds())
        }
        Bench::Links { options, .. } if !options.links_between.is_empty() => {
            let (rows, table) = Box::pin(links::between::run(scratch.path(), options)).await?;
            (args.render(&rows, &table)?, true)
        }
        Bench::Links { options, size, flags } => {
            let measured = Box::pin(links::run(scratch.path(), options, *size, flags)).await?;
            (args.render(&measured, &measured)?, measured.holds())
        }
        Bench::Commands => {
            let measured = raft_commands::run()?;
            (args.render(&measured, &measured.table())?, true)
        }
        Bench::Sync(workload) => return workload.run("sync-bench", args, scratch.path()),
        Bench::Folders(workload) => return workload.run("folders-bench", args, scratch.path()),
    };
    writeln!(out, "{}", report.trim_end())?;
    Ok(holds)
}
