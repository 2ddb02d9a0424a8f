//! Describes the provider's settings, and finds the accounts that do not follow it.

use std::collections::BTreeMap;

use protocol_api::doctor::text::shell_word;
use protocol_api::oidc::{
    Discovery, GROUPS_SCOPE, OFFLINE_SCOPE, OidcGroupMapping, OidcProviderInfo, OidcRefusal,
    OidcSettings, OidcWarning, redirect_uri,
};
use protocol_base::WallTime;
use protocol_metadata::metadata::accounts::oidc::{self, GroupMapping, OidcProvider};
use protocol_metadata::metadata::accounts::{self, AccountState};
use protocol_metadata::metadata::{Source, SourceError};

use super::StoredSettings;
use crate::http::documents;

/// The users whom one warning names.
const NAMES_MAX: usize = 5;

/// Cost: three reads for each linked user.
pub(super) fn document(
    state: &dyn Source,
    discovery: Option<&Discovery>,
    now: WallTime,
) -> Result<OidcSettings, SourceError> {
    let stored = StoredSettings::read(state)?;
    let added = oidc::query::state(state)?;
    let mut settings = OidcSettings {
        provider: None,
        redirect_uri: stored.cluster_url.as_deref().map(redirect_uri),
        last_refusal: None,
        earlier_issuers: BTreeMap::new(),
        warnings: Vec::new(),
    };
    let Some(provider) = stored.provider else { return Ok(settings) };
    let (mut without_token, mut failing, mut last_error) = (Vec::new(), Vec::new(), String::new());
    let mut gets_groups = false;
    for user in oidc::query::linked_users(state)? {
        let Some(account) = accounts::query::oidc_account(state, &user)? else { continue };
        gets_groups |= account.issuer == provider.issuer
            && (provider.mappings.is_empty() || !account.groups.is_empty());
        if account.issuer != provider.issuer {
            settings.earlier_issuers.entry(account.issuer).or_default().push(user.to_string());
        } else if stored.can_renew && accounts::query::state(state, &user)? == AccountState::Active
        {
            let renewal = oidc::query::renewal(state, &user)?.filter(|it| it.belongs_to(&provider));
            if renewal.is_none() && now < account.expires {
                without_token.push(user.to_string());
            } else if let Some(error) = renewal.and_then(|renewal| renewal.error) {
                failing.push(user.to_string());
                last_error = error;
            }
        }
    }
    if let Some(discovery) = discovery {
        let lacks_groups = !gets_groups && provider.relevant_groups().next().is_some();
        settings.warnings.extend(scope_warning(
            &provider,
            discovery,
            lacks_groups,
            stored.can_renew,
        ));
    }
    for (issuer, users) in &settings.earlier_issuers {
        settings.warnings.extend(warning(
            users,
            &format!("still linked to {issuer}, so a sign-in would create a new, empty account"),
            &format!("If only the provider's URL changed, run `shoal oidc relink --issuer {issuer}`. Otherwise see `shoal oidc relink --help`."),
        ));
    }
    settings.warnings.extend(warning(
        &without_token,
        "no valid refresh token, so changes at the provider go unnoticed until the next sign-in",
        "Have them sign in again. If this recurs, allow refresh tokens and the scope offline_access at the provider, without asking for consent. Disable anyone who has left.",
    ));
    settings.warnings.extend(warning(
        &failing,
        &format!("the last renewal failed ({last_error})"),
        "Check the provider and the settings. `shoal oidc show USER` says when access ends.",
    ));
    settings.last_refusal = added
        .last_refusal
        .map(|(at, detail)| OidcRefusal { time: documents::time_text(at), detail });
    settings.provider = Some(provider_info(provider, added.default_quota));
    Ok(settings)
}

/// Advises the advertised scopes that would help. Only an administrator knows if the client may use them.
fn scope_warning(
    provider: &OidcProvider,
    discovery: &Discovery,
    lacks_groups: bool,
    can_renew: bool,
) -> Option<OidcWarning> {
    let (scopes, effects): (Vec<&str>, Vec<&str>) = [
        (GROUPS_SCOPE, lacks_groups, "it may send no groups"),
        (OFFLINE_SCOPE, can_renew, "devices may stop syncing and leavers may keep their access"),
    ]
    .into_iter()
    .filter(|(scope, is_useful, _)| *is_useful && discovery.offers_extra(provider, scope))
    .map(|(scope, _, effect)| (scope, effect))
    .unzip();
    let (missing, all) =
        (scopes.join(" and "), shell_word(&discovery.scopes_with(provider, &scopes)));
    (!scopes.is_empty()).then(|| OidcWarning {
        message: format!("the scopes lack {missing}, which the provider offers, so {}", effects.join(", ")),
        remedy: format!("Allow {missing} for this client at the provider, run `shoal oidc configure --scopes {all}`, and have people sign in again."),
    })
}

fn warning(users: &[String], problem: &str, remedy: &str) -> Option<OidcWarning> {
    let (named, others) = users.split_at(users.len().min(NAMES_MAX));
    let more =
        if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    let message = format!("{}{more}: {problem}", named.join(", "));
    (!users.is_empty()).then(|| OidcWarning { message, remedy: remedy.to_owned() })
}

fn provider_info(provider: OidcProvider, default_quota_bytes: Option<u64>) -> OidcProviderInfo {
    let mapping = |mapping: GroupMapping| OidcGroupMapping {
        provider_group: mapping.provider_group,
        group: mapping.group.to_string(),
    };
    OidcProviderInfo {
        issuer: provider.issuer,
        client_id: provider.client_id,
        has_client_secret: provider.secrets.client_secret.is_some(),
        label: provider.label,
        scopes: provider.scopes,
        name_claim: provider.name_claim,
        groups_claim: provider.groups_claim,
        mappings: provider.mappings.into_iter().map(mapping).collect(),
        required_group: provider.required_group,
        lifetime_ms: provider.lifetime_ms,
        ca_cert: provider.ca_cert,
        default_quota_bytes,
    }
}
