//! Describes the provider's settings, and finds the accounts that do not follow it.

use std::collections::BTreeMap;

use protocol_api::oidc::{
    Discovery, OidcGroupMapping, OidcProviderInfo, OidcRefusal, OidcSettings, redirect_uri,
};
use protocol_base::WallTime;
use protocol_metadata::metadata::accounts::oidc::{
    self, GroupMapping, OidcProvider, ProfileHistory,
};
use protocol_metadata::metadata::accounts::{self, AccountState, DisabledBy};
use protocol_metadata::metadata::share::query::{Index, shares};
use protocol_metadata::metadata::{Source, SourceError, UserName};

use super::StoredSettings;
use super::warnings::{self, Gap, LINKS_MAX, Survey};
use crate::http::documents;

/// Cost: four reads for each linked user, and some links of those who do not follow the provider.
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
    let Some(provider) = &stored.provider else { return Ok(settings) };
    let mut survey = Survey::default();
    for user in oidc::query::linked_users(state)? {
        let Some(account) = accounts::query::oidc_account(state, &user)? else { continue };
        if account.issuer != provider.issuer {
            settings.earlier_issuers.entry(account.issuer).or_default().push(user.to_string());
            continue;
        }
        survey.gets_groups |= provider.mappings.is_empty() || !account.groups.is_empty();
        let account_state = accounts::query::state(state, &user)?;
        if account_state == AccountState::Disabled(DisabledBy::Provider) {
            survey.disabled.push(user.to_string());
        } else if account_state == AccountState::Active
            && let Some(gap) = gap(state, provider, &user, &mut survey.last_error)?
        {
            // Links outlive the credentials of their creator.
            let links = live_links(state, &user, now)?;
            if gap == Gap::Failing || now < account.expires || !links.is_empty() {
                survey.gaps.entry(gap).or_default().insert(user.to_string(), links);
            }
        }
    }
    settings.warnings = warnings::of_provider(&stored, provider, discovery, survey);
    settings.warnings.extend(settings.earlier_issuers.iter().map(warnings::of_earlier_issuer));
    settings.last_refusal = added
        .last_refusal
        .map(|(at, detail)| OidcRefusal { time: documents::time_text(at), detail });
    settings.provider =
        Some(provider_info(provider.clone(), added.default_quota, stored.asks_consent));
    Ok(settings)
}

/// Returns why a user's departure would go unnoticed, and keeps the error of a failing renewal.
fn gap(
    state: &dyn Source,
    provider: &OidcProvider,
    user: &UserName,
    last_error: &mut String,
) -> Result<Option<Gap>, SourceError> {
    let evidence = oidc::query::evidence(state, user)?;
    let Some(renewal) = oidc::query::renewal(state, user)?.filter(|it| it.belongs_to(provider))
    else {
        let got_none = evidence.is_some_and(|it| it.token_accepted.is_none());
        return Ok(Some(if got_none { Gap::NoToken } else { Gap::Unconfirmed }));
    };
    if let Some(error) = renewal.error {
        *last_error = error;
        return Ok(Some(Gap::Failing));
    }
    // A renewal that succeeds has proved the required group, which a leaver would lack.
    let is_anonymous = provider.required_group.is_none()
        && evidence.is_some_and(|it| it.profile == ProfileHistory::NeverSent);
    Ok(is_anonymous.then_some(Gap::NoProfile))
}

/// Returns the ids of a user's oldest links that have neither expired nor ended.
fn live_links(
    state: &dyn Source,
    user: &UserName,
    now: WallTime,
) -> Result<Vec<String>, SourceError> {
    let (mut live, mut after) = (Vec::new(), None);
    while live.len() < LINKS_MAX {
        let page = shares(state, Index::User(user), after, LINKS_MAX - live.len())?;
        let Some(last) = page.last() else { break };
        after = Some(last.id);
        for link in page {
            if link.expires.is_none_or(|expires| now < expires) && !link.has_ended(state)? {
                live.push(link.id.to_string());
            }
        }
    }
    Ok(live)
}

fn provider_info(
    provider: OidcProvider,
    default_quota_bytes: Option<u64>,
    ask_consent: bool,
) -> OidcProviderInfo {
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
        ask_consent,
        name_claim: provider.name_claim,
        groups_claim: provider.groups_claim,
        mappings: provider.mappings.into_iter().map(mapping).collect(),
        required_group: provider.required_group,
        lifetime_ms: provider.lifetime_ms,
        ca_cert: provider.ca_cert,
        default_quota_bytes,
    }
}
