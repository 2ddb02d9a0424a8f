//! `shoal oidc`: manages single sign-on.

use std::path::Path;
use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis};
use protocol_api::SecretText;
use protocol_api::oidc::{DISABLED_SUBJECT, OidcLink, OidcSettings, RelinkOidc, SetOidcProvider};
use protocol_base::{Fault, Kind, duration};
use reqwest::Method;
use serde_json::json;

use crate::args::oidc::{OidcChanges, OidcCommand};
use crate::common::local_text::{read_ca, read_text};

const PROVIDER_PATH: &str = "oidc/provider";

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &OidcCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        OidcCommand::Configure(changes) => {
            let request = ApiRequest::write(Method::PATCH, PROVIDER_PATH, "set up single sign-on");
            show(request.json(&request_body(changes)?).send(endpoints).await?, json)
        }
        OidcCommand::Show { user: None } => {
            let request = ApiRequest::get(PROVIDER_PATH, "read the single sign-on settings");
            show(request.send(endpoints).await?, json)
        }
        OidcCommand::Show { user: Some(user) } => {
            let request = ApiRequest::get(link_path(user), format!("read user {user}"));
            show_link(user, request.send(endpoints).await?, json)
        }
        OidcCommand::Remove => {
            let request = ApiRequest::write(Method::DELETE, PROVIDER_PATH, "remove the provider");
            request.execute(endpoints).await?;
            if json {
                return output::json(&json!({ "provider": null }));
            }
            output::line("turned single sign-on off")
        }
        OidcCommand::Unlink { user } => {
            let request =
                ApiRequest::write(Method::DELETE, link_path(user), format!("unlink {user}"));
            request.execute(endpoints).await?;
            if json {
                return output::json(&json!({ "user": user }));
            }
            let done =
                format!("unlinked {user}; `shoal user invite {user}` lets them set a password");
            output::line(&output::plain(&done))
        }
        OidcCommand::Relink { user, from, issuer } => {
            let users = match issuer {
                Some(issuer) => users_of(endpoints, issuer).await?,
                None => user.iter().cloned().collect(),
            };
            relink(endpoints, &users, &RelinkOidc { from: from.clone() }, json).await
        }
    }
}

async fn users_of(endpoints: &Endpoints, issuer: &str) -> Result<Vec<String>, Fault> {
    let request = ApiRequest::get(PROVIDER_PATH, "read the single sign-on settings");
    let mut settings: OidcSettings = request.send(endpoints).await?;
    let detail =
        format!("{issuer} is not an earlier issuer with users; `shoal oidc show` lists those");
    settings.earlier_issuers.remove(issuer).ok_or_else(|| Fault::new(Kind::NotFound, detail))
}

async fn relink(
    endpoints: &Endpoints,
    users: &[String],
    body: &RelinkOidc,
    json: bool,
) -> Result<(), Failure> {
    for user in users {
        let request = ApiRequest::write(Method::PUT, link_path(user), format!("relink {user}"));
        request.json(body).execute(endpoints).await?;
        if !json {
            output::line(&output::plain(&format!("relinked {user}; ask them to sign in again")))?;
        }
    }
    if json { output::json(&json!({ "users": users })) } else { Ok(()) }
}

fn link_path(user: &str) -> String {
    format!("users/{}/oidc", segment(user))
}

