//! Screens an XML request body before it reaches the parser.

use crate::limits::{S3_XML_BYTES_MAX, S3_XML_DEPTH_MAX};

/// Why an XML body is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum XmlError {
    /// It is too large.
    #[error("the XML body exceeds {S3_XML_BYTES_MAX} bytes")]
    TooLarge,
    /// Its elements nest too deeply.
    #[error("the XML body nests more than {S3_XML_DEPTH_MAX} elements")]
    TooDeep,
    /// The parser would skip this markup, and so change the meaning of a key or prefix.
    #[error("the XML body contains a CDATA section or a DTD; use character references")]
    Declaration,
    /// A tag or comment does not end.
    #[error("the XML body is truncated")]
    Truncated,
}

/// Checks the size, depth and markup of an XML document. It does not check well-formedness.
///
/// # Errors
/// See [`XmlError`].
pub fn check_xml(mut rest: &[u8]) -> Result<(), XmlError> {
    if rest.len() > S3_XML_BYTES_MAX {
        return Err(XmlError::TooLarge);
    }
    let mut depth: usize = 0;
    while let Some(open) = rest.iter().position(|byte| *byte == b'<') {
        rest = match &rest[open + 1..] {
            [b'!', b'-', b'-', comment @ ..] => after(comment, b"-->")?,
            [b'!', ..] => return Err(XmlError::Declaration),
            [b'?', instruction @ ..] => after(instruction, b"?>")?,
            tag => {
                let (inside, rest) = tag.split_at(tag_end(tag)?);
                if inside.starts_with(b"/") {
                    depth = depth.saturating_sub(1);
                } else if depth == S3_XML_DEPTH_MAX {
                    return Err(XmlError::TooDeep);
                } else if !inside.ends_with(b"/") {
                    depth += 1;
                }
                rest
            }
        };
    }
    Ok(())
}

fn after<'a>(text: &'a [u8], end: &[u8]) -> Result<&'a [u8], XmlError> {
    let start = text.windows(end.len()).position(|window| window == end);
    Ok(&text[start.ok_or(XmlError::Truncated)? + end.len()..])
}

/// Returns the position of the first `>` outside attribute values.
fn tag_end(tag: &[u8]) -> Result<usize, XmlError> {
    let mut quote = None;
    for (position, byte) in tag.iter().enumerate() {
        match (quote, *byte) {
            (None, b'>') => return Ok(position),
            (None, b'"' | b'\'') => quote = Some(*byte),
            (Some(open), byte) if open == byte => quote = None,
            _ => {}
        }
    }
    Err(XmlError::Truncated)
}

#[cfg(test)]
mod tests {
    use super::{XmlError, check_xml};

    #[test]
    fn depth_counts_only_open_elements() {
        let nested = |tag: &str, depth| check_xml(tag.repeat(depth).as_bytes());
        assert_eq!(nested("<a>", 16), Ok(()));
        assert_eq!(nested("<a>", 17), Err(XmlError::TooDeep));
        assert_eq!(nested("<a b='/>'><!-- </a> -->", 17), Err(XmlError::TooDeep));
        assert_eq!(nested("<?xml version=\"1.0\"?><a><b/></a>", 100), Ok(()));
    }

    #[test]
    fn markup_that_the_parser_skips_is_rejected() {
        assert_eq!(check_xml(b"<Prefix><![CDATA[tmp/]]></Prefix>"), Err(XmlError::Declaration));
        assert_eq!(check_xml(b"<!DOCTYPE a><a/>"), Err(XmlError::Declaration));
        assert_eq!(check_xml(b"<a><b"), Err(XmlError::Truncated));
    }
}
