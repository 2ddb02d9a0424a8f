//! Applies [`FollowOp`], and keeps other commands from breaking the rules of follows.

use protocol_base::fault_injection::{Bug, Bugs};

use crate::metadata::actor::Actor;
use crate::metadata::apply::objects::object::check;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::follows::keys::CopyRow;
use crate::metadata::follows::{
    Adoption, Consent, CopyRecord, Exactness, FOLLOWS_MAX, Folder, Follow, FollowCopy, FollowOp,
    FollowRefusal, keys, query,
};
use crate::metadata::friends::{self, Audience};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Acl, Action, Operation, access_settings};
use crate::metadata::precondition::{Precondition, Tag};
use crate::metadata::query::{self as native, ListQuery};
use crate::metadata::s3::{self, Attributes, UserMetadata, Versioning};
use crate::metadata::value::ObjectVersion;

impl From<FollowRefusal> for Stop {
    fn from(refusal: FollowRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn change_follow(&mut self, op: &FollowOp) -> Result<Outcome, Stop> {
        self.require_level(op.rules().0)?;
        let mut outcome = Outcome::Done;
        match op.clone() {
            FollowOp::Copy(copy) => {
                return self.write_followed_copy(*copy, UserMetadata::default(), false);
            }
            FollowOp::Write { copy, metadata, is_adopted } => {
                return self.write_followed_copy(*copy, metadata, is_adopted);
            }
            FollowOp::Claim { name, version, record } => {
                return self.claim_local_file(&name, version, &record);
            }
            FollowOp::ClaimEqual { name, version, record, origin_root } => {
                self.claim_local_file(&name, version, &record)?;
                self.set(CopyRow::OriginRoot.of(&name), &origin_root)?;
                return Ok(Outcome::Done);
            }
            FollowOp::ExpectPublication { id, from } => {
                // The follow may have resumed with another folder since the origin was asked.
                if self.managed_follow(id)?.from == from {
                    self.set_flag(keys::expects_publication(id));
                }
                return Ok(Outcome::Done);
            }
            FollowOp::Mark { name, version, record } => {
                return self.mark_followed_copy(name, version, &record);
            }
            FollowOp::Trash { id, name, version, reason } => {
                return self.trash_followed_copy(id, &name, version, reason);
            }
            FollowOp::Add { max_bytes: 0, .. }
            | FollowOp::AddExact { max_bytes: 0, .. }
            | FollowOp::Adopt { max_bytes: 0, .. }
            | FollowOp::SetLimit { max_bytes: 0, .. } => {
                return Err(invalid("the size limit of a follow must be above zero"));
            }
            FollowOp::Add { origin, from, to, max_bytes, publish }
            | FollowOp::Adopt { origin, from, to, max_bytes, publish }
            | FollowOp::AddExact { origin, from, to, max_bytes, publish, .. } => {
                if publish {
                    self.require_audience()?;
                }
                let friend = friends::query::friend(&self.draft, origin)?;
                let resumed = query::with_ended(&self.draft)?.into_iter().find(|it| {
                    it.has_ended
                        && (it.origin, &it.to) == (origin, &to)
                        && self.require_self(&it.user).is_ok()
                });
                let friends_only = match friend {
                    Some(friend) => friend.roster.audience == Audience::Friends,
                    None => resumed.as_ref().is_some_and(|it| it.friends_only),
                };
                let id = resumed.as_ref().map_or(self.index, |it| it.id);
                let adoption = self.set_adoption(id, &to, op.adopts())?;
                let follow = Follow {
                    id,
                    user: self.require_user()?,
                    origin,
                    from,
                    to,
                    max_bytes,
                    publish,
                    friends_only: friends_only || adoption.friends_only,
                    written_bytes: resumed.map_or(0, |it| it.written_bytes),
                    consent: None,
                    has_ended: false,
                };
                self.add_follow(&follow, adoption.is_on)?;
                self.delete_follow_row(keys::expects_publication(id))?;
                self.delete_follow_row(keys::exactness(id))?;
                if matches!(op, FollowOp::AddExact { .. }) {
                    self.set(keys::exactness(id), &Exactness::default())?;
                }
                outcome = Outcome::created(follow.id);
            }
            FollowOp::SetLimit { id, max_bytes } => {
                let follow = self.managed_follow(id)?;
                self.set(keys::follow(id), &Follow { max_bytes, ..follow })?;
            }
            FollowOp::Confirm { id, catalog } | FollowOp::ConfirmExact { id, catalog, .. } => {
                let follow = self.managed_follow(id)?;
                if let FollowOp::ConfirmExact { removals, .. } = op {
                    self.confirm_removals(id, *removals)?;
                }
                let consent = Some(Consent { index: self.index, catalog });
                self.set(keys::follow(id), &Follow { consent, ..follow })?;
            }
            FollowOp::Approve { id } => {
                self.managed_follow(id)?;
                let adoption = query::adoption(&self.draft, id)?;
                self.set(keys::adoption(id), &Adoption { approved: self.index, ..adoption })?;
            }
            FollowOp::Remove { id } => {
                let follow = self.managed_follow(id)?;
                self.set(keys::follow(id), &Follow { has_ended: true, ..follow })?;
            }
        }
        self.effect(Effect::MembersChanged);
        self.audit(op.clone().into())?;
        Ok(outcome)
    }

    /// Returns a follow that the actor may change. Other users' follows are hidden.
    pub(super) fn managed_follow(&self, id: u64) -> Result<Follow, Stop> {
        let follow = query::follow(&self.draft, id)?;
        let follow = follow.filter(|follow| self.require_self(&follow.user).is_ok());
        Ok(follow.ok_or(FollowRefusal::NoFollow(id))?)
    }

    /// Turns adoption on or off for a follow that starts or resumes.
    fn set_adoption(&mut self, id: u64, to: &Folder, is_on: bool) -> Result<Adoption, Stop> {
        let before = query::adoption(&self.draft, id)?;
        let mut adoption = Adoption { is_on, ..before };
        if is_on {
            for other in query::with_ended(&self.draft)? {
                adoption.friends_only |= other.id != id
                    && other.to.overlaps(&to.bucket, &to.prefix)
                    && query::has_restricted(&self.draft, &other, CopyRow::Record)?;
            }
        }
        if adoption != before {
            self.set(keys::adoption(id), &adoption)?;
        }
        Ok(adoption)
    }

    fn add_follow(&mut self, follow: &Follow, adopts: bool) -> Result<(), Stop> {
        if !follow.from.is_valid() || !follow.to.is_valid() {
            return Err(invalid("a folder's name must end in a slash and be under 1,024 bytes"));
        }
        if friends::query::is_own_cluster(&self.draft, follow.origin)? {
            return Err(invalid("a cluster cannot follow its own folder"));
        }
        let Folder { bucket, prefix } = &follow.to;
        match native::bucket(&self.draft, bucket)? {
            Some(record) => self.require_visible(&record)?,
            None => self.add_bucket(bucket)?,
        }
        // Each copy is checked again, with its own key and tags.
        self.checked(bucket, |rights| {
            let on = |action| Operation::on_object(action, prefix).preliminary();
            rights.check(&on(Action::PutObject))?;
            if follow.publish {
                rights.check(&on(Action::PutObjectAcl).with_acl(Acl::PublicRead.name()))?;
                rights.check_publishing()?;
            }
            rights.check(&Operation::listing(Action::ListBucket, prefix, None))
        })?;
        self.check_follow_destination(&follow.to)?;
        if !self.draft_has(&keys::follow(follow.id))? {
            if !adopts {
                self.take_empty_destination(&follow.to)?;
            }
            self.make_room_for_follow()?;
        }
        self.check_follow_policy(follow)?;
        if follow.publish && !query::publishes(&self.draft, follow)? {
            return Err(FollowRefusal::FriendsOnly.into());
        }
        Ok(self.set(keys::follow(follow.id), follow)?)
    }

    fn check_follow_destination(&self, to: &Folder) -> Result<(), Stop> {
        let Folder { bucket, prefix } = to;
        let others = query::follows(&self.draft)?;
        if let Some(other) = others.iter().find(|other| other.to.overlaps(bucket, prefix)) {
            return Err(FollowRefusal::Overlaps(other.id).into());
        }
        if query::overlaps_publication(&self.draft, to)? {
            return Err(FollowRefusal::PublishedDestination.into());
        }
        self.require_kept_versions(bucket)
    }

    /// Requires an empty destination, and forgets the ended follows that wrote there.
    fn take_empty_destination(&mut self, to: &Folder) -> Result<(), Stop> {
        let first = ListQuery { prefix: to.prefix.clone(), limit: 2, ..ListQuery::default() };
        let objects = native::list(&self.draft, &to.bucket, &first)?.objects;
        // An empty folder may have a marker object.
        if objects.iter().any(|object| object.name.key.as_str() != to.prefix) {
            return Err(FollowRefusal::NotEmpty.into());
        }
        self.delete_follows(|it| it.to.bucket == to.bucket && it.to.prefix.starts_with(&to.prefix))
    }

    /// Requires a free row, for which it may forget an ended follow.
    fn make_room_for_follow(&mut self) -> Result<(), Stop> {
        let others = query::with_ended(&self.draft)?;
        if others.len() < FOLLOWS_MAX {
            return Ok(());
        }
        for other in others {
            if !query::is_in_force(&self.draft, &other)? {
                return self.forget_follow(other.id);
            }
        }
        Err(FollowRefusal::TooMany.into())
    }

    fn check_follow_policy(&self, follow: &Follow) -> Result<(), Stop> {
        let bucket = &follow.to.bucket;
        if follow.friends_only && access_settings(&self.draft, bucket)?.has_public_policy() {
            return Err(FollowRefusal::PublicPolicy(bucket.clone()).into());
        }
        Ok(())
    }

    /// No write may trim the history of such an object, even after the follow has ended. Another
    /// cluster chose how many versions it has, and only the oldest may be good.
    pub(crate) fn was_written_by_follow(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
    ) -> Result<bool, Stop> {
        let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
        Ok(!Bugs::injected().has(Bug::TrimOnFollow)
            && self.draft_has(&CopyRow::Record.of(&name))?)
    }

    pub(super) fn require_kept_versions(&self, bucket: &BucketName) -> Result<(), Stop> {
        match s3::query::config(&self.draft, bucket)?.versioning {
            Versioning::Native | Versioning::Enabled => Ok(()),
            Versioning::Unversioned | Versioning::Suspended => {
                Err(FollowRefusal::Unversioned(bucket.clone()).into())
            }
        }
    }

    /// Stores the record of a copy if its follow allows that. Returns the follow.
    fn store_copy_record(
        &mut self,
        name: &ObjectName,
        record: &CopyRecord,
    ) -> Result<Follow, Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can write the copies of a follow"));
        }
        let follow = self.managed_follow(record.follow)?;
        if !follow.to.contains(name) {
            return Err(invalid("a follow writes only in its destination"));
        }
        if record.is_published && !query::publishes(&self.draft, &follow)? {
            return Err(FollowRefusal::FriendsOnly.into());
        }
        if record.is_published && query::is_unapproved(&self.draft, name, follow.id)? {
            return Err(FollowRefusal::Unapproved(follow.id).into());
        }
        self.set(CopyRow::Record.of(name), record)?;
        Ok(follow)
    }

    fn claim_local_file(
        &mut self,
        name: &ObjectName,
        version: u64,
        record: &CopyRecord,
    ) -> Result<Outcome, Stop> {
        self.set_adopted(name, true)?;
        let follow = self.store_copy_record(name, record)?;
        if !query::adoption(&self.draft, follow.id)?.is_on {
            return Err(invalid("the follow does not adopt files"));
        }
        let current = self.current(&name.bucket, &name.key)?;
        check(&Precondition::is(Tag::Version(version)), current.as_ref())?;
        check(&Precondition::is(Tag::Root(record.root)), current.as_ref())?;
        self.authenticate(&Actor::User(follow.user))?;
        self.authorize_object(Action::GetObject, name, current.as_ref())?;
        if current.is_some_and(|it| it.public) {
            self.set_flag(CopyRow::Public.of(name));
        }
        Ok(Outcome::Done)
    }

    fn set_adopted(&mut self, name: &ObjectName, is_adopted: bool) -> Result<(), Stop> {
        let (row, index) = (CopyRow::Adopted.of(name), self.index);
        self.delete_follow_row(CopyRow::OriginRoot.of(name))?;
        if is_adopted { Ok(self.set(row, &index)?) } else { self.delete_follow_row(row) }
    }

    /// Deletes a row only if it exists, so that commands of feature level 5 write what they did.
    fn delete_follow_row(&mut self, row: Vec<u8>) -> Result<(), Stop> {
        if self.draft_has(&row)? {
            self.delete(row);
        }
        Ok(())
    }

    fn write_followed_copy(
        &mut self,
        FollowCopy { name, content, tags, replaces, record, written_max }: FollowCopy,
        metadata: UserMetadata,
        is_adopted: bool,
    ) -> Result<Outcome, Stop> {
        self.set_adopted(&name, is_adopted)?;
        // A copy that its user unpublished stays private when the origin changes it.
        let is_withdrawn = query::record(&self.draft, &name)?.is_some_and(|it| it.is_published)
            && self.current(&name.bucket, &name.key)?.is_some_and(|it| !it.public);
        let mut follow = self.store_copy_record(&name, &record)?;
        self.check_follow_policy(&follow)?;
        if record.root != content.root {
            return Err(invalid("the record of a copy must name its content"));
        }
        let ObjectName { bucket, key } = name;
        // With suspended versioning, even a new object can replace the version of a deleted one.
        if !self.newest(&bucket, &key, 1)?.is_empty() {
            self.require_kept_versions(&bucket)?;
        }
        follow.written_bytes = follow.written_bytes.saturating_add(content.size);
        self.set(keys::follow(follow.id), &follow)?;
        self.authenticate(&Actor::User(follow.user))?;
        let precondition =
            replaces.map(Tag::Version).map_or_else(Precondition::absent, Precondition::is);
        let public = record.is_published && !is_withdrawn;
        let put =
            Op::Put { bucket, key, content, tags, public, precondition, create_bucket: false };
        let written = self.put_object(&put, Attributes { metadata, ..Attributes::default() })?;
        // The limit is checked last, so that a repeated job fails its precondition instead.
        if follow.written_bytes > written_max {
            return Err(FollowRefusal::OverLimit(follow.id).into());
        }
        Ok(written)
    }

    fn mark_followed_copy(
        &mut self,
        name: ObjectName,
        version: u64,
        record: &CopyRecord,
    ) -> Result<Outcome, Stop> {
        let was_published = query::record(&self.draft, &name)?.is_some_and(|it| it.is_published);
        let follow = self.store_copy_record(&name, record)?;
        let ObjectName { bucket, key } = name;
        let current = self.current(&bucket, &key)?;
        check(&Precondition::is(Tag::Version(version)), current.as_ref())?;
        check(&Precondition::is(Tag::Root(record.root)), current.as_ref())?;
        if record.is_published != was_published || self.must_stay_private(&follow)? {
            // A withdrawal must succeed even if the user has lost their rights.
            if record.is_published {
                self.authenticate(&Actor::User(follow.user))?;
            }
            self.set_object(&Op::SetObject {
                bucket,
                key,
                tags: None,
                content_type: None,
                public: Some(record.is_published),
                precondition: Precondition::default(),
            })?;
        }
        Ok(Outcome::Done)
    }

    fn must_stay_private(&self, follow: &Follow) -> Result<bool, Stop> {
        Ok(follow.friends_only
            && !query::publishes(&self.draft, follow)?
            && !self.may_offer_to_friends(follow)?)
    }

    /// Returns whether users may publish the copies of an ended follow, as they must to give the
    /// files back to an origin that was lost.
    pub(super) fn may_offer_to_friends(&self, follow: &Follow) -> Result<bool, Stop> {
        Ok(follow.has_ended
            && self.level()? >= feature::ADOPTED_COPIES
            && query::reaches_only_friends(&self.draft, &follow.to.bucket)?)
    }

    /// Refuses to show everyone what the selected follows publish, if any of that is for friends.
    pub(crate) fn check_wider_audience(
        &self,
        selects: impl Fn(&Follow) -> bool,
    ) -> Result<(), Stop> {
        for follow in query::with_ended(&self.draft)?.into_iter().filter(selects) {
            if (follow.friends_only && !follow.has_ended && query::publishes(&self.draft, &follow)?)
                || query::has_restricted(&self.draft, &follow, CopyRow::Public)?
                || (self.level()? >= feature::ADOPTED_COPIES
                    && query::has_restricted(&self.draft, &follow, CopyRow::Record)?
                    && query::overlaps_publication(&self.draft, &follow.to)?)
            {
                return Err(FollowRefusal::AudienceInUse(follow.to).into());
            }
        }
        Ok(())
    }

    /// Updates the rows of a copy whose current version changes, and refuses to publish one that must
    /// stay private.
    pub(crate) fn settle_copy_record(
        &mut self,
        name: &ObjectName,
        before: Option<&ObjectVersion>,
        after: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        if after.is_some_and(|it| !it.public) && before.is_none_or(|it| !it.public) {
            return Ok(());
        }
        let Some(record) = query::record(&self.draft, name)? else { return Ok(()) };
        if after.is_none() {
            self.delete(CopyRow::Record.of(name));
            self.set_adopted(name, false)?;
        }
        let published = after.filter(|it| it.public).and_then(|it| it.content.as_ref());
        if published.is_none_or(|content| content.root != record.root) {
            self.delete(CopyRow::Public.of(name));
            return Ok(());
        }
        if let Some(follow) = self.get::<Follow>(&keys::follow(record.follow))?
            && self.must_stay_private(&follow)?
        {
            return Err(FollowRefusal::FriendsOnly.into());
        }
        self.set_flag(CopyRow::Public.of(name));
        Ok(())
    }

    pub(crate) fn end_follows_of(&mut self, user: &UserName) -> Result<(), Stop> {
        for follow in query::follows(&self.draft)?.into_iter().filter(|it| it.user == *user) {
            self.set(keys::follow(follow.id), &Follow { has_ended: true, ..follow })?;
            self.effect(Effect::MembersChanged);
        }
        Ok(())
    }

    /// Forgets the selected follows, which must have no copies.
    pub(crate) fn delete_follows(&mut self, selects: impl Fn(&Follow) -> bool) -> Result<(), Stop> {
        for follow in query::with_ended(&self.draft)?.into_iter().filter(selects) {
            self.forget_follow(follow.id)?;
            self.effect(Effect::MembersChanged);
        }
        Ok(())
    }

    fn forget_follow(&mut self, id: u64) -> Result<(), Stop> {
        self.delete(keys::follow(id));
        self.delete_follow_row(keys::adoption(id))?;
        self.delete_follow_row(keys::exactness(id))?;
        self.delete_follow_row(keys::expects_publication(id))
    }
}
