//! Refuses an XML body whose parsing would take more than linear time.
//!
//! The parser compares all pairs of an element's attributes. For each element that declares a
//! namespace, it also compares all pairs of the prefixes in scope. One scan counts both beforehand.

use memchr::memmem;
use protocol_metadata::metadata::s3::{XmlToken, next_token, split_attribute};

/// Name comparisons that each byte of a body may cause. A PROPFIND that gives each of its 128
/// properties its own prefix needs about half of this.
const COMPARISONS_PER_BYTE: usize = 32;

/// Longest namespace declaration as written, which bounds the cost of one comparison.
const DECLARATION_BYTES_MAX: usize = 1024;

/// Checks the cost of parsing `body`, and otherwise returns the reason for refusing it.
pub(super) fn check(body: &[u8]) -> Result<(), &'static str> {
    let mut budget = body.len() * COMPARISONS_PER_BYTE;
    // For each open element, the number of prefixes that it and its ancestors declare.
    let mut scopes: Vec<usize> = Vec::new();
    let mut rest = body;
    loop {
        match next_token(&mut rest) {
            Ok(None) => return Ok(()),
            Ok(Some(XmlToken::Text(_))) => {}
            Ok(Some(XmlToken::End(_))) => _ = scopes.pop(),
            Ok(Some(XmlToken::Start { attributes, is_empty, .. })) => {
                let tag = StartTag::count(attributes, scopes.last().copied().unwrap_or(0))?;
                budget = budget
                    .checked_sub(tag.comparisons())
                    .ok_or("it has too many attributes or namespace prefixes")?;
                if !is_empty {
                    scopes.push(tag.prefixes_in_scope);
                }
            }
            // The tokenizer also stops at a CDATA section, which WebDAV allows.
            Err(_) => rest = after_cdata(rest).ok_or("it is truncated or has a DTD")?,
        }
    }
}

fn after_cdata(text: &[u8]) -> Option<&[u8]> {
    let section = text.strip_prefix(b"<![CDATA[")?;
    section.get(memmem::find(section, b"]]>")? + b"]]>".len()..)
}

struct StartTag {
    attributes: usize,
    prefixes_in_scope: usize,
    declares_namespace: bool,
}

impl StartTag {
    fn count(mut text: &[u8], prefixes_in_scope: usize) -> Result<Self, &'static str> {
        let mut tag = Self { attributes: 0, prefixes_in_scope, declares_namespace: false };
        while let Some((name, rest)) = split_attribute(text) {
            // The parser takes `PREFIX:xmlns` for a declaration too.
            let is_declaration = name.split(|byte| *byte == b':').any(|part| part == b"xmlns");
            if is_declaration && text.len() - rest.len() > DECLARATION_BYTES_MAX {
                return Err("a namespace declaration is too long");
            }
            // A default namespace replaces the inherited one, so only a repeated one adds to the scope.
            let is_first_default = name == b"xmlns" && !tag.declares_namespace;
            tag.attributes += 1;
            tag.prefixes_in_scope += usize::from(is_declaration && !is_first_default);
            tag.declares_namespace |= is_declaration;
            text = rest;
        }
        Ok(tag)
    }

    const fn comparisons(&self) -> usize {
        let lookups = (self.attributes + 1) * self.prefixes_in_scope;
        let inherited = if self.declares_namespace { self.prefixes_in_scope.pow(2) } else { 0 };
        lookups + (self.attributes.pow(2) + inherited) / 2
    }
}
