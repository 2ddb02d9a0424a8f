//! Validation and normalisation of endpoint addresses.

use std::net::IpAddr;

use protocol_base::{Fault, Kind};
use url::Url;

/// Where `shoald` listens by default.
pub const DEFAULT: &str = "http://127.0.0.1:4780";

/// Parses a list of addresses, skipping blank entries.
pub fn parse_all(texts: &[String]) -> Result<Vec<Url>, Fault> {
    texts.iter().map(|text| text.trim()).filter(|text| !text.is_empty()).map(parse).collect()
}

/// Returns the base URL of a peer, ending in a slash. The scheme defaults to `https`, or to `http`
/// for this machine.
fn parse(text: &str) -> Result<Url, Fault> {
    let invalid = |reason: &str| {
        // Credentials and query strings may hold secrets.
        let shown = text.rsplit('@').next().and_then(|rest| rest.split('?').next()).unwrap_or(text);
        let detail =
            format!("invalid endpoint {shown:?}: {reason}; expected a URL such as {DEFAULT}");
        Fault::new(Kind::Invalid, detail)
    };
    // URL parsing would drop line breaks, and read a bare port as an IPv4 address.
    if text.contains(char::is_whitespace) || text.matches("://").count() > 1 {
        return Err(invalid("it is not a single address (separate endpoints with commas)"));
    }
    let (scheme, rest) = text.split_once("://").unwrap_or_else(|| {
        let is_local = Url::parse(&format!("http://{text}")).is_ok_and(|url| is_loopback(&url));
        (if is_local { "http" } else { "https" }, text)
    });
    if rest.starts_with('/') || rest.trim_end_matches('/').bytes().all(|byte| byte.is_ascii_digit())
    {
        return Err(invalid("the host is missing"));
    }
    let mut url =
        Url::parse(&format!("{scheme}://{rest}")).map_err(|error| invalid(&error.to_string()))?;
    let is_scheme = |word: &str| matches!(word, "http" | "https");
    if !is_scheme(url.scheme()) || (url.port().is_none() && url.host_str().is_none_or(is_scheme)) {
        return Err(invalid("it must start with http:// or https://"));
    }
    if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
        return Err(invalid("credentials and query strings are not supported (use --token)"));
    }
    // A URL copied from the web console or from an API call names the same peer.
    url.set_fragment(None);
    let path = url.path().trim_end_matches('/');
    url.set_path(&format!("{}/", path.strip_suffix("/api/v1").unwrap_or(path)));
    Ok(url)
}

/// Returns whether `url` always leads to this machine.
pub fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    // The HTTP client resolves `localhost` without DNS.
    host == "localhost"
        || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn normalises_equivalent_addresses() {
        for text in
            ["HTTPS://Peer", "https://peer:443/", "https://peer/api/v1/", "https://peer/#/files"]
        {
            assert_eq!(parse(text).unwrap().as_str(), "https://peer/", "{text}");
        }
    }

    #[test]
    fn an_address_without_a_scheme_means_https_beyond_loopback() {
        for (text, scheme) in [
            ("peer:4780", "https"),
            ("192.0.2.7:4780", "https"),
            ("localhost.example:4780", "https"),
            ("localhost:4780", "http"),
            ("[::1]:4780", "http"),
            ("http://peer:4780", "http"),
        ] {
            assert_eq!(parse(text).unwrap().scheme(), scheme, "{text}");
        }
    }

    #[test]
    fn rejects_ambiguous_addresses() {
        for text in [
            "4780",
            ":4780",
            "http://4780/",
            "http//peer:4780",
            "https:/peer",
            "a\nb",
            "http://a/;http://b/",
            "/ip4/127.0.0.1/tcp/4781",
            "http://ann:secret@peer",
            "http://peer?token=secret",
        ] {
            let detail = parse(text).unwrap_err().detail;
            assert!(
                detail.starts_with("invalid endpoint") && !detail.contains("secret"),
                "{detail}"
            );
        }
    }
}
