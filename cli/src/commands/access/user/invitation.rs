//! Creates an invitation, and prints it as a message to send, or for a script as a link.

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::target::segment;
use cli_base::{address, human, output, reach};
use cli_client::discovery::{base_text, link_base};
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{InvitationLink, NewInvitation};
use reqwest::Method;
use serde_json::json;

use crate::common::trust;

pub(crate) async fn create(
    endpoints: &Endpoints,
    name: &str,
    expires: Option<Duration>,
    json: bool,
) -> Result<(), Failure> {
    let path = format!("users/{}/invitation", segment(name));
    let body = NewInvitation { expires_in_ms: expires.map(millis) };
    let request = ApiRequest::write(Method::POST, path, format!("invite {name}"));
    let link: InvitationLink = request.json(&body).send(endpoints).await?;
    if output::is_terminal() && !json {
        return Box::pin(print_message(endpoints, &link)).await;
    }
    let base = link_base(endpoints).await;
    let url = format!("{}{}", base_text(&base), link.path.0);
    output::warning(&reach::note(&base));
    if let Some(steps) = Box::pin(trust::trust_instructions(endpoints, &base)).await {
        output::warning(&format!("send this too: on a new device, {name} must first {steps}"));
    }
    if json {
        let (user, expires) = (link.invitation.user, link.invitation.expires);
        return output::json(&json!({ "user": user, "expires": expires, "url": url }));
    }
    // Print only the link, so that a script can capture it.
    output::whole_line(&output::plain(&url))
}

/// Keep the text equal to that of the console's `pages/admin/invite.js`.
async fn print_message(endpoints: &Endpoints, link: &InvitationLink) -> Result<(), Failure> {
    // A page that loads over plain HTTP can be altered to read the secret from its URL.
    let base = match trust::https_base(endpoints).await {
        Some(base) => base,
        None => link_base(endpoints).await,
    };
    let name = &link.invitation.user;
    let (opening, reset) = match link.is_reset {
        true => ("You can reset your Shoal password", "&reset=true"),
        false => ("You are invited to Shoal", ""),
    };
    let mut message = format!("{opening}. Your user name is {name}.\n\n");
    if let Some(page) = trust::trust_page(endpoints, &base).await {
        let fingerprint = endpoints.root().await?.fingerprint();
        message += &format!(
            "First, open this page on your device and install the certificate:\n{page}\n\
             Check that the certificate has this SHA-256 fingerprint:\n{fingerprint}\n\nThen open"
        );
    } else {
        message += "Open";
    }
    message += &format!(
        " this link and choose your password:\n{}{}{reset}\nThe link works once, until {}. Keep it private.",
        base_text(&base),
        link.path.0,
        human::date_and_time(&link.invitation.expires)
    );
    output::warning(&reach::note(&base));
    if base.scheme() == "http" && !address::is_loopback(&base) {
        output::warning(
            "no peer serves HTTPS, so others on the network can read the invitation and the password; see docs/operating/https.md",
        );
    }
    output::warning(&format!("send {name} this message:"));
    output::line(&format!("\n{}", output::plain_lines(&message)))
}
