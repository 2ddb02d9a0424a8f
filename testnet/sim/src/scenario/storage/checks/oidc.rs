//! A sign-in through the provider reaches only its own user, and nothing else extends that user's
//! credentials.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::WallTime;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::accounts::oidc::{OidcOp, OidcProvider, OidcSignIn};
use protocol_metadata::metadata::accounts::{self, GroupName, GroupOp, LoginOp, LoginSession};
use protocol_metadata::metadata::{Command, Op, Principal, Source, SourceError, UserName, query};

#[derive(Clone, Debug, PartialEq, Eq)]
struct LinkedUser {
    /// The issuer and the subject.
    identity: (String, String),
    expires: WallTime,
    /// The expiry of each password and token.
    credentials: Vec<Option<WallTime>>,
    groups: BTreeSet<GroupName>,
    is_restricted: bool,
}

/// The state of single sign-on after one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OidcView {
    provider: Option<OidcProvider>,
    users: BTreeSet<UserName>,
    linked: BTreeMap<UserName, LinkedUser>,
    sessions: Vec<LoginSession>,
}

impl OidcView {
    pub(super) fn read(state: &dyn Source) -> Result<Self, SourceError> {
        let mut view = Self {
            provider: accounts::query::oidc_provider(state)?,
            users: BTreeSet::new(),
            linked: BTreeMap::new(),
            sessions: accounts::query::sessions(state, None, None, LIST_ROWS_MAX)?,
        };
        for user in query::users(state, None, LIST_ROWS_MAX)? {
            let name = user.name.clone();
            view.users.insert(name.clone());
            let Some(account) = accounts::query::oidc_account(state, &name)? else { continue };
            let mut credentials = Vec::new();
            for token in query::tokens(state, Some(&name), None, LIST_ROWS_MAX)? {
                credentials.push(query::token_expiry(state, token.id)?);
            }
            if accounts::query::password(state, &name)?.is_some() {
                credentials.push(None);
            }
            let linked = LinkedUser {
                identity: (account.issuer, account.subject),
                expires: account.expires,
                credentials,
                groups: accounts::query::groups_of(state, &name)?,
                is_restricted: Principal::of(state, user)?.is_restricted(),
            };
            view.linked.insert(name, linked);
        }
        Ok(view)
    }

    fn link_of(&self, name: &UserName) -> Option<(&(String, String), WallTime)> {
        self.linked.get(name).map(|user| (&user.identity, user.expires))
    }
}

pub(super) fn check(
    command: &Command,
    is_accepted: bool,
    before: &OidcView,
    after: &OidcView,
) -> Result<(), String> {
    let op = is_accepted.then_some(&command.op);
    let is_peer = command.actor.user().is_none();
    let is_admin = is_peer || command.actor.user() == Some(&UserName::admin());
    let sets_provider = matches!(
        op,
        Some(
            Op::Login(LoginOp::Oidc(OidcOp::Configure(_) | OidcOp::Remove))
                | Op::Group(GroupOp::Remove { .. })
        )
    );
    let may_set_provider = is_admin && sets_provider;
    if before.provider != after.provider && !may_set_provider {
        return Err("the provider changed without an administrator's request".to_owned());
    }
    let affected =
        match op {
            Some(Op::Login(LoginOp::Oidc(OidcOp::SignIn(sign_in)))) if is_peer => {
                Some(check_sign_in(sign_in, before, after)?)
            }
            Some(
                Op::Login(LoginOp::Oidc(OidcOp::Unlink { user })) | Op::RemoveUser { name: user },
            ) if is_admin => Some(user),
            _ => None,
        };
    for name in before.linked.keys().chain(after.linked.keys()) {
        if Some(name) != affected && before.link_of(name) != after.link_of(name) {
            return Err(format!("the link of {name} changed without a cause"));
        }
    }
    for (name, user) in &after.linked {
        let mut sessions = after.sessions.iter().filter(|session| session.user == *name);
        if sessions.any(|session| session.expires > user.expires)
            || user.credentials.iter().any(|end| end.is_none_or(|end| end > user.expires))
        {
            return Err(format!("a credential of {name} outlives their sign-in: {user:?}"));
        }
    }
    Ok(())
}

/// Returns the user whom an accepted sign-in reached.
fn check_sign_in<'a>(
    sign_in: &OidcSignIn,
    before: &OidcView,
    after: &'a OidcView,
) -> Result<&'a UserName, String> {
    let provider = before.provider.as_ref().filter(|it| it.revision == sign_in.revision);
    let provider = provider.ok_or("a sign-in under other settings was accepted")?;
    let session = after.sessions.iter().find(|it| it.secret_hash == sign_in.secret_hash);
    let name = &session.ok_or("a sign-in opened no session")?.user;
    let user = after.linked.get(name).ok_or("a sign-in reached a local user")?;

    let identity = (provider.issuer.clone(), sign_in.subject.clone());
    let known = before.linked.iter().find(|(_, user)| user.identity == identity);
    let is_entitled = match (known, sign_in.linking_session) {
        (Some((known, _)), _) => known == name,
        (None, Some(id)) => {
            *name != UserName::admin()
                && before.sessions.iter().any(|it| it.id == id && it.user == *name)
        }
        (None, None) => user.is_restricted && !before.users.contains(name),
    };
    // The workload has at most one mapping to each group.
    let has_its_groups = provider.mappings.iter().all(|mapping| {
        user.groups.contains(&mapping.group) == sign_in.groups.contains(&mapping.provider_group)
    });
    if is_entitled && has_its_groups && user.identity == identity {
        Ok(name)
    } else {
        Err(format!("a sign-in wrongly gave {name}: {user:?}"))
    }
}
