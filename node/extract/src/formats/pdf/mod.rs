//! The built-in PDF parser, for peers without `pdftotext` and for e-mail attachments.
//!
//! `pdf-extract` decodes fonts and places glyphs. It parses every font again on every page, so a
//! batch of simplified pages is given to it as a single page.

mod layout;
mod simplify;

use std::panic::{AssertUnwindSafe, catch_unwind};

use pdf_extract::{Dictionary, Document, Object, ObjectId, Stream};
use protocol_federation::text::SkipReason;

use super::{Budget, Output};
use layout::Layout;
use simplify::Simplifier;

/// A batch ends with the page that takes its simplified content past this size.
const BATCH_BYTES: usize = 256 << 10;

/// The character ids of a composite font have 16 bits.
const FONT_WIDTHS_MAX: usize = 1 << 16;

pub(super) fn read(file: &[u8], budget: &Budget, output: &mut Output) -> Result<(), SkipReason> {
    let mut document = attempt(|| Document::load_mem(file).ok()).ok_or(SkipReason::Damaged)?;
    // Loading decrypts a file that opens with the empty password, and removes this entry.
    if document.trailer.has(b"Encrypt") {
        return Err(SkipReason::Password);
    }
    expand_width_ranges(&mut document, budget)?;
    let mut page_ids = document.get_pages().into_values();
    let mut is_damaged = page_ids.len() == 0;
    let mut layout = Layout::new(output);
    let content_id = document.new_object_id();
    while page_ids.len() > 0 && !layout.is_full() {
        let mut simplifier = Simplifier::new(&document, budget);
        let mut pages: Vec<Vec<u8>> = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(id) = page_ids.next()
        {
            let page = simplifier.page(id)?;
            bytes += page.len();
            pages.push(page);
        }
        is_damaged |= simplifier.is_damaged;
        let fonts = simplifier.into_fonts();
        replace_pages(&mut document, content_id, fonts);
        let mut draw = |content: Vec<u8>, layout: &mut Layout<'_>| {
            document.objects.insert(content_id, Stream::new(Dictionary::new(), content).into());
            attempt(|| pdf_extract::output_doc(&document, layout).ok());
            layout.take_finished_pages()
        };
        // After a failure, the remaining pages of the batch are drawn one at a time.
        let finished = draw(pages.concat(), &mut layout);
        layout.discard_page();
        for page in pages.into_iter().skip(finished) {
            if draw(page, &mut layout) == 0 {
                is_damaged = true;
                layout.flush_page();
            }
        }
    }
    if is_damaged {
        if !layout.has_text {
            return Err(SkipReason::Damaged);
        }
        output.mark_truncated();
    }
    Ok(())
}

/// Runs library code that reports some malformed input by panicking.
fn attempt<T>(work: impl FnOnce() -> Option<T>) -> Option<T> {
    catch_unwind(AssertUnwindSafe(work)).ok().flatten()
}

fn dictionary<const N: usize>(entries: [(&str, Object); N]) -> Object {
    Object::Dictionary(entries.into_iter().collect())
}

/// Gives the document a new page tree with one page. The original pages keep their ids.
fn replace_pages(document: &mut Document, content: ObjectId, fonts: Dictionary) {
    let page = document.add_object(dictionary([
        ("Type", "Page".into()),
        ("MediaBox", vec![Object::Integer(0); 4].into()),
        ("Resources", dictionary([("Font", fonts.into())])),
        ("Contents", content.into()),
    ]));
    let tree = document.add_object(dictionary([("Kids", vec![Object::Reference(page)].into())]));
    let catalog = document.add_object(dictionary([("Pages", tree.into())]));
    document.trailer.set("Root", catalog);
}

/// Rewrites `first last width` as `first [width ...]` in the widths of composite fonts.
/// `pdf-extract` ignores the former, which hides the gaps between words.
fn expand_width_ranges(document: &mut Document, budget: &Budget) -> Result<(), SkipReason> {
    let fonts = document.objects.iter().filter_map(|(id, object)| {
        let font = object.as_dict().ok().filter(|font| font.has(b"CIDSystemInfo"))?;
        Some((*id, font.get_deref(b"W", document).and_then(Object::as_array).ok()?))
    });
    let mut changes: Vec<(ObjectId, Vec<Object>)> = Vec::new();
    for (id, widths) in fonts {
        let mut rest = widths.as_slice();
        let mut expanded = Vec::new();
        while let [start, list, tail @ ..] = rest {
            if let [Object::Integer(first), Object::Integer(last), width, tail @ ..] = rest {
                let count = (*first..=*last).take(FONT_WIDTHS_MAX).count();
                budget.spend((count * size_of::<Object>()) as u64)?;
                let width = Object::Real(width.as_float().unwrap_or_default());
                expanded.extend([start.clone(), Object::Array(vec![width; count])]);
                rest = tail;
            } else {
                expanded.extend([start.clone(), list.clone()]);
                rest = tail;
            }
        }
        changes.push((id, expanded));
    }
    for (id, widths) in changes {
        if let Ok(font) = document.get_dictionary_mut(id) {
            font.set("W", widths);
        }
    }
    Ok(())
}
