//! A sign-in through the provider reaches only its own user, and only the provider's verdicts
//! extend, stop or resume that user's credentials.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::WallTime;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::accounts::oidc::{
    self, OidcOp, OidcProvider, OidcSignIn, ProfileHistory, RefreshToken, Renewal, RenewalEvidence,
    RenewalResult, Verdict,
};
use protocol_metadata::metadata::accounts::{
    self, DisabledBy, GroupName, GroupOp, LoginOp, LoginSession,
};
use protocol_metadata::metadata::{
    ClusterClock, Command, Op, Principal, Source, SourceError, UserName, query,
};

use crate::scenario::storage::timeline::timestamp;

#[derive(Clone, Debug, PartialEq, Eq)]
struct LinkedUser {
    /// The issuer and the subject.
    identity: (String, String),
    expires: WallTime,
    /// The expiry of each password and token.
    credentials: Vec<Option<WallTime>>,
    groups: BTreeSet<GroupName>,
    is_restricted: bool,
    is_refused: bool,
    disabled_by_admin: bool,
    renewal: Option<Renewal>,
    refresh_token: Option<RefreshToken>,
    evidence: Option<RenewalEvidence>,
}

/// The state of single sign-on after one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OidcView {
    provider: Option<OidcProvider>,
    asks_consent: bool,
    clock: Option<ClusterClock>,
    users: BTreeSet<UserName>,
    linked: BTreeMap<UserName, LinkedUser>,
    sessions: Vec<LoginSession>,
}

impl OidcView {
    pub(super) fn read(state: &dyn Source) -> Result<Self, SourceError> {
        let mut view = Self {
            provider: accounts::query::oidc_provider(state)?,
            asks_consent: oidc::query::asks_consent(state)?,
            clock: query::cluster_clock(state)?,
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
                is_refused: accounts::query::is_disabled_by(state, &name, DisabledBy::Provider)?,
                disabled_by_admin: accounts::query::is_disabled_by(
                    state,
                    &name,
                    DisabledBy::Admin,
                )?,
                renewal: oidc::query::renewal(state, &name)?,
                refresh_token: oidc::query::refresh_token(state, &name)?,
                evidence: oidc::query::evidence(state, &name)?,
            };
            view.linked.insert(name, linked);
        }
        Ok(view)
    }

    fn link_of(&self, name: &UserName) -> Option<(&(String, String), WallTime, bool)> {
        self.linked.get(name).map(|user| (&user.identity, user.expires, user.is_refused))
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
    let asks_consent = match op {
        Some(Op::Login(LoginOp::Oidc(OidcOp::SetAskConsent(asks)))) if is_admin => *asks,
        _ => before.asks_consent,
    };
    if after.asks_consent != asks_consent {
        return Err("the request for consent is not as an administrator set it".to_owned());
    }
    let affected = match op {
        Some(Op::Login(LoginOp::Oidc(OidcOp::SignIn(sign_in)))) if is_peer => {
            Some(check_sign_in(sign_in, before, after)?)
        }
        Some(Op::Login(LoginOp::Oidc(OidcOp::Admit(admission)))) if is_peer => {
            check_admission(&admission.sign_in, before, after)?
        }
        Some(Op::Login(LoginOp::Oidc(OidcOp::StartRenewal { user, version, .. }))) => {
            let renewal = before.linked.get(user).and_then(|it| it.renewal.as_ref());
            renewal
                .filter(|it| is_peer && it.version == *version)
                .ok_or("a token was leased twice")?;
            None
        }
        Some(Op::Login(LoginOp::Oidc(OidcOp::FinishRenewal(result)))) if is_peer => {
            check_renewal(result, timestamp(command.at, after.clock), before, after)?
        }
        Some(
            Op::Login(LoginOp::Oidc(OidcOp::Unlink { user } | OidcOp::Relink { user, .. }))
            | Op::RemoveUser { name: user },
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
    if is_entitled && !user.is_refused && has_its_groups && user.identity == identity {
        Ok(name)
    } else {
        Err(format!("a sign-in wrongly gave {name}: {user:?}"))
    }
}

/// Returns the user whom a sign-in reached or disabled.
fn check_admission<'a>(
    sign_in: &OidcSignIn,
    before: &OidcView,
    after: &'a OidcView,
) -> Result<Option<&'a UserName>, String> {
    let provider = before.provider.as_ref().ok_or("a sign-in had no provider")?;
    let identity = (provider.issuer.clone(), sign_in.subject.clone());
    let known = after.linked.iter().find(|(_, user)| user.identity == identity);
    let is_admitted = provider.admits(&sign_in.groups);
    if is_admitted && known.is_none_or(|(_, user)| !user.disabled_by_admin) {
        return check_sign_in(sign_in, before, after).map(Some);
    }
    let has_wrong_access = if is_admitted {
        after.sessions.iter().any(|session| !before.sessions.contains(session))
    } else {
        before.sessions != after.sessions
            || known.is_some_and(|(_, it)| !it.is_refused || !it.groups.is_empty())
    };
    if has_wrong_access {
        return Err(format!("a refused sign-in left access to {known:?}"));
    }
    Ok(known.map(|(name, _)| name))
}

