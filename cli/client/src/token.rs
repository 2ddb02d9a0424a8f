//! Finds the API token, and restricts the endpoints that it is sent to.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use cli_base::address::is_loopback;
use etcetera::BaseStrategy;
use protocol_base::{Fault, Kind};
use reqwest::Url;
use reqwest::header::HeaderValue;

/// Name of the file in a daemon's data directory.
const FILE_NAME: &str = "admin-token";
/// Most bytes read from a file or prompt that should hold a token.
pub const TOKEN_BYTES_MAX: u64 = 4096;

/// An `Authorization` header and its origin.
#[derive(Clone, Debug, Default)]
pub enum Token {
    #[default]
    None,
    /// From the command line or the environment. Sent to every endpoint.
    Explicit(HeaderValue),
    /// From a profile. Sent only to that profile's endpoints.
    Saved {
        header: HeaderValue,
        endpoints: Vec<Url>,
        /// How to get a new token for the profile.
        renewal: String,
    },
    /// The local daemon's admin token. Sent only to loopback endpoints.
    LocalAdmin(HeaderValue),
}

impl Token {
    pub fn given(token: &str) -> Result<Self, Fault> {
        validate(token).map(Self::Explicit)
    }

    pub(crate) fn saved(token: &str, endpoints: Vec<Url>, renewal: String) -> Result<Self, Fault> {
        Ok(Self::Saved { header: validate(token)?, endpoints, renewal })
    }

    /// Returns the given token, or else the one in the daemon's default data directory.
    pub fn choose(given: Option<&str>) -> Result<Self, Fault> {
        if let Some(given) = given {
            return Self::given(given);
        }
        let directory = etcetera::choose_base_strategy().map(|dirs| dirs.data_dir().join("shoal"));
        let found = directory.ok().and_then(|directory| read(&directory.join(FILE_NAME)));
        Ok(found.map_or(Self::None, Self::LocalAdmin))
    }

    /// Returns the header for requests to `url`, if they get one.
    pub(crate) fn header_for(&self, url: &Url) -> Option<HeaderValue> {
        match self {
            Self::None => None,
            Self::Explicit(header) => Some(header.clone()),
            Self::LocalAdmin(header) => is_loopback(url).then(|| header.clone()),
            Self::Saved { header, endpoints, .. } => {
                endpoints.contains(url).then(|| header.clone())
            }
        }
    }

    /// Explains a 401 response from `url`: which token was sent, and what to do.
    pub fn rejection(&self, url: &Url) -> String {
        let advice = match (self, self.header_for(url).is_some()) {
            (Self::Explicit(_), _) => {
                "the token is invalid or revoked, or has expired; pass another with --token or SHOAL_TOKEN"
            }
            (Self::Saved { renewal, .. }, true) => {
                &format!("the profile's token is invalid or revoked, or has expired; {renewal}")
            }
            (Self::Saved { .. }, false) => {
                "the profile's token was not sent because this endpoint is not in the profile; run `shoal login` for it, or use --token or SHOAL_TOKEN"
            }
            (Self::LocalAdmin(_), true) => {
                "the local daemon's admin token is not valid here; run `shoal login`, or use --token or SHOAL_TOKEN"
            }
            (Self::LocalAdmin(_) | Self::None, _) => {
                "run `shoal login`, or give it with --token or SHOAL_TOKEN"
            }
        };
        advice.to_owned()
    }
}

fn read(path: &Path) -> Option<HeaderValue> {
    let mut text = String::new();
    File::open(path).ok()?.take(TOKEN_BYTES_MAX).read_to_string(&mut text).ok()?;
    let token = text.trim();
    if token.is_empty() { None } else { header(token) }
}

fn header(token: &str) -> Option<HeaderValue> {
    let is_token = token.bytes().all(|byte| byte.is_ascii_graphic());
    let mut header = HeaderValue::from_str(&format!("Bearer {token}")).ok()?;
    header.set_sensitive(true);
    is_token.then_some(header)
}

fn validate(token: &str) -> Result<HeaderValue, Fault> {
    let token = token.trim();
    if token.is_empty() {
        return Err(Fault::new(Kind::Invalid, "the token is empty; `shoal key create` issues one"));
    }
    header(token).ok_or_else(|| {
        Fault::new(Kind::Invalid, "the token contains spaces or invalid characters; copy it again")
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Token, header, read};

    #[test]
    fn sends_the_local_admin_token_only_to_loopback() {
        let is_sent = |token: &Token, url: &str| token.header_for(&url.parse().unwrap()).is_some();
        let found = Token::LocalAdmin(header("secret").unwrap());
        let given = Token::Explicit(header("secret").unwrap());
        for url in ["http://127.0.0.1:1", "http://127.9.8.7", "http://[::1]:1", "http://localhost"]
        {
            assert!(is_sent(&found, url) && is_sent(&given, url), "{url}");
        }
        for url in [
            "http://192.168.0.1",
            "http://localhost.example",
            "http://127.0.0.1.example",
            "http://127.0.0.1@example",
            "http://[::2]",
            "http://0.0.0.0",
            "http://example",
        ] {
            assert!(!is_sent(&found, url) && is_sent(&given, url), "{url}");
        }
        assert!(!format!("{found:?}").contains("secret"));
    }

    #[test]
    fn ignores_an_invalid_token_file() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("admin-token");
        assert_eq!(read(&path), None);
        for (text, is_token) in
            [("abc\n", true), ("", false), ("\n", false), ("a b", false), ("ä", false)]
        {
            fs::write(&path, text).unwrap();
            assert_eq!(read(&path).is_some(), is_token, "{text:?}");
        }
    }

    #[test]
    fn validates_an_explicit_token() {
        assert!(matches!(Token::choose(Some(" abc\n")), Ok(Token::Explicit(_))));
        assert!(Token::choose(Some("a b")).is_err());
        assert!(Token::choose(Some("a\u{7f}")).is_err());
    }
}
