//! Tests that turned pictures, scans with some text, and attachments are read.

use super::documents::{mail, pdf, render, scanned_page, text_page};
use super::{FAKE_PDFTOTEXT, NO_PROGRAMS, REAL_PROGRAMS, assert_fails, extract, subverting};

const WORDS: &str = "The harbour opens at seven";
/// The upright [`picture`], converted with `heif-enc -q 40`.
const HEIC: &[u8] = include_bytes!("letter.heic");

/// Returns a picture of [`WORDS`], transformed by a PDF matrix.
fn picture(matrix: &str, format: &str) -> Vec<u8> {
    let page = format!("{matrix} cm {}", text_page(WORDS));
    render(&protocol_samples::documents::pdf_of_streams(&[page], 200, 200), format)
}

#[track_caller]
fn assert_recognised(file: &[u8], case: &str) -> String {
    let text = extract(REAL_PROGRAMS, &["--ocr", "eng"], file).expect(case);
    assert!(text.contains(WORDS), "{case}: {text:?}");
    text
}

#[test]
#[ignore = "needs tesseract, Poppler and heif-thumbnailer"]
fn photos_are_recognised_whichever_way_up_they_are() {
    // Only its EXIF tag makes the mirrored picture readable.
    for (orientation, matrix) in [
        (2, "-1 0 0 1 200 0"),
        (3, "-1 0 0 -1 200 200"),
        (6, "0 1 -1 0 200 0"),
        (8, "0 -1 1 0 0 200"),
    ] {
        let jpeg = picture(matrix, "-jpeg");
        let exif = b"\xff\xe1\0\x22Exif\0\0II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0";
        let tagged = [&jpeg[..2], exif, &[orientation], &[0; 7], &jpeg[2..]].concat();
        assert_recognised(&tagged, &format!("orientation {orientation}"));
        if orientation != 2 {
            assert_recognised(&picture(matrix, "-png"), matrix);
        }
    }
    assert_recognised(HEIC, "HEIC");
}

#[test]
#[ignore = "needs tesseract and Poppler"]
fn a_scan_is_recognised_upside_down_under_a_footer_and_as_an_attachment() {
    let scan = scanned_page(&render(&pdf(&[text_page(WORDS)]), "-gray"));
    assert_recognised(&pdf(&[format!("-1 0 0 -1 600 40 cm {scan}")]), "upside down");
    let with_footer = pdf(&[format!("q {scan} Q BT /F 9 Tf 400 3 Td (Scanned) Tj ET")]);
    assert_eq!(assert_recognised(&with_footer, "footer").matches("Scanned").count(), 1);
    assert_recognised(&mail(&[&with_footer]), "attached scan");
    assert_recognised(&mail(&[&picture("1 0 0 1 0 0", "-png")]), "attached picture");
}

#[test]
fn attached_pdfs_are_read_like_files_despite_a_damaged_one() {
    let [soup, tea] = ["soup", "tea"].map(|word| pdf(&[text_page(word)]));
    let text = extract(NO_PROGRAMS, &[], &mail(&[&soup, &soup[..40], &mail(&[&tea]), &soup]));
    assert_eq!(text.unwrap().split_whitespace().collect::<Vec<_>>(), ["soup", "tea"]);
    let text = extract(FAKE_PDFTOTEXT, &[], &mail(&[&subverting("echo from pdftotext")]));
    assert_eq!(text.unwrap().trim(), "from pdftotext");
    assert_fails(extract(FAKE_PDFTOTEXT, &[], &mail(&[&subverting("kill -TERM $$")])), "stopped");
}
