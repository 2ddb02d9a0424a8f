//! Tests the text and the limits of Office Open XML and OpenDocument files.

use protocol_federation::text::SkipReason;

use super::{body, extract};
use crate::formats::Output;
use crate::formats::office::CellStyles;
use crate::formats::test_zip::{compound_file, relationships, zip};

fn paragraph(text: &str) -> String {
    format!("<w:p><w:r><w:t>{text}</w:t></w:r></w:p>")
}

fn docx(xml: &str) -> Vec<u8> {
    zip(&[("word/document.xml", xml)])
}

#[test]
fn docx_joins_runs_and_omits_what_word_does_not_show() {
    let xml = "<w:p><w:r><w:t>Har</w:t><w:softHyphen/></w:r> <w:ins><w:t>bour</w:t></w:ins>
        <w:del><w:tab/><w:delText>gone</w:delText></w:del><w:moveFrom><w:t>moved</w:t></w:moveFrom>
        <w:instrText>PAGEREF</w:instrText><w:t>s</w:t><w:tab/><w:t>R&amp;D caf&#233;</w:t>
        <mc:Choice><w:p><w:t>box</w:t></w:p></mc:Choice>
        <mc:Fallback><w:p><w:t>box</w:t></w:p></mc:Fallback></w:p>";
    assert_eq!(body(docx(xml)), "Harbours\tR&D café\nbox\n");
}

#[test]
fn docx_reads_each_related_part_once() {
    for kind in ["header", "footer", "footnotes", "endnotes", "comments"] {
        let related = relationships(&[(kind, "Extra.xml")]);
        let file = zip(&[
            ("_rels/.rels", &relationships(&[("officeDocument", "/word/main.xml")])),
            ("word/main.xml", &paragraph("body")),
            ("word/_rels/main.xml.rels", &related),
            ("word/extra.xml", &paragraph(kind)),
            ("word/_rels/extra.xml.rels", &related),
        ]);
        assert_eq!(body(file), format!("body\n{kind}\n"));
    }
}

#[test]
fn xlsx_shows_sheet_names_strings_numbers_and_dates() {
    let strings = "<sst><si><t>unused</t></si>
        <si><r><t>Re</t></r><r><t>nt_x0020_max_x</t></r><rPh><t>guide</t></rPh></si></sst>";
    let styles = r#"<s><numFmt numFmtId="164" formatCode='[Red]0 "days"'/>
        <numFmt numFmtId="165" formatCode="d/m/yy h:mm"/><cellStyleXfs><xf/></cellStyleXfs>
        <cellXfs><xf numFmtId="164"/><xf numFmtId="14"/><xf numFmtId="9"/><xf numFmtId="165"/>
        </cellXfs></s>"#;
    let sheet = "<s><row><c t='s'><v>1</v></c><c/><c t='inlineStr'><is><t>due</t></is></c></row>
        <row><c><f>SUM(A1)</f><v>19.989999999999998</v></c><c s='1'><v>45292</v></c>
        <c s='2'><v>0.07</v></c><c s='3'><v>45292.75</v></c><c t='b'><v>1</v></c></row></s>";
    let related = [("worksheet", "a.xml"), ("sharedStrings", "b.xml"), ("styles", "c.xml")];
    let file = zip(&[
        ("xl/workbook.xml", "<w><sheet name='P&amp;L' r:id='r0'/></w>"),
        ("xl/_rels/workbook.xml.rels", &relationships(&related)),
        ("xl/a.xml", sheet),
        ("xl/b.xml", strings),
        ("xl/c.xml", styles),
    ]);
    let expected = "P&L\nRent max_x\tdue\n20 days\t19.99\t2024-01-01\t7%\t1/1/24 18:00\t2024-01-01 18:00:00\tTRUE\n";
    assert_eq!(body(file), expected);
}

#[test]
fn pptx_follows_the_slide_order_with_notes() {
    let slides = relationships(&[("slide", "slides/1.xml"), ("slide", "slides/2.xml")]);
    let file = zip(&[
        ("ppt/presentation.xml", "<l><p:sldId id='7' r:id='r1'/><p:sldId r:id='r0'/></l>"),
        ("ppt/_rels/presentation.xml.rels", &slides),
        ("ppt/slides/1.xml", &paragraph("last")),
        ("ppt/slides/2.xml", &paragraph("first")),
        ("ppt/slides/_rels/2.xml.rels", &relationships(&[("notesSlide", "../notes.xml")])),
        ("ppt/notes.xml", &paragraph("note")),
    ]);
    assert_eq!(body(file), "first\nnote\nlast\n");
}

