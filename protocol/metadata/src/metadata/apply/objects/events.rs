//! Appends an object's changes to the outboxes that its bucket's rules select.
//!
//! A bucket without rules costs one read of an absent row. A full outbox counts the event as
//! dropped, so no write ever fails or waits because of a webhook.

use std::collections::BTreeSet;

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, Tags};
use crate::metadata::notification::{Event, EventKind, Rule, keys, query};
use crate::metadata::s3::{self, Origin, S3Op, Versioning};
use crate::metadata::value::ObjectVersion;

/// The kind of command, which decides the event types reported for its writes and deletions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Upload,
    Copy,
    Multipart,
    Lifecycle,
}

impl Cause {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others write only uploaded content")]
    pub(crate) fn of(op: &Op) -> Self {
        match op {
            Op::Copy { .. } | Op::Move { .. } | Op::Restore { .. } | Op::Trash(_) => Self::Copy,
            Op::S3(S3Op::Put(put)) => match put.origin {
                Origin::Body => Self::Upload,
                Origin::Copy { .. } => Self::Copy,
                Origin::Multipart(_) => Self::Multipart,
            },
            Op::S3(S3Op::Expire { .. }) => Self::Lifecycle,
            _ => Self::Upload,
        }
    }

    const fn creation(self) -> EventKind {
        match self {
            Self::Upload | Self::Lifecycle => EventKind::Put,
            Self::Copy => EventKind::Copy,
            Self::Multipart => EventKind::CompleteMultipart,
        }
    }

    const fn removal(self, adds_marker: bool) -> EventKind {
        match (matches!(self, Self::Lifecycle), adds_marker) {
            (true, true) => EventKind::ExpireWithMarker,
            (true, false) => EventKind::Expire,
            (false, true) => EventKind::DeleteMarker,
            (false, false) => EventKind::Delete,
        }
    }
}

/// Returns the event for a version whose tags became `tags`.
pub(super) fn tagging(tags: &Tags) -> EventKind {
    if tags.as_map().is_empty() { EventKind::DeleteTags } else { EventKind::PutTags }
}

impl Step<'_> {
    /// Reports a version that just became current.
    pub(super) fn notify_created(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
    ) -> Result<(), Stop> {
        let is_post = self.client.is_form_upload() && self.level()? >= feature::FORM_EVENTS;
        let kind = if is_post { EventKind::Post } else { self.cause.creation() };
        self.notify(kind, bucket, key, Some(version))
    }

    /// Reports a key that was just deleted. S3 clients see the marker only in a versioned bucket.
    pub(super) fn notify_deleted(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        marker: &ObjectVersion,
    ) -> Result<(), Stop> {
        if !self.draft_has(&keys::rules(bucket))? {
            return Ok(());
        }
        let is_versioned = s3::query::config(&self.draft, bucket)?.versioning.is_configured();
        self.notify(self.cause.removal(is_versioned), bucket, key, is_versioned.then_some(marker))
    }

    /// Reports a version that is about to be removed.
    pub(super) fn notify_removing(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
    ) -> Result<(), Stop> {
        self.notify(self.cause.removal(false), bucket, key, Some(version))
    }

    /// Queues an event once for each webhook that wants it. `version` must be stored.
    pub(super) fn notify(
        &mut self,
        kind: EventKind,
        bucket: &BucketName,
        key: &ObjectKey,
        version: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        let rules = query::effective_rules(&self.draft, bucket)?;
        let mut webhooks = BTreeSet::new();
        // Below feature level 5 a form upload is a `Put`, and rules from then must still get it.
        let fallback = (kind == EventKind::Post).then_some(EventKind::Put);
        for kind in [kind].into_iter().chain(fallback) {
            let mut selected: Vec<_> = rules.iter().collect();
            selected.retain(|(id, rule)| rule.matches(kind, key.as_str()) && webhooks.insert(*id));
            if selected.is_empty() {
                continue;
            }
            let event = self.event(kind, bucket, key, version)?;
            for (id, rule) in selected {
                self.queue_event(*id, rule.clone(), &event)?;
            }
        }
        Ok(())
    }

    fn event(
        &self,
        kind: EventKind,
        bucket: &BucketName,
        key: &ObjectKey,
        version: Option<&ObjectVersion>,
    ) -> Result<Event, Stop> {
        let complete =
            |it: &ObjectVersion| s3::query::with_attributes(&self.draft, bucket, key, it.clone());
        let version = version.map(complete).transpose()?;
        let has_ids = s3::query::config(&self.draft, bucket)?.versioning != Versioning::Unversioned;
        let remaining = version.as_ref().filter(|_| !kind.is_removal());
        Ok(Event {
            kind,
            index: self.index,
            at: self.at,
            user: self.user().cloned(),
            source: self.client.source,
            bucket: bucket.clone(),
            bucket_owner: self.bucket(bucket)?.owner,
            key: key.clone(),
            version: version.as_ref().filter(|_| has_ids).map(s3::Version::id),
            content: remaining.and_then(|it| Some((it.object.size(), it.etag()?))),
            rule: String::new(),
            dropped_before: 0,
        })
    }

    fn queue_event(&mut self, id: u64, rule: Rule, event: &Event) -> Result<(), Stop> {
        let Some(mut outbox) = query::outbox_of(&self.draft, id, &rule)? else { return Ok(()) };
        if outbox.backlog() >= outbox.max_backlog {
            outbox.dropped += 1;
            outbox.gap += 1;
        } else {
            let dropped_before = core::mem::take(&mut outbox.gap);
            let event = Event { rule: rule.id, dropped_before, ..event.clone() };
            self.set(keys::event(id, outbox.next), &event)?;
            outbox.next += 1;
        }
        self.store_outbox(&outbox)
    }
}
