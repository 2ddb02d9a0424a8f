//! Builds the `shoald setup` command lines that an operator copies to a machine.

use cli_client::endpoint::Endpoints;
use cli_client::status::{self, Snapshot};
use protocol_api::doctor::text::shell_word;
use reqwest::Url;

const DEFAULT_PORT: u16 = 4780;

/// Returns the line that joins a new machine. The cluster's local name needs one port on all peers.
pub(crate) fn join(ticket: &str, snapshot: &Snapshot) -> String {
    let urls = snapshot
        .status
        .peer_details
        .values()
        .filter_map(|it| Url::parse(it.endpoint.as_ref()?).ok());
    // An endpoint with a domain was configured, and may have a proxy's port.
    let port =
        urls.filter(|url| url.domain().is_none()).find_map(|url| url.port_or_known_default());
    let flag = port.filter(|port| *port != DEFAULT_PORT).map(|port| format!(" --port {port}"));
    format!("sudo shoald setup --join {}{}", shell_word(ticket), flag.unwrap_or_default())
}

/// Returns the flag to append if any member encrypts. If that is unknown, setup itself still warns.
pub(crate) async fn encryption_flag(endpoints: &Endpoints) -> &'static str {
    let members = status::encryption(endpoints).await.unwrap_or_default();
    if members.iter().any(|it| it.encrypts) { " --encryption-key-file KEY_FILE" } else { "" }
}
