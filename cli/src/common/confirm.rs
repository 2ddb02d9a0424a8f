//! Asks before an action that cannot be undone.

use std::io::{self, IsTerminal};

use cli_base::output;
use protocol_base::{Fault, Kind};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

const ANSWER_BYTES_MAX: u64 = 256;

/// States the `consequence`, and fails unless the user agrees on a terminal.
pub(crate) async fn confirm(consequence: &str) -> Result<(), Fault> {
    confirm_or(
        consequence,
        Fault::new(Kind::Invalid, format!("{consequence}; add --yes to confirm")),
    )
    .await
}

/// Like [`confirm`], with the error for a script, which names the option that agrees.
pub(crate) async fn confirm_or(consequence: &str, unasked: Fault) -> Result<(), Fault> {
    if !io::stdin().is_terminal() {
        return Err(unasked);
    }
    output::prompt(&format!("shoal: {consequence}. Continue? [y/N] "));
    let mut answer = String::new();
    let mut input = BufReader::new(tokio::io::stdin().take(ANSWER_BYTES_MAX));
    let is_read = input.read_line(&mut answer).await.is_ok();
    if is_read && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(Fault::new(Kind::Invalid, "cancelled"))
}
