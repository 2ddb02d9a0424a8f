//! Builds the documents that the extraction tests parse.

use std::io::Write;
use std::process::Command;

use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};

/// Pages are narrow strips, so that recognising them is quick. The unit is the point.
const WIDTH: usize = 600;
const HEIGHT: usize = 40;

/// Returns the content of a page that shows `words`.
pub(super) fn text_page(words: &str) -> String {
    format!("BT /F 12 Tf 20 15 Td ({words}) Tj ET")
}

/// Returns the content of a page that shows a PGM image of a page at 144 dpi.
pub(super) fn scanned_page(image: &[u8]) -> String {
    let columns = 2 * WIDTH;
    let rows = 2 * HEIGHT;
    let pixels = image.strip_prefix(format!("P5\n{columns} {rows}\n255\n").as_bytes()).unwrap();
    let hex = hex::encode(pixels);
    format!(
        "{WIDTH} 0 0 {HEIGHT} 0 0 cm BI /W {columns} /H {rows} /CS /G /BPC 8 /F /AHx ID {hex}> EI"
    )
}

pub(super) fn pdf(pages: &[String]) -> Vec<u8> {
    protocol_samples::documents::pdf_of_streams(pages, WIDTH, HEIGHT)
}

/// Returns a picture of a PDF's page at 144 dpi. `format` is an option of `pdftoppm`.
pub(super) fn render(pdf: &[u8], format: &str) -> Vec<u8> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(pdf).unwrap();
    let output = Command::new("pdftoppm").args(["-r", "144", format]).arg(file.path()).output();
    output.expect("poppler-utils is installed").stdout
}

pub(super) fn mail(attachments: &[&[u8]]) -> Vec<u8> {
    let mut mail = "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=b\n".to_owned();
    for file in attachments {
        mail += "\n--b\nContent-Type: application/octet-stream\n";
        mail += "Content-Transfer-Encoding: quoted-printable\n\n";
        mail.extend(file.iter().map(|byte| format!("={byte:02X}")));
    }
    (mail + "\n--b--\n").into()
}

/// Returns a Word file that expands to 2 GiB of white space. It repeats one compressed block,
/// because a ZIP library would take seconds to compress that much.
pub(super) fn decompression_bomb() -> Vec<u8> {
    let mut data: Vec<u8> = Vec::new();
    let mut crc = Crc::new();
    let spaces = " ".repeat(1 << 20);
    for (text, times) in [("<w:document>", 1), (spaces.as_str(), 2048), ("</w:document>", 1)] {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text.as_bytes()).unwrap();
        data.extend(encoder.flush_finish().unwrap().repeat(times));
        let mut part = Crc::new();
        part.update(text.as_bytes());
        (0..times).for_each(|_| crc.combine(&part));
    }
    data.extend(DeflateEncoder::new(Vec::new(), Compression::default()).finish().unwrap());

    let length = |bytes: &[u8]| u32::try_from(bytes.len()).unwrap().to_le_bytes();
    let join = |parts: &[&[u8]]| parts.concat();
    let name = b"word/document.xml";
    let version_method_and_time = [20, 0, 0, 0, 8, 0, 0, 0, 33, 0];
    let header = join(&[
        &version_method_and_time,
        &crc.sum().to_le_bytes(),
        &length(&data),
        &crc.amount().to_le_bytes(),
        &length(name),
    ]);
    let entry = join(&[b"PK\x03\x04", &header, name, &data]);
    let directory = join(&[b"PK\x01\x02\x14\0", &header, &[0; 14], name]);
    let end =
        join(&[b"PK\x05\x06\0\0\0\0\x01\0\x01\0", &length(&directory), &length(&entry), &[0; 2]]);
    [entry, directory, end].concat()
}
