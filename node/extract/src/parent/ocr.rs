//! Recognises the text of pictures with `tesseract`, whichever way up they are.
//!
//! Tesseract reads lines that run to the right or downwards. If it doubts its result, the picture is
//! read again upside down. Its own detection of the orientation fails on short texts.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_federation::text::{PAGE_BREAK, SkipReason, Text};

use super::Failure;
use super::input::{Input, Spool};
use super::memory::Memory;
use super::process::{Parser, RAW_TEXT_BYTES_MAX};
use super::programs::{Program, Programs};
use crate::images::{self, MediaFormat};

/// The longer side of a rendered page: 300 dpi for A4. A fixed resolution would let the file choose
/// the size of the image.
pub(super) const PAGE_PIXELS: usize = 3500;

/// A grey image has one byte per pixel. The margin is for its header and for rounding.
pub(super) const IMAGE_BYTES_MAX: usize = (PAGE_PIXELS + 2) * (PAGE_PIXELS + 2);

/// The confidence, in percent, from which a word counts as recognised.
const CONFIDENCE_MIN: f32 = 80.0;

/// Fewer doubtful characters than this are specks, which do not justify a second reading.
const DOUBTFUL_CHARACTERS_MIN: usize = 8;

/// Tesseract's page segmentation modes.
const AS_IT_LIES: &str = "3";
const DETECT_ORIENTATION: &str = "1";

#[derive(Debug)]
pub(super) struct Ocr {
    pub(super) programs: Programs,
    languages: String,
    /// CPU time for all pages and attachments of one file together.
    pub(super) time_limit: Duration,
}

impl Ocr {
    pub(super) fn new(languages: String, time_limit: Duration, programs: Programs) -> Self {
        Self { programs, languages, time_limit }
    }

    pub(super) async fn read_picture(
        &self,
        picture: Input<'_>,
        time_left: &mut Duration,
    ) -> Result<Reading, Failure> {
        let memory = &self.programs.memory;
        let picture = Spool::fill(picture, memory).await?;
        let format = images::sniff(&picture.read(0, images::SNIFF_BYTES)?).ok();
        // Tesseract ignores the EXIF orientation that cameras rely on.
        if format == Some(MediaFormat::Jpeg)
            && let Some(image) = Grey::decode(&picture, memory, time_left).await?
            && !image.is_shrunken_strip()
        {
            return self.read_grey(image, time_left).await;
        }
        let first = self.recognise(picture.input(), AS_IT_LIES, time_left).await?;
        if !first.is_doubtful {
            return Ok(first);
        }
        // The built-in decoders read only the first page of a TIFF file.
        if format != Some(MediaFormat::Tiff)
            && let Some(image) = Grey::decode(&picture, memory, time_left).await?
        {
            return first.or_better(self.read_grey(image, time_left).await);
        }
        first.or_better(self.recognise(picture.input(), DETECT_ORIENTATION, time_left).await)
    }

    pub(super) async fn read_grey(
        &self,
        mut image: Grey,
        time_left: &mut Duration,
    ) -> Result<Reading, Failure> {
        let first = self.recognise(Input::from_slice(&image.file), AS_IT_LIES, time_left).await?;
        if !first.is_doubtful {
            return Ok(first);
        }
        image.turn_upside_down();
        first.or_better(self.recognise(Input::from_bytes(image.file), AS_IT_LIES, time_left).await)
    }

    async fn recognise(
        &self,
        picture: Input<'_>,
        mode: &str,
        time_left: &mut Duration,
    ) -> Result<Reading, Failure> {
        let mut arguments = vec!["stdin", "stdout", "-l", &self.languages, "--psm", mode];
        arguments.extend(["-c", "tessedit_create_txt=1", "-c", "tessedit_create_tsv=1"]);
        let bytes_max = 4 * RAW_TEXT_BYTES_MAX;
        let printed = self
            .programs
            .run(Program::Tesseract, &arguments, picture, bytes_max, time_left)
            .await?;
        Ok(Reading::parse(&printed.into_text()))
    }
}

/// The result of one run of tesseract.
pub(super) struct Reading {
    /// It has no page breaks, which would shift the page numbers of a PDF.
    pub(super) text: Text,
    recognised_characters: usize,
    /// Whether a third of some page was not recognised. Half would be too lenient, because many
    /// letters look like others upside down: tesseract is sure that `opens` is `suado`.
    is_doubtful: bool,
}

