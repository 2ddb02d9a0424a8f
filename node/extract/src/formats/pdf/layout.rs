//! Groups the glyphs of a PDF page into words and lines, by the gaps between them.

use pdf_extract::{ColorSpace, MediaBox, OutputDev, OutputError, Path, Transform};
use protocol_base::limits::TEXT_BYTES_MAX;

use crate::formats::Output;

/// A gap of this fraction of the font size separates words. Smaller ones are kerning.
const WORD_GAP: f64 = 0.12;

/// A baseline that moves by this fraction of the font size starts a new line.
const LINE_GAP: f64 = 0.5;

/// Character spacing up to this fraction of the font size stretches a word without splitting it.
const LETTER_SPACING_MAX: f64 = 0.2;

pub(super) struct Layout<'a> {
    pub(super) has_text: bool,
    output: &'a mut Output,
    /// The text of the current page, in the order in which it is drawn.
    page: String,
    /// Where the previous glyph ended.
    pen: Option<(f64, f64)>,
    finished_pages: usize,
}

impl<'a> Layout<'a> {
    pub(super) fn new(output: &'a mut Output) -> Self {
        Self { has_text: false, output, page: String::new(), pen: None, finished_pages: 0 }
    }

    pub(super) fn is_full(&self) -> bool {
        self.output.is_full()
    }

    /// Returns the number of pages that were drawn to their end since the previous call.
    pub(super) fn take_finished_pages(&mut self) -> usize {
        std::mem::take(&mut self.finished_pages)
    }

    pub(super) fn flush_page(&mut self) {
        if self.page.contains(is_right_to_left) {
            self.page = reading_order(&self.page);
        }
        self.has_text |= !self.page.trim_start().is_empty();
        self.output.push_page(&self.page);
        self.discard_page();
    }

    pub(super) fn discard_page(&mut self) {
        self.page.clear();
        self.pen = None;
    }

    /// Appends a glyph that lies `gap` after the pen and `rise` off its baseline, in font sizes.
    fn place(&mut self, glyph: &str, gap: f64, rise: f64) {
        let mut accent = None;
        if rise.abs() > LINE_GAP {
            self.page.push('\n');
        } else if !(-1.0..=WORD_GAP).contains(&gap) {
            if glyph != " " && !self.page.ends_with(' ') {
                self.page.push(' ');
            }
        } else if gap < -WORD_GAP {
            // TeX draws an accent, moves back, and draws the letter under it.
            accent = self.page.chars().next_back().and_then(combining_accent);
        }
        if let Some(accent) = accent {
            self.page.pop();
            self.page.push_str(if glyph == "ı" { "i" } else { glyph });
            self.page.push(accent);
        } else if glyph.starts_with(is_right_to_left) {
            // The letters of a ligature are in reading order, and will be reversed with the line.
            self.page.extend(glyph.chars().rev());
        } else {
            self.page.push_str(glyph);
        }
    }
}

impl OutputDev for Layout<'_> {
    fn output_character(
        &mut self,
        matrix: &Transform,
        width: f64,
        spacing: f64,
        font_size: f64,
        glyph: &str,
    ) -> Result<(), OutputError> {
        if self.page.len() > TEXT_BYTES_MAX {
            self.output.mark_truncated();
            return Ok(());
        }
        // Distances are measured in text space, so rotated text needs no special case.
        let (x, y) = self.pen.map_or((0.0, 0.0), |(x, y)| (matrix.m31 - x, matrix.m32 - y));
        let scale = (matrix.m11 * matrix.m22 - matrix.m12 * matrix.m21) * font_size;
        let gap = (x * matrix.m22 - y * matrix.m21) / scale;
        let rise = (y * matrix.m11 - x * matrix.m12) / scale;
        self.place(glyph, gap, rise);
        let is_stretched = (0.0..=LETTER_SPACING_MAX).contains(&(spacing / font_size));
        let advance = width * font_size + if is_stretched { spacing } else { 0.0 };
        self.pen = Some((matrix.m31 + advance * matrix.m11, matrix.m32 + advance * matrix.m12));
        Ok(())
    }

    /// A stroke marks the end of a simplified page.
    fn stroke(
        &mut self,
        _: &Transform,
        _: &ColorSpace,
        _: &[f64],
        _: &Path,
    ) -> Result<(), OutputError> {
        self.flush_page();
        self.finished_pages += 1;
        Ok(())
    }

    fn begin_page(
        &mut self,
        _: u32,
        _: &MediaBox,
        _: Option<(f64, f64, f64, f64)>,
    ) -> Result<(), OutputError> {
        Ok(())
    }

    fn end_page(&mut self) -> Result<(), OutputError> {
        Ok(())
    }

    fn begin_word(&mut self) -> Result<(), OutputError> {
        Ok(())
    }

    fn end_word(&mut self) -> Result<(), OutputError> {
        Ok(())
    }

    fn end_line(&mut self) -> Result<(), OutputError> {
        Ok(())
    }
}

fn combining_accent(spacing: char) -> Option<char> {
    let combining =
        "\u{300}\u{301}\u{302}\u{303}\u{304}\u{306}\u{307}\u{308}\u{30a}\u{30b}\u{30c}\u{327}";
    combining.chars().nth("`´ˆ˜¯˘˙¨˚˝ˇ¸".chars().position(|accent| accent == spacing)?)
}

fn is_right_to_left(character: char) -> bool {
    matches!(character, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}')
        && !character.is_numeric()
}

/// Reverses each run of Hebrew or Arabic words, which PDFs draw from left to right.
fn reading_order(page: &str) -> String {
    let mut characters: Vec<char> = page.chars().collect();
    let ends_run = |c: &char| *c == '\n' || (c.is_alphanumeric() && !is_right_to_left(*c));
    for run in characters.split_mut(ends_run) {
        let first = run.iter().position(|c| is_right_to_left(*c));
        let last = run.iter().rposition(|c| is_right_to_left(*c));
        if let Some((first, last)) = first.zip(last) {
            run[first..=last].reverse();
        }
    }
    characters.into_iter().collect()
}
