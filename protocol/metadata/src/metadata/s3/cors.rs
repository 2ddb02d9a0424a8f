//! Rules for cross-origin requests from browsers.

use serde::{Deserialize, Serialize};

/// Headers that a preflight may name, each of which is compared with every pattern. The HTTP server
/// would refuse a request with more.
const REQUEST_HEADERS_MAX: usize = 100;

/// One CORS rule. A pattern may contain one `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorsRule {
    /// A name for the rule.
    pub id: Option<String>,
    /// Patterns of allowed origins.
    pub origins: Vec<String>,
    /// Allowed methods.
    pub methods: Vec<String>,
    /// Patterns of the request headers that a preflight may ask for.
    pub headers: Vec<String>,
    /// Response headers that scripts may read.
    pub expose: Vec<String>,
    /// How long a browser may cache a preflight response.
    pub max_age_s: Option<u32>,
}

impl CorsRule {
    /// Returns the origin pattern under which the rule allows a request, if it does.
    #[must_use]
    pub fn allows(&self, origin: &str, method: &str, headers: &[&str]) -> Option<&str> {
        if headers.len() > REQUEST_HEADERS_MAX || !self.methods.iter().any(|each| each == method) {
            return None;
        }
        let allowed: Vec<_> = self.headers.iter().map(|pattern| matcher(pattern)).collect();
        if !headers.iter().all(|header| allowed.iter().any(|matches| matches(header))) {
            return None;
        }
        self.origins.iter().map(String::as_str).find(|pattern| matcher(pattern)(origin))
    }

    /// Returns what is wrong with the rule, if anything.
    pub(in crate::metadata) fn defect(&self) -> Option<&'static str> {
        let is_known =
            |method: &String| ["GET", "HEAD", "PUT", "POST", "DELETE"].contains(&&**method);
        let mut texts = self.origins.iter().chain(&self.headers).chain(&self.expose);
        if self.origins.is_empty() || self.methods.is_empty() {
            Some("a CORS rule needs an allowed origin and an allowed method")
        } else if !self.methods.iter().all(is_known) {
            Some("a CORS rule can allow only GET, HEAD, PUT, POST and DELETE")
        } else if texts.any(|text| {
            text.matches('*').count() > 1 || !text.bytes().all(|byte| byte.is_ascii_graphic())
        }) {
            Some("origins and headers in a CORS rule must be visible ASCII with at most one *")
        } else {
            None
        }
    }
}

/// Returns a test for a pattern that ignores case. Its cost is bounded by the pattern's length,
/// however long the text is.
fn matcher(pattern: &str) -> impl Fn(&str) -> bool {
    let ends = pattern.split_once('*');
    move |text| match ends {
        None => pattern.eq_ignore_ascii_case(text),
        Some((head, tail)) => {
            let text = text.as_bytes();
            text.len() >= head.len() + tail.len()
                && text[..head.len()].eq_ignore_ascii_case(head.as_bytes())
                && text[text.len() - tail.len()..].eq_ignore_ascii_case(tail.as_bytes())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CorsRule;

    #[test]
    fn a_rule_must_allow_the_origin_the_method_and_every_header() {
        let rule = CorsRule {
            origins: vec!["https://*.example.com".to_owned()],
            methods: vec!["PUT".to_owned()],
            headers: vec!["x-amz-*".to_owned()],
            ..CorsRule::default()
        };
        assert!(rule.allows("https://a.example.com", "PUT", &["X-Amz-Date"]).is_some());
        assert!(rule.allows("https://a.example.com", "GET", &[]).is_none());
        assert!(rule.allows("https://a.example.com", "PUT", &["x-amz-date", "range"]).is_none());
        assert!(rule.allows("https://a.example.com.test", "PUT", &[]).is_none());
    }
}
