//! Warns when a set-up could leave readable copies of an encrypted cluster's files.

use super::block_on;
use super::plan::Plan;
use super::questions::Confirmation;
use crate::daemon::live_members;

const UNENCRYPTED_JOIN: &str = "other machines of this cluster encrypt their data, but this one \
                                will store its copies unencrypted; to encrypt them, set it up with \
                                --encryption-key-file FILE";

/// Adds the note for a new peer. On a terminal, an unencrypted join also needs consent. A cluster
/// that was founded with a key refuses it anyway.
pub(super) fn add(plan: &mut Plan, is_interactive: bool) -> anyhow::Result<()> {
    if let (Some(ticket), None) = (&plan.config.settings.join, &plan.config.encryption_key_file)
        && block_on(live_members::has_encryption(ticket))??
    {
        plan.notes.push(UNENCRYPTED_JOIN.into());
        plan.confirmation = is_interactive.then_some(Confirmation::JoinUnencrypted);
    }
    Ok(())
}
