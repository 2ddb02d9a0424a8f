//! The child process. It confines itself before it reads the first byte of a file, and then either
//! runs the built-in parsers or replaces itself with a system program.
//!
//! Its command line is `shoald --parser-process PARENT_PID CPU_SECONDS [PROGRAM ARGUMENT...]`. The
//! parent runs its own executable, so neither this nor the output needs a version.

pub(crate) mod files;
mod resources;
mod system_calls;

use std::env::ArgsOs;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::Context;
use protocol_federation::text::SkipReason;

use crate::formats;
use system_calls::Profile;

/// The first argument of a child process.
pub(crate) const FLAG: &str = "--parser-process";

/// The exit status of a child that could not start parsing. The dynamic loader uses it too.
pub(crate) const CANNOT_START: u8 = 127;

/// Parses standard input if this process was started as a parser, and returns its exit status.
/// A program that uses [`Sandbox`](crate::Sandbox) must call this first in `main`.
#[must_use]
pub fn run_if_child() -> Option<ExitCode> {
    let mut arguments = std::env::args_os();
    if arguments.nth(1)? != FLAG {
        return None;
    }
    let Err(error) = run(arguments) else { return Some(ExitCode::SUCCESS) };
    writeln!(io::stderr(), "{error:#}").ok();
    Some(ExitCode::from(CANNOT_START))
}

fn run(mut arguments: ArgsOs) -> anyhow::Result<()> {
    let mut number = || arguments.next()?.to_str()?.parse::<u32>().ok();
    let parent = number().context("the parent's process id is missing")?;
    let cpu_seconds = number().context("the time limit is missing")?;
    resources::limit(parent, cpu_seconds.into()).context("cannot limit the parser's resources")?;
    let inherited = resources::inherited_descriptors().context("cannot read /proc/self/fd")?;
    let Some(program) = arguments.next().map(PathBuf::from) else {
        system_calls::restrict(Profile::BuiltIn, &inherited)?;
        return parse_standard_input();
    };
    files::restrict(&program).context("cannot restrict file access with Landlock")?;
    system_calls::restrict(Profile::Program, &inherited)?;
    // The filter allows no threads, and tesseract would start some through OpenMP.
    let error = Command::new(&program).args(arguments).env("OMP_THREAD_LIMIT", "1").exec();
    Err(error).with_context(|| format!("cannot run {}", program.display()))
}

fn parse_standard_input() -> anyhow::Result<()> {
    let mut file = Vec::new();
    io::stdin().read_to_end(&mut file).context("cannot read the file")?;
    let outcome = formats::sniff(&file[..file.len().min(formats::SNIFF_BYTES)])
        .ok_or(SkipReason::Unsupported)
        .and_then(|format| formats::parse(format, &file));
    let mut output = io::stdout().lock();
    output.write_all(&postcard::to_stdvec(&outcome)?)?;
    Ok(output.flush()?)
}
