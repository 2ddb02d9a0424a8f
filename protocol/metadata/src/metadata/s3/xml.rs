//! Screens an XML request body before it reaches the parser.

use protocol_base::limits::{S3_XML_BYTES_MAX, S3_XML_DEPTH_MAX};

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
pub fn check_xml(mut rest: &[u8]) -> Result<(), XmlError> {
    if rest.len() > S3_XML_BYTES_MAX {
        return Err(XmlError::TooLarge);
    }
    let mut depth: usize = 0;
    while let Some(token) = next_token(&mut rest)? {
        match token {
            Token::Start { .. } if depth == S3_XML_DEPTH_MAX => return Err(XmlError::TooDeep),
            Token::Start { is_empty, .. } => depth += usize::from(!is_empty),
            Token::End(_) => depth = depth.saturating_sub(1),
            Token::Text(_) => {}
        }
    }
    Ok(())
}

/// Returns whether an XML 1.0 document can contain `character`.
#[must_use]
pub const fn is_xml_char(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

#[derive(Clone, Copy, Debug)]
pub enum Token<'a> {
    Start {
        name: &'a [u8],
        attributes: &'a [u8],
        is_empty: bool,
    },
    End(&'a [u8]),
    /// Text with its references unresolved. A comment splits it into two tokens.
    Text(&'a [u8]),
}

/// Removes the next token from `rest`, skipping comments and processing instructions.
///
/// # Errors
/// The markup is malformed or unsupported.
pub fn next_token<'a>(rest: &mut &'a [u8]) -> Result<Option<Token<'a>>, XmlError> {
    loop {
        match *rest {
            [] => return Ok(None),
            [b'<', b'!', b'-', b'-', comment @ ..] => *rest = after(comment, b"-->")?,
            [b'<', b'!', ..] => return Err(XmlError::Declaration),
            [b'<', b'?', instruction @ ..] => *rest = after(instruction, b"?>")?,
            [b'<', tag @ ..] => {
                let end = tag_end(tag)?;
                *rest = &tag[end + 1..];
                return Ok(Some(tag_token(&tag[..end])));
            }
            text => {
                let end = text.iter().position(|byte| *byte == b'<').unwrap_or(text.len());
                *rest = &text[end..];
                return Ok(Some(Token::Text(&text[..end])));
            }
        }
    }
}

/// Parses what is between `<` and `>`.
/// Returns the name of the first attribute, and what follows its value.
pub fn split_attribute(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, rest) = text.split_at(text.iter().position(|byte| *byte == b'=')?);
    let [quote @ (b'"' | b'\''), value @ ..] = rest[1..].trim_ascii_start() else { return None };
    Some((name.trim_ascii(), &value[value.iter().position(|byte| byte == quote)? + 1..]))
}

fn tag_token(tag: &[u8]) -> Token<'_> {
    if let Some(name) = tag.strip_prefix(b"/") {
        return Token::End(name.trim_ascii_end());
    }
    let (tag, is_empty) = tag.strip_suffix(b"/").map_or((tag, false), |tag| (tag, true));
    let end = tag.iter().position(u8::is_ascii_whitespace).unwrap_or(tag.len());
    Token::Start { name: &tag[..end], attributes: &tag[end..], is_empty }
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
