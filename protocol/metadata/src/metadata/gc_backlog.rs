//! Decides which block owners garbage collection must check after a metadata event.

use std::collections::BTreeSet;

use protocol_base::OwnerId;
use protocol_base::limits::GC_PENDING_MAX;

use super::effect::Effect;

/// Owners that may be dead. These are only hints: the metadata decides what is freed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GcBacklog {
    /// Uploads that died.
    pub uploads: BTreeSet<OwnerId>,
    /// Sessions that closed, which ends their uncommitted uploads.
    pub sessions: BTreeSet<u64>,
    /// Whether any other owner may have died too.
    pub needs_sweep: bool,
}

impl GcBacklog {
    /// Returns whether an effect can make an owner collectable.
    #[must_use]
    pub const fn is_relevant(effect: &Effect) -> bool {
        matches!(
            effect,
            Effect::UploadDead { .. } | Effect::SessionClosed { .. } | Effect::SettingsChanged
        )
    }

    /// Records an effect. Beyond [`GC_PENDING_MAX`] entries, it requests a sweep instead.
    pub fn note(&mut self, effect: &Effect) {
        let is_full = self.uploads.len() + self.sessions.len() >= GC_PENDING_MAX;
        if let (Effect::UploadDead { upload }, false) = (effect, is_full) {
            self.uploads.insert(*upload);
        } else if let (Effect::SessionClosed { session }, false) = (effect, is_full) {
            self.sessions.insert(*session);
        } else {
            // A settings change may have resumed collection, and owners that died during the pause
            // get no second event.
            self.needs_sweep |= Self::is_relevant(effect);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::GC_PENDING_MAX;

    use super::GcBacklog;
    use crate::metadata::{Effect, upload_in};

    #[test]
    fn a_full_backlog_requests_a_sweep() {
        let mut backlog = GcBacklog::default();
        for number in 0..GC_PENDING_MAX as u64 {
            backlog.note(&Effect::UploadDead { upload: upload_in(1, number) });
        }
        backlog.note(&Effect::DueChanged);
        assert!(!backlog.needs_sweep);
        backlog.note(&Effect::SessionClosed { session: 1 });
        assert!(backlog.needs_sweep);
        assert_eq!((backlog.uploads.len(), backlog.sessions.len()), (GC_PENDING_MAX, 0));
    }
}
