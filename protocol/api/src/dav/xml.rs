//! Parses XML bodies within limits, and writes parts of them back as self-contained fragments.

use protocol_base::Fault;
use protocol_metadata::metadata::s3::is_xml_char;
use roxmltree::{Document, NS_XML_URI, Node, ParsingOptions};

use super::{invalid, xml_cost};

/// Largest XML request body. Clients send under a kilobyte, and an object's properties have 8 KiB.
pub const BODY_BYTES_MAX: usize = 64 << 10;

/// Maximum number of elements and text nodes in one document.
const NODES_MAX: u32 = 2048;

/// Nesting of elements. It bounds the recursion of [`write_element`].
const DEPTH_MAX: usize = 32;

/// Longest namespace, and longest element name. Responses repeat both for each file.
const NAME_BYTES_MAX: usize = 128;

pub(super) const DAV: &str = "DAV:";

/// The name of a property. Both parts come from a parsed document.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PropertyName {
    pub(super) namespace: String,
    pub(super) local: String,
}

impl PropertyName {
    pub(super) fn of(element: Node<'_, '_>) -> Self {
        let name = element.tag_name();
        let namespace = name.namespace().unwrap_or_default().to_owned();
        Self { namespace, local: name.name().to_owned() }
    }

    /// Returns the local name if the namespace is `DAV:`.
    #[must_use]
    pub fn in_dav(&self) -> Option<&str> {
        (self.namespace == DAV).then_some(self.local.as_str())
    }

    /// Returns it as an empty element, for a document that binds the prefix `D` to `DAV:`.
    #[must_use]
    pub fn to_element(&self) -> String {
        match self.in_dav() {
            Some(local) => format!("<D:{local}/>"),
            None => format!("<{} xmlns=\"{}\"/>", self.local, escape(&self.namespace)),
        }
    }
}

/// Escapes text or an attribute value. The result has no control characters. A character that XML
/// cannot express becomes U+FFFD.
#[must_use]
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in quick_xml::escape::escape(text).chars() {
        match character {
            _ if !is_xml_char(character) => escaped.push(char::REPLACEMENT_CHARACTER),
            _ if character.is_control() => {
                escaped.push_str(&format!("&#{};", u32::from(character)))
            }
            _ => escaped.push(character),
        }
    }
    escaped
}

/// Parses a document. It rejects a DTD, and so every entity definition.
pub(super) fn parse(body: &[u8]) -> Result<Document<'_>, Fault> {
    let error = |reason: String| invalid(format!("invalid XML body: {reason:.200}"));
    if body.len() > BODY_BYTES_MAX {
        return Err(error(format!("it exceeds {BODY_BYTES_MAX} bytes")));
    }
    let text = str::from_utf8(body).map_err(|_| error("it is not UTF-8".to_owned()))?;
    xml_cost::check(body).map_err(|reason| error(reason.to_owned()))?;
    let options = ParsingOptions { nodes_limit: NODES_MAX, ..ParsingOptions::default() };
    let document =
        Document::parse_with_options(text, options).map_err(|cause| error(cause.to_string()))?;
    for element in document.descendants().filter(Node::is_element) {
        if element.ancestors().nth(DEPTH_MAX + 1).is_some() {
            return Err(error(format!("it nests more than {DEPTH_MAX} elements")));
        }
        let name = element.tag_name();
        if name.name().len() > NAME_BYTES_MAX
            || element.namespaces().any(|it| it.uri().len() > NAME_BYTES_MAX)
        {
            return Err(error(format!("a name or namespace exceeds {NAME_BYTES_MAX} bytes")));
        }
        if name.namespace() == Some(NS_XML_URI)
            || element.namespaces().any(|it| it.name().is_some() && it.uri().is_empty())
        {
            return Err(error("a prefix has an empty or reserved namespace".to_owned()));
        }
    }
    Ok(document)
}

/// Writes an element so that it means the same inside any document.
pub(super) fn write_element(element: Node<'_, '_>, out: &mut String) {
    let PropertyName { namespace, local } = PropertyName::of(element);
    out.push_str(&format!("<{local} xmlns=\"{}\"", escape(&namespace)));
    for (index, attribute) in element.attributes().enumerate() {
        let prefix = match attribute.namespace() {
            None => String::new(),
            Some(NS_XML_URI) => "xml:".to_owned(),
            Some(uri) => format!("xmlns:a{index}=\"{}\" a{index}:", escape(uri)),
        };
        out.push_str(&format!(" {prefix}{}=\"{}\"", attribute.name(), escape(attribute.value())));
    }
    out.push('>');
    write_content(element, out);
    out.push_str(&format!("</{local}>"));
}

/// Writes an element's text and child elements. Comments are dropped.
pub(super) fn write_content(element: Node<'_, '_>, out: &mut String) {
    for child in element.children() {
        if child.is_element() {
            write_element(child, out);
        } else if child.is_text() {
            out.push_str(&escape(child.text().unwrap_or_default()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{escape, parse, write_element};

    fn rewritten(text: &str) -> String {
        let mut out = String::new();
        write_element(parse(text.as_bytes()).unwrap().root_element(), &mut out);
        out
    }

    #[test]
    fn a_fragment_declares_its_own_namespaces() {
        let sent =
            "<p:a xmlns:p='urn:p' xml:lang='de' p:b='\"'>1\n<!-- x --><c/><![CDATA[<]]></p:a>";
        let written = "<a xmlns=\"urn:p\" xml:lang=\"de\" xmlns:a1=\"urn:p\" a1:b=\"&quot;\">\
            1&#10;<c xmlns=\"\"></c>&lt;</a>";
        assert_eq!(rewritten(sent), written);
        assert_eq!(rewritten(written), written);
        assert_eq!(escape("a\u{1}\r"), "a\u{fffd}&#13;");
    }

    #[test]
    fn limits_and_declarations_are_enforced() {
        let nested = |depth| format!("{}{}", "<a>".repeat(depth), "</a>".repeat(depth));
        assert!(parse(nested(32).as_bytes()).is_ok());
        for bad in [
            nested(33),
            "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>".to_owned(),
            "<b:a xmlns:b=''/>".to_owned(),
            format!("<a>{}</a>", "<b/>".repeat(3000)),
            format!("<a>{}</a>", " ".repeat(70_000)),
            format!("<a xmlns='{}'/>", "n".repeat(129)),
        ] {
            assert!(parse(bad.as_bytes()).is_err(), "{bad:.60}");
        }
    }
}
