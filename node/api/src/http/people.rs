//! `/api/v1/people`: suggests whom to share with, without giving every user a list of all accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use protocol_api as api;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::accounts::{self, AccountState, GroupName};
use protocol_metadata::metadata::path_grant::{self, Recipient};
use protocol_metadata::metadata::{Source, SourceError, UserName, query};

use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Users in one response, and likewise groups.
const SUGGESTIONS_MAX: usize = 20;

/// Suggests users and groups to share with.
///
/// An administrator gets any. Other users get an exact match, their own groups and the members of
/// those, and the people with whom they already share something. Disabled users are left out.
#[utoipa::path(get, path = "/api/v1/people",
    params(("prefix" = Option<String>, Query, description = "The start of a name, or of a word in a display name. It also matches in lower case")),
    responses((status = 200, body = api::People)))]
pub(super) async fn suggest(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::People>, Failure> {
    let typed = Params::new(query).take("prefix")?.unwrap_or_default();
    // A phone's keyboard capitalises the first letter.
    let prefixes = BTreeSet::from([typed.to_ascii_lowercase(), typed]);
    let read = move |state: &dyn Source| suggestions(state, &caller, &prefixes);
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

fn suggestions(
    state: &dyn Source,
    caller: &Caller,
    prefixes: &BTreeSet<String>,
) -> Result<api::People, SourceError> {
    let contacts = Contacts::of(state, caller)?;
    let may_name = |name: &str| caller.is_admin() || prefixes.contains(name);
    let mut candidates = BTreeSet::new();
    for prefix in prefixes {
        candidates.extend(users_starting_with(state, prefix)?);
    }
    if let Some(prefix) = prefixes.first() {
        candidates.extend(accounts::query::users_called(state, prefix)?);
    }
    candidates.remove(&caller.user().name);
    let mut people = api::People::default();
    for user in candidates {
        if people.users.len() < SUGGESTIONS_MAX
            && (may_name(user.as_str()) || contacts.has_user(state, &user)?)
            && accounts::query::state(state, &user)? == AccountState::Active
        {
            people.users.push(user.to_string());
        }
    }
    for group in accounts::query::groups(state)? {
        let name = group.name.as_str();
        if people.groups.len() < SUGGESTIONS_MAX
            && prefixes.iter().any(|prefix| name.starts_with(prefix.as_str()))
            && (may_name(name) || contacts.groups.contains(&group.name))
        {
            people.groups.push(name.to_owned());
        }
    }
    people.display_names = display_names(state, people.users.iter().map(String::as_str))?;
    Ok(people)
}

/// Returns the display names of those who have one. Names of groups are skipped.
pub(super) fn display_names<'a>(
    state: &dyn Source,
    users: impl IntoIterator<Item = &'a str>,
) -> Result<BTreeMap<String, String>, SourceError> {
    let users: BTreeSet<_> = users.into_iter().filter_map(|it| UserName::new(it).ok()).collect();
    let mut names = BTreeMap::new();
    for user in users {
        if let Some(name) = accounts::query::display_name(state, &user)? {
            names.insert(user.into(), name.into());
        }
    }
    Ok(names)
}

/// Cost: one page of users.
fn users_starting_with(state: &dyn Source, prefix: &str) -> Result<Vec<UserName>, SourceError> {
    let exact = UserName::new(prefix).ok();
    let mut users = query::users(state, exact.as_ref(), LIST_ROWS_MAX)?;
    if let Some(name) = &exact {
        users.extend(query::user(state, name)?);
    }
    let names = users.into_iter().map(|user| user.name);
    Ok(names.filter(|name| name.as_str().starts_with(prefix)).collect())
}

/// The people whom a user already deals with.
struct Contacts {
    /// Those who gave the user a share, or got one from them.
    users: BTreeSet<UserName>,
    /// The groups that the user belongs to.
    groups: BTreeSet<GroupName>,
}

impl Contacts {
    fn of(state: &dyn Source, caller: &Caller) -> Result<Self, SourceError> {
        let received = path_grant::query::received(state, &caller.principal)?;
        let mut users: BTreeSet<_> = received.into_iter().map(|it| it.grant.giver).collect();
        for grant in path_grant::query::given(state, &caller.principal, None, None)? {
            if let Recipient::User(user) = grant.recipient {
                users.insert(user);
            }
        }
        Ok(Self { users, groups: accounts::query::groups_of(state, &caller.user().name)? })
    }

    fn has_user(&self, state: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
        Ok(self.users.contains(user)
            || !accounts::query::groups_of(state, user)?.is_disjoint(&self.groups))
    }
}
