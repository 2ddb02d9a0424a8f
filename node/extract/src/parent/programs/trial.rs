//! Runs a system program in the sandbox on a file that is known to be good.

use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use protocol_base::limits::EXTRACT_CPU_MAX;

use super::Program;
use crate::parent::Failure;
use crate::parent::input::{Input, Spool};
use crate::parent::memory::Memory;
use crate::parent::process::Parser;

/// One page with the word "Shoal".
const PDF: &[u8] = include_bytes!("samples/word.pdf");
/// The digits 1 to 5.
const SCAN: &[u8] = include_bytes!("samples/digits.png");
/// Copies of the test fixtures `nclx.heic` (HEVC) and `phone.mp4` (H.264).
const PHOTO: &[u8] = include_bytes!("samples/photo.heic");
const VIDEO: &[u8] = include_bytes!("samples/video.mp4");

/// A thumbnail request may be waiting for a trial, so it must progress on a busy machine.
const NICENESS: i32 = 5;

/// Fails unless the program gives the expected output for its sample.
pub(super) async fn run(
    program: Program,
    path: &Path,
    languages: &str,
    memory: &Memory,
) -> anyhow::Result<()> {
    let recognise = format!("stdin stdout --psm 7 -l {languages}");
    let (sample, arguments, expected) = match program {
        Program::Pdftotext => (PDF, "-enc UTF-8 - -", "Shoal"),
        Program::Pdftoppm => (PDF, "-scale-to 16 -png -", "PNG"),
        Program::Pdfimages => (PDF, "-list -", "page"),
        // Not every language has these digits, so any line of text passes.
        Program::Tesseract => (SCAN, recognise.as_str(), "\n"),
        Program::Heif => (PHOTO, "-s 16 /proc/self/fd/0 /proc/self/fd/1", "PNG"),
        Program::Ffmpeg => (
            VIDEO,
            "-v error -nostdin -threads 1 -filter_threads 1 -f mov -i /proc/self/fd/0 \
             -frames:v 1 -threads 1 -c:v png -f image2pipe pipe:1",
            "PNG",
        ),
    };
    let output = output_of(program, path, arguments, sample, memory).await.map_err(describe)?;
    ensure!(output.contains(expected), "its output is wrong");
    Ok(())
}

/// Checks that tesseract finds each of `languages`, such as `eng+deu`, in the sandbox.
pub(super) async fn require_languages(
    tesseract: &Path,
    languages: &str,
    memory: &Memory,
) -> anyhow::Result<()> {
    let listed = output_of(Program::Tesseract, tesseract, "--list-langs", &[], memory).await;
    let installed =
        listed.map_err(describe).context("`tesseract --list-langs` fails in the sandbox")?;
    for language in languages.split('+') {
        ensure!(
            installed.lines().any(|line| line == language),
            "tesseract lacks the language {language}; install its package, or choose one that `tesseract --list-langs` shows"
        );
    }
    Ok(())
}

/// Fails with the cause if a child process cannot confine itself.
pub(super) async fn confinement(memory: &Memory) -> anyhow::Result<()> {
    let mut parser = Parser::check();
    parser.niceness = NICENESS;
    let mut time_left = EXTRACT_CPU_MAX;
    let run = parser.run(Input::from_bytes(Vec::new()), memory, &mut time_left);
    Box::pin(run).await.map(drop).map_err(describe)
}

async fn output_of(
    program: Program,
    path: &Path,
    arguments: &str,
    sample: &[u8],
    memory: &Memory,
) -> Result<String, Failure> {
    let arguments: Vec<&str> = arguments.split(' ').collect();
    let spool = Spool::fill(Input::from_bytes(sample.to_vec()), memory).await?;
    let mut parser = if matches!(program, Program::Heif | Program::Ffmpeg) {
        Parser::media_program(path, &arguments, spool.sealed()?)
    } else {
        Parser::program(path, &arguments)
    };
    parser.niceness = NICENESS;
    let mut time_left = EXTRACT_CPU_MAX;
    Ok(Box::pin(parser.run(spool.input(), memory, &mut time_left)).await?.into_text().body)
}

fn describe(failure: Failure) -> anyhow::Error {
    match failure {
        Failure::Retry(fault) => fault.into(),
        Failure::Skip(reason) => anyhow!("its result is `{}`", reason.name()),
    }
}
