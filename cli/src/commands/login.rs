//! `shoal login`, `shoal logout` and `shoal profiles`: save, delete and list login profiles.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use protocol::api::User;
use protocol::{Fault, Kind};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

use crate::args::Common;
use crate::client::address;
use crate::client::endpoint::Endpoints;
use crate::client::profile::{self, Profile, Profiles};
use crate::client::request::ApiRequest;
use crate::client::token::{TOKEN_BYTES_MAX, Token};
use crate::failure::{Failure, io_fault};
use crate::output;

/// Verifies a token and saves it. A failed login leaves the saved profiles unchanged.
pub(crate) async fn login(options: &Common) -> Result<(), Failure> {
    let name = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    let profiles = Profiles::load()?;
    let mut urls = address::parse_all(&options.endpoints)?;
    let mut ca_cert = options.ca_cert.clone().map(PathBuf::from);
    if let Some(previous) = profiles.by_name.get(name) {
        let saved = address::parse_all(&previous.endpoints);
        if options.endpoints.is_empty() {
            urls = saved.clone()?;
        }
        if saved.is_ok_and(|saved| urls.iter().any(|url| saved.contains(url))) {
            ca_cert = ca_cert.or_else(|| profiles.ca_cert(previous));
        }
    } else if options.endpoints.is_empty() {
        urls = address::parse_all(&[address::DEFAULT.to_owned()])?;
    }
    if let Some(path) = &mut ca_cert {
        *path =
            std::path::absolute(&path).map_err(|error| io_fault("cannot resolve", path, &error))?;
    }
    for url in urls.iter().filter(|url| url.scheme() == "http" && !address::is_loopback(url)) {
        output::warning(&format!("the token is sent to {url} unencrypted; prefer https://"));
    }
    let urls: Vec<_> =
        urls.iter().map(|url| url.as_str().trim_end_matches('/').to_owned()).collect();
    let shown = urls.join(", ");
    let token = match &options.token {
        Some(token) => token.trim().to_owned(),
        None => read_token(&shown).await?,
    };
    let endpoints = Endpoints::with_ca_cert(&urls, &Token::given(&token)?, ca_cert.as_deref())?;
    let user: User = ApiRequest::get("whoami", "log in").send(&endpoints).await?;
    let path = Profiles::update(|profiles| {
        profiles
            .by_name
            .insert(name.to_owned(), Profile { endpoints: urls.clone(), token, ca_cert });
        Ok(())
    })?;
    if options.json {
        return output::json(&json!({ "profile": name, "endpoints": urls, "user": user.name }));
    }
    output::line(&output::plain(&format!("logged in to {shown} as {}", user.name)))?;
    output::line(&output::plain(&format!("saved profile {name:?} in {}", path.display())))?;
    if name != profile::DEFAULT {
        output::line("select it with --profile or SHOAL_PROFILE")?;
    }
    Ok(())
}

/// Reads one line from standard input. On a terminal, prompts and hides what is typed.
async fn read_token(endpoints: &str) -> Result<String, Fault> {
    let failed = |error: io::Error| {
        Fault::new(Kind::Invalid, format!("cannot read the token from standard input: {error}"))
    };
    let hidden = io::stdin().is_terminal().then(HiddenInput::start).transpose().map_err(failed)?;
    if hidden.is_some() {
        output::prompt(&format!("API token for {endpoints}: "));
    }
    let mut line = String::new();
    let mut input = BufReader::new(tokio::io::stdin().take(TOKEN_BYTES_MAX));
    input.read_line(&mut line).await.map_err(failed)?;
    Ok(line.trim_start_matches('\u{feff}').trim().to_owned())
}

/// Turns terminal echo off until dropped, which includes cancellation by Ctrl-C.
struct HiddenInput(Termios);

impl HiddenInput {
    fn start() -> io::Result<Self> {
        let original = tcgetattr(io::stdin())?;
        let mut hidden = original.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
        Ok(Self(original))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // Fails only if the terminal is gone.
        tcsetattr(io::stdin(), OptionalActions::Now, &self.0).unwrap_or(());
    }
}

/// Deletes the selected profile.
pub(crate) fn logout(options: &Common) -> Result<(), Failure> {
    let name = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    Profiles::update(|profiles| {
        profiles.require(name)?;
        profiles.by_name.remove(name);
        Ok(())
    })?;
    if options.json {
        return output::json(&json!({ "profile": name }));
    }
    output::line(&format!("removed profile {name:?}; its token is valid until `shoal key revoke`"))
}

/// Lists the profiles without their tokens.
pub(crate) fn list(options: &Common) -> Result<(), Failure> {
    let selected = options.profile.as_deref().unwrap_or(profile::DEFAULT);
    let profiles = Profiles::load()?.by_name.into_iter();
    if options.json {
        let rows = profiles.map(|(name, Profile { endpoints, ca_cert, .. })| {
            json!({ "name": name, "selected": name == selected, "endpoints": endpoints, "ca_cert": ca_cert })
        });
        return output::json(&json!({ "profiles": rows.collect::<Vec<_>>() }));
    }
    let rows = profiles.map(|(name, profile)| {
        let mark = if name == selected { "yes" } else { "no" };
        [name, mark.to_owned(), profile.endpoints.join(",")]
    });
    output::table(["PROFILE", "SELECTED", "ENDPOINTS"], &rows.collect::<Vec<_>>())
}
