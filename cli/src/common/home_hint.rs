//! Tells users where their home and their shares are.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::home::fetch;
use cli_client::shared::{is_folder, received};
use protocol_api::{Home, SHARED_FOLDER};

pub(crate) const SHARES_SHOWN_MAX: usize = 5;

/// Tells a user at a terminal where their files are. Prints nothing if that cannot be read.
pub(crate) async fn print_hint(endpoints: &Endpoints) -> Result<(), Failure> {
    if output::is_terminal()
        && let Ok(Home { bucket: Some(bucket) }) = fetch(endpoints, false).await
    {
        let hint = format!(
            "`shoal ls .` lists your home, {bucket}, and `shoal ls Shared` what others share"
        );
        output::line(&output::plain(&hint))?;
        let shares = received(endpoints).await.unwrap_or_default();
        for share in shares.iter().take(SHARES_SHOWN_MAX) {
            let slash = if is_folder(share) { "/" } else { "" };
            let line = format!("  {SHARED_FOLDER}/{}{slash}, from {}", share.name, share.owner);
            output::line(&output::plain(&line))?;
        }
        if shares.len() > SHARES_SHOWN_MAX {
            output::line(&format!("  and {} more", shares.len() - SHARES_SHOWN_MAX))?;
        }
    }
    Ok(())
}
