//! Describes the state of a follow, and what the user should do about it.

use protocol_api::{FollowDiagnosis, FollowState};
use protocol_base::Fault;
use protocol_federation::catalog::Reachability;
use protocol_federation::follow::Counts;
use protocol_metadata::metadata::follows::{Adoption, Consent, Follow, StallCause};
use serde::{Deserialize, Serialize};

use super::compare::Inputs;

const CHECKING: &str = "Comparing the copy with the origin.";
const UNPUBLISHED: &str = "The origin publishes nothing in this folder. It may have been renamed, emptied or unpublished.";
const PUBLICATION_ENDED: &str = "The origin no longer publishes this folder. Only files that it publishes individually still arrive.";

/// What a follow's task has found.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) counts: Counts,
    pub(super) used_bytes: u64,
    /// The inputs of the last comparison.
    pub(super) compared: Option<Inputs>,
    /// Whether either folder may have changed since the comparison.
    pub(super) is_outdated: bool,
    /// Whether the compared catalog lists anything in the folder.
    pub(super) is_listed: bool,
    /// The origin's last response about the folder's publication, and whether a newer one is awaited.
    pub(super) has_publication_ended: bool,
    pub(super) awaits_publication_check: bool,
    /// Whether the stored catalog has all that the origin has announced since this peer started.
    pub(super) has_latest_catalog: bool,
    /// What the origin's last announcement shows to be wrong.
    pub(super) obstacle: Option<StallCause>,
    pub(super) reach: Option<Reachability>,
    pub(super) error: Option<String>,
}

/// The state of a follow, as the coordinator sends it to other members.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) state: FollowState,
    pub(crate) message: String,
    pub(crate) catalog: Option<(u64, u64)>,
    /// The size limit, the consent and the choice to publish that `state` takes into account.
    settings: Option<(u64, Option<Consent>, bool)>,
    pub(crate) used_bytes: u64,
    pub(crate) files: u64,
    pub(crate) pending: u64,
    pub(crate) local_edits: u64,
    pub(crate) details: Details,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Details {
    pub(crate) diagnosis: FollowDiagnosis,
    pub(crate) unapproved: u64,
    /// The settings of adoption that the report takes into account.
    adoption: Adoption,
}

impl Report {
    pub(crate) fn checking() -> Self {
        Self { message: CHECKING.to_owned(), ..Self::default() }
    }

    pub(crate) fn unavailable(fault: &Fault) -> Self {
        let message = format!("Cannot check the copy: {}.", fault.detail);
        Self { state: FollowState::Failed, message, ..Self::default() }
    }

    /// Withdraws a state that predates the user's last change to `follow`.
    pub(crate) fn for_settings(self, follow: &Follow, adoption: Adoption) -> Self {
        let current = ((follow.max_bytes, follow.consent, follow.publish), adoption);
        if self.settings.is_none_or(|it| (it, self.details.adoption) == current) {
            return self;
        }
        Self { state: FollowState::Checking, message: CHECKING.to_owned(), ..self }
    }
}

impl Progress {
    pub(super) fn report(&self, is_copying: bool) -> Report {
        let inputs = self.compared.as_ref();
        let counts = &self.counts;
        let (state, mut message) = self.state(is_copying);
        if let Some(error) = &self.error {
            message += &format!(" Shoal will retry after this error: {error}.");
        }
        if let Some(key) = &counts.first_local_edit {
            message += &format!(
                " Different here, and so not updated: {}, starting with {key:?}. Rename or delete a \
                 file to get the origin's version.",
                files(counts.local_edits)
            );
        }
        for (count, label) in [
            (counts.withdrawn, "Kept, but no longer published by the origin"),
            (counts.unapproved, "Adopted, and private until you approve"),
            (
                counts.own,
                "Skipped as copies from this cluster (--adopt without --publish gets them)",
            ),
            (counts.invalid, "Skipped because the name is too long or has a \"..\" folder"),
        ] {
            if count > 0 {
                message += &format!(" {label}: {}.", files(count));
            }
        }
        if inputs.is_some_and(|it| it.follow.publish && !it.publishes) {
            message += " The origin shares with friends only, so the copy is not published.";
        }
        let first_local_edit = inputs.zip(counts.first_local_edit.as_ref());
        let diagnosis = FollowDiagnosis {
            cause: self.stall_cause(),
            over_limit_bytes: counts.over_limit_bytes,
            first_local_edit: first_local_edit
                .map(|(it, key)| format!("{}/{key}", it.follow.to.bucket)),
        };
        let adoption = inputs.map(|it| it.adoption).unwrap_or_default();
        Report {
            state,
            message,
            catalog: inputs.and_then(|it| it.catalog),
            settings: inputs.map(|it| (it.follow.max_bytes, it.follow.consent, it.follow.publish)),
            used_bytes: self.used_bytes,
            files: counts.current,
            pending: counts.pending + counts.awaiting_consent + counts.over_limit,
            local_edits: counts.local_edits,
            details: Details { diagnosis, unapproved: counts.unapproved, adoption },
        }
    }

