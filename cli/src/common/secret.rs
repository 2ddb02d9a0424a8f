//! Reads tokens and passwords from a hidden prompt or standard input. They are never arguments,
//! which other users of the machine could see.

use std::io::{self, IsTerminal};

use cli_base::output;
use cli_base::platform::HiddenInput;
use cli_client::token::TOKEN_BYTES_MAX;
use protocol_base::{Fault, Kind};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

/// Reads one line, without its line break. On a terminal, prompts and hides what is typed.
pub(crate) async fn read(prompt: &str) -> Result<String, Fault> {
    let hidden = io::stdin().is_terminal().then(HiddenInput::start).transpose().map_err(failed)?;
    if hidden.is_some() {
        output::prompt(&format!("{prompt}: "));
    }
    let mut line = String::new();
    let mut input = BufReader::new(tokio::io::stdin().take(TOKEN_BYTES_MAX));
    input.read_line(&mut line).await.map_err(failed)?;
    Ok(line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
}

/// Reads a password that is being chosen. On a terminal, asks for it twice.
pub(crate) async fn new_password(prompt: &str) -> Result<String, Fault> {
    let password = read(prompt).await?;
    if password.is_empty() {
        return Err(Fault::new(Kind::Invalid, "the password is empty"));
    }
    if io::stdin().is_terminal() && read("Repeat it").await? != password {
        return Err(Fault::new(Kind::Invalid, "the two passwords differ; nothing was changed"));
    }
    Ok(password)
}

/// Reads the current password, if one is given, and the new one. `asks_current` applies only to a
/// terminal, so that the meaning of piped lines does not depend on the user's state.
pub(crate) async fn password_change(
    user: &str,
    asks_current: bool,
) -> Result<(Option<String>, String), Fault> {
    if io::stdin().is_terminal() {
        let current = if asks_current { Some(read("Current password").await?) } else { None };
        return Ok((current, new_password(&format!("New password for {user}")).await?));
    }
    let mut text = String::new();
    tokio::io::stdin().take(TOKEN_BYTES_MAX).read_to_string(&mut text).await.map_err(failed)?;
    let lines: Vec<&str> = text.trim_start_matches('\u{feff}').lines().collect();
    match lines[..] {
        [new] => Ok((None, new.to_owned())),
        [current, new] => Ok((Some(current.to_owned()), new.to_owned())),
        _ => Err(Fault::new(
            Kind::Invalid,
            "standard input must have one line with the new password, or two with the current and the new one",
        )),
    }
}

fn failed(error: io::Error) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot read standard input: {error}"))
}