#[test]
fn open_document_is_read_packaged_and_flat() {
    let content = "<office:text><text:tracked-changes><text:p>gone</text:p></text:tracked-changes>
        <text:h>Har<text:span>bour</text:span><text:s text:c='999999999'/>fees</text:h>
        <text:p><office:binary-data>AAAA</office:binary-data></text:p></office:text>";
    let styles = "<office:master-styles><text:p>header</text:p></office:master-styles>";
    let file = zip(&[("content.xml", content), ("styles.xml", styles)]);
    assert_eq!(body(file), "Harbour fees\nheader\n");
    let root = "<office:document office:mimetype='application/vnd.oasis.opendocument.text'>";
    let flat = format!("<?xml version='1.0'?>\n{root}{styles}{content}</office:document>");
    assert_eq!(body(flat), "header\nHarbour fees\n");
    let sheet = "<o:spreadsheet><t:table t:name='Costs'><t:table-row><p>a</p><p>1</p></t:table-row>
        </t:table></o:spreadsheet>";
    assert_eq!(body(zip(&[("content.xml", sheet), ("styles.xml", styles)])), "Costs\na\t1\n");
}

#[test]
fn unreadable_files_report_why() {
    assert_eq!(extract(compound_file(&[("Other", b"")])), Err(SkipReason::Unsupported));
    assert_eq!(extract(compound_file(&[("EncryptedPackage", b"")])), Err(SkipReason::Password));
    let encrypted = zip(&[("META-INF/manifest.xml", "<manifest:encryption-data/>")]);
    assert_eq!(extract(encrypted), Err(SkipReason::Password));
    assert_eq!(extract(zip(&[("notes.txt", "words")])), Err(SkipReason::Unsupported));
    assert_eq!(extract(docx("<w:p/>")), Err(SkipReason::NoText));
    assert_eq!(extract(docx("<w:p><w:t>cut")), Err(SkipReason::Damaged));
    assert_eq!(extract(&docx("<w:p/>")[..60]), Err(SkipReason::Damaged));
}

#[test]
fn expansion_is_bounded_whatever_size_a_part_declares() {
    for size in [100_u32, 1 << 30] {
        let mut file = docx(&paragraph(&"a".repeat(100_000)));
        let directory = file.windows(4).rposition(|bytes| bytes == b"PK\x01\x02").unwrap();
        file[directory + 24..directory + 28].copy_from_slice(&size.to_le_bytes());
        assert_eq!(extract(file), Err(SkipReason::TooLarge));
    }
    assert_eq!(extract(docx(&"<a>".repeat(1000))), Err(SkipReason::TooLarge));
    assert_eq!(body(docx("<!DOCTYPE t [<!ENTITY e 'expanded'>]><t>a&e;b</t>")), "a b");
}

#[test]
fn a_formatted_cell_also_gives_its_value() {
    let sheet = r#"<?xml version="1.0"?><office:document><office:spreadsheet><table:table-row>
        <table:table-cell office:value="110912"><text:p>110,912</text:p></table:table-cell>
        <table:table-cell office:value="7"><text:p>7</text:p></table:table-cell>
        </table:table-row></office:spreadsheet></office:document>"#;
    assert_eq!(body(sheet), "110,912\t110912\t7\n");
}

#[test]
fn a_cell_reads_as_shown_and_then_as_its_value() {
    for (code, stored, expected) in [
        ("0.00", "49.9", "49.90\t49.9"),
        ("0.00", "66.666", "66.67\t66.666"),
        ("0.00", "1.005", "1.01\t1.005"),
        ("0.0#", "0.5", "0.5"),
        ("00000", "1067", "01067\t1067"),
        ("#,##0.00\\ [$€-407];[Red]-0", "-1234.5", "-1,234.50 €\t-1234.5"),
        ("0.0,,\"M\"", "2500000", "2.5M\t2500000"),
        ("[<=9999999]###-####;(###) ###-####", "2025550123", "(202) 555-0123\t2025550123"),
        ("0.0%", "0.1234", "12.3%\t12.34%"),
        ("DD.MM.YYYY", "47924", "17.03.2031\t2031-03-17"),
        ("ddd d mmmm;@", "47924", "Mon 17 March\t2031-03-17"),
        ("h:mm AM/PM", "0.75", "6:00 PM\t18:00:00"),
        ("[h]:mm", "1.5", "36:00\t1.5"),
        ("General", "7.5", "7.5"),
        ("yyyy", "1e300", "1e300"),
    ] {
        let mut styles = CellStyles::default();
        styles.define(0, code);
        let mut output = Output::new(false);
        styles.push(0, stored, &mut output);
        assert_eq!(output.finish().unwrap().body, expected, "{code}");
    }
}

#[test]
fn epub_follows_the_reading_order_unless_it_is_encrypted() {
    let package = "<p><dc:title>Tides</dc:title><item id='a' href='a.html'/>
        <item id='b' href='b%20c.html'/><itemref idref='b'/><itemref idref='a'/></p>";
    let parts = [
        ("META-INF/container.xml", "<rootfile full-path='OPS/book.opf'/>"),
        ("OPS/book.opf", package),
        ("OPS/a.html", "<p>last"),
        ("OPS/b c.html", "<title/><p>caf&eacute;</p>"),
        ("META-INF/encryption.xml", "<CipherReference URI='OPS/a.html'/>"),
    ];
    assert_eq!(body(zip(&parts[..4])), "Tides\ncafé\nlast\n");
    assert_eq!(extract(zip(&parts)), Err(SkipReason::Password));
}
