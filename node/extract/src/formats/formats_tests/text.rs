//! Tests the detection and decoding of plain text, HTML and e-mail.

use encoding_rs::{ISO_2022_JP, SHIFT_JIS, UTF_8, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252};
use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::SkipReason;

use super::pdf::pdf;
use super::{body, extract};
use crate::formats::{Format, parse};

#[test]
fn text_is_read_in_the_encodings_that_people_save() {
    let japanese = "今日は天気がいいので、港まで散歩に行きました。\n";
    for (code_page, text) in [
        (WINDOWS_1252, "Die Gebühren für größere Schiffe ändern sich.\n"),
        (WINDOWS_1250, "Poplatky za větší lodě se mění každý měsíc, prosím zkontrolujte je.\n"),
        (WINDOWS_1251, "Портовые сборы для больших судов меняются каждый месяц.\n"),
        (SHIFT_JIS, japanese),
        (ISO_2022_JP, japanese),
        (UTF_8, "plain 🐟 text"),
    ] {
        assert_eq!(body(code_page.encode(text).0), text);
        let marked = format!("\u{feff}{text}");
        assert_eq!([body(text), body(&marked)], [text; 2]);
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(body(marked.encode_utf16().flat_map(order).collect::<Vec<u8>>()), text);
        }
    }
}

#[test]
fn a_colour_code_does_not_hide_the_encoding_of_a_log() {
    let log =
        format!("\x1b[1m{}Die Gebühren für größere Schiffe ändern sich.", "started\n".repeat(3000));
    assert!(body(WINDOWS_1252.encode(&log).0).ends_with("ändern sich."));
}

#[test]
fn a_lone_symbol_in_the_header_does_not_decide_the_encoding() {
    let table =
        format!("№;name\n{}Сборы за большие суда меняются каждый месяц.", "abc;def\n".repeat(3000));
    assert!(body(WINDOWS_1251.encode(&table).0).ends_with("каждый месяц."));
}

#[test]
fn text_that_resembles_another_format_loses_nothing() {
    for text in [
        "From: Ann\nTo: Bob\nRoom: attic\n\nBring the keys.",
        "From here on\nNote: nothing changes",
        "Pages start with <html> and end with </html>.",
        "<html> and <script> are tags",
        "%PDF-1.7 is the first line",
        "A file starts with\n%PDF-1.7\n1 0 obj",
        "BMW service",
        "GIF89a is old",
    ] {
        assert_eq!(body(text), text);
    }
}

#[test]
fn other_data_is_not_text() {
    assert_eq!(extract((0..=255).collect::<Vec<u8>>()), Err(SkipReason::Unsupported));
    assert_eq!(extract([0_u8; 100]), Err(SkipReason::Unsupported));
    assert_eq!(extract("%!PS words"), Err(SkipReason::Unsupported));
    assert_eq!(extract(b"\x89PNG\r\n\x1a\n\0"), Err(SkipReason::NeedsOcr));
    let white_bitmap = [&b"BM"[..], &[0; 12], &[40, 0, 0, 0], &[0xff; 9000]].concat();
    assert_eq!(extract(white_bitmap), Err(SkipReason::NeedsOcr));
    assert_eq!(extract(" \r\n"), Err(SkipReason::NoText));
}

#[test]
fn text_is_normalised_and_bounded() {
    assert_eq!(body("\u{fb01}\u{ad}ne\r\na\rb\x0cc\x1bd\u{9b}\u{202e}m²"), "fine\na\nb\nc d m²");
    assert_eq!(body("\u{feb3}\u{fefc}\u{fee1}"), "\u{633}\u{644}\u{627}\u{645}");
    let long = extract(format!("a{}", "é".repeat(TEXT_BYTES_MAX / 2))).unwrap();
    assert!(long.is_truncated);
    assert_eq!(long.body.len(), TEXT_BYTES_MAX - 1);
}

#[test]
fn html_yields_its_visible_text() {
    let page = "<!-- saved --><!DOCTYPE html><title>A<b</title><style>p {}</style><script src='a'/>
        <script>if (a<b) write('<p>no</p>')</script><P><B>Har</B>bour\n  caf&eacute;<br>op&shy;en
        <table><tr><td>one<td>two</table><noscript><p>plain</p></noscript>";
    assert_eq!(body(page), "A<b\nHarbour café\nopen\none\ttwo\nplain\n");
    assert_eq!(body(b"<html><p>Die Geb\xfchren \xe4ndern sich"), "Die Gebühren ändern sich");
    assert_eq!(body("<html><meta charset='iso-8859-15'><p>cœur"), "cœur");
}

