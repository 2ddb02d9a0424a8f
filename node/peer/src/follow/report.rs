//! Describes the state of a follow, and what the user should do about it.

use protocol_api::{FollowDiagnosis, FollowState};
use protocol_base::{ClusterId, Fault};
use protocol_federation::catalog::{CatalogVersion, Reachability};
use protocol_federation::follow::{Counts, Coverage};
use protocol_metadata::metadata::follows::{Adoption, Consent, Follow, StallCause};
use serde::{Deserialize, Serialize};

use super::compare::Inputs;
use crate::federation::Catalogs;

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
    pub(super) coverage: Coverage,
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
    /// Members below feature level 8 do not send this.
    #[serde(skip)]
    pub(crate) comparison: Option<Comparison>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Comparison {
    origin: ClusterId,
    is_exact: bool,
    /// Files that are only here, only at the origin for good, or different.
    differences: u64,
    unpublished: u64,
    pub(crate) removals_awaiting_consent: u64,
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
    pub(crate) fn for_settings(
        mut self,
        follow: &Follow,
        adoption: Adoption,
        is_exact: bool,
    ) -> Self {
        let current = ((follow.max_bytes, follow.consent, follow.publish), adoption);
        if self.settings.is_some_and(|it| (it, self.details.adoption) != current)
            || self.comparison.is_some_and(|it| it.is_exact != is_exact)
        {
            self.withdraw();
        }
        self
    }

    /// Withdraws "up to date" if this peer has heard of a later catalog than the compared one.
    pub(super) fn withdraw_if_outdated(&mut self, catalogs: &Catalogs) {
        if self.state == FollowState::UpToDate
            && self
                .comparison
                .is_some_and(|it| catalogs.has_heard_beyond(it.origin, self.version()))
        {
            self.withdraw();
        }
    }

    /// Withdraws a state that the origin has just contradicted by announcing the version `newest`.
    pub(crate) fn withdraw_unless_about(&mut self, newest: CatalogVersion) {
        // A newer catalog does not remove an obstacle such as a wrong clock.
        let is_blocked = self.state == FollowState::Failed
            && self.pending == 0
            && self.details.diagnosis.cause != Some(StallCause::Unpublished);
        let is_final = is_blocked || self.state == FollowState::Behind;
        if !is_final && (self.version() != newest || self.state == FollowState::OriginSilent) {
            self.withdraw();
        }
    }

    fn withdraw(&mut self) {
        (self.state, self.message) = (FollowState::Checking, CHECKING.to_owned());
    }

    fn version(&self) -> CatalogVersion {
        let (epoch, sequence) = self.catalog.unwrap_or_default();
        CatalogVersion { epoch, sequence }
    }

    /// Returns whether the copy has the origin's files and no others.
    pub(crate) fn is_equal(&self) -> bool {
        self.state == FollowState::UpToDate && self.comparison.is_some_and(|it| it.differences == 0)
    }

    pub(super) fn publishes_all(&self) -> bool {
        self.is_equal() && self.comparison.is_some_and(|it| it.unpublished == 0)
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
            (
                counts.withdrawn - counts.removals_awaiting_consent,
                "Kept, but no longer published by the origin",
            ),
            (counts.added, "Only here"),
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
        if inputs.is_some_and(|it| it.publishes && !it.follow.friends_only && !it.is_mirror) {
            message += " Your audience is friends, so other mirrors get nothing from this copy.";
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
            comparison: inputs.map(|it| Comparison {
                origin: it.follow.origin,
                is_exact: it.exactness.is_some(),
                differences: counts.withdrawn + counts.added + counts.own + counts.local_edits,
                unpublished: counts.unpublished,
                removals_awaiting_consent: counts.removals_awaiting_consent,
            }),
        }
    }

    /// Returns whether an exact follow has copies that the origin no longer lists.
    pub(super) fn has_unlisted(&self) -> bool {
        self.counts.withdrawn > 0 && self.compared.as_ref().is_some_and(|it| it.exactness.is_some())
    }

    /// Says what waits for the user's consent, if anything does.
    fn request_for_consent(&self) -> Option<String> {
        let Counts { awaiting_consent, removals_awaiting_consent: removals, .. } = self.counts;
        let (cause, action) = match (awaiting_consent, removals) {
            (0, 0) => return None,
            (_, 0) => ("rewrote many files", format!("replace {}", files(awaiting_consent))),
            (0, _) => (
                "no longer lists some files, which it may have lost or made private",
                format!("move {} to the trash", files(removals)),
            ),
            (_, _) => (
                "rewrote many files, and no longer lists others",
                format!("replace {} and move {removals} to the trash", files(awaiting_consent)),
            ),
        };
        Some(format!(
            "The origin {cause}. Ask its owner whether that was intended, and then confirm to {action}."
        ))
    }

    /// Returns the cause that the origin is told. It does not change while a comparison is due.
    pub(super) fn stall_cause(&self) -> Option<StallCause> {
        let has_compared = self.compared.as_ref().is_some_and(|it| it.catalog.is_some());
        if self.counts.awaiting_consent + self.counts.removals_awaiting_consent > 0 {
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
        let Counts { current, pending, over_limit, local_edits, .. } = self.counts;
        if let Some(message) = self.request_for_consent() {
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
        } else if self.coverage == Coverage::Filling {
            (FollowState::Checking, "The origin is still adding or moving files.".to_owned())
        } else if !self.is_listed {
            (FollowState::Failed, UNPUBLISHED.to_owned())
        } else if self.awaits_publication_check {
            (FollowState::Checking, CHECKING.to_owned())
        } else if self.has_publication_ended {
            (FollowState::Failed, PUBLICATION_ENDED.to_owned())
        } else if self.has_unlisted() {
            (FollowState::Checking, CHECKING.to_owned())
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
