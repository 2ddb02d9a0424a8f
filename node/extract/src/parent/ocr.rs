//! Recognises the text of pictures and scanned pages with `pdftoppm` and `tesseract`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{bail, ensure};
use protocol_federation::text::{PAGE_BREAK, SkipReason, Text};

use super::input::{Input, Spool};
use super::process::{Parser, RAW_TEXT_BYTES_MAX};
use super::{Failure, output, programs};

/// The longer side of a rendered page: 300 dpi for A4. A fixed resolution would let the file choose
/// the size of the image.
const PAGE_PIXELS: usize = 3500;

/// A grey image has one byte per pixel. The margin is for its header and for rounding.
const IMAGE_BYTES_MAX: usize = (PAGE_PIXELS + 2) * (PAGE_PIXELS + 2);

#[derive(Debug)]
pub(super) struct Ocr {
    tesseract: PathBuf,
    pdftoppm: PathBuf,
    languages: String,
    /// CPU time for all pages of one file together.
    time_limit: Duration,
}

impl Ocr {
    /// Checks that tesseract runs in the sandbox and finds each language there.
    pub(super) async fn new(
        languages: String,
        time_limit: Duration,
        private_paths: &[PathBuf],
    ) -> anyhow::Result<Self> {
        let tesseract = programs::require("tesseract", "tesseract-ocr", private_paths)?;
        let pdftoppm = programs::require("pdftoppm", "poppler-utils", private_paths)?;
        let list = Parser::program(&tesseract, &["--list-langs"]);
        let mut time_left = time_limit;
        let installed = match list.run(Input::from_bytes(Vec::new()), &mut time_left).await {
            Ok(printed) => printed.into_text().body,
            Err(Failure::Retry(fault)) => return Err(fault.into()),
            Err(Failure::Skip(_)) => bail!("`tesseract --list-langs` fails in the sandbox"),
        };
        for language in languages.split('+') {
            ensure!(
                installed.lines().any(|line| line == language),
                "tesseract lacks the language {language}; install its package, or choose one that `tesseract --list-langs` shows"
            );
        }
        Ok(Self { tesseract, pdftoppm, languages, time_limit })
    }

    pub(super) async fn read_picture(&self, picture: Input<'_>) -> Result<Text, Failure> {
        let mut time_left = self.time_limit;
        let raw = self.recognise(picture, &mut time_left).await?;
        let mut text = output::clean(raw).await?;
        text.body.retain(|c| c != PAGE_BREAK);
        Ok(text)
    }

    /// Completes `raw`, the output of `pdftotext`. If a page fails or the time runs out, the other
    /// pages are kept and the text counts as truncated.
    pub(super) async fn fill_blank_pages(&self, pdf: &Spool, raw: Text) -> Result<Text, Failure> {
        let mut time_left = self.time_limit;
        let mut filled = Text { body: String::new(), is_truncated: raw.is_truncated };
        let mut first_failure = None;
        for (index, page) in raw.body.split_terminator(PAGE_BREAK).enumerate() {
            if filled.body.len() >= RAW_TEXT_BYTES_MAX {
                filled.is_truncated = true;
                break;
            }
            if !output::is_blank(page) {
                filled.body.push_str(page);
            } else if time_left.is_zero() {
                first_failure = first_failure.or(Some(SkipReason::Timeout));
            } else {
                match self.read_page(pdf, index + 1, &mut time_left).await {
                    Ok(text) => filled.body.push_str(&text.body),
                    Err(Failure::Skip(reason)) => first_failure = first_failure.or(Some(reason)),
                    Err(retry @ Failure::Retry(_)) => return Err(retry),
                }
            }
            filled.body.push(PAGE_BREAK);
        }
        if let Some(reason) = first_failure {
            if output::is_blank(&filled.body) {
                return Err(Failure::Skip(reason));
            }
            filled.is_truncated = true;
        }
        output::clean(filled).await
    }

    async fn read_page(
        &self,
        pdf: &Spool,
        number: usize,
        time_left: &mut Duration,
    ) -> Result<Text, Failure> {
        let page = number.to_string();
        let pixels = PAGE_PIXELS.to_string();
        let mut render = Parser::program(
            &self.pdftoppm,
            &["-f", &page, "-l", &page, "-scale-to", &pixels, "-gray", "-"],
        );
        render.output_bytes_max = IMAGE_BYTES_MAX;
        let image = render.run(pdf.input(), time_left).await?;
        self.recognise(Input::from_bytes(image.bytes), time_left).await
    }

    async fn recognise(
        &self,
        picture: Input<'_>,
        time_left: &mut Duration,
    ) -> Result<Text, Failure> {
        let parser = Parser::program(&self.tesseract, &["stdin", "stdout", "-l", &self.languages]);
        let mut text = parser.run(picture, time_left).await?.into_text();
        // Tesseract's own page breaks would shift the page numbers of a PDF.
        text.body = text.body.replace(PAGE_BREAK, "\n");
        Ok(text)
    }
}
