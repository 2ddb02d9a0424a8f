//! Appends to the audit log and drops its oldest entries.

use protocol_base::limits::AUDIT_LOG_ENTRIES;

use super::{Privilege, Step, Stop};
use crate::metadata::audit::AuditEntry;
use crate::metadata::command::Op;
use crate::metadata::command_rules::Audit;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::keys::AuditClass;

impl Step<'_> {
    /// Records `op` as done by this command's actor. A command records at most one entry.
    pub(crate) fn audit(&mut self, op: Op) -> Result<(), Stop> {
        debug_assert!(op.audit() != Audit::Never, "the rules of a recorded command say so");
        if self.level()? < feature::ACCESS_CONTROL {
            return Ok(());
        }
        let class = match self.privilege {
            Privilege::System | Privilege::Admin(_) => AuditClass::Admin,
            Privilege::User(_) => AuditClass::User,
        };
        let count: u64 = self.get(&keys::audit_count(class))?.unwrap_or(0);
        let slot = keys::audit_slot(class, count % AUDIT_LOG_ENTRIES);
        if let Some(oldest) = self.get::<u64>(&slot)? {
            self.delete(keys::audit(class, oldest));
        }
        let entry = AuditEntry { index: self.index, at: self.at, actor: self.actor.clone(), op };
        self.set(keys::audit(class, entry.index), &entry)?;
        self.set(slot, &entry.index)?;
        Ok(self.set(keys::audit_count(class), &(count + 1))?)
    }
}
