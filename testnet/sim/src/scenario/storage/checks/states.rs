//! Only an active user acts, and only an administrator's request changes whom administrators disabled.

use std::collections::BTreeMap;

use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::accounts::{self, AccountOp, AccountState, DisabledBy, LoginOp};
use protocol_metadata::metadata::{Command, Op, Source, SourceError, UserName, query};

/// The state of each user who has not departed.
pub(super) type States = BTreeMap<UserName, AccountState>;

pub(super) fn read(state: &dyn Source) -> Result<States, SourceError> {
    let users = query::users(state, None, LIST_ROWS_MAX)?.into_iter();
    users.map(|user| Ok((user.name.clone(), accounts::query::state(state, &user.name)?))).collect()
}

pub(super) fn check(
    command: &Command,
    is_accepted: bool,
    before: &States,
    after: &States,
) -> Result<(), String> {
    let op = is_accepted.then_some(&command.op);
    let acting = match op {
        Some(Op::Login(LoginOp::AcceptInvitation { user, .. })) => Some(user),
        Some(_) if !command.actor.is_anonymous() => command.actor.user(),
        _ => None,
    };
    if let Some(user) = acting.filter(|user| before.get(user) != Some(&AccountState::Active)) {
        return Err(format!("{user} acted in the state {:?}", before.get(user)));
    }
    let disabled = AccountState::Disabled(DisabledBy::Admin);
    let by_admin = op.filter(|_| acting.is_none_or(|user| *user == UserName::admin()));
    for (name, state) in after {
        let is_disabled = match by_admin {
            Some(Op::Login(LoginOp::Account(AccountOp::Disable { user }))) if user == name => true,
            Some(Op::Login(LoginOp::Account(AccountOp::Enable { user }))) if user == name => false,
            _ => before.get(name) == Some(&disabled),
        };
        // The workload has one administrator.
        if is_disabled != (*state == disabled) || (is_disabled && *name == UserName::admin()) {
            return Err(format!("{name} went from {:?} to {state:?}", before.get(name)));
        }
    }
    Ok(())
}