    /// Returns the cause that the origin is told. It does not change while a comparison is due.
    pub(super) fn stall_cause(&self) -> Option<StallCause> {
        let has_compared = self.compared.as_ref().is_some_and(|it| it.catalog.is_some());
        if self.counts.awaiting_consent > 0 {
            Some(StallCause::NeedsConsent)
        } else if self.obstacle.is_some() {
            self.obstacle
        } else if self.has_publication_ended || (has_compared && !self.is_listed) {
            Some(StallCause::Unpublished)
        } else {
            (self.counts.over_limit > 0).then_some(StallCause::OverLimit)
        }
    }

    fn state(&self, is_copying: bool) -> (FollowState, String) {
        let Counts { current, pending, awaiting_consent, over_limit, local_edits, .. } =
            self.counts;
        if awaiting_consent > 0 {
            let message = format!(
                "The origin rewrote many files. Ask its owner whether that was intended, and then \
                 confirm to replace {}.",
                files(awaiting_consent)
            );
            (FollowState::NeedsConsent, message)
        } else if self.obstacle == Some(StallCause::Clock) {
            let message = "The origin's clock and this cluster's differ so much that its changes are ignored.";
            (FollowState::Failed, message.to_owned())
        } else if self.obstacle == Some(StallCause::OlderCatalog) {
            let message =
                "The origin now announces an older list of files, so its changes are ignored.";
            (FollowState::Failed, message.to_owned())
        } else if self.obstacle == Some(StallCause::Unpublished) {
            (FollowState::Failed, UNPUBLISHED.to_owned())
        } else if self.reach == Some(Reachability::TooLarge) {
            let message = "The origin's catalog is too large. Raise the catalog-quota setting.";
            (FollowState::Failed, message.to_owned())
        } else if self.reach.is_none() {
            (FollowState::OriginSilent, "No catalog has arrived from the origin.".to_owned())
        } else if self.reach != Some(Reachability::Reached) {
            let message = "The origin does not respond, or refuses this cluster. The copy is kept.";
            (FollowState::OriginSilent, message.to_owned())
        } else if self.error.is_some() && !is_copying {
            (FollowState::Failed, "The copy is incomplete.".to_owned())
        } else if pending > 0 {
            (FollowState::Behind, format!("Updating {}.", files(pending)))
        } else if self.is_outdated || is_copying || !self.has_latest_catalog {
            (FollowState::Checking, CHECKING.to_owned())
        } else if !self.is_listed {
            (FollowState::Failed, UNPUBLISHED.to_owned())
        } else if self.awaits_publication_check {
            (FollowState::Checking, CHECKING.to_owned())
        } else if self.has_publication_ended {
            (FollowState::Failed, PUBLICATION_ENDED.to_owned())
        } else if over_limit > 0 {
            let message = format!(
                "The size limit leaves no room for {}. Raise it, or remove old versions.",
                files(over_limit)
            );
            (FollowState::OverLimit, message)
        } else if self.counts.invalid > 0 {
            (FollowState::Failed, "The copy is incomplete.".to_owned())
        } else if current + local_edits == 0 {
            (FollowState::UpToDate, "The origin's folder has nothing to copy.".to_owned())
        } else {
            (FollowState::UpToDate, format!("Up to date: {}.", files(current)))
        }
    }
}

fn files(count: u64) -> String {
    format!("{count} {}", if count == 1 { "file" } else { "files" })
}