fn request_body(changes: &OidcChanges) -> Result<SetOidcProvider, Fault> {
    // An empty text removes an optional setting.
    let or_removed =
        |value: Option<String>, is_removed: bool| value.or_else(|| is_removed.then(String::new));
    let secret = changes.client_secret_file.as_deref().map(read_secret).transpose()?;
    let ca_cert = changes.provider_ca.as_deref().map(read_ca).transpose()?;
    let sets_mappings = changes.no_mappings || !changes.map_group.is_empty();
    Ok(SetOidcProvider {
        issuer: changes.issuer.clone(),
        client_id: changes.client_id.clone(),
        client_secret: or_removed(secret, changes.public_client).map(SecretText),
        label: changes.label.clone(),
        scopes: changes.scopes.clone(),
        discover_scopes: changes.discover_scopes,
        ask_consent: changes.ask_consent,
        name_claim: changes.name_claim.clone(),
        groups_claim: changes.groups_claim.clone(),
        mappings: sets_mappings.then(|| changes.map_group.clone()),
        required_group: or_removed(changes.required_group.clone(), changes.no_required_group),
        lifetime_ms: changes.lifetime.map(millis),
        ca_cert: or_removed(ca_cert, changes.no_provider_ca),
        default_quota_bytes: changes.default_quota.map(|limit| limit.0),
    })
}

fn read_secret(file: &Path) -> Result<String, Fault> {
    let text = read_text(file)?;
    let secret = text.trim_start_matches('\u{feff}').trim();
    if secret.is_empty() || secret.contains('\n') {
        let detail = format!("{} must hold the client secret on one line", file.display());
        return Err(Fault::new(Kind::Invalid, detail));
    }
    Ok(secret.to_owned())
}

fn show(settings: OidcSettings, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(&settings);
    }
    let no_url = || "none; first run `shoal cluster config --url URL`".to_owned();
    let redirect_uri = ("redirect URI", settings.redirect_uri.unwrap_or_else(no_url));
    let Some(provider) = settings.provider else {
        return output::fields(&[("issuer", "none".to_owned()), redirect_uri]);
    };
    let admitted = provider.required_group.map(|group| format!("members of {group}"));
    let mut fields = vec![
        ("issuer", provider.issuer),
        redirect_uri,
        ("client ID", provider.client_id),
        ("client secret", if provider.has_client_secret { "set" } else { "none" }.to_owned()),
        ("label", provider.label),
        ("scopes", provider.scopes),
        ("name claim", provider.name_claim),
        ("groups claim", provider.groups_claim),
        ("admits", admitted.unwrap_or_else(|| "everyone whom the provider signs in".to_owned())),
        ("lifetime", duration::format(Duration::from_millis(provider.lifetime_ms))),
        ("trusts", provider.ca_cert.map_or("the system's roots", |_| "its own CA").to_owned()),
    ];
    fields.extend(provider.ask_consent.then(|| ("consent", "asked at each sign-in".to_owned())));
    for mapping in provider.mappings {
        fields.push(("mapping", format!("{}={}", mapping.provider_group, mapping.group)));
    }
    fields.extend(provider.default_quota_bytes.map(|it| ("default quota", output::bytes_text(it))));
    fields.extend(
        settings
            .last_refusal
            .map(|it| ("last refusal", format!("{} {}", output::time_text(&it.time), it.detail))),
    );
    for warning in &settings.warnings {
        let label = if warning.subject == DISABLED_SUBJECT { "disabled" } else { "unconfirmed" };
        for (user, links) in &warning.accounts {
            let note = if links.is_empty() { "" } else { ", with live links " };
            fields.push((label, format!("{user}{note}{}", links.join(", "))));
        }
    }
    output::fields(&fields)?;
    for warning in settings.warnings {
        output::warning(&output::plain(&format!("{}. {}", warning.message, warning.remedy)));
    }
    Ok(())
}

fn show_link(user: &str, link: OidcLink, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(&link);
    }
    let Some(identity) = link.identity else {
        return output::line(&output::plain(&format!("{user} does not use single sign-on")));
    };
    let note = if identity.current { "" } else { " (not the current provider)" };
    let renewal = if identity.renews { "automatic" } else { "only by signing in" };
    output::fields(&[
        ("issuer", format!("{}{note}", identity.issuer)),
        ("subject", identity.subject),
        ("credentials expire", output::time_text(&identity.expires)),
        ("renewal", identity.renewal_error.unwrap_or_else(|| renewal.to_owned())),
    ])
}
