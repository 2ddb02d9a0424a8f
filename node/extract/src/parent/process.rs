//! Runs one child process: feeds it a file and collects a bounded amount of output.

use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::future::try_join3;
use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{SkipReason, Text};
use rustix::process::{Pid, getpriority_process, setpriority_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdout, Command};

use super::input::{CHUNK_BYTES, Input};
use super::memory::Memory;
use super::programs::{Program, Programs};
use super::watchdog::Watchdog;
use super::{Failure, exit};
use crate::child::{CHECK_FLAG, FLAG, GREY_FLAG, MEDIA_FLAG, THUMBNAIL_FLAG};

/// The text that is read from a parser. The margin is for white space that is removed later.
pub(super) const RAW_TEXT_BYTES_MAX: usize = TEXT_BYTES_MAX + (1 << 20);

/// How much of the end of standard error is kept, to find out why a parser failed.
const MESSAGES_BYTES_MAX: usize = 4096;

const LOWEST_PRIORITY: i32 = 19;

/// If jobs run one at a time, a thumbnail may be waiting for any child. So all get a thumbnail's priority.
const ONE_TURN_NICENESS: i32 = 5;

/// What a child process is to run.
pub(super) struct Parser {
    /// The arguments that select a program or the image decoders. Empty for the built-in parsers.
    command: Vec<OsString>,
    /// A file that takes the place of the input pipe.
    seekable_input: Option<File>,
    pub(super) output_bytes_max: usize,
    pub(super) niceness: i32,
}

/// The standard output of a parser. It is untrusted, because a file may have subverted the parser.
pub(super) struct Printed {
    pub(super) bytes: Vec<u8>,
    is_truncated: bool,
}

impl Printed {
    /// Returns the output of a system program as text that still has to be cleaned.
    pub(super) fn into_text(self) -> Text {
        let body = String::from_utf8(self.bytes).unwrap_or_else(|error| {
            error.as_bytes().utf8_chunks().map(|chunk| chunk.valid()).collect()
        });
        Text { body, is_truncated: self.is_truncated }
    }
}

impl Programs {
    /// Runs a system program. A failure is blamed on the file only if the program still works.
    pub(super) async fn run(
        &self,
        program: Program,
        arguments: &[&str],
        input: Input<'_>,
        output_bytes_max: usize,
        time_left: &mut Duration,
    ) -> Result<Printed, Failure> {
        if time_left.is_zero() {
            return Err(Failure::Skip(SkipReason::Timeout));
        }
        let path = self.path(program).map_err(Failure::retry)?;
        let parser = Parser { output_bytes_max, ..Parser::program(&path, arguments) };
        let outcome = Box::pin(parser.run(input, &self.memory, time_left)).await;
        self.verify(program, outcome).await
    }
}

impl Parser {
    pub(super) fn built_in() -> Self {
        Self {
            command: Vec::new(),
            seekable_input: None,
            output_bytes_max: RAW_TEXT_BYTES_MAX,
            niceness: LOWEST_PRIORITY,
        }
    }

    pub(super) fn program(path: &Path, arguments: &[&str]) -> Self {
        let mut command = vec![OsString::from(path)];
        command.extend(arguments.iter().map(OsString::from));
        Self { command, ..Self::built_in() }
    }

    /// A program that needs threads, and that reads `input` instead of what [`Self::run`] is given.
    pub(super) fn media_program(path: &Path, arguments: &[&str], input: File) -> Self {
        let mut parser = Self { seekable_input: Some(input), ..Self::program(path, arguments) };
        parser.command.insert(0, MEDIA_FLAG.into());
        parser
    }

    pub(super) fn thumbnail(edge: usize, image_bytes: u64) -> Self {
        let command = [THUMBNAIL_FLAG.to_owned(), edge.to_string(), image_bytes.to_string()];
        Self { command: command.map(OsString::from).into(), ..Self::built_in() }
    }

    /// A child that only confines itself.
    pub(super) fn check() -> Self {
        Self { command: vec![CHECK_FLAG.into()], ..Self::built_in() }
    }

    pub(super) fn grey(edge: usize) -> Self {
        Self { command: vec![GREY_FLAG.into(), edge.to_string().into()], ..Self::built_in() }
    }

    /// Runs the parser and subtracts the time that it used from `time_left`. The caller must
    /// have a turn of `memory`. Dropping the future kills the process.
    pub(super) async fn run(
        self,
        input: Input<'_>,
        memory: &Memory,
        time_left: &mut Duration,
    ) -> Result<Printed, Failure> {
        let mut bytes = Vec::new();
        let is_truncated = self.run_into(input, memory, time_left, &mut bytes).await?;
        Ok(Printed { bytes, is_truncated })
    }