/// Returns the user if the verdict may change their account.
fn check_renewal<'a>(
    result: &'a RenewalResult,
    at: WallTime,
    before: &OidcView,
    after: &OidcView,
) -> Result<Option<&'a UserName>, String> {
    let name = &result.user;
    let (old, new) =
        before.linked.get(name).zip(after.linked.get(name)).ok_or("a local user was renewed")?;
    if old.renewal.as_ref().is_none_or(|it| it.lease != Some(result.lease))
        || (result.refresh_token.is_some() && new.refresh_token != result.refresh_token)
    {
        return Err(format!("a renewal of {name} had no lease, or lost the next token"));
    }
    let provider = before.provider.as_ref().filter(|it| it.revision < result.lease);
    let is_accepted = result.refresh_token.is_some()
        || matches!(result.verdict, Verdict::Confirmed { .. } | Verdict::Renewed { .. });
    let accepted = |user: &LinkedUser| user.evidence.as_ref().and_then(|it| it.token_accepted);
    if accepted(new) != if is_accepted { Some(at) } else { accepted(old) } {
        return Err(format!("{:?} left the evidence {:?}", result.verdict, new.evidence));
    }
    let confirmed = old.renewal.as_ref().map_or(at, |it| it.confirmed);
    let follows_outage = |provider: &OidcProvider, last: WallTime| {
        let gap_ms = at.as_unix_millis().abs_diff(last.as_unix_millis());
        gap_ms > (provider.lifetime_ms / 4 * 3).min(15 * 60_000)
    };
    let had_profile =
        old.evidence.as_ref().is_some_and(|it| matches!(it.profile, ProfileHistory::Sent(_)));
    let is_refused = match (&result.verdict, provider) {
        (Verdict::Failed(_) | Verdict::Unanswered(_), _) | (_, None) => return Ok(None),
        (Verdict::Refused, Some(provider)) => {
            let is_session_bound = old.refresh_token.as_ref().is_some_and(|it| it.is_session_bound);
            let may_be_spent = old.renewal.as_ref().is_some_and(|it| it.may_be_spent);
            let may_have_expired = follows_outage(provider, accepted(old).unwrap_or(confirmed));
            old.is_refused || !(is_session_bound || may_be_spent || may_have_expired)
        }
        (Verdict::Renewed { has_profile: false, .. }, Some(provider)) if had_profile => {
            if new.expires != old.expires {
                return Err(format!("a renewal that lost the profile extended {name}"));
            }
            old.is_refused || !follows_outage(provider, confirmed)
        }
        (Verdict::Confirmed { groups, .. } | Verdict::Renewed { groups, .. }, Some(provider)) => {
            !provider.admits(groups)
        }
    };
    if new.is_refused != is_refused || (is_refused && new.expires != old.expires) {
        return Err(format!("{:?} left {name} as {new:?}", result.verdict));
    }
    Ok(Some(name))
}
