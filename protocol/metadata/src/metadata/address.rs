//! Validates the domains and base URLs at which clients reach a cluster.

use core::net::{Ipv4Addr, Ipv6Addr};

const DOMAIN_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;
const URL_BYTES_MAX: usize = 300;

/// Returns whether `text` is a lower-case host name without a final dot.
#[must_use]
pub fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    let is_numeric = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    !is_numeric && text.len() <= DOMAIN_BYTES_MAX && text.split('.').all(is_label)
}

/// Returns `SCHEME://HOST[:PORT]` in lower case, without a final slash or a default port.
///
/// # Errors
/// A message that shows the expected form.
pub fn parse_base_url(text: &str) -> Result<String, String> {
    (text.len() <= URL_BYTES_MAX).then(|| normalize(text)).flatten().ok_or_else(|| {
        "the URL must have only a scheme, a host and an optional port, such as https://files.example.net:4780"
            .to_owned()
    })
}

fn normalize(text: &str) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let (scheme, authority) = text.strip_suffix('/').unwrap_or(&text).split_once("://")?;
    let default_port = match scheme {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
            (host, port.parse::<u16>().ok().filter(|port| *port != 0)?)
        }
        Some(_) | None => (authority, default_port),
    };
    let is_valid = match host.strip_prefix('[') {
        Some(address) => address.strip_suffix(']')?.parse::<Ipv6Addr>().is_ok(),
        None => is_domain(host) || host.parse::<Ipv4Addr>().is_ok(),
    };
    let port = if port == default_port { String::new() } else { format!(":{port}") };
    is_valid.then(|| format!("{scheme}://{host}{port}"))
}
