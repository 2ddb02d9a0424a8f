//! `/api/v1/people`: suggests whom to share with, and matches a typed name in another letter case.
//!
//! Both use only the names that [`Directory`] shows to the caller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use protocol_api as api;
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::{self, AccountState, GroupName};
use protocol_metadata::metadata::path_grant::{self, Recipient};
use protocol_metadata::metadata::{Source, SourceError, UserName, query};

use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Users in one response, and likewise groups.
const SUGGESTIONS_MAX: usize = 50;

/// Suggests users and groups to share with.
///
/// An administrator gets any. Other users get an exact match, their own groups and the members of
/// those, and the people with whom they already share something. With the cluster's `list_people`,
/// users without single sign-on also get each other. Disabled users are left out.
#[utoipa::path(get, path = "/api/v1/people",
    params(("prefix" = Option<String>, Query, description = "The start of a name, or of a word in a display name, in any letter case")),
    responses((status = 200, body = api::People)))]
pub(super) async fn suggest(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::People>, Failure> {
    let typed = Params::new(query).take("prefix")?.unwrap_or_default();
    let read = move |state: &dyn Source| suggestions(state, &caller, &typed);
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

fn suggestions(
    state: &dyn Source,
    caller: &Caller,
    typed: &str,
) -> Result<api::People, SourceError> {
    let directory = Directory::of(state, caller, typed)?;
    let matches =
        |name: &str| name.get(..typed.len()).is_some_and(|it| it.eq_ignore_ascii_case(typed));
    let mut candidates = BTreeSet::from_iter(accounts::query::users_called(state, typed)?);
    candidates.extend(query::user_names(state)?.into_iter().filter(|it| matches(it.as_str())));
    candidates.remove(&caller.user().name);
    let mut candidates = Vec::from_iter(candidates);
    // A full name must not be crowded out by longer ones.
    candidates.sort_by_key(|user| !user.as_str().eq_ignore_ascii_case(typed));
    let mut people = api::People::default();
    for user in candidates {
        if people.users.len() <= SUGGESTIONS_MAX
            && directory.shows_user(state, &user)?
            && accounts::query::state(state, &user)? == AccountState::Active
        {
            people.users.push(user.into());
        }
    }
    let groups = accounts::query::groups(state)?.into_iter().map(|group| group.name);
    let groups = groups.filter(|group| matches(group.as_str()) && directory.shows_group(group));
    people.groups = groups.map(|group| group.to_string()).collect();
    people.groups.sort_by_key(|group| !group.eq_ignore_ascii_case(typed));
    for names in [&mut people.users, &mut people.groups] {
        people.more |= names.len() > SUGGESTIONS_MAX;
        names.truncate(SUGGESTIONS_MAX);
        names.sort();
    }
    people.display_names = display_names(state, people.users.iter().map(String::as_str))?;
    Ok(people)
}

/// Returns the user or group that the caller means: the exact name, or else the only one that they
/// may see and that differs in letter case. Any other name is returned as typed, so the command
/// refuses a hidden name like a missing one.
pub(super) async fn resolve(
    api: &Api,
    caller: &Caller,
    typed: Recipient,
) -> Result<Recipient, Fault> {
    let caller = caller.clone();
    let read = move |state: &dyn Source| {
        let exists = match &typed {
            Recipient::User(user) => query::user(state, user)?.is_some(),
            Recipient::Group(group) => accounts::query::group(state, group)?.is_some(),
        };
        if exists {
            return Ok(typed.clone());
        }
        let directory = Directory::of(state, &caller, typed.name())?;
        let is_match = |name: &str| name.eq_ignore_ascii_case(typed.name());
        let mut found = Vec::new();
        if matches!(typed, Recipient::User(_)) {
            for user in query::user_names(state)? {
                if is_match(user.as_str()) && directory.shows_user(state, &user)? {
                    found.push(Recipient::User(user));
                }
            }
        } else {
            let groups = accounts::query::groups(state)?.into_iter().map(|group| group.name);
            let groups = groups.filter(|it| is_match(it.as_str()) && directory.shows_group(it));
            found.extend(groups.map(Recipient::Group));
        }
        Ok(found.pop().filter(|_| found.is_empty()).unwrap_or_else(|| typed.clone()))
    };
    api.node.meta().read(GUARDED, read).await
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

/// The names that a caller may learn by typing some text.
struct Directory<'a> {
    typed: &'a str,
    is_admin: bool,
    /// Whether `list_people` is on and applies to the caller.
    lists_people: bool,
    /// Those who gave the caller a share, or got one from them.
    contacts: BTreeSet<UserName>,
    /// The groups that the caller belongs to.
    groups: BTreeSet<GroupName>,
}

impl<'a> Directory<'a> {
    fn of(state: &dyn Source, caller: &Caller, typed: &'a str) -> Result<Self, SourceError> {
        let name = &caller.user().name;
        let received = path_grant::query::received(state, &caller.principal)?;
        let mut contacts: BTreeSet<_> = received.into_iter().map(|it| it.grant.giver).collect();
        for grant in path_grant::query::given(state, &caller.principal, None, None)? {
            if let Recipient::User(user) = grant.recipient {
                contacts.insert(user);
            }
        }
        Ok(Self {
            typed,
            is_admin: caller.is_admin(),
            lists_people: query::lists_people(state)? && is_local(state, name)?,
            contacts,
            groups: accounts::query::groups_of(state, name)?,
        })
    }

    /// A name also counts as typed in lower case, because a phone capitalises the first letter.
    fn shows_any(&self, name: &str) -> bool {
        self.is_admin || name == self.typed || name == self.typed.to_ascii_lowercase()
    }

    fn shows_user(&self, state: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
        Ok(self.shows_any(user.as_str())
            || self.contacts.contains(user)
            || (self.lists_people && is_local(state, user)?)
            || !accounts::query::groups_of(state, user)?.is_disjoint(&self.groups))
    }

    /// `list_people` lists no groups. It only lets a group's full name match in any case.
    fn shows_group(&self, group: &GroupName) -> bool {
        self.shows_any(group.as_str())
            || self.groups.contains(group)
            || (self.lists_people && group.as_str().eq_ignore_ascii_case(self.typed))
    }
}

/// Anyone at a sign-on provider may be able to get an account, without an administrator adding them.
fn is_local(state: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
    Ok(accounts::query::oidc_account(state, user)?.is_none())
}