    /// Like [`Self::run`], but writes the output to `sink`. Returns whether it was cut off.
    pub(super) async fn run_into(
        mut self,
        input: Input<'_>,
        memory: &Memory,
        time_left: &mut Duration,
        sink: &mut (dyn Write + Send),
    ) -> Result<bool, Failure> {
        if time_left.is_zero() {
            return Err(Failure::Skip(SkipReason::Timeout));
        }
        let memory_bytes = memory.parser_bytes();
        let mut child = self.spawn(*time_left, memory_bytes)?;
        let pid = child.id().expect("the child is not reaped");
        if memory.has_one_turn {
            self.niceness = self.niceness.min(ONE_TURN_NICENESS);
        }
        // An unprivileged daemon cannot give a child a higher priority than its own.
        let niceness = self.niceness.max(getpriority_process(None).map_err(std::io::Error::from)?);
        // Loading the executable costs more than parsing a small file, so the child would lower its
        // own priority too late.
        setpriority_process(Pid::from_raw(pid.cast_signed()), niceness)
            .map_err(std::io::Error::from)?;
        let mut watchdog = Watchdog::new(pid, *time_left, memory_bytes);
        let stdout = child.stdout.take().expect("standard output is piped");
        let stderr = child.stderr.take().expect("standard error is piped");
        let finished = try_join3(
            feed_and_wait(&mut child, input, &mut watchdog),
            read_output(stdout, self.output_bytes_max, sink),
            read_messages(stderr),
        )
        .await;
        *time_left = time_left.saturating_sub(watchdog.time_used());
        if finished.is_err() {
            // The next process needs the memory of this one.
            child.kill().await.ok();
        }
        let (status, is_truncated, messages) = finished?;
        // A parser whose output was cut off dies of the closed pipe.
        if status.success() || is_truncated {
            return Ok(is_truncated);
        }
        Err(exit::classify(status, &messages, watchdog.peak_memory_bytes()))
    }

    /// The kernel kills the child when the *thread* that started it exits. So this must run on one
    /// of the runtime's workers, and not on a blocking thread, which exits when it is idle.
    fn spawn(&mut self, time_limit: Duration, memory_bytes: u64) -> std::io::Result<Child> {
        // This link leads to the running executable even after an upgrade has replaced its file.
        Command::new("/proc/self/exe")
            .arg0("shoald")
            .arg(FLAG)
            .arg(std::process::id().to_string())
            .arg((time_limit.as_secs() + 1).to_string())
            .arg(memory_bytes.to_string())
            .args(&self.command)
            .env_clear()
            .current_dir("/")
            .stdin(self.seekable_input.take().map_or_else(Stdio::piped, Stdio::from))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
    }
}

/// The watchdog runs only while the daemon waits for the child, so that a slow read of the file is
/// not blamed on the file.
async fn feed_and_wait(
    child: &mut Child,
    mut input: Input<'_>,
    watchdog: &mut Watchdog,
) -> Result<ExitStatus, Failure> {
    if let Some(mut stdin) = child.stdin.take() {
        while let Some(chunk) = input.next_chunk().await? {
            match watchdog.guard(stdin.write_all(&chunk)).await? {
                // The exit status tells why the child has stopped reading.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => break,
                written => written?,
            }
        }
    }
    Ok(watchdog.guard(child.wait()).await??)
}

async fn read_output(
    stdout: ChildStdout,
    bytes_max: usize,
    sink: &mut (dyn Write + Send),
) -> Result<bool, Failure> {
    let mut output = BufReader::with_capacity(CHUNK_BYTES, stdout).take(bytes_max as u64);
    while let chunk @ [_, ..] = output.fill_buf().await? {
        sink.write_all(chunk)?;
        let length = chunk.len();
        output.consume(length);
    }
    Ok(output.limit() == 0)
}

async fn read_messages(mut stderr: ChildStderr) -> Result<String, Failure> {
    let mut tail: Vec<u8> = Vec::with_capacity(4 * MESSAGES_BYTES_MAX);
    while stderr.read_buf(&mut tail).await? > 0 {
        let excess = tail.len().saturating_sub(MESSAGES_BYTES_MAX);
        if excess > 0 {
            tail.drain(..excess);
            // A damaged PDF can cause endless warnings. Read them in batches to save wakeups.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    Ok(String::from_utf8_lossy(&tail).into_owned())
}
