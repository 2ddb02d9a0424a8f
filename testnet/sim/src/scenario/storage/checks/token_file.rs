//! Only a peer binds the token in `admin-token`, and the token ends with any peer that has it.

use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::accounts::token_file::{self, Binding};
use protocol_metadata::metadata::accounts::{AccountOp, LoginOp};
use protocol_metadata::metadata::{Command, Op, Source, SourceError, query};

/// Returns the binding, unless its token is revoked.
pub(in crate::scenario::storage) fn read(
    state: &dyn Source,
) -> Result<Option<Binding>, SourceError> {
    let Some(binding) = token_file::binding(state)? else { return Ok(None) };
    let tokens = query::tokens(state, Some(&binding.user), None, LIST_ROWS_MAX)?;
    Ok(tokens.iter().any(|it| it.id == binding.token).then_some(binding))
}

pub(super) fn check(
    command: &Command,
    is_accepted: bool,
    before: Option<&Binding>,
    after: Option<&Binding>,
) -> Result<(), String> {
    let mut expected = before.map(|it| (it.token, it.peers.clone()));
    if is_accepted
        && command.actor.user().is_none()
        && let Op::Login(LoginOp::Account(AccountOp::BindTokenFile { token, peer })) = command.op
    {
        let earlier = expected.filter(|(bound, _)| *bound == token).unwrap_or_default().1;
        expected = Some((token, earlier.into_iter().chain([peer]).collect()));
    }
    if after.map(|it| (it.token, it.peers.clone())) != expected {
        return Err(format!("the bound token went from {before:?} to {after:?}"));
    }
    Ok(())
}

/// A recovery removes all members but one, so the token may remain only if no other peer has it.
pub(in crate::scenario::storage) fn check_recovered(state: &dyn Source) -> anyhow::Result<()> {
    let Some(binding) = read(state)? else { return Ok(()) };
    let members = query::members(state, None, LIST_ROWS_MAX)?;
    let is_survivors = members.iter().map(|it| &it.peer).eq(&binding.peers);
    anyhow::ensure!(is_survivors, "{binding:?} outlived a peer that has it");
    Ok(())
}
