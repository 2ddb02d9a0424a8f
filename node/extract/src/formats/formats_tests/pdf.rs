//! Tests the built-in PDF parser, and the cleaning of typeset pages.

use pdf_extract::{
    Dictionary, Document, EncryptionState, EncryptionVersion, Object, Permissions, Stream,
};
use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{PAGE_BREAK, SkipReason};

use super::{body, extract};
use crate::formats::clean_pages;

fn dictionary<const N: usize>(entries: [(&str, Object); N]) -> Dictionary {
    entries.into_iter().collect()
}

/// Returns a document whose pages run the given operators. They can use the unreadable font
/// `/Bad`, the form `/Form`, and the form `/Loop` that draws itself.
fn document(pages: &[&str]) -> Document {
    let mut document = Document::with_version("1.5");
    let font = dictionary([
        ("Subtype", "Type1".into()),
        ("BaseFont", "Helvetica".into()),
        ("Encoding", "WinAnsiEncoding".into()),
    ]);
    let stream = |content: &str| Stream::new(Dictionary::new(), content.as_bytes().to_vec());
    let form = document.add_object(stream("BT /F 10 Tf 0 99 Td (form) Tj ET"));
    let endless = document.add_object(stream("/Loop Do"));
    let resources = dictionary([
        ("Font", dictionary([("F", font.into()), ("Bad", Dictionary::new().into())]).into()),
        ("XObject", dictionary([("Form", form.into()), ("Loop", endless.into())]).into()),
    ]);
    let tree = document.add_object(dictionary([("Resources", resources.into())]));
    let mut kids = Vec::new();
    for operators in pages {
        let content = document.add_object(stream(&format!("BT /F 10 Tf 12 TL {operators} ET")));
        let page = dictionary([
            ("Type", "Page".into()),
            ("Parent", tree.into()),
            ("Contents", content.into()),
        ]);
        kids.push(Object::Reference(document.add_object(page)));
    }
    document.get_dictionary_mut(tree).unwrap().set("Kids", kids);
    let catalog = document.add_object(dictionary([("Pages", tree.into())]));
    document.trailer.set("Root", catalog);
    document.trailer.set("ID", vec![Object::string_literal("0123456789abcdef"); 2]);
    document
}

fn save(mut document: Document) -> Vec<u8> {
    let mut file = Vec::new();
    document.save_to(&mut file).unwrap();
    file
}

pub(super) fn pdf(pages: &[&str]) -> Vec<u8> {
    save(document(pages))
}

#[test]
fn glyphs_become_words_and_pages() {
    let file = pdf(&[
        "[(Har) 30 (bour) -300 (regu-)] TJ (lations) '",
        "",
        "\n% note\n\n/Unknown cs 0 1 -1 0 0 0 Tm [(on) -300 (edge)] TJ /Form Do",
        "[(f\\250) 440 (ur)] TJ",
    ]);
    assert_eq!(body(file), "Harbour regulations\x0c\x0con edge\nform\x0cfu\u{308}r\x0c");
}

#[test]
fn pages_stay_in_order_across_batches() {
    let long = "a".repeat(300_000);
    assert_eq!(body(pdf(&[&format!("({long}) Tj"), "(end) Tj"])), format!("{long}\x0cend\x0c"));
}

#[test]
fn a_bad_page_does_not_lose_the_others() {
    for bad in ["(two) Tj /Bad 10 Tf (lost) Tj", "(two) Tj /Loop Do"] {
        let text = extract(pdf(&["(one) Tj", bad, "(three) Tj"])).unwrap();
        assert_eq!(text.body, "one\x0ctwo\x0cthree\x0c");
        assert!(text.is_truncated);
    }
    assert_eq!(extract(pdf(&["/Bad 10 Tf (lost) Tj"])), Err(SkipReason::Damaged));
    assert_eq!(extract("%PDF-1.7\ncut short"), Err(SkipReason::Damaged));
    assert_eq!(extract(pdf(&[""])), Err(SkipReason::NoText));
}

#[test]
fn only_a_user_password_prevents_reading() {
    let encrypted = |user_password: &str| {
        let mut document = document(&["(secret) Tj"]);
        let version = EncryptionVersion::V2 {
            document: &document,
            owner_password: "owner",
            user_password,
            key_length: 128,
            permissions: Permissions::empty(),
        };
        let state = EncryptionState::try_from(version).unwrap();
        document.encrypt(&state).unwrap();
        save(document)
    };
    assert_eq!(body(encrypted("")), "secret\x0c");
    assert_eq!(extract(encrypted("user")), Err(SkipReason::Password));
}

#[test]
fn a_bomb_is_too_large() {
    let mut bomb = document(&[&" ".repeat(20 << 20)]);
    bomb.compress();
    assert_eq!(extract(save(bomb)), Err(SkipReason::TooLarge));
}

#[test]
fn typeset_pages_are_cleaned() {
    let text = clean_pages("e\u{fb03}-\n cient co\u{ad}\nop\x0c\x0c1-\n2 Franco-\nGerman\n\x0c");
    assert_eq!(text.unwrap().body, "efficient coop\x0c\x0c1-\n2 Franco-\nGerman\n\x0c");
    assert_eq!(clean_pages(" \n\x0c\x0c"), Err(SkipReason::NoText));
    let long = clean_pages(&"a".repeat(TEXT_BYTES_MAX + 1)).unwrap();
    assert!(long.is_truncated && long.body.ends_with(PAGE_BREAK));
    assert_eq!(long.body.len(), TEXT_BYTES_MAX);
}
