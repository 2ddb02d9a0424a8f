//! The user-visible metadata, and the real time at which each part of it changed.
//!
//! Real time is simulated time since the start of the run. Each recorded time is a lower bound, so
//! a deadline that is derived from it is never later than the true one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, OwnerId, WallTime};
use protocol_metadata::metadata::accounts::{self, GroupName};
use protocol_metadata::metadata::notification::{self, WebhookName};
use protocol_metadata::metadata::path_grant::{self, GrantState, PathGrant};
use protocol_metadata::metadata::policy::{self, Acl, Ownership, PublicAccessBlock};
use protocol_metadata::metadata::s3::{
    self, BucketConfig, LifecycleRule, NewObject, PageQuery, Part, Version, Versioning, Website,
};
use protocol_metadata::metadata::share::{self, Share};
use protocol_metadata::metadata::thinning::BucketHistory;
use protocol_metadata::metadata::{
    Access, Bucket, BucketName, FeatureLevel, ObjectName, ObjectVersion, Pin, Principal, Role,
    Source, SourceError, UploadForm, UserName, UserQuota, home, query, trash,
};

use super::checks::recipients::{Seen, record_editable};
use super::checks::token_file;
use super::policy::{Rule, rules_of};
use super::timeline::Timeline;

/// A bucket and its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BucketView {
    pub(super) record: Bucket,
    pub(super) config: BucketConfig,
    pub(super) rules: Vec<LifecycleRule>,
    pub(super) grants: BTreeMap<UserName, Access>,
    pub(super) group_grants: BTreeMap<GroupName, Access>,
    pub(super) class: StorageClass,
    pub(super) trash_period: Option<Duration>,
    pub(super) is_thinned: bool,
    /// The size of the versions that the cluster counts against quotas.
    pub(super) counted_bytes: u64,
    pub(super) access: AccessView,
}

/// A bucket's policy and the settings that came with policies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AccessView {
    pub(super) policy: Vec<Rule>,
    pub(super) block: PublicAccessBlock,
    pub(super) ownership: Option<Ownership>,
    pub(super) acl: Acl,
    pub(super) website: Option<Website>,
    /// Whether it has default encryption.
    pub(super) is_encrypted: bool,
}

impl AccessView {
    fn read(state: &dyn Source, bucket: &BucketName) -> Result<Self, SourceError> {
        let settings = policy::access_settings(state, bucket)?;
        Ok(Self {
            policy: policy::document(state, bucket)?.as_deref().map(rules_of).unwrap_or_default(),
            block: settings.block.unwrap_or_default(),
            ownership: settings.ownership,
            acl: settings.acl(s3::query::config(state, bucket)?.public_read),
            website: s3::query::website(state, bucket)?,
            is_encrypted: s3::query::encryption(state, bucket)?.is_some(),
        })
    }
}

/// An unfinished multipart upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MultipartView {
    pub(super) name: ObjectName,
    pub(super) object: NewObject,
    pub(super) parts: Vec<Part>,
}

/// The folder to which a file manager moves what its user deletes on a drive.
pub(super) const DESKTOP_TRASH: &str = ".Trash-1000/";

/// The metadata after one command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    pub(super) grace: Duration,
    pub(super) users: BTreeMap<UserName, Principal>,
    /// The members of each group.
    pub(super) groups: BTreeMap<GroupName, Vec<UserName>>,
    pub(super) quotas: BTreeMap<UserName, UserQuota>,
    pub(super) buckets: BTreeMap<BucketName, BucketView>,
    /// The versions of each key, newest first.
    pub(super) objects: BTreeMap<ObjectName, Vec<Version>>,
    /// When each version with content was saved.
    pub(super) saved: BTreeMap<(ObjectName, u64), WallTime>,
    /// The files that stay public through their next save, or `None` below feature level 8.
    pub(super) lasting: Option<BTreeSet<ObjectName>>,
    pub(super) shares: BTreeMap<u64, Share>,
    /// The ids of the links that have lost their file or folder.
    pub(super) ended_shares: BTreeSet<u64>,
    /// The version of each fixed link, unless it was removed.
    pub(super) fixed_links: BTreeMap<u64, Option<ObjectVersion>>,
    pub(super) path_grants: BTreeMap<u64, PathGrant>,
    /// The ids of the path grants whose file or folder is gone.
    pub(super) missing_grants: BTreeSet<u64>,
    pub(super) seen: Seen,
    pub(super) homes: BTreeMap<UserName, BucketName>,
    pub(super) private_buckets: BTreeSet<BucketName>,
    /// The id of each webhook.
    pub(super) webhooks: BTreeMap<WebhookName, u64>,
    /// The notification rules of the buckets that have any.
    pub(super) notifications: BTreeMap<BucketName, Vec<notification::Rule>>,
    pub(super) pins: Vec<Pin>,
    pub(super) multiparts: BTreeMap<u64, MultipartView>,
    /// The root of each upload whose blocks must exist.
    pub(super) uploads: BTreeMap<OwnerId, Cid>,
    /// The form of each of those uploads.
    pub(super) forms: BTreeMap<OwnerId, UploadForm>,
    pub(super) codings: Vec<Coding>,
    pub(super) is_recovered: bool,
    pub(super) requires_encryption: bool,
}

