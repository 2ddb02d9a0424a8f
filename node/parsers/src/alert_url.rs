//! Parses the URL of a receiver of alerts. No error quotes the URL, because it may hold secrets.

use std::fmt;
use std::net::IpAddr;

use percent_encoding::percent_decode_str;
use url::Url;

const URL_BYTES_MAX: usize = 2048;
const USAGE: &str = "write it as https://HOST/PATH or smtp://USER:PASSWORD@HOST?to=ADDRESS, \
    and percent-encode any space, #, /, ? or % in the password";

/// What a receiver expects.
#[derive(Clone, PartialEq, Eq)]
pub enum Format {
    Text,
    Slack,
    Discord,
    Heartbeat,
    Email(Mail),
}

impl Format {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Slack => "slack",
            Self::Discord => "discord",
            Self::Heartbeat => "heartbeat",
            Self::Email(_) => "email",
        }
    }
}

impl fmt::Debug for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// How the connection to a receiver is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    None,
    StartTls,
    Tls,
}

#[derive(Clone, PartialEq, Eq)]
#[expect(missing_debug_implementations, reason = "it holds a password")]
pub struct Mail {
    pub host: String,
    pub port: u16,
    /// The user and the password.
    pub login: Option<(String, String)>,
    pub from: String,
    pub to: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Destination {
    pub format: Format,
    pub encryption: Encryption,
    /// The server and any recipients, without the parts of the URL that can be secret.
    pub label: String,
}

/// Without `format`, selects the format from the URL.
pub fn parse(text: &str, format: Option<&str>) -> Result<Destination, String> {
    if text.len() > URL_BYTES_MAX {
        return Err(format!("the URL can have {URL_BYTES_MAX} bytes"));
    }
    let invalid = || format!("the URL is invalid; {USAGE}");
    if text.contains(|c: char| c == '#' || c.is_whitespace() || c.is_control()) {
        return Err(invalid());
    }
    let url = Url::parse(text).map_err(|_| invalid())?;
    let host = url.host_str().ok_or_else(invalid)?;
    let encryption = match url.scheme() {
        "http" => Encryption::None,
        "https" => Encryption::Tls,
        "smtp" | "smtps" if format.is_some_and(|format| format != "email") => {
            return Err("an SMTP URL has the format email".into());
        }
        "smtp" | "smtps" if url.path().len() <= 1 => return parse_mail(&url, host),
        _ => return Err(invalid()),
    };
    let path = url.path();
    let is_discord = path.starts_with("/api/") && path.contains("/webhooks/");
    let format = match format {
        Some(name) => [Format::Text, Format::Slack, Format::Discord, Format::Heartbeat]
            .into_iter()
            .find(|format| format.name() == name)
            .ok_or("the format of an HTTP URL is text, slack, discord or heartbeat")?,
        None if matches!(host, "hooks.slack.com" | "chat.googleapis.com") => Format::Slack,
        // Mattermost and Rocket.Chat use this path.
        None if path.starts_with("/hooks/") => Format::Slack,
        // Discord's path may have a version, and a suffix that selects Slack's format.
        None if is_discord && path.ends_with("/slack") => Format::Slack,
        None if is_discord => Format::Discord,
        None => Format::Text,
    };
    Ok(Destination { format, encryption, label: url.origin().ascii_serialization() })
}

fn parse_mail(url: &Url, host: &str) -> Result<Destination, String> {
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let host = host.trim_matches(['[', ']']).to_owned();
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let mut encryption = match url.scheme() {
        "smtps" => Encryption::Tls,
        _ if url.port() == Some(465) => Encryption::Tls,
        _ if is_local => Encryption::None,
        _ => Encryption::StartTls,
    };
    let mut from = None;
    let mut to = Vec::new();
    // Form decoding would turn the plus sign of an address into a space.
    for pair in url.query().unwrap_or_default().split_terminator('&') {
        match (pair.split_once('='), url.scheme()) {
            (Some(("to", addresses)), _) => to.extend(addresses.split(',').map(decode)),
            (Some(("from", address)), _) if from.is_none() => from = Some(decode(address)),
            (Some(("tls", "none")), "smtp") => encryption = Encryption::None,
            (Some(("tls", "starttls")), "smtp") => encryption = Encryption::StartTls,
            _ => return Err("an SMTP URL takes to=ADDRESS and one from=ADDRESS, and smtp:// also tls=none or tls=starttls".into()),
        }
    }
    let first = to.first().ok_or("add the recipient to the URL, as ?to=ADDRESS")?;
    let user = decode(url.username());
    let from = from.unwrap_or_else(|| if user.contains('@') { &user } else { first }.clone());
    let login = url.password().map(|password| (user.clone(), decode(password)));
    if user.is_empty() != login.is_none() {
        return Err(format!("the URL needs both a user and a password, or neither; {USAGE}"));
    }
    let port = url.port().unwrap_or(match encryption {
        Encryption::None => 25,
        Encryption::StartTls => 587,
        Encryption::Tls => 465,
    });
    let label = format!("{} through {host}", to.join(", "));
    Ok(Destination {
        format: Format::Email(Mail { host, port, login, from, to }),
        encryption,
        label,
    })
}

#[cfg(test)]
mod tests {
    use super::{Encryption, parse};

    #[test]
    fn the_url_selects_the_format_and_the_label_has_no_secret() {
        for (url, format, encryption, label) in [
            ("http://u:secret@h:81/secret?secret", "text", Encryption::None, "http://h:81"),
            ("https://h/hooks/secret", "slack", Encryption::Tls, "https://h"),
            ("https://h/api/webhooks/1/secret", "discord", Encryption::Tls, "https://h"),
            (
                "smtp://u@h:secret@h?to=a+b@h,c@h",
                "email",
                Encryption::StartTls,
                "a+b@h, c@h through h",
            ),
            ("https://h/api/v10/webhooks/1/secret/slack", "slack", Encryption::Tls, "https://h"),
            ("smtp://:@h:465?to=a@h", "email", Encryption::Tls, "a@h through h"),
            ("smtp://[::1]?to=a@h", "email", Encryption::None, "a@h through ::1"),
        ] {
            let found = parse(url, None).unwrap();
            assert_eq!(
                (found.format.name(), found.encryption, &*found.label),
                (format, encryption, label)
            );
        }
    }

    #[test]
    fn errors_do_not_quote_the_url() {
        for url in [
            "secret://h",
            "https://h/a#secret",
            "smtp://u:secret@h",
            "smtp://u:1/secret@h?to=a@h",
            "smtp://secret@h?to=a@h",
            "smtp://h?to=a@h&secret",
            "smtps://h?to=a@h&tls=none",
            &format!("https://h/{}", "secret".repeat(400)),
        ] {
            assert!(!parse(url, None).unwrap_err().contains("secret"), "{url}");
        }
    }
}
