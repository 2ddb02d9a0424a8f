//! Chooses the parsers for one file. The PDFs and pictures in an e-mail take the same path as files.

use std::ops::Range;
use std::time::Duration;

use node_runtime::env::Extractor as _;
use protocol_base::Fault;
use protocol_base::limits::{EXTRACT_FILE_BYTES_MAX, TEXT_BYTES_MAX};
use protocol_federation::text::{Extraction, PAGE_BREAK, SkipReason, Text, Tools};

use super::input::{Input, Spool};
use super::memory::Turn;
use super::ocr::{Ocr, PAGE_PIXELS};
use super::process::{Parser, RAW_TEXT_BYTES_MAX};
use super::programs::Program;
use super::{Failure, Sandbox, output, scans};
use crate::formats::{ATTACHMENTS_MAX, Format};

/// All attachments of a file together may take as long to parse as this many files.
const ATTACHMENTS_TIME_FACTOR: u32 = 10;

pub(super) async fn extract(sandbox: &Sandbox, mut input: Input<'_>) -> Result<Extraction, Fault> {
    let turn = sandbox.programs.memory.turn().await;
    let tools = sandbox.tools();
    let ocr = sandbox.ocr.as_ref().filter(|_| tools.contains(Tools::OCR));
    let ocr_time_left = ocr.map_or(Duration::ZERO, |ocr| ocr.time_limit);
    let mut job = Job { sandbox, turn, tools, ocr, time_left: sandbox.time_limit, ocr_time_left };
    let extraction = match input.sniff().await? {
        Some(Format::Mail | Format::Ole) => job.read_container(input).await?,
        format => job.read(format, input).await?,
    };
    Ok(output::note_lack_of_memory(extraction, tools))
}

/// The extraction of one file and its attachments.
struct Job<'a> {
    sandbox: &'a Sandbox,
    turn: Turn<'a>,
    /// The tools at the start. A program can break or be repaired meanwhile.
    tools: Tools,
    ocr: Option<&'a Ocr>,
    time_left: Duration,
    ocr_time_left: Duration,
}

impl Job<'_> {
    async fn read(
        &mut self,
        format: Option<Format>,
        input: Input<'_>,
    ) -> Result<Extraction, Fault> {
        let outcome = stored(Box::pin(self.parse(format, input)).await)?;
        Ok(output::extraction(outcome, format, self.tools))
    }

    async fn parse(
        &mut self,
        format: Option<Format>,
        mut input: Input<'_>,
    ) -> Result<Text, Failure> {
        let format = format.ok_or(Failure::Skip(SkipReason::Unsupported))?;
        let memory = &self.sandbox.programs.memory;
        let raw = match (format, self.ocr) {
            (Format::Picture | Format::Heif, None) => {
                return Err(Failure::Skip(SkipReason::NeedsOcr));
            }
            (Format::Heif, _) if !self.tools.contains(Tools::HEIF) => {
                return Err(Failure::Skip(SkipReason::NeedsOcr));
            }
            (Format::Picture | Format::Heif, Some(ocr)) => {
                let time_left = &mut self.ocr_time_left;
                if format == Format::Heif {
                    let png = self.sandbox.thumbnailer.heif_png(input, PAGE_PIXELS, time_left);
                    input = Input::from_bytes(png.await?);
                }
                ocr.read_picture(input, time_left).await?.text
            }
            (Format::Pdf, Some(ocr)) => {
                let pdf = Spool::fill(input, memory).await?;
                let raw = self.pdftotext(pdf.input()).await?;
                scans::complete(ocr, &pdf, raw, &mut self.turn, &mut self.ocr_time_left).await?
            }
            (Format::Pdf, None) if self.tools.contains(Tools::PDFTOTEXT) => {
                self.pdftotext(input).await?
            }
            _ => {
                let printed = Parser::built_in().run(input, memory, &mut self.time_left).await?;
                let is_pdf = format == Format::Pdf;
                return output::off_thread(move || output::decode(&printed.bytes, is_pdf)).await;
            }
        };
        output::clean(raw).await
    }

    async fn pdftotext(&mut self, pdf: Input<'_>) -> Result<Text, Failure> {
        let arguments = ["-enc", "UTF-8", "-", "-"];
        let Self { sandbox, time_left, .. } = self;
        let run = sandbox.programs.run(
            Program::Pdftotext,
            &arguments,
            pdf,
            RAW_TEXT_BYTES_MAX,
            time_left,
        );
        Ok(run.await?.into_text())
    }

    /// Reads a file that may have attachments. An unreadable one does not cost the file its text.
    async fn read_container(&mut self, input: Input<'_>) -> Result<Extraction, Fault> {
        let mut lacked = Tools::NONE;
        let (mut text, spool, attachments) = match stored(self.unpack(input).await)? {
            Ok(unpacked) => unpacked,
            Err(reason) => return Ok(Extraction { outcome: Err(reason), lacked }),
        };
        let mut shared_time = self.sandbox.time_limit * ATTACHMENTS_TIME_FACTOR;
        for range in attachments {
            if text.body.len() > TEXT_BYTES_MAX {
                break;
            }
            self.turn.pass().await;
            let allowed = shared_time.min(self.sandbox.time_limit);
            self.time_left = allowed;
            let mut input = spool.range(range);
            let attached = self.read(input.sniff().await?, input).await?;
            shared_time -= allowed - self.time_left;
            lacked = lacked.union(attached.lacked);
            match attached.outcome {
                Ok(part) => {
                    text.body.extend(["\n", &part.body.replace(PAGE_BREAK, "\n")]);
                    text.is_truncated |= part.is_truncated;
                }
                Err(SkipReason::NoText | SkipReason::NeedsOcr) => {}
                Err(_) => text.is_truncated = true,
            }
        }
        let is_blank = text.body.is_empty();
        let outcome = if is_blank { Err(SkipReason::NoText) } else { Ok(output::bounded(text)) };
        Ok(Extraction { outcome, lacked })
    }

    /// Returns a file's own text, and its attachments as ranges of a spool.
    async fn unpack(
        &mut self,
        input: Input<'_>,
    ) -> Result<(Text, Spool, Vec<Range<u64>>), Failure> {
        let memory = &self.sandbox.programs.memory;
        let mut spool = Spool::new(memory)?;
        let mut parser = Parser::built_in();
        parser.output_bytes_max += usize::try_from(EXTRACT_FILE_BYTES_MAX).unwrap_or_default();
        Box::pin(parser.run_into(input, memory, &mut self.time_left, &mut spool)).await?;
        let head = spool.read(0, RAW_TEXT_BYTES_MAX)?;
        let ((_, lengths), rest) =
            postcard::take_from_bytes::<(Result<Text, SkipReason>, Vec<u64>)>(&head)
                .map_err(|_| Failure::Skip(SkipReason::Crashed))?;
        let mut start = (head.len() - rest.len()) as u64;
        let mut ranges = Vec::new();
        for length in lengths.into_iter().take(ATTACHMENTS_MAX) {
            let end = start + length.min(EXTRACT_FILE_BYTES_MAX);
            ranges.push(start..end);
            start = end;
        }
        let text = match output::off_thread(move || output::decode(&head, false)).await {
            Err(Failure::Skip(SkipReason::NoText)) => Text::default(),
            text => text?,
        };
        Ok((text, spool, ranges))
    }
}

/// Separates the outcomes that are stored from the faults after which a file is tried again.
fn stored<T>(result: Result<T, Failure>) -> Result<Result<T, SkipReason>, Fault> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Failure::Skip(reason)) => Ok(Err(reason)),
        Err(Failure::Retry(fault)) => Err(fault),
    }
}
