//! Applies [`ShareOp`], and removes the links that expired or whose creator or bucket is removed.

mod fixed;

use protocol_base::limits::{
    BUCKET_SHARES_MAX, DROP_FILES_MAX, DROP_PREFIX_BYTES_MAX, KEY_BYTES_MAX, LIST_ROWS_MAX,
    SHARE_MEMORY_MS, SHARE_PURGE_STEP, SHARE_TTL_MS_MAX, USER_SHARES_MAX,
};

use crate::metadata::apply::objects::object::NewVersion;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::files::desktop_trash;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, Tags, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::reference::DIRECTORY_TYPE;
use crate::metadata::s3::{self, Attributes};
use crate::metadata::setting::SettingRefusal;
use crate::metadata::share::query::{self, Index};
use crate::metadata::share::{
    NewShare, Scope, Share, ShareOp, ShareRefusal, Volume, is_blocked, keys,
};
use crate::metadata::value::Content;
use crate::metadata::{keys as native_keys, table};

/// The highest number that is tried for a name that is taken, before the log index is used.
const NUMBERED_NAMES_MAX: u64 = 9;

impl From<ShareRefusal> for Stop {
    fn from(refusal: ShareRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn share(&mut self, op: &ShareOp) -> Result<Outcome, Stop> {
        self.require_level(feature::DATA_SAFETY)?;
        match op {
            ShareOp::Create(new) => self.create_share(new, false),
            ShareOp::CreateFixed(new) => self.create_share(new, true),
            ShareOp::Revoke { id } => self.revoke_share(*id),
            ShareOp::Receive { id, name, content } => {
                self.receive_file(*id, name, content, Attributes::default())
            }
            ShareOp::ReceiveWithMetadata { id, name, content, metadata } => {
                self.require_level(feature::FILES)?;
                let attributes = Attributes { metadata: metadata.clone(), ..Attributes::default() };
                self.receive_file(*id, name, content, attributes)
            }
            ShareOp::Follow { id, from, to } => self.follow_folder(*id, from, to.as_deref()),
            ShareOp::Grant(op) => self.path_grant(op),
            ShareOp::End { name, drop_box } => self.end_replaced(name, *drop_box),
            ShareOp::Return { id, to } => self.return_share(*id, *to),
        }
    }

    fn create_share(&mut self, new: &NewShare, is_fixed: bool) -> Result<Outcome, Stop> {
        let creator = self.require_user()?;
        validate(new)?;
        let NewShare { secret, bucket, scope, label, ttl_ms, password } = new.clone();
        self.authorize_share(&bucket, &scope)?;
        self.check_share_target(&bucket, &scope)?;
        if self.draft_has(&keys::by_secret(&secret.expose()))? {
            return Err(invalid("a link with this secret already exists"));
        }
        for (key, limit, refusal) in [
            (keys::user_count(&creator), USER_SHARES_MAX, ShareRefusal::TooManyOfUser),
            (keys::bucket_count(&bucket), BUCKET_SHARES_MAX, ShareRefusal::TooManyInBucket),
        ] {
            let count: u64 = self.get(&key)?.unwrap_or(0);
            if count >= limit {
                return Err(refusal.into());
            }
            self.set(key, &(count + 1))?;
        }
        let expires = ttl_ms.map(|ms| self.at.after_millis(ms));
        let share = Share {
            id: self.index,
            secret,
            creator,
            bucket,
            scope,
            label,
            created: self.at,
            expires,
            purge_at: expires.map(|date| self.deadline(date).after_millis(SHARE_MEMORY_MS)),
            password,
            received: Volume::default(),
        };
        self.set(keys::share(share.id), &share)?;
        self.set(keys::by_secret(&secret.expose()), &share.id)?;
        for key in index_keys(&share) {
            self.set_flag(key);
        }
        self.bind_link(&share, None)?;
        if is_fixed {
            self.fix_link(&share)?;
        }
        self.audit(Op::Share(ShareOp::create(new.redacted(), is_fixed)))?;
        Ok(Outcome::created(share.id))
    }

    fn authorize_share(&self, bucket: &BucketName, scope: &Scope) -> Result<(), Stop> {
        let Some(rights) = self.rights(bucket)? else { return Ok(()) };
        scope.check(&self.draft, &rights)??;
        let rights = rights.for_link();
        if scope.check(&self.draft, &rights)?.is_err() {
            return Err(ShareRefusal::NeedsGrant(bucket.clone()).into());
        }
        if is_blocked(&rights) {
            return Err(ShareRefusal::Blocked(bucket.clone()).into());
        }
        Ok(())
    }

    /// Refuses a link that would have nothing to serve, which usually means a mistyped name.
    pub(super) fn check_share_target(
        &self,
        bucket: &BucketName,
        scope: &Scope,
    ) -> Result<(), Stop> {
        let path = format!("{bucket}/{}", scope.key());
        if desktop_trash::suspends(&self.draft, scope.key())? {
            return Err(invalid(format!("{path} is in a desktop's trash; restore it first")));
        }
        match scope {
            Scope::File(key) => {
                let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
                let Some(found) = s3::query::current(&self.draft, &name)? else {
                    return Err(ShareRefusal::NoFile(path).into());
                };
                if found.attributes.sealed_key().is_some() {
                    return Err(SettingRefusal::CustomerKey.into());
                }
                if found.object.content.is_some_and(|it| it.content_type.as_str() == DIRECTORY_TYPE)
                {
                    return Err(invalid(format!(
                        "{path} is a directory tree and cannot be shared"
                    )));
                }
            }
            Scope::Folder(prefix) => {
                if !prefix.is_empty() && !self.has_objects_below(bucket, prefix)? {
                    return Err(ShareRefusal::NoFolder(path).into());
                }
            }
            Scope::DropBox { .. } => {}
        }
        Ok(())
    }

    fn has_objects_below(&self, bucket: &BucketName, prefix: &str) -> Result<bool, Stop> {
        let prefix = native_keys::objects(bucket).text(prefix).end();
        Ok(!table::rows(&self.draft, &prefix, None, 1)?.is_empty())
    }

    fn revoke_share(&mut self, id: u64) -> Result<Outcome, Stop> {
        let share = query::share(&self.draft, id)?.ok_or(ShareRefusal::NoShare(id))?;
        // Revocation ignores the bucket policy, so that a Deny cannot keep a link alive.
        let owner = self.bucket(&share.bucket)?.owner;
        if self.require_self(&share.creator).is_err() && self.require_self(&owner).is_err() {
            return Err(ShareRefusal::NoShare(id).into());
        }
        self.delete_share(&share)?;
        self.audit(Op::Share(ShareOp::Revoke { id }))?;
        Ok(Outcome::Done)
    }

    fn receive_file(
        &mut self,
        id: u64,
        name: &str,
        content: &Content,
        attributes: Attributes,
    ) -> Result<Outcome, Stop> {
        let share = query::share(&self.draft, id)?.filter(|it| self.user() == Some(&it.creator));
        let mut share = share.ok_or(ShareRefusal::Ended)?;
        if share.rights(&self.draft, &self.client, self.at)?.is_err() {
            return Err(ShareRefusal::Ended.into());
        }
        share.check_upload(name, content.size)?;
        let key = self.free_drop_key(&share, name)?;
        let new = NewVersion { content: content.clone(), tags: Tags::default(), public: false };
        let record =
            self.authorize_write(&share.bucket, &new.described(&key, &attributes, None))?;
        self.check_upload(content.upload)?;
        share.received.bytes += content.size;
        share.received.files += 1;
        self.set(keys::share(id), &share)?;
        self.write(&record, &key, new, attributes)
    }

    /// Returns a key that is neither a folder nor has versions. Writing to a deleted file's key
    /// would take that file out of the trash.
    fn free_drop_key(&self, share: &Share, name: &str) -> Result<ObjectKey, Stop> {
        let (stem, extension) = name.split_at(name.rfind('.').unwrap_or(name.len()));
        for number in (1..=NUMBERED_NAMES_MAX).chain([self.index]) {
            let suffix = if number == 1 { String::new() } else { format!(" ({number})") };
            let key =
                ObjectKey::try_from(format!("{}{stem}{suffix}{extension}", share.scope.key()))
                    .map_err(|_| ShareRefusal::InvalidName)?;
            if self.newest(&share.bucket, &key, 1)?.is_empty()
                && !self.has_objects_below(&share.bucket, &format!("{key}/"))?
            {
                return Ok(key);
            }
        }
        Err(invalid("cannot store the file; send it again"))
    }

    /// Removes all links of a user or a bucket. Their number is bounded.
    pub(crate) fn delete_shares(&mut self, index: Index<'_>) -> Result<(), Stop> {
        let mut after = None;
        loop {
            let page = query::shares(&self.draft, index, after, LIST_ROWS_MAX)?;
            for share in &page {
                self.delete_share(share)?;
                after = Some(share.id);
            }
            if page.len() < LIST_ROWS_MAX {
                return Ok(());
            }
        }
    }

    /// Removes some of the links that have been expired for [`SHARE_MEMORY_MS`].
    pub(crate) fn purge_shares(&mut self) -> Result<(), Stop> {
        for id in query::due(&self.draft, self.cluster_time(), SHARE_PURGE_STEP)? {
            let share = query::share(&self.draft, id)?;
            self.delete_share(&share.ok_or_else(|| table::missing(&keys::share(id)))?)?;
        }
        Ok(())
    }

    /// Gives a link another creator. Its URL and password stay.
    pub(crate) fn pass_link(&mut self, link: Share, to: &UserName) -> Result<(), Stop> {
        self.delete(keys::of_user(&link.creator).number(link.id).end());
        self.decrement(keys::user_count(&link.creator))?;
        self.set_flag(keys::of_user(to).number(link.id).end());
        if self.increment(keys::user_count(to))? as u64 > USER_SHARES_MAX {
            return Err(ShareRefusal::TooManyOfUser.into());
        }
        Ok(self.set(keys::share(link.id), &Share { creator: to.clone(), ..link })?)
    }

    pub(crate) fn delete_share(&mut self, share: &Share) -> Result<(), Stop> {
        self.delete(keys::share(share.id));
        self.delete(keys::by_secret(&share.secret.expose()));
        self.unbind_link(share)?;
        self.delete_fixed_link(share)?;
        for key in index_keys(share) {
            self.delete(key);
        }
        for key in [keys::user_count(&share.creator), keys::bucket_count(&share.bucket)] {
            self.decrement(key)?;
        }
        Ok(())
    }
}

/// Returns the rows without a value that lead to a link.
fn index_keys(share: &Share) -> Vec<Vec<u8>> {
    let prefixes = [keys::of_user(&share.creator), keys::in_bucket(&share.bucket)];
    let prefixes = prefixes.into_iter().chain(share.purge_at.map(keys::scheduled));
    prefixes.map(|prefix| prefix.number(share.id).end()).collect()
}

fn validate(NewShare { scope, ttl_ms, .. }: &NewShare) -> Result<(), Stop> {
    if ttl_ms.is_some_and(|ms| !(1..=SHARE_TTL_MS_MAX).contains(&ms)) {
        let days = SHARE_TTL_MS_MAX / 86_400_000;
        return Err(invalid(format!("a link's lifetime must be between 1 ms and {days} days")));
    }
    validate_scope(scope)
}

pub(super) fn validate_scope(scope: &Scope) -> Result<(), Stop> {
    let key = scope.key();
    let is_folder = key.is_empty() || key.ends_with('/');
    if is_folder == matches!(scope, Scope::File(_)) {
        return Err(invalid(
            "the name of a folder must end in a slash, and that of a file must not",
        ));
    }
    if key.len() > KEY_BYTES_MAX || key.contains('\0') {
        return Err(invalid(format!(
            "a prefix can have {KEY_BYTES_MAX} bytes at most, and no NUL"
        )));
    }
    let Scope::DropBox { prefix, limit } = scope else { return Ok(()) };
    if prefix.len() > DROP_PREFIX_BYTES_MAX
        || prefix.split_terminator('/').any(|part| matches!(part, "" | "." | ".."))
    {
        return Err(invalid(format!(
            "the folder of a drop box must be a relative path of at most {DROP_PREFIX_BYTES_MAX} bytes, without empty, `.` or `..` components"
        )));
    }
    if limit.bytes == 0 || !(1..=DROP_FILES_MAX).contains(&limit.files) {
        return Err(invalid(format!(
            "a drop box must accept at least one byte, and 1 to {DROP_FILES_MAX} files"
        )));
    }
    Ok(())
}