/// Returns the upload that holds a version's content, or `None` for a delete marker.
pub(super) fn upload_of(version: &Version) -> Option<OwnerId> {
    version.object.content.as_ref().map(|content| content.upload)
}

impl View {
    /// Reads a state. No table of a run exceeds one page.
    pub(super) fn read(state: &dyn Source) -> Result<Self, SourceError> {
        let grace_ms = query::settings(state)?.map_or(0, |settings| settings.grace_ms);
        let uploads = query::committed_uploads(state, None, LIST_ROWS_MAX)?;
        let mut view = Self {
            grace: Duration::from_millis(grace_ms),
            pins: query::pins(state, None, LIST_ROWS_MAX)?,
            uploads: uploads.into_iter().map(|(id, upload)| (id, upload.root)).collect(),
            codings: query::codings(state)?,
            lasting: (query::level(state)? >= FeatureLevel::MIRRORS).then(BTreeSet::new),
            is_recovered: query::recovery(state)?.is_some(),
            requires_encryption: query::requires_encryption(state)?,
            ..Self::default()
        };
        for share in share::query::shares(state, share::query::Index::All, None, LIST_ROWS_MAX)? {
            view.ended_shares.extend(share.has_ended(state)?.then_some(share.id));
            if share.is_fixed(state)? {
                view.fixed_links.insert(share.id, share.fixed_version(state)?);
            }
            view.shares.insert(share.id, share);
        }
        for outbox in notification::query::outboxes(state)? {
            view.webhooks.insert(outbox.name, outbox.id);
        }
        for upload in view.uploads.keys() {
            view.forms.insert(*upload, query::upload_form(state, *upload)?);
        }
        for group in accounts::query::groups(state)? {
            view.groups.insert(group.name.clone(), accounts::query::members(state, &group.name)?);
        }
        let binding = token_file::read(state)?;
        for mut user in query::users(state, None, LIST_ROWS_MAX)? {
            // A recovery must preserve the view, but can revoke the bound token.
            user.tokens -= u32::from(binding.as_ref().is_some_and(|it| it.user == user.name));
            view.homes.extend(home::of(state, &user.name)?.map(|home| (user.name.clone(), home)));
            view.quotas.insert(user.name.clone(), query::user_quota(state, &user.name)?);
            view.users.insert(user.name.clone(), Principal::of(state, user)?);
        }
        let all = PageQuery { limit: LIST_ROWS_MAX, ..PageQuery::default() };
        for record in query::buckets(state, None, LIST_ROWS_MAX)? {
            let bucket = record.name.clone();
            let name = |key| ObjectName { bucket: bucket.clone(), key };
            for (key, (version, _)) in s3::query::versions(state, &bucket, &all, None)?.rows {
                let name = name(key);
                if !version.object.is_delete_marker() {
                    let saved = query::saved_at(state, &name, &version.object)?;
                    view.saved.insert((name.clone(), version.object.version), saved);
                }
                if !view.objects.contains_key(&name) && query::is_lasting(state, &version.object)? {
                    view.lasting.get_or_insert_default().insert(name.clone());
                }
                view.objects.entry(name).or_default().push(version);
            }
            for (key, upload) in s3::query::uploads(state, &bucket, &all, None)?.rows {
                let parts = s3::query::parts(state, upload.id, 0, LIST_ROWS_MAX)?;
                let pending = MultipartView { name: name(key), object: upload.object, parts };
                view.multiparts.insert(upload.id, pending);
            }
            for grant in path_grant::query::below(state, &bucket, "")? {
                let is_missing = grant.state(state)? == GrantState::Missing;
                view.missing_grants.extend(is_missing.then_some(grant.id));
                view.path_grants.insert(grant.id, grant);
            }
            view.private_buckets.extend(home::is_private(state, &bucket)?.then(|| bucket.clone()));
            let notifications = notification::query::rules(state, &bucket)?;
            if !notifications.is_empty() {
                view.notifications.insert(bucket.clone(), notifications);
            }
            let grants = query::grants_on(state, &bucket)?.into_iter();
            let history = BucketHistory::of(state, &bucket)?;
            let settings = BucketView {
                is_thinned: history.is_thinned(),
                counted_bytes: history.counted_bytes(&record),
                record,
                config: s3::query::config(state, &bucket)?,
                rules: s3::query::lifecycle(state, &bucket)?,
                group_grants: accounts::query::grants_on(state, &bucket)?,
                grants: grants.map(|grant| (grant.user, grant.access)).collect(),
                class: query::bucket_class(state, &bucket)?.class,
                trash_period: trash::own_period(state, &bucket)?.map(Duration::from_millis),
                access: AccessView::read(state, &bucket)?,
            };
            view.buckets.insert(bucket, settings);
        }
        view.seen = Seen::read(state, &view)?;
        Ok(view)
    }

