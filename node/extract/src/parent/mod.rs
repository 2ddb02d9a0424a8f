//! The daemon's side of extraction: chooses a parser for each file, runs it in a child process and
//! checks its output.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

mod exit;
mod input;
mod ocr;
mod output;
mod process;
mod programs;
mod thumbnails;
mod watchdog;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use node_runtime::env::{Extractor, StoredFile, ThumbnailFuture};
use protocol_base::limits::{EXTRACT_CPU_MAX, OCR_CPU_MAX};
use protocol_base::{Fault, Kind};
use protocol_federation::text::{Extraction, SkipReason, Text, Tools};
use tracing::warn;

use crate::formats::Format;
use input::{Input, Spool};
use ocr::Ocr;
use process::Parser;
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
}

/// Parses each file in confined child processes. It has no process or thread between files.
#[derive(Debug)]
pub struct Sandbox {
    pdftotext: Option<PathBuf>,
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
    /// Text recognition is on, but a program, a language or Landlock is missing.
    pub async fn new(options: SandboxOptions) -> anyhow::Result<Self> {
        let SandboxOptions { ocr, time_limit, private_paths } = options;
        let thumbnailer = Thumbnailer::new(time_limit, &private_paths);
        let Some(languages) = ocr else {
            let pdftotext = programs::find("pdftotext", &private_paths).unwrap_or_else(|err| {
                warn!(%err, "using the built-in PDF parser, which finds less text than pdftotext");
                None
            });
            return Ok(Self { pdftotext, ocr: None, thumbnailer, time_limit });
        };
        let ocr_limit = time_limit.mul_f64(OCR_CPU_MAX.div_duration_f64(EXTRACT_CPU_MAX));
        let ocr = Ocr::new(languages, ocr_limit, &private_paths).await?;
        let pdftotext = programs::require("pdftotext", "poppler-utils", &private_paths)?;
        Ok(Self { pdftotext: Some(pdftotext), ocr: Some(ocr), thumbnailer, time_limit })
    }

    async fn extract_from(&self, mut input: Input<'_>) -> Result<Extraction, Fault> {
        let format = input.sniff().await?;
        let outcome = match self.parse(format, input).await {
            Ok(text) => Ok(text),
            Err(Failure::Skip(reason)) => Err(reason),
            Err(Failure::Retry(fault)) => return Err(fault),
        };
        Ok(output::extraction(outcome, format == Some(Format::Pdf), self.tools()))
    }

    async fn parse(&self, format: Option<Format>, input: Input<'_>) -> Result<Text, Failure> {
        let format = format.ok_or(Failure::Skip(SkipReason::Unsupported))?;
        if format == Format::Picture {
            let ocr = self.ocr.as_ref().ok_or(Failure::Skip(SkipReason::NeedsOcr))?;
            return ocr.read_picture(input).await;
        }
        let mut time_left = self.time_limit;
        let is_pdf = format == Format::Pdf;
        let Some(pdftotext) = self.pdftotext.as_ref().filter(|_| is_pdf) else {
            let printed = Parser::built_in().run(input, &mut time_left).await?;
            return output::off_thread(move || output::decode(&printed.bytes, is_pdf)).await;
        };
        let parser = Parser::program(pdftotext, &["-enc", "UTF-8", "-", "-"]);
        let Some(ocr) = &self.ocr else {
            let printed = parser.run(input, &mut time_left).await?;
            return output::clean(printed.into_text()).await;
        };
        let pdf = Spool::fill(input).await?;
        let printed = parser.run(pdf.input(), &mut time_left).await?;
        ocr.fill_blank_pages(&pdf, printed.into_text()).await
    }
}

impl Extractor for Sandbox {
    fn tools(&self) -> Tools {
        let pdftotext = if self.pdftotext.is_some() { Tools::PDFTOTEXT } else { Tools::NONE };
        if self.ocr.is_some() { pdftotext.union(Tools::OCR) } else { pdftotext }
    }

    fn extract<'a>(
        &'a self,
        content: BoxStream<'a, Result<Bytes, Fault>>,
    ) -> BoxFuture<'a, Result<Extraction, Fault>> {
        let extraction: BoxFuture<'a, _> = Box::pin(self.extract_from(Input::new(content)));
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
        self.thumbnailer.problems()
    }
}