fn mail_with(content_type: &str, attachment: &[u8]) -> String {
    let encoded: Vec<String> = attachment.iter().map(|byte| format!("={byte:02X}")).collect();
    format!(
        "Received: by relay\nSubject: =?utf-8?q?caf=C3=A9?=\n\
         Content-Type: multipart/mixed; boundary=b\n\n\
         --b\nContent-Type: text/html\nContent-Transfer-Encoding: base64\n\nPGI+SDwvYj5p\n\
         --b\nContent-Type: {content_type}; name=menu\n\
         Content-Transfer-Encoding: quoted-printable\n\n{}\n--b--\n",
        encoded.concat()
    )
}

#[test]
fn mail_yields_headers_bodies_and_attachments() {
    let start = "Subject: café\nHi\nmenu\n";
    let attached = pdf(&["(soup) Tj"]);
    let parsed = parse(Format::Mail, mail_with("application/pdf", &attached).as_bytes());
    assert_eq!(parsed.attachments, [attached]);
    assert_eq!(body(mail_with("text/rtf", br"{\rtf1 soup}")), format!("{start}soup\n"));
    assert_eq!(body(mail_with("text/plain", b"\xff\xfet\0e\0a\0")), format!("{start}tea\n"));
    let damaged = extract(mail_with("application/zip", b"PK\x03\x04")).unwrap();
    assert_eq!(damaged.body, start);
    assert!(damaged.is_truncated);
}

#[test]
fn mbox_yields_every_message() {
    let headers = "From: Ann <ann@example.org>\nSubject: keys\n";
    let message = format!("From ann Mon Jan  1 10:00:00 2024\n{headers}\nFrom now on\n");
    assert_eq!(body(message.repeat(2)), format!("{headers}From now on\n").repeat(2));
}

#[test]
fn nested_messages_are_read_to_a_bounded_depth() {
    let wrappers = "Subject: forwarded\nContent-Type: message/rfc822\n\n".repeat(20);
    let text = extract(format!("{wrappers}Subject: innermost\n\nbody\n")).unwrap();
    assert_eq!(text.body, "Subject: forwarded\n".repeat(8));
    assert!(text.is_truncated);
}

#[test]
fn terminal_colours_and_changes_of_direction_do_not_hide_words() {
    assert_eq!(body("\x1b[1;31mERROR\x1b[0m\x1b[K disk"), "ERROR disk");
    assert_eq!(body("port\u{202c}ميناء"), "port ميناء");
}

#[test]
fn an_html_alternative_is_kept_only_if_it_adds_a_word() {
    for (plain, expected) in [("Low tide", "Low tide\n"), ("See below", "See below\nLow tide\n")] {
        let message = format!(
            "MIME-Version: 1.0\nContent-Type: multipart/alternative; boundary=b\n\n--b\n\n{plain}\n--b\n\
             Content-Type: text/html\n\n<p>Low <b>tide</b></p>\n--b--\n"
        );
        assert_eq!(body(message), expected);
    }
}

#[test]
fn rtf_yields_its_visible_text_in_each_encoding() {
    let fonts = r"{\fonttbl{\f1\fcharset204 Arial;}{\f2\fcharset128 Mincho;}}";
    for (source, expected) in [
        (r"{\b\*\cs7 Ca}f\-\'e9\par {\f1\'e4\'e0} {\f2\'8d`} \'e4", "Café\nда 港 ä"),
        (r"\u8364\'80 \uc0\u-10179\u-9185 \{", "€ 🐟{"),
        (r"a{\*\unknown no}{\deleted no}{\pict\bin2 }}no}b{\footnote note}c", "ab\nnote\nc"),
    ] {
        assert_eq!(body(format!(r"{{\rtf1{fonts}{source}}}")), expected);
    }
    assert_eq!(extract(r"{\rtf1".repeat(1000)), Err(SkipReason::TooLarge));
}
