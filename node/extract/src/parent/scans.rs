//! Finds the pages of a PDF that are mostly pictures, and adds what text recognition reads on them.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol_federation::text::{PAGE_BREAK, SkipReason, Text};

use super::Failure;
use super::input::Spool;
use super::memory::Turn;
use super::ocr::{Grey, IMAGE_BYTES_MAX, Ocr, PAGE_PIXELS};
use super::process::RAW_TEXT_BYTES_MAX;
use super::programs::Program;

/// A page with this many letters and digits is typeset, or a scanner has already recognised it.
const TYPESET_LETTERS_MIN: usize = 1000;

/// The density of ordinary print, from which the area of a page's text is estimated.
const LETTERS_PER_SQUARE_INCH: f64 = 70.0;

/// The most pages that are considered. The time limit ends recognition long before.
const PAGES_MAX: usize = 100_000;

/// Returns whether a page of a PDF has so little text that it may be a scan.
pub(super) fn is_sparse(page: &str) -> bool {
    letters(page) < TYPESET_LETTERS_MIN
}

fn letters(page: &str) -> usize {
    page.chars().filter(|c| c.is_alphanumeric()).take(TYPESET_LETTERS_MIN).count()
}

/// Completes `raw`, the output of `pdftotext`. If a page fails or the time runs out, the other pages
/// are kept and the text counts as truncated.
pub(super) async fn complete(
    ocr: &Ocr,
    pdf: &Spool,
    raw: Text,
    turn: &mut Turn<'_>,
    time_left: &mut Duration,
) -> Result<Text, Failure> {
    let pages = raw.body.split_terminator(PAGE_BREAK).take(PAGES_MAX);
    let mut pages: Vec<String> = pages.map(str::to_owned).collect();
    let mut first_failure = (pages.len() == PAGES_MAX).then_some(SkipReason::TooLarge);
    let mut tolerate = |outcome: Result<Text, Failure>| match outcome {
        Ok(text) => Ok(text.body),
        Err(Failure::Skip(reason)) => {
            first_failure = first_failure.or(Some(reason));
            Ok(String::new())
        }
        Err(retry @ Failure::Retry(_)) => Err(retry),
    };
    let mut listing = String::new();
    if pages.iter().any(|page| (1..TYPESET_LETTERS_MIN).contains(&letters(page))) {
        let list = ocr.programs.run(
            Program::Pdfimages,
            &["-list", "-"],
            pdf.input(),
            RAW_TEXT_BYTES_MAX,
            time_left,
        );
        listing = tolerate(list.await.map(|printed| printed.into_text()))?;
    }
    let mut bytes = raw.body.len();
    for index in scanned_pages(&pages, &listing) {
        if time_left.is_zero() || bytes >= RAW_TEXT_BYTES_MAX {
            first_failure = first_failure.or(Some(SkipReason::Timeout));
            break;
        }
        turn.pass().await;
        let recognised = tolerate(read_page(ocr, pdf, index + 1, time_left).await)?;
        bytes += recognised.len();
        pages[index] = merge(&pages[index], &recognised);
    }
    let body: String = pages.iter().map(|page| format!("{page}{PAGE_BREAK}")).collect();
    match first_failure {
        Some(reason) if letters(&body) == 0 => Err(Failure::Skip(reason)),
        _ => Ok(Text { body, is_truncated: raw.is_truncated || first_failure.is_some() }),
    }
}

/// Returns the indexes of the pages on which pictures take at least as much room as text. Those with
/// the least text come first, in case the time runs out.
fn scanned_pages(pages: &[String], listing: &str) -> Vec<usize> {
    let mut areas = vec![0.0; pages.len()];
    for (index, area) in listing.lines().filter_map(picture_area) {
        if let Some(sum) = areas.get_mut(index) {
            *sum += area;
        }
    }
    let is_scanned = |&index: &usize| {
        is_sparse(&pages[index])
            && areas[index] * LETTERS_PER_SQUARE_INCH >= letters(&pages[index]) as f64
    };
    let mut scanned: Vec<usize> = (0..pages.len()).filter(is_scanned).collect();
    scanned.sort_by_cached_key(|index| letters(&pages[*index]));
    scanned
}

/// Returns the page index and the square inches of a row of `pdfimages -list`.
fn picture_area(row: &str) -> Option<(usize, f64)> {
    let fields: Vec<&str> = row.split_whitespace().take(16).collect();
    let [page, _, "image" | "stencil", width, height, .., x_ppi, y_ppi, _, _] = fields[..] else {
        return None;
    };
    let inches = |pixels: &str, ppi: &str| {
        Some(pixels.parse::<f64>().ok()? / ppi.parse::<f64>().ok()?.max(1.0))
    };
    Some((
        page.parse::<usize>().ok()?.checked_sub(1)?,
        inches(width, x_ppi)? * inches(height, y_ppi)?,
    ))
}

async fn read_page(
    ocr: &Ocr,
    pdf: &Spool,
    number: usize,
    time_left: &mut Duration,
) -> Result<Text, Failure> {
    let page = number.to_string();
    let pixels = PAGE_PIXELS.to_string();
    let arguments = ["-f", &page, "-l", &page, "-scale-to", &pixels, "-gray", "-"];
    let image = ocr
        .programs
        .run(Program::Pdftoppm, &arguments, pdf.input(), IMAGE_BYTES_MAX, time_left)
        .await?;
    Ok(ocr.read_grey(Grey::parse(image.bytes)?, time_left).await?.text)
}

/// Keeps a page's own text, which is exact, and appends the recognised lines that add a word.
fn merge(page: &str, recognised: &str) -> String {
    let words: BTreeSet<&str> = page.split_whitespace().collect();
    let is_new = |line: &&str| line.split_whitespace().any(|word| !words.contains(word));
    page.lines().chain(recognised.lines().filter(is_new)).flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::scanned_pages;

    #[test]
    fn only_blank_pages_and_those_with_more_picture_than_text_are_recognised() {
        let pages = [30, 0, 500, 2000, 30].map(|letters| "a".repeat(letters));
        let listing = "1 0 image 1700 2200 gray 1 8 jpeg no [inline] 206 206 346K 9.5%
            3 1 image 200 100 rgb 3 8 image no 5 0 96 96 4037B 3.9%
            4 2 image 1700 2200 gray 1 8 jpeg no 3 0 206 206 346K 9.5%
            9 3 image 1700 2200 gray 1 8 jpeg no 3 0 0 0 346K 9.5%";
        assert_eq!(scanned_pages(&pages, listing), [1, 0]);
    }
}
