//! A bucket's website settings, and the redirects that they define.

use protocol_base::limits::S3_RULES_MAX;
use serde::{Deserialize, Serialize};

use super::encode_path;
use crate::metadata::name::ObjectKey;

/// How a bucket is served as a website.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Website {
    /// Every request goes to the same path on another host.
    Elsewhere { host: String, scheme: Option<Scheme> },
    Pages {
        /// The name of the object that stands for its folder, such as `index.html`.
        index: String,
        /// The object to send with status 404.
        error: Option<ObjectKey>,
        /// The first rule that matches a request applies.
        rules: Vec<RoutingRule>,
    },
}

/// The scheme of a redirect. Without one, that of the request is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scheme {
    Http,
    Https,
}

impl Scheme {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Http, Self::Https].into_iter().find(|scheme| scheme.name() == name)
    }
}

/// A redirect and the requests that it applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutingRule {
    /// The requested key starts with this.
    pub prefix: Option<String>,
    /// 403 or 404. Either means that the key has no public object.
    pub on_error: Option<u16>,
    pub host: Option<String>,
    pub scheme: Option<Scheme>,
    /// Replaces the whole key.
    pub key: Option<String>,
    /// Replaces the matched prefix.
    pub key_prefix: Option<String>,
    /// The response's status. The default is 301.
    pub status: Option<u16>,
}

impl RoutingRule {
    /// Returns the path to redirect to, if the rule applies to a key.
    #[must_use]
    pub fn path_for(&self, key: &str, is_missing: bool) -> Option<String> {
        let rest = key.strip_prefix(self.prefix.as_deref().unwrap_or_default())?;
        let target = match (&self.key, &self.key_prefix) {
            (Some(whole), _) => whole.clone(),
            (None, Some(prefix)) => format!("{prefix}{rest}"),
            (None, None) => key.to_owned(),
        };
        // Single-page applications route by the fragment. Only the rule may introduce one.
        let replacement = self.key.as_ref().or(self.key_prefix.as_ref());
        let path = match replacement.and_then(|text| text.find('#')) {
            Some(at) => {
                format!("/{}#{}", encode_path(&target[..at]), encode_path(&target[at + 1..]))
            }
            None => format!("/{}", encode_path(&target)),
        };
        (self.on_error.is_some() == is_missing).then_some(path)
    }

    fn defect(&self) -> Option<&'static str> {
        let Self { on_error, host, scheme, key, key_prefix, status, .. } = self;
        if on_error.is_some_and(|code| ![403, 404].contains(&code)) {
            Some("a routing rule can depend only on the error codes 403 and 404")
        } else if status.is_some_and(|code| ![301, 302, 303, 307, 308].contains(&code)) {
            Some("the code of a redirect must be 301, 302, 303, 307 or 308")
        } else if key.is_some() && key_prefix.is_some() {
            Some("a redirect can replace the key or its prefix, but not both")
        } else if host.is_none() && scheme.is_none() && key.is_none() && key_prefix.is_none() {
            Some("a redirect must change the host, the protocol or the key")
        } else {
            host.as_deref().and_then(host_defect)
        }
    }
}

impl Website {
    /// Returns what is wrong with the settings, if anything.
    pub(in crate::metadata) fn defect(&self) -> Option<&'static str> {
        match self {
            Self::Elsewhere { host, .. } => host_defect(host),
            Self::Pages { index, .. } if index.contains('/') || ObjectKey::new(index).is_err() => {
                Some("the index document must be a name without a slash, such as index.html")
            }
            Self::Pages { rules, .. } if rules.len() > S3_RULES_MAX => {
                Some("a website can have at most 100 routing rules")
            }
            Self::Pages { rules, .. } => rules.iter().find_map(RoutingRule::defect),
        }
    }
}

fn host_defect(host: &str) -> Option<&'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte);
    let is_valid = (1..=255).contains(&host.len()) && host.bytes().all(is_allowed);
    (!is_valid).then_some("the host of a redirect must be a host name, optionally with a port")
}
