//! The `If` header (RFC 4918, section 10.4). It is both a precondition and the way to submit lock
//! tokens.

use protocol_base::Fault;

use super::invalid;

/// Maximum number of conditions in one header. A client sends one for each lock that it holds in a folder.
const CONDITIONS_MAX: usize = 256;

/// Longest resource URL, which every list after it repeats. A fully escaped key has 3,072 bytes.
const URL_BYTES_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq)]
struct IfCondition {
    is_negated: bool,
    is_token: bool,
    /// A lock token, or an entity tag with its quotes.
    text: String,
}

/// Conditions that must all hold for one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ConditionList {
    /// `None` for the resource of the request.
    url: Option<String>,
    conditions: Vec<IfCondition>,
}

/// What conditions are compared with. The default describes a missing resource.
#[derive(Clone, Debug, Default)]
pub struct ResourceState {
    /// The entity tag with its quotes.
    pub etag: Option<String>,
    /// The tokens of the locks that apply.
    pub tokens: Vec<String>,
}

/// A parsed `If` header. The default, an absent header, always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IfHeader(Vec<ConditionList>);

impl IfHeader {
    /// Parses the header's value.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Invalid`] if it is malformed or has too many conditions.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        let header = lists(text).map(Self).filter(|header| !header.0.is_empty());
        header.filter(|header| header.conditions().count() <= CONDITIONS_MAX).ok_or_else(|| {
            invalid(format!(
                "the If header must have 1 to {CONDITIONS_MAX} conditions, in lists such as \
                 (<TOKEN> [\"ETAG\"]), and URLs of at most {URL_BYTES_MAX} bytes"
            ))
        })
    }

    /// Returns whether any list holds. `state_of` receives each list's URL, if it has one.
    ///
    /// # Errors
    /// Those of `state_of`.
    pub fn holds<E>(
        &self,
        mut state_of: impl FnMut(Option<&str>) -> Result<ResourceState, E>,
    ) -> Result<bool, E> {
        for list in &self.0 {
            let state = state_of(list.url.as_deref())?;
            let is_met = |condition: &IfCondition| {
                let matches = match condition.is_token {
                    true => state.tokens.contains(&condition.text),
                    false => state.etag.as_ref() == Some(&condition.text),
                };
                matches != condition.is_negated
            };
            if list.conditions.iter().all(is_met) {
                return Ok(true);
            }
        }
        Ok(self.0.is_empty())
    }

    /// Returns whether a lock token appears anywhere in the header.
    #[must_use]
    pub fn submits(&self, token: &str) -> bool {
        self.conditions().any(|condition| condition.is_token && condition.text == token)
    }

    /// Returns whether the result can depend on a file's content.
    #[must_use]
    pub fn tests_etag(&self) -> bool {
        self.conditions().any(|condition| !condition.is_token)
    }

    fn conditions(&self) -> impl Iterator<Item = &IfCondition> {
        self.0.iter().flat_map(|list| &list.conditions)
    }
}

fn lists(text: &str) -> Option<Vec<ConditionList>> {
    let mut rest = text.trim_start();
    let mut url = None;
    let mut lists = Vec::new();
    while !rest.is_empty() {
        if let Some(tag) = enclosed(&mut rest, '<', '>') {
            if tag.len() > URL_BYTES_MAX {
                return None;
            }
            url = Some(tag);
        }
        rest = rest.strip_prefix('(')?.trim_start();
        let mut conditions = vec![condition(&mut rest)?];
        while !rest.starts_with(')') {
            conditions.push(condition(&mut rest)?);
        }
        rest = rest.strip_prefix(')')?.trim_start();
        // Each list copies its URL, so the bound must apply while parsing.
        if lists.len() == CONDITIONS_MAX {
            return None;
        }
        lists.push(ConditionList { url: url.map(str::to_owned), conditions });
    }
    Some(lists)
}

fn condition(rest: &mut &str) -> Option<IfCondition> {
    let negation = rest.split_at_checked(3).filter(|(word, _)| word.eq_ignore_ascii_case("not"));
    let is_negated = negation.is_some();
    if let Some((_, after)) = negation {
        *rest = after.trim_start();
    }
    let is_token = rest.starts_with('<');
    let text = if is_token { enclosed(rest, '<', '>') } else { enclosed(rest, '[', ']') }?;
    Some(IfCondition { is_negated, is_token, text: text.to_owned() })
}

/// Takes the text between two delimiters from the start of `rest`, and any space after it.
fn enclosed<'a>(rest: &mut &'a str, open: char, close: char) -> Option<&'a str> {
    let text: &'a str = rest;
    let (inside, after) = text.strip_prefix(open)?.split_once(close)?;
    *rest = after.trim_start();
    Some(inside.trim())
}

#[cfg(test)]
mod tests {
    use super::{IfHeader, ResourceState};

    /// Evaluates a header where only the request's resource and `/same` exist.
    fn holds(text: &str) -> bool {
        let state_of = |url: Option<&str>| {
            let state =
                ResourceState { etag: Some("\"e\"".to_owned()), tokens: vec!["t".to_owned()] };
            Ok::<_, ()>(if url.is_none_or(|url| url == "/same") {
                state
            } else {
                ResourceState::default()
            })
        };
        IfHeader::parse(text).unwrap().holds(state_of).unwrap()
    }

    #[test]
    fn one_list_must_hold_entirely() {
        for (text, expected) in [
            ("(<t> [\"e\"])", true),
            ("(<t> [\"x\"])", false),
            ("(<x>) (Not <DAV:no-lock>)", true),
            ("(not<t>)", false),
            ("([W/\"e\"])", false),
            ("</other> (<x>) (<t>)", false),
            ("</other> (<t>) </same> (<t>)", true),
        ] {
            assert_eq!(holds(text), expected, "{text}");
        }
    }

    #[test]
    fn a_token_is_submitted_even_if_its_list_fails() {
        let header = IfHeader::parse("</a> (<t> [\"x\"])").unwrap();
        assert!(header.submits("t") && !header.submits("/a") && header.tests_etag());
    }

    #[test]
    fn malformed_headers_are_rejected() {
        let long = "(<t>)".repeat(257);
        for text in ["", "()", "(<t>", "<t>", "(t)", "(Not)", "(<t>) x", long.as_str()] {
            assert!(IfHeader::parse(text).is_err(), "{text}");
        }
    }
}
