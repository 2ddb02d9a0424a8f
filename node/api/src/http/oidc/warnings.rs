//! Words the problems of single sign-on, and chooses their remedies.

use std::collections::BTreeMap;

use protocol_api::doctor::text::shell_word;
use protocol_api::oidc::{
    DISABLED_SUBJECT, Discovery, GROUPS_SCOPE, OFFLINE_SCOPE, OidcWarning, may_need_consent,
};
use protocol_metadata::metadata::accounts::oidc::OidcProvider;

use super::StoredSettings;

/// The users whom one message names.
const NAMES_MAX: usize = 5;

/// The live links that are listed for one user.
pub(super) const LINKS_MAX: usize = 10;

/// The ids of live links, by user.
type Accounts = BTreeMap<String, Vec<String>>;

/// Why the cluster would not notice that a person has left the provider.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gap {
    /// The refresh token has expired or was lost.
    Unconfirmed,
    /// The last sign-in brought no refresh token.
    NoToken,
    Failing,
    /// Renewals succeed, but look like those that some providers give to a disabled person.
    NoProfile,
}

/// What the accounts of the current provider show.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) gaps: BTreeMap<Gap, Accounts>,
    /// The error of one of the failing renewals.
    pub(super) last_error: String,
    pub(super) gets_groups: bool,
    /// The users whom the provider has disabled, and no administrator has.
    pub(super) disabled: Vec<String>,
}

pub(super) fn of_provider(
    stored: &StoredSettings,
    provider: &OidcProvider,
    discovery: Option<&Discovery>,
    survey: Survey,
) -> Vec<OidcWarning> {
    let lacks_groups = !survey.gets_groups && provider.relevant_groups().next().is_some();
    let scopes = discovery.and_then(|it| of_scopes(provider, it, lacks_groups));
    let token_remedy = match &scopes {
        Some(scopes) if discovery.is_some_and(|it| it.offers_extra(provider, OFFLINE_SCOPE)) => {
            &scopes.remedy
        }
        _ if !stored.asks_consent && may_need_consent(provider) => {
            "Allow refresh tokens for this client at the provider, run `shoal oidc configure --ask-consent true`, and have them sign in again."
        }
        _ => {
            "Allow refresh tokens and offline access for this client at the provider, and have them sign in again."
        }
    };
    let of_gap = |(gap, accounts): (Gap, Accounts)| {
        let (subject, problem, remedy) = match gap {
            Gap::Unconfirmed => (
                "unconfirmed",
                "no valid refresh token, so the provider cannot confirm the account until the next sign-in",
                "Have them sign in again.",
            ),
            Gap::NoToken => (
                "no-refresh-token",
                "the provider issued no refresh token, so departures are not seen",
                token_remedy,
            ),
            Gap::Failing => (
                "failing",
                &*format!("the last renewal failed ({})", survey.last_error),
                "Check the provider, and the settings that `shoal oidc show` prints.",
            ),
            Gap::NoProfile => (
                "no-profile",
                "renewals carry no name or email address, so departures may not be seen",
                "Have the provider send one in the ID token or the UserInfo of a renewal, and have them sign in again.",
            ),
        };
        of_accounts(subject, problem, remedy, accounts)
    };
    let gaps = survey.gaps.into_iter().map(of_gap);
    scopes.clone().into_iter().chain(gaps).chain(of_disabled(survey.disabled)).collect()
}

/// A provider that ends refresh tokens at a fixed age refuses them as it does a leaver's, so only
/// an administrator can tell the two apart.
fn of_disabled(mut users: Vec<String>) -> Option<OidcWarning> {
    users.sort();
    let first = shell_word(users.first()?);
    let mut remedy = format!(
        "Have anyone who has not left sign in again. If this recurs, raise the lifetime of refresh tokens at the provider. Confirm each departure with `shoal user disable {first}`."
    );
    if users.len() > NAMES_MAX {
        remedy += " `shoal oidc show` lists all the accounts.";
    }
    Some(OidcWarning {
        subject: DISABLED_SUBJECT.to_owned(),
        message: format!(
            "{}: disabled by the provider, so their devices and links do not work",
            names(&users)
        ),
        accounts: users.into_iter().map(|user| (user, Vec::new())).collect(),
        remedy,
    })
}

/// Advises the advertised scopes that would help. Only an administrator knows if the client may use them.
fn of_scopes(
    provider: &OidcProvider,
    discovery: &Discovery,
    lacks_groups: bool,
) -> Option<OidcWarning> {
    let (scopes, effects): (Vec<&str>, Vec<&str>) = [
        (GROUPS_SCOPE, lacks_groups, "it may send no groups"),
        (OFFLINE_SCOPE, true, "devices may stop syncing and leavers may keep their access"),
    ]
    .into_iter()
    .filter(|(scope, is_useful, _)| *is_useful && discovery.offers_extra(provider, scope))
    .map(|(scope, _, effect)| (scope, effect))
    .unzip();
    let (missing, all) =
        (scopes.join(" and "), shell_word(&discovery.scopes_with(provider, &scopes)));
    (!scopes.is_empty()).then(|| OidcWarning {
        subject: "scopes".to_owned(),
        accounts: Accounts::new(),
        message: format!("the scopes lack {missing}, which the provider offers, so {}", effects.join(", ")),
        remedy: format!("Allow {missing} for this client at the provider, run `shoal oidc configure --scopes {all}`, and have people sign in again."),
    })
}

pub(super) fn of_earlier_issuer((issuer, users): (&String, &Vec<String>)) -> OidcWarning {
    let (names, argument) = (names(users), shell_word(issuer));
    OidcWarning {
        subject: format!("issuer {issuer}"),
        accounts: Accounts::new(),
        message: format!(
            "{names}: still linked to {issuer}, so a sign-in would create a new, empty account"
        ),
        remedy: format!(
            "If only the provider's URL changed, run `shoal oidc relink --issuer {argument}`. Otherwise see `shoal oidc relink --help`."
        ),
    }
}

/// Names the users with live links first, because those links never stop by themselves.
fn of_accounts(subject: &str, problem: &str, remedy: &str, accounts: Accounts) -> OidcWarning {
    let mut users: Vec<String> = accounts.keys().cloned().collect();
    users.sort_by_key(|user| accounts[user].is_empty());
    let mut message = format!("{}: {problem}", names(&users));
    for user in users.iter().take(NAMES_MAX).filter(|user| !accounts[*user].is_empty()) {
        let verb = if accounts[user].len() == LINKS_MAX { " include" } else { ":" };
        message += &format!("; live links of {user}{verb} {}", accounts[user].join(", "));
    }
    let first = shell_word(&users[0]);
    let mut remedy = format!(
        "{remedy} Disable anyone who has left, which also stops their links: `shoal user disable {first}`."
    );
    if users.len() > NAMES_MAX {
        remedy += " `shoal oidc show` lists all the accounts.";
    }
    OidcWarning { subject: subject.to_owned(), accounts, message, remedy }
}

fn names(users: &[String]) -> String {
    let (named, others) = users.split_at(users.len().min(NAMES_MAX));
    let more =
        if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    format!("{}{more}", named.join(", "))
}
