//! Documents: any input, as a file or as a part of one, gives bounded text without control
//! characters, or a reason to skip it.
#![no_main]

use node_extract::formats::test_zip::{compound_file, relationships, zip};
use node_extract::formats::{Format, clean_pages, parse, sniff};
use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{PAGE_BREAK, SkipReason, Text};

const EPUB_ROOT: &str = "<rootfile full-path='a'/>";

fn check(result: Result<Text, SkipReason>, has_pages: bool) {
    let Ok(Text { body, .. }) = result else { return };
    assert!(body.len() <= TEXT_BYTES_MAX && !body.trim().is_empty());
    let is_allowed = |c: char| matches!(c, '\n' | '\t') || (has_pages && c == PAGE_BREAK);
    assert!(body.chars().filter(|c| c.is_control()).all(is_allowed));
}

fn workbook(xml: &str) -> Vec<u8> {
    let related = relationships(&[("worksheet", "a"), ("sharedStrings", "a"), ("styles", "a")]);
    zip(&[
        ("xl/workbook.xml", "<sheet r:id='r0'/>"),
        ("xl/_rels/workbook.xml.rels", &related),
        ("xl/a", xml),
    ])
}

fn formatted_cell(text: &str) -> Vec<u8> {
    let (number, code) = text.split_once(' ').unwrap_or(("1234.5", text));
    workbook(&format!("<numFmt formatCode='{code}'/><c><v>{number}</v></c>"))
}

fn ole(names: [&str; 2], content: &[u8]) -> Vec<u8> {
    compound_file(&names.map(|name| (name, content)))
}

fn pdf(content: &str) -> Vec<u8> {
    let objects = [
        "<</Pages 2 0 R>>",
        "<</Kids[3 0 R]/Resources<</Font<</F<</Subtype/Type1/BaseFont/Helvetica>>>>>>>>",
        "<</Type/Page/Parent 2 0 R/Contents 4 0 R>>",
        &format!("<</Length {}>>\nstream\n{content}\nendstream", content.len()),
    ];
    let mut file = "%PDF-1.4\n".to_owned();
    let mut table = "xref\n1 4\n".to_owned();
    for (index, object) in objects.iter().enumerate() {
        table += &format!("{:010} 00000 n \n", file.len());
        file += &format!("{} 0 obj\n{object}\nendobj\n", index + 1);
    }
    format!("{file}{table}trailer\n<</Size 5/Root 1 0 R>>\nstartxref\n{}\n%%EOF", file.len()).into()
}

fn run(input: &[u8]) {
    let Some((selector, bytes)) = input.split_first() else { return };
    let text: &str = &String::from_utf8_lossy(bytes);
    let (format, file) = match selector % 15 {
        0 => (sniff(bytes).unwrap_or(Format::Plain), bytes.to_vec()),
        1 => (Format::Html, bytes.to_vec()),
        2 => (Format::Mail, bytes.to_vec()),
        3 => (Format::FlatOpenDocument, bytes.to_vec()),
        4 => (Format::Zip, zip(&[("word/document.xml", text), ("_rels/.rels", text)])),
        5 => (Format::Zip, workbook(text)),
        6 => (Format::Pdf, pdf(&format!("BT /F 9 Tf {text}"))),
        8 => (Format::Rtf, bytes.to_vec()),
        9 => (Format::Ole, ole(["WordDocument", "0Table"], bytes)),
        10 => (Format::Ole, compound_file(&[("Workbook", bytes)])),
        11 => (Format::Ole, ole(["PowerPoint Document", "Current User"], bytes)),
        12 => (Format::Ole, ole(["__properties_version1.0", "__substg1.0_10090102"], bytes)),
        13 => (Format::Zip, zip(&[("META-INF/container.xml", EPUB_ROOT), ("a", text)])),
        14 => (Format::Zip, formatted_cell(text)),
        _ => return check(clean_pages(text), true),
    };
    check(parse(format, &file).text, format == Format::Pdf);
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // The fuzzer's hook would abort on the panics that the PDF parser catches. Others still abort.
    drop(std::panic::take_hook());
    run(input);
});
