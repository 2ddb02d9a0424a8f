//! The child process. It confines itself before it reads the first byte of a file, and then either
//! runs the built-in parsers or replaces itself with a system program.
//!
//! Its command line is `shoald --parser-process PARENT_PID CPU_SECONDS MEMORY_BYTES`, followed by
//! nothing for a document, by `--thumbnail EDGE IMAGE_BYTES`, by `--grey EDGE`, by `--check`, or by
//! `[--media] PROGRAM ARGUMENT...`. The parent runs its own executable, so neither this nor the
//! output needs a version.

pub(crate) mod files;
mod namespaces;
mod resources;
mod system_calls;

use std::env::ArgsOs;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context;
use protocol_federation::text::SkipReason;

use crate::formats::{self, Parsed};
use crate::images::{self, ColourSpace};
pub(crate) use namespaces::{OUTER_NAME_PREFIX, SIGNAL_STATUS};
use system_calls::Profile;

/// The first argument of a child process.
pub(crate) const FLAG: &str = "--parser-process";

/// Selects the built-in image decoders.
pub(crate) const THUMBNAIL_FLAG: &str = "--thumbnail";

/// Selects the same decoders, to prepare a picture for text recognition.
pub(crate) const GREY_FLAG: &str = "--grey";

/// Makes the child confine itself as if for a program, and exit.
pub(crate) const CHECK_FLAG: &str = "--check";

/// Precedes a program that needs the filter for media decoders.
pub(crate) const MEDIA_FLAG: &str = "--media";

/// Keeps libraries from starting threads through OpenMP, and glibc from reserving address space for
/// each thread.
const PROGRAM_ENVIRONMENT: [(&str, &str); 3] =
    [("OMP_THREAD_LIMIT", "1"), ("OMP_NUM_THREADS", "1"), ("MALLOC_ARENA_MAX", "1")];

/// The most threads of a media decoder. Some start one per CPU.
pub(crate) const THREADS_MAX: usize = 512;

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
    let status = run(arguments).unwrap_or_else(|error| {
        writeln!(io::stderr(), "{error:#}").ok();
        CANNOT_START
    });
    Some(ExitCode::from(status))
}

/// Returns the exit status.
fn run(mut arguments: ArgsOs) -> anyhow::Result<u8> {
    let parent = number(&mut arguments).context("the parent's process id is missing")?;
    let cpu_seconds = number(&mut arguments).context("the time limit is missing")?;
    let memory_bytes = number(&mut arguments).context("the memory limit is missing")?;
    resources::limit(parent, cpu_seconds.into()).context("cannot limit the parser's resources")?;
    resources::close_inherited_descriptors().context("cannot read /proc/self/fd")?;
    let first = arguments.next().unwrap_or_default();
    let (profile, program) = match first.to_str() {
        Some("" | THUMBNAIL_FLAG | GREY_FLAG) => (Profile::BuiltIn, None),
        Some(CHECK_FLAG) => (Profile::Program, Some(OsString::from("/bin/sh"))),
        Some(MEDIA_FLAG) => {
            (Profile::Media, Some(arguments.next().context("the program is missing")?))
        }
        _ => (Profile::Program, Some(first.clone())),
    };
    let program = program.as_deref().map(Path::new);
    if let Some(status) = confine(profile, program, parent == namespaces::HIDDEN_PARENT)? {
        return Ok(status);
    }
    match (first.to_str(), program) {
        (Some(CHECK_FLAG), _) => {}
        (Some(THUMBNAIL_FLAG), _) => {
            let edge = number(&mut arguments).context("the thumbnail's size is missing")?;
            let image_bytes = number(&mut arguments).context("the image's length is missing")?;
            render_standard_input(edge as usize, image_bytes as usize, memory_bytes as usize)?;
        }
        (Some(GREY_FLAG), _) => {
            let edge = number(&mut arguments).context("the picture's size is missing")?;
            // Without output, the parent leaves the picture to tesseract's own decoders.
            write_output(&images::grey(&read_input()?, edge as usize).unwrap_or_default())?;
        }
        (_, None) => parse_standard_input()?,
        (_, Some(program)) => {
            let error = Command::new(program).args(arguments).envs(PROGRAM_ENVIRONMENT).exec();
            return Err(error).with_context(|| format!("cannot run {}", program.display()));
        }
    }
    Ok(0)
}

/// Confines this process. If that takes namespaces, it instead has a confined process do the work,
/// and returns the exit status of that one.
fn confine(
    profile: Profile,
    program: Option<&Path>,
    is_in_namespaces: bool,
) -> anyhow::Result<Option<u8>> {
    let has_seccomp = system_calls::prepare();
    let is_sufficient = has_seccomp && (program.is_none() || files::has_landlock());
    let problem = || {
        let missing = if has_seccomp { "Landlock" } else { "seccomp" };
        format!("{missing} is unavailable, and user namespaces cannot replace it")
    };
    if is_in_namespaces {
        namespaces::restrict(program).with_context(problem)?;
    } else if !is_sufficient {
        return namespaces::run_inside(has_seccomp).with_context(problem).map(Some);
    } else if let Some(program) = program {
        files::restrict(program).context("cannot restrict file access with Landlock")?;
    }
    if has_seccomp {
        system_calls::restrict(profile)?;
    } else {
        resources::limit_tasks(if profile == Profile::Media { THREADS_MAX as u64 } else { 0 })?;
    }
    Ok(None)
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
fn render_standard_input(
    edge: usize,
    image_bytes: usize,
    memory_bytes: usize,
) -> anyhow::Result<()> {
    let mut image = vec![0; image_bytes];
    io::stdin().read_exact(&mut image).context("cannot read the image")?;
    let mut colour_box = Vec::new();
    io::stdin().read_to_end(&mut colour_box).context("cannot read the colour space")?;
    let assumed = ColourSpace::from_heif(&colour_box);
    let outcome =
        images::render_within(assumed, &image, edge, memory_bytes.saturating_sub(image_bytes));
    write_output(&postcard::to_stdvec(&outcome)?)
}

fn write_output(bytes: &[u8]) -> anyhow::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(bytes)?;
    Ok(output.flush()?)
}
