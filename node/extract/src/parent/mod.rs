//! The daemon's side of extraction: chooses a parser for each file, runs it in a child process and
//! checks its output.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

mod document;
mod exit;
mod input;
mod memory;
mod ocr;
mod output;
mod process;
mod programs;
mod scans;
mod thumbnails;
mod watchdog;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use node_runtime::env::{Extractor, StoredFile, ThumbnailFuture};
use protocol_base::limits::{EXTRACT_CPU_MAX, OCR_CPU_MAX};
use protocol_base::{Fault, Kind};
use protocol_federation::text::{Extraction, SkipReason, Tools};

use input::Input;
use memory::Memory;
use ocr::Ocr;
use programs::Programs;
use thumbnails::Thumbnailer;

/// Elapsed time after which an extraction is abandoned, to be retried. Only a parser that a busy
/// machine leaves almost no CPU time gets this far.
const ELAPSED_MAX: Duration = Duration::from_secs(3600);

/// The same limit for a thumbnail, for which a client is waiting.
const THUMBNAIL_ELAPSED_MAX: Duration = Duration::from_secs(300);

/// The operator's settings for a [`Sandbox`].
#[derive(Clone, Debug)]
pub struct SandboxOptions {
    /// Tesseract's languages, such as `eng+deu`. `None` turns text recognition off.
    pub ocr: Option<String>,
    /// CPU time for parsing one file. The limit for text recognition scales with it.
    pub time_limit: Duration,
    /// The peer's data and secrets. A system program is not used if it could read any of them.
    pub private_paths: Vec<PathBuf>,
    /// Memory for all child processes together, and for the files that are held for them.
    pub memory_bytes: u64,
}

/// Parses each file in confined child processes. It has no process or thread between files.
#[derive(Debug)]
pub struct Sandbox {
    programs: Programs,
    ocr: Option<Ocr>,
    thumbnailer: Thumbnailer,
    time_limit: Duration,
}

/// Why an extraction gave no text.
#[derive(Debug, PartialEq, Eq)]
enum Failure {
    /// The file is the cause, so the result is stored.
    Skip(SkipReason),
    /// The circumstances are the cause, so the extraction is retried.
    Retry(Fault),
}

impl Failure {
    fn retry(detail: impl Into<String>) -> Self {
        Self::Retry(Fault::new(Kind::Unavailable, detail))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::retry(format!("cannot run the parser process: {error}"))
    }
}

impl Sandbox {
    /// Looks for the system's programs on `PATH`.
    ///
    /// # Errors
    /// Text recognition is on, but a program or a language is missing.
    pub async fn new(options: SandboxOptions) -> anyhow::Result<Self> {
        let SandboxOptions { ocr, time_limit, private_paths, memory_bytes } = options;
        let programs = Programs::new(ocr.clone(), private_paths, Memory::new(memory_bytes)).await?;
        let thumbnailer = Thumbnailer::new(time_limit, programs.clone());
        let ocr_limit = time_limit.mul_f64(OCR_CPU_MAX.div_duration_f64(EXTRACT_CPU_MAX));
        let ocr = ocr.map(|languages| Ocr::new(languages, ocr_limit, programs.clone()));
        Ok(Self { programs, ocr, thumbnailer, time_limit })
    }

    /// Returns the endless task that tries the system's programs on samples, and notices repairs.
    #[must_use]
    pub fn monitor(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.programs.clone().monitor())
    }
}

impl Extractor for Sandbox {
    fn tools(&self) -> Tools {
        self.programs.tools()
    }

    fn extract<'a>(
        &'a self,
        content: BoxStream<'a, Result<Bytes, Fault>>,
    ) -> BoxFuture<'a, Result<Extraction, Fault>> {
        let extraction: BoxFuture<'a, _> = Box::pin(document::extract(self, Input::new(content)));
        Box::pin(async move {
            tokio::time::timeout(ELAPSED_MAX, extraction).await.map_err(|_| {
                Fault::new(Kind::Unavailable, "the machine is too busy to finish parsing the file")
            })?
        })
    }

    fn thumbnail<'a>(&'a self, file: &'a dyn StoredFile, edge: usize) -> ThumbnailFuture<'a> {
        let rendering: ThumbnailFuture<'a> = Box::pin(self.thumbnailer.render(file, edge));
        Box::pin(async move {
            tokio::time::timeout(THUMBNAIL_ELAPSED_MAX, rendering).await.map_err(|_| {
                Fault::new(Kind::Unavailable, "the machine is too busy to finish the thumbnail")
            })?
        })
    }

    fn thumbnail_problems(&self) -> Vec<String> {
        self.programs.thumbnail_problems()
    }

    fn broken_programs(&self) -> BTreeMap<String, String> {
        self.programs.broken()
    }
}
