//! The `planted` field of [`StoreSettings`], adapted to [`protocol_base::fault_injection`].

use protocol_base::fault_injection::{Bug, Bugs};

use super::StoreSettings;

/// The bugs that a test injects into the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorePlanted {
    pub ack_before_sync: bool,
}

impl StoreSettings {
    /// Returns the bugs injected on this thread plus those set through the fields.
    pub fn bugs(&self) -> Bugs {
        Bugs::injected().with(Bug::AckBeforeSync, self.planted.ack_before_sync)
    }
}
