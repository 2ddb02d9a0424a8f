//! API tokens, and the endpoints that each may be sent to.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use etcetera::BaseStrategy;
use protocol::{Fault, Kind};
use reqwest::Url;
use reqwest::header::HeaderValue;

use crate::client::address::is_loopback;

/// Name of the file in a daemon's data directory.
const FILE_NAME: &str = "admin-token";
/// Most bytes read from a file or prompt that should hold a token.
pub(crate) const TOKEN_BYTES_MAX: u64 = 4096;

/// An `Authorization` header and its origin.
#[derive(Clone, Debug, Default)]
pub(crate) enum Token {
    #[default]
    None,
    /// From the command line or the environment. Sent to every endpoint.
    Given(HeaderValue),
    /// From a profile. Sent only to that profile's endpoints.
    Saved(HeaderValue, Vec<Url>),
    /// The local daemon's admin token. Sent only to loopback endpoints.
    Found(HeaderValue),
}

impl Token {
    pub(crate) fn given(token: &str) -> Result<Self, Fault> {
        validate(token).map(Self::Given)
    }

    pub(crate) fn saved(token: &str, endpoints: Vec<Url>) -> Result<Self, Fault> {
        Ok(Self::Saved(validate(token)?, endpoints))
    }

    /// Returns the given token, or else the one in the daemon's default data directory.
    pub(crate) fn choose(given: Option<&str>) -> Result<Self, Fault> {
        if let Some(given) = given {
            return Self::given(given);
        }
        let directory = etcetera::choose_base_strategy().map(|dirs| dirs.data_dir().join("shoal"));
        let found = directory.ok().and_then(|directory| read(&directory.join(FILE_NAME)));
        Ok(found.map_or(Self::None, Self::Found))
    }

    /// Returns the header for requests to `url`, if they get one.
    pub(crate) fn of(&self, url: &Url) -> Option<HeaderValue> {
        match self {
            Self::None => None,
            Self::Given(header) => Some(header.clone()),
            Self::Found(header) => is_loopback(url).then(|| header.clone()),
            Self::Saved(header, endpoints) => endpoints.contains(url).then(|| header.clone()),
        }
    }

    /// Explains a 401 response from `url`: which token was sent, and what to do.
    pub(crate) fn rejection(&self, url: &Url) -> &'static str {
        match (self, self.of(url).is_some()) {
            (Self::Given(_), _) => {
                "the token is invalid or revoked, or has expired; pass another with --token or SHOAL_TOKEN"
            }
            (Self::Saved(..), true) => {
                "the profile's token is invalid or revoked, or has expired; run `shoal login` again"
            }
            (Self::Saved(..), false) => {
                "the profile's token was not sent because this endpoint is not in the profile; run `shoal login` for it, or use --token or SHOAL_TOKEN"
            }
            (Self::Found(_), true) => {
                "the local daemon's admin token is not valid here; run `shoal login`, or use --token or SHOAL_TOKEN"
            }
            (Self::Found(_) | Self::None, _) => {
                "run `shoal login`, or give it with --token or SHOAL_TOKEN"
            }
        }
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
    fn a_token_that_was_found_stays_on_this_machine() {
        let goes = |token: &Token, url: &str| token.of(&url.parse().unwrap()).is_some();
        let found = Token::Found(header("secret").unwrap());
        let given = Token::Given(header("secret").unwrap());
        for url in ["http://127.0.0.1:1", "http://127.9.8.7", "http://[::1]:1", "http://localhost"]
        {
            assert!(goes(&found, url) && goes(&given, url), "{url}");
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
            assert!(!goes(&found, url) && goes(&given, url), "{url}");
        }
        assert!(!format!("{found:?}").contains("secret"));
    }

    #[test]
    fn a_file_with_something_else_is_no_token() {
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
    fn a_token_that_was_given_is_checked() {
        assert!(matches!(Token::choose(Some(" abc\n")), Ok(Token::Given(_))));
        assert!(Token::choose(Some("a b")).is_err());
        assert!(Token::choose(Some("a\u{7f}")).is_err());
    }
}