    pub(super) fn versions(&self, name: &ObjectName) -> &[Version] {
        self.objects.get(name).map_or(&[], Vec::as_slice)
    }

    pub(super) fn all_versions(&self) -> impl Iterator<Item = (&ObjectName, &Version)> {
        self.objects.iter().flat_map(|(name, all)| all.iter().map(move |version| (name, version)))
    }

    pub(super) fn version(&self, name: &ObjectName, number: u64) -> Option<&Version> {
        self.versions(name).iter().find(|version| version.object.version == number)
    }

    /// Returns the content of an object, unless it is missing or deleted.
    pub(super) fn root(&self, name: &ObjectName) -> Option<Cid> {
        Some(self.versions(name).first()?.object.content.as_ref()?.root)
    }

    /// Returns whether an object is an empty version that `later` lacks. If a save removed it, a
    /// restore gives the state before that save.
    pub(super) fn is_placeholder(&self, name: &ObjectName, later: &Self) -> bool {
        self.versions(name).first().is_some_and(|Version { object, .. }| {
            object.content.as_ref().is_some_and(|content| content.size == 0)
                && later.version(name, object.version).is_none()
        })
    }

    /// Returns the period that was set for a bucket's trash.
    pub(super) fn own_period(&self, bucket: &BucketName) -> Option<Duration> {
        self.buckets.get(bucket)?.trash_period
    }

    pub(super) fn mode(&self, bucket: &BucketName) -> Option<Versioning> {
        self.buckets.get(bucket).map(|bucket| bucket.config.versioning)
    }

    /// Returns whether an object is deleted and awaits its purge.
    pub(super) fn is_deleted(&self, name: &ObjectName) -> bool {
        self.mode(&name.bucket) == Some(Versioning::Native)
            && self.versions(name).first().is_some_and(|newest| newest.object.is_delete_marker())
    }

    /// Returns the uploads of all pins and of all versions that await no purge.
    pub(super) fn uploads_in_use(&self) -> BTreeSet<OwnerId> {
        let kept = self.all_versions().filter(|(name, _)| !self.is_deleted(name));
        let pinned = self.pins.iter().map(|pin| pin.upload);
        kept.filter_map(|(_, version)| upload_of(version)).chain(pinned).collect()
    }

    pub(super) fn is_admin(&self, user: &UserName) -> bool {
        self.users.get(user).is_some_and(|principal| principal.user().role == Role::Admin)
    }

    /// Returns a user's access as administrator, owner or grantee.
    pub(super) fn granted(&self, user: &UserName, bucket: &BucketName) -> Option<Access> {
        let bucket = self.buckets.get(bucket)?;
        if self.is_admin(user) || bucket.record.owner == *user {
            return Some(Access::Manage);
        }
        let groups = self.groups.iter().filter(|(_, members)| members.contains(user));
        let shared = groups.filter_map(|(group, _)| bucket.group_grants.get(group));
        shared.chain(bucket.grants.get(user)).max().copied()
    }

    pub(super) fn is_unrestricted(&self, user: &UserName) -> bool {
        self.users.get(user).is_some_and(|principal| !principal.is_restricted())
    }
}

/// The real times of one version.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionTimes {
    pub(super) written: Duration,
    /// When a newer version of its key replaced it.
    pub(super) replaced: Option<Duration>,
    /// When its retention period ends.
    pub(super) retained_until: Duration,
}

