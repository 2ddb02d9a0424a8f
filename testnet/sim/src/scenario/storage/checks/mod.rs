//! The rules that every change of the metadata must obey.

pub(super) mod classes;
mod deadlines;
pub(super) mod feed;
mod files;
pub(super) mod folders;
mod homes;
mod locks;
pub(super) mod notifications;
mod oidc;
pub(super) mod options;
mod path_grants;
mod permissions;
mod quotas;
pub(super) mod recipients;
mod removals;
mod settings;
mod shares;
mod states;
pub(super) mod token_file;
pub(super) mod trash;

use std::time::Duration;

use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::s3::{S3Op, Version};
use protocol_metadata::metadata::{Command, ObjectName, Op};

use super::view::{Times, VersionTimes, View};
use crate::properties::Property;

/// Describes a violation, if a change has one.
type Check = fn(&Change<'_>) -> Result<(), String>;

pub(super) const CHECKS: &[(Property, Check)] = &[
    (Property::Kept, removals::versions),
    (Property::Kept, removals::pins),
    (Property::Kept, removals::uploads),
    (Property::Kept, classes::check),
    (Property::Kept, classes::codings),
    (Property::Kept, settings::sealed_keys),
    (Property::Named, trash::restores),
    (Property::Named, files::save_times),
    (Property::Deadline, trash::periods),
    (Property::Deadline, deadlines::grace),
    (Property::Deadline, deadlines::lifecycle),
    (Property::Deadline, deadlines::multiparts),
    (Property::Immutable, locks::check),
    (Property::Permitted, permissions::check),
    (Property::Permitted, settings::buckets),
    (Property::Permitted, settings::publishing),
    (Property::Permitted, settings::lasting_publications),
    (Property::Permitted, notifications::settings),
    (Property::Permitted, shares::links),
    (Property::Permitted, shares::drop_boxes),
    (Property::Permitted, files::links),
    (Property::Permitted, files::late_edits),
    (Property::Permitted, files::fixed_links),
    (Property::Permitted, path_grants::check),
    (Property::Permitted, homes::owners),
    (Property::Permitted, homes::names),
    (Property::Permitted, homes::privacy),
    (Property::Permitted, recipients::check),
    (Property::Permitted, recipients::handovers),
    (Property::Quota, quotas::buckets),
    (Property::Quota, quotas::users),
];

/// Events that only the passage of time causes. Without them, the deadline checks are vacuous.
pub(super) const TIMED_EVENTS: [&str; 4] =
    ["object purged", "upload purged", "version expired", "multipart upload expired"];

/// One command and its effect.
pub(super) struct Change<'a> {
    pub(super) command: &'a Command,
    /// The request that caused it.
    pub(super) context: &'a RequestContext,
    pub(super) is_accepted: bool,
    pub(super) before: &'a View,
    /// The real times that belong to `before`.
    pub(super) times: &'a Times,
    pub(super) after: &'a View,
    /// The real time at which the command took effect.
    pub(super) now: Duration,
}

impl Change<'_> {
    /// Returns the versions that no longer exist under their name and number.
    fn removed(&self) -> impl Iterator<Item = (&ObjectName, &Version)> {
        let all = self.before.all_versions();
        all.filter(|(name, version)| self.after.version(name, version.object.version).is_none())
    }

    /// Returns the versions of a key that have a new number.
    fn added<'a>(&'a self, name: &'a ObjectName) -> impl Iterator<Item = &'a Version> {
        let all = self.after.versions(name).iter();
        all.filter(move |version| self.before.version(name, version.object.version).is_none())
    }

    fn times_of(&self, name: &ObjectName, version: &Version) -> VersionTimes {
        self.times.versions[&(name.clone(), version.object.version)]
    }

    fn is_purge(&self) -> bool {
        matches!(self.command.op, Op::Purge { .. })
    }

    fn is_expiry(&self) -> bool {
        matches!(self.command.op, Op::S3(S3Op::Expire { .. }))
    }
}

/// Returns the [`TIMED_EVENTS`] that a change reaches.
pub(super) fn timed_events(change: &Change<'_>) -> Vec<&'static str> {
    let Change { before, after, .. } = change;
    let reached = [
        change.is_purge() && before.objects != after.objects,
        change.is_purge() && before.uploads != after.uploads,
        change.is_expiry() && before.objects != after.objects,
        change.is_expiry() && before.multiparts != after.multiparts,
    ];
    TIMED_EVENTS
        .into_iter()
        .zip(reached)
        .filter_map(|(name, is_reached)| is_reached.then_some(name))
        .collect()
}
