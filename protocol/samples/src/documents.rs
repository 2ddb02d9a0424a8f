//! Minimal documents in the formats whose text Shoal extracts.
//!
//! The text is not escaped, so it must consist of ASCII letters, digits and white space.

use std::io::Write;

use rawzip::ZipArchiveWriter;

const OOXML: &str = "http://schemas.openxmlformats.org";
const ODF: &str = "urn:oasis:names:tc:opendocument:xmlns";

/// A file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentFormat {
    Utf8,
    Utf16,
    Html,
    Mail,
    Docx,
    Odt,
    Pdf,
}

impl DocumentFormat {
    pub const ALL: [Self; 7] =
        [Self::Utf8, Self::Utf16, Self::Html, Self::Mail, Self::Docx, Self::Odt, Self::Pdf];

    /// Returns the usual file name extension, without a dot.
    pub fn extension(self) -> &'static str {
        match self {
            Self::Utf8 | Self::Utf16 => "txt",
            Self::Html => "html",
            Self::Mail => "eml",
            Self::Docx => "docx",
            Self::Odt => "odt",
            Self::Pdf => "pdf",
        }
    }

    /// Returns a file that contains `text`.
    pub fn file(self, text: &str) -> Vec<u8> {
        match self {
            Self::Utf8 => text.into(),
            Self::Utf16 => {
                format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
            }
            Self::Html => format!("<!DOCTYPE html><html><body><p>{text}</p></body></html>").into(),
            Self::Mail => format!(
                "From: ada@example.org\r\nTo: ben@example.org\r\nSubject: Notes\r\n\
                 MIME-Version: 1.0\r\nContent-Type: text/plain\r\n\r\n{text}\r\n"
            )
            .into(),
            Self::Docx => docx(text),
            Self::Odt => odt(text),
            Self::Pdf => pdf(&[text]),
        }
    }
}

/// Returns a PDF with these pages. Lines are not wrapped, and about 100 letters fit on one.
pub fn pdf(pages: &[&str]) -> Vec<u8> {
    // Three shared objects come first, and then each page and its content stream.
    let stream = |text: &&str| {
        let lines = text.replace('\n', ") Tj 0 -16 Td (");
        format!("BT /F 9 Tf 40 800 Td ({lines}) Tj ET")
    };
    pdf_of_streams(&Vec::from_iter(pages.iter().map(stream)), 595, 842)
}

/// Returns a PDF with one content stream per page. Its font is `/F`, and sizes are in points.
pub fn pdf_of_streams(pages: &[String], width: usize, height: usize) -> Vec<u8> {
    let kids: String = (0..pages.len()).map(|index| format!("{} 0 R ", 5 + 2 * index)).collect();
    let mut objects = vec![
        "<</Type/Catalog/Pages 2 0 R>>".to_owned(),
        format!("<</Type/Pages/Kids[{kids}]/Count {}>>", pages.len()),
        "<</Type/Font/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>".to_owned(),
    ];
    for page in pages {
        objects.push(format!("<</Length {}>>\nstream\n{page}\nendstream", page.len()));
        let contents = objects.len();
        objects.push(format!(
            "<</Type/Page/Parent 2 0 R/MediaBox[0 0 {width} {height}]\
             /Resources<</Font<</F 3 0 R>>>>/Contents {contents} 0 R>>"
        ));
    }
    let size = objects.len() + 1;
    let mut file = "%PDF-1.4\n".to_owned();
    let mut table = format!("xref\n0 {size}\n0000000000 65535 f \n");
    for (index, object) in objects.iter().enumerate() {
        table += &format!("{:010} 00000 n \n", file.len());
        file += &format!("{} 0 obj\n{object}\nendobj\n", index + 1);
    }
    let start = file.len();
    format!("{file}{table}trailer\n<</Size {size}/Root 1 0 R>>\nstartxref\n{start}\n%%EOF\n").into()
}

fn docx(text: &str) -> Vec<u8> {
    let types = format!(
        r#"<Types xmlns="{OOXML}/package/2006/content-types"><Override PartName="/word/document.xml"
ContentType="application/vnd.openxmlformats-officedocument.wordprocessingml.document.main+xml"/></Types>"#
    );
    let relationships = format!(
        r#"<Relationships xmlns="{OOXML}/package/2006/relationships"><Relationship Id="r1"
Type="{OOXML}/officeDocument/2006/relationships/officeDocument" Target="word/document.xml"/></Relationships>"#
    );
    let document = format!(
        r#"<w:document xmlns:w="{OOXML}/wordprocessingml/2006/main">
<w:body><w:p><w:r><w:t>{text}</w:t></w:r></w:p></w:body></w:document>"#
    );
    zip(&[
        ("[Content_Types].xml", types),
        ("_rels/.rels", relationships),
        ("word/document.xml", document),
    ])
}

fn odt(text: &str) -> Vec<u8> {
    let content = format!(
        r#"<office:document-content xmlns:office="{ODF}:office:1.0" xmlns:text="{ODF}:text:1.0">
<office:body><office:text><text:p>{text}</text:p></office:text></office:body></office:document-content>"#
    );
    zip(&[
        ("mimetype", "application/vnd.oasis.opendocument.text".to_owned()),
        ("content.xml", content),
    ])
}

/// Returns an uncompressed archive of files, given as path and content.
fn zip(files: &[(&str, String)]) -> Vec<u8> {
    let write = || -> Result<Vec<u8>, rawzip::Error> {
        let mut archive = ZipArchiveWriter::new(Vec::new());
        for (path, content) in files {
            let (mut entry, config) = archive.new_file(*path).start()?;
            let mut writer = config.wrap(&mut entry);
            writer.write_all(content.as_bytes())?;
            let (_, descriptor) = writer.finish()?;
            entry.finish(descriptor)?;
        }
        archive.finish()
    };
    write().expect("writing to memory cannot fail")
}