/// The real times that belong to a [`View`].
#[derive(Clone, Debug, Default)]
pub(super) struct Times {
    pub(super) versions: BTreeMap<(ObjectName, u64), VersionTimes>,
    /// When each object that awaits its purge was deleted, and under which period.
    pub(super) deleted: BTreeMap<ObjectName, (Duration, Duration)>,
    pub(super) timeline: Timeline,
    /// Each version with the grants that let someone edit it while it was current.
    pub(super) editable: BTreeSet<(u64, u64)>,
    /// The pairs of grants that have let their recipients edit one item at the same time.
    pub(super) same_item: BTreeSet<(u64, u64)>,
    /// When each upload was last in use. Parts of multipart uploads never are.
    pub(super) used: BTreeMap<OwnerId, Duration>,
    /// The uploads that a conversion replaced or created. They share a grace period by content.
    pub(super) converted: BTreeSet<OwnerId>,
    /// When each multipart upload started, and when it last received a part.
    pub(super) multiparts: BTreeMap<u64, (Duration, Duration)>,
}

impl Times {
    /// Returns the times after a command that was proposed at `now` or later. `date` is the latest
    /// date that the cluster can have assumed then.
    pub(super) fn advance(
        &self,
        before: &View,
        after: &View,
        now: Duration,
        date: WallTime,
    ) -> Self {
        let mut next =
            Self { used: self.used.clone(), timeline: self.timeline.clone(), ..Self::default() };
        next.used.extend(before.uploads_in_use().into_iter().map(|upload| (upload, now)));
        next.editable.clone_from(&self.editable);
        next.same_item.clone_from(&self.same_item);
        record_editable(after, &mut next);
        next.converted.clone_from(&self.converted);
        for (from, to) in conversions(before, after) {
            next.converted.extend([from, to]);
            let used = next.used.get(&from).copied();
            next.used.extend(used.map(|used| (to, used)));
        }
        next.converted.retain(|upload| after.uploads.contains_key(upload));
        next.used.retain(|upload, _| after.uploads.contains_key(upload));
        for (name, versions) in &after.objects {
            if after.is_deleted(name) {
                // They differ only across a recovery, which can cover several commands.
                let [old, new] =
                    [before, after].map(|it| it.own_period(&name.bucket).unwrap_or(it.grace));
                let deleted = self.deleted.get(name).copied().unwrap_or((now, old.min(new)));
                next.deleted.insert(name.clone(), deleted);
            }
            for (rank, version) in versions.iter().enumerate() {
                let origin = origin(before, after, name, version).and_then(|(name, old)| {
                    Some((old, self.versions.get(&(name.clone(), old.object.version))?))
                });
                let retained_until = match origin {
                    Some((old, times))
                        if old.attributes.retention == version.attributes.retention =>
                    {
                        times.retained_until
                    }
                    _ => now + retention_period(after, name, version, date),
                };
                let replaced = origin.and_then(|(_, times)| times.replaced).unwrap_or(now);
                let times = VersionTimes {
                    written: origin.map_or(now, |(_, times)| times.written),
                    replaced: (rank > 0).then_some(replaced),
                    retained_until,
                };
                next.versions.insert((name.clone(), version.object.version), times);
            }
        }
        for (id, upload) in &after.multiparts {
            let (started, active) = self.multiparts.get(id).copied().unwrap_or((now, now));
            let is_idle = before.multiparts.get(id) == Some(upload);
            next.multiparts.insert(*id, (started, if is_idle { active } else { now }));
        }
        next
    }
}

/// Returns the uploads of each version whose content has a different upload in `after`.
pub(super) fn conversions<'a>(
    before: &'a View,
    after: &'a View,
) -> impl Iterator<Item = (OwnerId, OwnerId)> + 'a {
    before.all_versions().filter_map(|(name, old)| {
        let new = after.version(name, old.object.version)?.object.content.as_ref()?;
        let old = old.object.content.as_ref()?;
        (old.root == new.root && old.upload != new.upload).then_some((old.upload, new.upload))
    })
}

/// Returns what a version was before a command that kept, renumbered or moved it.
fn origin<'a>(
    before: &'a View,
    after: &View,
    name: &'a ObjectName,
    version: &Version,
) -> Option<(&'a ObjectName, &'a Version)> {
    if let Some(same) = before.version(name, version.object.version) {
        return Some((name, same));
    }
    // Among several candidates, the oldest gives the lower bound.
    let removed = before.all_versions().filter(|(name, old)| {
        upload_of(old) == upload_of(version) && after.version(name, old.object.version).is_none()
    });
    removed.min_by_key(|(_, old)| old.object.version)
}

/// Returns how long a retention that was just set must last.
fn retention_period(view: &View, name: &ObjectName, version: &Version, date: WallTime) -> Duration {
    let Some(retention) = version.attributes.retention else { return Duration::ZERO };
    let written = version.object.modified;
    let default = view.buckets.get(&name.bucket).and_then(|bucket| bucket.config.default_retention);
    let is_default = default.is_some_and(|default| default.starting(written) == retention);
    retention.until.since(if is_default { written } else { date })
}
