//! The released way to inject bugs into [`UploadConfig`]. New code uses [`protocol_base::fault_injection`].

use protocol_base::fault_injection::{Bug, Bugs};

use super::UploadConfig;

impl UploadConfig {
    pub(crate) fn bugs(&self) -> Bugs {
        Bugs::injected().with(Bug::CountTwice, self.counts_duplicates)
    }
}
