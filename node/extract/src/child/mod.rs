//! The child process. It confines itself before it reads the first byte of a file, and then either
//! runs the built-in parsers or replaces itself with a system program.
//!
//! Its command line is `shoald --parser-process PARENT_PID CPU_SECONDS`, followed by nothing for a
//! document, by `--thumbnail EDGE IMAGE_BYTES`, by `--grey EDGE`, or by
//! `[--media] PROGRAM ARGUMENT...`. The parent runs its own executable, so neither this nor the
//! output needs a version.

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
use tokio_util::sync::CancellationToken;

use crate::formats::{self, Parsed};
use crate::images::{self, ColourSpace};
use system_calls::Profile;

/// The first argument of a child process.
pub(crate) const FLAG: &str = "--parser-process";

/// Selects the built-in image decoders.
pub(crate) const THUMBNAIL_FLAG: &str = "--thumbnail";

/// Selects the same decoders, to prepare a picture for text recognition.
pub(crate) const GREY_FLAG: &str = "--grey";

/// Precedes a program that needs the filter for media decoders.
pub(crate) const MEDIA_FLAG: &str = "--media";

/// Keeps libraries from starting threads through OpenMP, and glibc from reserving address space for
/// each thread.
const PROGRAM_ENVIRONMENT: [(&str, &str); 3] =
    [("OMP_THREAD_LIMIT", "1"), ("OMP_NUM_THREADS", "1"), ("MALLOC_ARENA_MAX", "1")];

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
    let parent = number(&mut arguments).context("the parent's process id is missing")?;
    let cpu_seconds = number(&mut arguments).context("the time limit is missing")?;
    resources::limit(parent, cpu_seconds.into()).context("cannot limit the parser's resources")?;
    resources::close_inherited_descriptors().context("cannot read /proc/self/fd")?;
    let Some(first) = arguments.next() else {
        system_calls::restrict(Profile::BuiltIn)?;
        return parse_standard_input();
    };
    if first == THUMBNAIL_FLAG {
        system_calls::restrict(Profile::BuiltIn)?;
        let edge = number(&mut arguments).context("the thumbnail's size is missing")?;
        let image_bytes = number(&mut arguments).context("the image's length is missing")?;
        return render_standard_input(edge as usize, image_bytes as usize);
    }
    if first == GREY_FLAG {
        system_calls::restrict(Profile::BuiltIn)?;
        let edge = number(&mut arguments).context("the picture's size is missing")?;
        // Without output, the parent leaves the picture to tesseract's own decoders.
        return write_output(&images::grey(&read_input()?, edge as usize).unwrap_or_default());
    }
    let (profile, program) = if first == MEDIA_FLAG {
        (Profile::Media, arguments.next().context("the program is missing")?)
    } else {
        (Profile::Program, first)
    };
    let program = PathBuf::from(program);
    files::restrict(&program).context("cannot restrict file access with Landlock")?;
    system_calls::restrict(profile)?;
    let error = Command::new(&program).args(arguments).envs(PROGRAM_ENVIRONMENT).exec();
    Err(error).with_context(|| format!("cannot run {}", program.display()))
}

fn number(arguments: &mut ArgsOs) -> Option<u32> {
    arguments.next()?.to_str()?.parse().ok()
}

fn read_input() -> anyhow::Result<Vec<u8>> {
    let mut file = Vec::new();
    io::stdin().read_to_end(&mut file).context("cannot read the file")?;
    Ok(file)
}

/// Prints the text, the length of each attachment, and then the attachments.
fn parse_standard_input() -> anyhow::Result<()> {
    let file = read_input()?;
    let Parsed { text, attachments } = match formats::sniff(&file) {
        Some(format) => formats::parse(format, &file),
        None => Parsed { text: Err(SkipReason::Unsupported), attachments: Vec::new() },
    };
    let lengths: Vec<u64> = attachments.iter().map(|file| file.len() as u64).collect();
    write_output(&postcard::to_stdvec(&(text, lengths))?)?;
    attachments.iter().try_for_each(|file| write_output(file))
}

/// If the image was converted from a HEIF file, the content of that file's `colr` box follows it.
fn render_standard_input(edge: usize, image_bytes: usize) -> anyhow::Result<()> {
    let mut image = vec![0; image_bytes];
    io::stdin().read_exact(&mut image).context("cannot read the image")?;
    let mut colour_box = Vec::new();
    io::stdin().read_to_end(&mut colour_box).context("cannot read the colour space")?;
    let assumed = ColourSpace::from_heif(&colour_box);
    let outcome = images::render_assuming(assumed, &image, edge, &CancellationToken::new());
    write_output(&postcard::to_stdvec(&outcome)?)
}

fn write_output(bytes: &[u8]) -> anyhow::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(bytes)?;
    Ok(output.flush()?)
}
