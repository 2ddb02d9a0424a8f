//! Tests doc, xls, ppt and msg files.

use protocol_federation::text::SkipReason;

use super::{body, extract};
use crate::formats::test_zip::compound_file;

fn wide(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn fields(values: &[usize]) -> Vec<u8> {
    values.iter().flat_map(|value| u32::try_from(*value).unwrap().to_le_bytes()).collect()
}

/// Checks the text, and that no damaged byte causes a panic or an endless loop.
#[track_caller]
fn assert_text(streams: &[(&str, &[u8])], expected: &str) {
    let file = compound_file(streams);
    assert_eq!(body(&file), expected);
    for offset in (0..file.len()).filter(|offset| !matches!(file[*offset], 0 | 0xff)) {
        for byte in [0, 0xff] {
            let mut damaged = file.clone();
            damaged[offset] = byte;
            drop(extract(damaged));
        }
    }
}

#[test]
fn doc_joins_its_pieces_and_omits_field_codes() {
    let narrow = b"\x13IF \x13a\x14b\x15\x14Caf\x1f\xe9\x15\x07";
    let mut document = [&[0; 512][..], &wide("порт\r"), narrow].concat();
    let boundaries = fields(&[28, 0, narrow.len(), narrow.len() + 5]);
    let positions = fields(&[(1 << 30) + 2 * 522, 0, 512, 0]);
    let table = [&[2][..], &boundaries, &[0, 0], &positions].concat();
    assert_text(&[("WordDocument", &document), ("0Table", &table)], "Café\tпорт\n");
    document[11] = 1;
    assert_eq!(extract(compound_file(&[("WordDocument", &document)])), Err(SkipReason::Password));
}

#[test]
fn xls_shows_continued_strings_and_formatted_numbers() {
    let record = |kind: usize, data: &[u8]| [&fields(&[data.len() << 16 | kind]), data].concat();
    let records = [
        record(0x809, b"\0\x06"),
        record(0x41e, b"\xa4\0\x05\0\x0000000"),
        record(0x0e0, b"\0\0\xa4\0"),
        record(0x0fc, b"\x01\0\0\0\x01\0\0\0\x05\0\0Plze"),
        record(0x03c, &[vec![1], wide("ň")].concat()),
        record(0x0fd, &[0; 10]),
        record(0x27e, &[vec![0; 6], fields(&[1067 << 2 | 2])].concat()),
        record(0x203, &[&b"\x01\0\0\0\x01\0"[..], &49.9_f64.to_le_bytes()].concat()),
        record(0x00a, b""),
    ];
    assert_text(&[("Workbook", &records.concat())], "Plzeň\t01067\t1067\n49.9");
}

#[test]
fn ppt_shows_the_last_saved_version_of_a_slide() {
    let record = |kind: usize, data: &[u8]| [&fields(&[kind << 16, data.len()]), data].concat();
    let mut stream = Vec::new();
    let mut edit = 0;
    for (id, text) in [(1, "draft"), (2, "second"), (1, "první")] {
        let slide = stream.len();
        stream.extend(record(0x3ee, &record(0xfa0, &wide(text))));
        let directory = stream.len();
        stream.extend(record(0x1772, &fields(&[1 << 20 | id, slide])));
        let previous = std::mem::replace(&mut edit, stream.len());
        stream.extend(record(0xff5, &fields(&[0, 0, previous, directory])));
    }
    let user = fields(&[0, 0, 0, 0xe391_c05f, edit]);
    assert_text(&[("PowerPoint Document", &stream), ("Current User", &user)], "první\nsecond\n");
}

#[test]
fn msg_yields_its_compressed_body_and_its_attachments() {
    // A reference to `{\rtf1` in the dictionary, three literals, a reference to two of them and `}`.
    let rtf = b"\0\0\0\0\0\0\0\0LZFu\0\0\0\0\x11\0\x04 ha\x0d\x62}";
    let streams: &[(&str, &[u8])] = &[
        ("__properties_version1.0", b""),
        ("__substg1.0_0037001F", &wide("Café")),
        ("__substg1.0_10090102", rtf),
        ("__attach0/__substg1.0_37010102", b"soup"),
        ("__attach1/__substg1.0_3701000D/__substg1.0_1000001E", b"forwarded\0"),
    ];
    assert_text(streams, "Café\nhahaha\nsoup\nforwarded\n");
}