impl Reading {
    /// Separates the lines of text from those of the table that rates each word.
    fn parse(printed: &Text) -> Self {
        let mut text = Text { body: String::new(), is_truncated: printed.is_truncated };
        let mut pages: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for line in printed.body.split(['\n', PAGE_BREAK]) {
            let fields: Vec<&str> = line.splitn(12, '\t').collect();
            let [_level, page, .., confidence, word] = fields[..] else {
                text.body.extend([line, "\n"]);
                continue;
            };
            let (recognised, doubtful) = pages.entry(page).or_default();
            match confidence.parse::<f32>() {
                Ok(CONFIDENCE_MIN..) => *recognised += word.trim().chars().count(),
                Ok(_) => *doubtful += word.trim().chars().count(),
                Err(_) => {}
            }
        }
        let is_doubtful = pages.values().any(|&(recognised, doubtful)| {
            doubtful >= DOUBTFUL_CHARACTERS_MIN && 2 * doubtful >= recognised
        });
        let recognised_characters = pages.values().map(|(recognised, _)| recognised).sum();
        Self { text, recognised_characters, is_doubtful }
    }

    fn or_better(mut self, other: Result<Self, Failure>) -> Result<Self, Failure> {
        match other {
            Ok(other) if other.recognised_characters > self.recognised_characters => self = other,
            Ok(_) => {}
            Err(Failure::Skip(_)) => self.text.is_truncated = true,
            Err(retry @ Failure::Retry(_)) => return Err(retry),
        }
        Ok(self)
    }
}

/// An image in the binary PGM format: three lines of header, and then the rows of pixels.
pub(super) struct Grey {
    file: Vec<u8>,
    width: usize,
    height: usize,
}

impl Grey {
    pub(super) fn parse(file: Vec<u8>) -> Result<Self, Failure> {
        let mut lines = file.splitn(4, |byte| *byte == b'\n');
        let mut size = || {
            let (width, height) = str::from_utf8(lines.nth(1)?).ok()?.split_once(' ')?;
            let (width, height) = (width.parse::<usize>().ok()?, height.parse().ok()?);
            (width.checked_mul(height)? == lines.nth(1)?.len()).then_some((width, height))
        };
        let (width, height) = size().ok_or(Failure::Skip(SkipReason::Damaged))?;
        Ok(Self { file, width, height })
    }

    /// Applies the EXIF orientation. Returns `None` if the built-in decoders cannot read the file.
    async fn decode(
        picture: &Spool,
        memory: &Memory,
        time_left: &mut Duration,
    ) -> Result<Option<Self>, Failure> {
        let mut parser = Parser::grey(PAGE_PIXELS);
        parser.output_bytes_max = IMAGE_BYTES_MAX;
        match Box::pin(parser.run(picture.input(), memory, time_left)).await {
            Ok(printed) => Ok(Self::parse(printed.bytes).ok()),
            Err(Failure::Skip(_)) => Ok(None),
            Err(retry @ Failure::Retry(_)) => Err(retry),
        }
    }

    /// A long receipt or screenshot may be illegible at the size of a page.
    fn is_shrunken_strip(&self) -> bool {
        self.width.max(self.height) >= PAGE_PIXELS && self.width.min(self.height) < PAGE_PIXELS / 3
    }

    fn turn_upside_down(&mut self) {
        let header_bytes = self.file.len() - self.width * self.height;
        self.file[header_bytes..].reverse();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_doubtful(words: &[(u8, &str)]) -> bool {
        let rows = words.iter().map(|(confidence, word)| {
            format!("5\t1\t1\t1\t1\t1\t0\t0\t9\t9\t{confidence}\t{word}")
        });
        let body = rows.collect::<Vec<_>>().join("\n");
        Reading::parse(&Text { body, is_truncated: false }).is_doubtful
    }

    #[test]
    fn a_page_is_doubtful_although_half_of_it_looks_like_words_upside_down() {
        let turned = [(88, "uanas"), (93, "ye"), (87, "suado"), (50, "snoquey"), (36, "ay.")];
        assert!(is_doubtful(&turned));
        let upright = [(96, "The"), (96, "harbour"), (96, "opens"), (96, "at"), (41, "seven")];
        assert!(!is_doubtful(&upright));
    }
}
