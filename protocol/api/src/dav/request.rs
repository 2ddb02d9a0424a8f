//! Parses the bodies of PROPFIND, PROPPATCH and LOCK. Unknown elements are ignored, as RFC 4918
//! requires.

use protocol_base::Fault;
use roxmltree::{Document, Node};

use super::invalid;
use super::xml::{self, DAV, PropertyName};

/// Maximum number of properties in one request. A listing repeats them for each file.
const PROPERTIES_MAX: usize = 128;

/// What a PROPFIND asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PropertyQuery {
    /// Whether it asks for the usual live properties and all custom ones.
    pub wants_all: bool,
    /// Whether it asks for their names only.
    pub omits_values: bool,
    /// The properties that it names, without repeats.
    pub names: Vec<PropertyName>,
}

impl PropertyQuery {
    /// Parses a `propfind` document. An empty body asks for all properties.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Invalid`] if it is malformed or exceeds a limit.
    pub fn parse(body: &[u8]) -> Result<Self, Fault> {
        if body.trim_ascii().is_empty() {
            return Ok(Self { wants_all: true, ..Self::default() });
        }
        let document = xml::parse(body)?;
        let root = root(&document, "propfind")?;
        let [all, omits_values, named] =
            ["allprop", "propname", "prop"].map(|name| child(root, name).is_some());
        if u8::from(all) + u8::from(omits_values) + u8::from(named) != 1 {
            return Err(invalid("propfind needs exactly one of allprop, propname and prop"));
        }
        let lists = root.children().filter(|it| is(*it, "prop") || (all && is(*it, "include")));
        let mut names: Vec<_> = lists.flat_map(elements).map(PropertyName::of).collect();
        names.sort();
        names.dedup();
        Ok(Self { wants_all: !named, omits_values, names: bounded(names)? })
    }

    /// Returns whether it names a property in the `DAV:` namespace.
    #[must_use]
    pub fn names_dav(&self, local: &str) -> bool {
        self.names.iter().any(|name| name.in_dav() == Some(local))
    }
}

/// One instruction of a PROPPATCH.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyUpdate {
    /// The property.
    pub name: PropertyName,
    /// The whole element, or `None` to remove the property.
    pub(super) element: Option<String>,
    /// The text at the start of the element.
    pub(super) text: String,
}

impl PropertyUpdate {
    /// Parses a `propertyupdate` document into its instructions, in order.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Invalid`] if it is malformed, is empty or exceeds a limit.
    pub fn parse(body: &[u8]) -> Result<Vec<Self>, Fault> {
        let document = xml::parse(body)?;
        let mut updates = Vec::new();
        let root = root(&document, "propertyupdate")?;
        for action in root.children().filter(|it| is(*it, "set") || is(*it, "remove")) {
            for property in action.children().filter(|it| is(*it, "prop")).flat_map(elements) {
                let element = is(action, "set").then(|| {
                    let mut element = String::new();
                    xml::write_element(property, &mut element);
                    element
                });
                let text = property.text().unwrap_or_default().trim().to_owned();
                updates.push(Self { name: PropertyName::of(property), element, text });
            }
        }
        if updates.is_empty() {
            return Err(invalid("propertyupdate sets and removes no property"));
        }
        bounded(updates)
    }
}

/// A request for a new write lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockRequest {
    /// False for a shared lock.
    pub is_exclusive: bool,
    /// The XML content by which the client describes itself.
    pub(super) owner: String,
}

impl LockRequest {
    /// Parses a `lockinfo` document.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Invalid`] if it is malformed or exceeds a limit.
    pub fn parse(body: &[u8]) -> Result<Self, Fault> {
        let document = xml::parse(body)?;
        let root = root(&document, "lockinfo")?;
        let has = |outer, inner| child(root, outer).and_then(|it| child(it, inner)).is_some();
        let is_exclusive = has("lockscope", "exclusive");
        if !has("locktype", "write") || is_exclusive == has("lockscope", "shared") {
            return Err(invalid("lockinfo needs the locktype write and one lockscope"));
        }
        let mut owner = String::new();
        if let Some(element) = child(root, "owner") {
            xml::write_content(element, &mut owner);
        }
        Ok(Self { is_exclusive, owner })
    }
}

fn is(node: Node<'_, '_>, name: &str) -> bool {
    node.has_tag_name((DAV, name))
}

fn child<'a, 'input>(parent: Node<'a, 'input>, name: &str) -> Option<Node<'a, 'input>> {
    parent.children().find(|it| is(*it, name))
}

fn elements<'a, 'input>(parent: Node<'a, 'input>) -> Vec<Node<'a, 'input>> {
    parent.children().filter(Node::is_element).collect()
}

fn root<'a, 'input>(document: &'a Document<'input>, name: &str) -> Result<Node<'a, 'input>, Fault> {
    let root = Some(document.root_element()).filter(|root| is(*root, name));
    root.ok_or_else(|| invalid(format!("the XML body must be a {name} element of namespace DAV:")))
}

fn bounded<T>(properties: Vec<T>) -> Result<Vec<T>, Fault> {
    if properties.len() > PROPERTIES_MAX {
        return Err(invalid(format!("a request may name at most {PROPERTIES_MAX} properties")));
    }
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use super::{LockRequest, PropertyQuery};

    #[test]
    fn a_query_has_one_form() {
        let parse = |inner: &str| {
            PropertyQuery::parse(format!("<propfind xmlns='DAV:'>{inner}</propfind>").as_bytes())
        };
        assert_eq!(parse("<unknown/><allprop/>"), PropertyQuery::parse(b"\r\n"));
        let named = parse("<prop><getetag/><getetag/><getetag xmlns='x'/></prop>").unwrap();
        assert!(!named.wants_all && named.names.len() == 2 && named.names_dav("getetag"));
        assert!(parse("<allprop/><include><a/></include>").unwrap().names_dav("a"));
        assert!(parse("<propname/>").unwrap().omits_values);
        assert!(parse("").is_err() && parse("<allprop/><prop/>").is_err());
        assert!(PropertyQuery::parse(b"<propfind><allprop/></propfind>").is_err());
    }

    #[test]
    fn a_lock_request_needs_a_type_and_a_scope() {
        let parse = |inner: &str| {
            let body =
                format!("<lockinfo xmlns='DAV:'><locktype><write/></locktype>{inner}</lockinfo>");
            LockRequest::parse(body.as_bytes())
        };
        let lock =
            parse("<lockscope><exclusive/></lockscope><owner><href>a</href></owner>").unwrap();
        assert_eq!((lock.is_exclusive, &*lock.owner), (true, "<href xmlns=\"DAV:\">a</href>"));
        assert!(!parse("<lockscope><shared/></lockscope>").unwrap().is_exclusive);
        assert!(parse("").is_err());
    }
}
