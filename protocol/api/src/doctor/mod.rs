//! The health checks. Their findings are the one list behind the status sentence, `shoal doctor`, the
//! console and the alerts.
//!
//! A check is a pure function of a [`Status`] and the [`Facts`] that a status lacks. [`RULES`] lists them.

mod access;
mod alert_path;
mod capacity;
mod checks;
mod classes;
mod copies;
mod disks;
#[cfg(test)]
mod disks_test;
mod features;
mod finding;
mod follows;
mod homes;
mod https;
mod links;
mod machines;
mod newer_names;
mod part_time;
mod reclaimable;
mod relays;
mod rules;
mod space;
#[cfg(test)]
mod table_test;
#[cfg(test)]
pub(crate) mod tests;
pub mod text;
mod timeouts;
mod trash_periods;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocol_metadata::metadata::accounts::wide_access::WideAccess;
use protocol_metadata::metadata::{Bucket, BucketName, UserName};

use crate::oidc::OidcSettings;
use crate::{
    AdminTokenFile, FollowInfo, FriendList, HealthState, MemberEncryption, Safety, SafetyFacts,
    Status, WebhookInfo,
};

pub use checks::lacks_majority;
pub use features::revocation_advice;
use finding::Cause;
pub(crate) use finding::Rank;
pub use finding::{Check, Concern, Finding, SEE_DOCTOR, Severity, Topic};
pub use reclaimable::{Reclaimable, lacks_space};
pub use relays::RelayFacts;
pub(crate) use rules::REBOOT_TIME;
pub use rules::{Alerts, RULES, Rule};
pub use space::FullDisks;

/// The cluster as one endpoint sees it.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub endpoint: String,
    pub status: Status,
}

impl Snapshot {
    pub fn has_single_copies(&self) -> bool {
        has_single_copies(&self.status, &Facts::default())
    }
}

/// An input of a check: `None` if the check does not apply, or why the input could not be read.
pub type Input<T> = Option<Result<T, String>>;

/// What the checks need besides the status.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// `None` in a client, which cannot count copies.
    pub safety: Option<SafetyFacts>,
    pub degraded_writes: Option<bool>,
    /// `None` unless the cluster [`lacks_space`].
    pub reclaimable: Input<Reclaimable>,
    pub receivers: Input<Receivers>,
    pub encryption: Input<Vec<MemberEncryption>>,
    pub admin_token: Input<AdminTokenFile>,
    pub webhooks: Input<Vec<WebhookInfo>>,
    pub sign_on: Input<OidcSettings>,
    pub friends: Input<FriendList>,
    pub relays: RelayFacts,
    pub follows: Input<Vec<FollowInfo>>,
    /// Whether a peer has paused garbage collection for the newer names on its disk.
    pub is_held_for_names: Input<bool>,
    /// The buckets that only look like the homes of these users.
    pub false_homes: Input<Vec<(Bucket, UserName)>>,
    /// Native buckets that have no trash period of their own.
    pub short_trash: Input<Vec<BucketName>>,
    pub holds_deliveries: Input<bool>,
    pub wide_access: Input<WideAccess>,
    pub stalled_followers: Vec<crate::StalledFollower>,
}

/// The ids of the receivers of alerts.
#[derive(Clone, Debug, Default)]
pub struct Receivers {
    pub messages: Vec<u64>,
    pub heartbeats: Vec<u64>,
    /// The server and recipients of each.
    pub labels: BTreeMap<u64, String>,
}

/// Runs every check, and stores the findings and the sentence that follows from them in `status`.
pub fn assess(status: &mut Status, facts: &Facts) {
    let mut results = Vec::new();
    for rule in RULES {
        let mut check = Check::new(rule.name);
        (rule.run)(&mut check, status, facts);
        if rule.is_disruptive && has_single_copies(status, facts) {
            for remedy in check.findings.iter_mut().filter_map(|it| it.remedy.as_mut()) {
                remedy.push_str(" Some files may have one copy, so let repair finish before you stop or remove a peer.");
            }
        }
        results.extend(check.findings);
    }
    let causes: Vec<Cause> = results.iter().filter_map(|finding| finding.cause).collect();
    results.retain(|finding| finding.effect_of.is_none_or(|cause| !causes.contains(&cause)));
    let (notes, mut findings): (_, Vec<_>) =
        results.into_iter().partition(|finding| finding.severity == Severity::Ok);
    findings.sort_by_key(|finding| (Reverse(finding.severity), finding.rank));
    // Scripts and metrics read only the health, so it must not contradict the findings.
    if let Some(finding) = findings.iter().find(|finding| finding.endangers_files)
        && finding.severity == Severity::Failure
        && status.health.state == HealthState::Healthy
    {
        status.health.state = HealthState::Degraded;
        status.health.summary = format!("Degraded: {}.", finding.message);
    }
    (status.findings, status.notes) = (Some(findings), notes);
    if let Some(safety) = &facts.safety {
        status.safety = Some(Safety::assess(status, safety));
    }
}

/// Removes the text that only administrators may read. `user` still learns that there is a problem.
pub fn redact(status: &mut Status, user: &str) {
    let is_hidden = |finding: &Finding| {
        finding.owner.as_deref() != Some(user) && finding.rule().is_none_or(|rule| rule.is_private)
    };
    for reason in status.peer_details.values_mut().flat_map(|it| it.alert_problems.values_mut()) {
        "only an administrator can see why".clone_into(reason);
    }
    status.notes.retain(|note| !is_hidden(note));
    let Some(findings) = &mut status.findings else { return };
    for finding in findings.iter_mut().filter(|finding| is_hidden(finding)) {
        finding.message = finding.problem().to_owned();
        finding.remedy = Some("Ask an administrator to run `shoal doctor`.".to_owned());
        (finding.subject, finding.peer_id, finding.since_ms) = (String::new(), None, None);
    }
    findings.dedup();
}

fn has_single_copies(status: &Status, facts: &Facts) -> bool {
    match &facts.safety {
        Some(safety) => !safety.sole_holders.is_empty(),
        None => status.safety.as_ref().is_some_and(|safety| safety.single_copies),
    }
}
