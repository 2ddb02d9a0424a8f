//! Reads an EPUB book: its title and authors, and then its chapters in reading order.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use protocol_federation::text::SkipReason;

use super::ooxml::resolve;
use super::package::Package;
use super::xml::{Item, attribute};
use crate::formats::{Output, charset, html};

pub(super) const CONTAINER: &str = "meta-inf/container.xml";

pub(super) fn read(package: &Package<'_>, output: &mut Output) -> Result<(), SkipReason> {
    let locate =
        |folder: &str, url: String| resolve(folder, &percent_decode_str(&url).decode_utf8_lossy());
    let roots = package.list(CONTAINER, |item| {
        let Item::Open(b"rootfile", tag) = item else { return None };
        Some(locate("", attribute(tag, "full-path")))
    })?;
    let root = roots.iter().find(|root| package.has(root)).ok_or(SkipReason::Damaged)?;
    let folder = root.rsplit_once('/').unwrap_or_default().0;
    // Books without copy protection also use this list, for their fonts.
    let mut encrypted = package.list("meta-inf/encryption.xml", |item| {
        let Item::Open(b"CipherReference", tag) = item else { return None };
        Some(locate("", attribute(tag, "URI")))
    })?;
    encrypted.sort_unstable();
    let mut urls: BTreeMap<String, String> = BTreeMap::new();
    let mut is_shown = false;
    let chapters = package.list(root, |item| {
        match item {
            Item::Open(b"itemref", tag) => return Some(attribute(tag, "idref")),
            Item::Open(b"item", tag) if !attribute(tag, "media-type").starts_with("image/") => {
                urls.insert(attribute(tag, "id"), attribute(tag, "href"));
            }
            Item::Open(name, _) => is_shown = matches!(name, b"title" | b"creator"),
            Item::Text(text) if is_shown => output.push_collapsed(text),
            Item::Text(_) | Item::Close(_) => output.separate('\n'),
        }
        None
    })?;
    for path in chapters.iter().filter_map(|id| Some(locate(folder, urls.remove(id)?))) {
        if encrypted.binary_search(&path).is_ok() {
            return Err(SkipReason::Password);
        } else if output.is_full() || !package.has(&path) {
            output.mark_truncated();
        } else {
            html::read(&charset::decode(&package.bytes(&path)?), output);
            output.separate('\n');
        }
    }
    Ok(())
}
