//! Decides what a visitor may do through a link. Gateways and the state machine share these checks.

use std::sync::Arc;

use aws_lc_rs::hmac;
use protocol_base::WallTime;
use protocol_base::invite::secret_hash;
use protocol_base::limits::DROP_NAME_BYTES_MAX;

use super::{Scope, Share, ShareRefusal, Volume, keys};
use crate::metadata::files::desktop_trash;
use crate::metadata::files::rows::{self, LinkBinding, LinkTarget};
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::policy::{Action, Operation, PublicAccessBlock, RequestContext, Rights};
use crate::metadata::principal::Principal;
use crate::metadata::refusal::Refusal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{feature, query, table};

/// Why a link that exists does not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inactive {
    Expired,
    /// Its bucket has a public access block, or it is a drop box in a published folder.
    Blocked,
    /// Its creator is disabled, or lacks the access that it needs.
    Denied,
    /// Another file or folder has taken its name, it could not follow its folder, or its fixed
    /// version was removed.
    Ended,
    /// Its file or folder is in a desktop's trash.
    Trashed,
}

impl Inactive {
    /// Returns its name in the HTTP API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Blocked => "blocked",
            Self::Denied => "denied",
            Self::Ended => "ended",
            Self::Trashed => "missing",
        }
    }
}

/// Returns whether any flag of the bucket's public access block is set.
pub(in crate::metadata) fn is_blocked(rights: &Rights) -> bool {
    rights.settings().block.is_some_and(|block| block != PublicAccessBlock::default())
}

impl Scope {
    /// Returns whether this is a drop box whose files would be public.
    pub fn would_publish(
        &self,
        source: &dyn Source,
        bucket: &BucketName,
    ) -> Result<bool, SourceError> {
        let Self::DropBox { prefix, .. } = self else { return Ok(false) };
        query::is_in_publication(source, bucket, prefix)
    }

    /// Checks the access without which the link is of no use. Each request is also checked for the
    /// keys that it touches.
    pub(in crate::metadata) fn check(
        &self,
        source: &dyn Source,
        rights: &Rights,
    ) -> Result<Result<(), Refusal>, SourceError> {
        Ok(match self {
            Self::File(key) => {
                let current = query::object(source, &rights.bucket().name, key)?;
                let read = Operation::on_object(Action::GetObject, key.as_str());
                rights.check(&read.with_existing_tags(current.as_ref().map(|it| &it.tags)))
            }
            Self::Folder(prefix) => {
                rights.check(&Operation::listing(Action::ListBucket, prefix, Some("/")))
            }
            Self::DropBox { prefix, .. } => {
                rights.check(&Operation::on_object(Action::PutObject, prefix))
            }
        })
    }
}

impl Share {
    /// Returns the rights that apply to a visitor's request, unless the link is inactive. The caller
    /// must keep within the link's scope and check its password. Cost: about twenty reads.
    pub fn rights(
        &self,
        source: &dyn Source,
        visitor: &Arc<RequestContext>,
        now: WallTime,
    ) -> Result<Result<Rights, Inactive>, SourceError> {
        if self.expires.is_some_and(|expires| now >= expires) {
            return Ok(Err(Inactive::Expired));
        }
        let creator = Principal::named(source, &self.creator)?;
        let Some(creator) = creator.filter(Principal::is_active) else {
            return Ok(Err(Inactive::Denied));
        };
        let rights = creator.with_context(Arc::clone(visitor)).rights(source, &self.bucket)?;
        let Some(rights) = rights.map(Rights::for_link) else { return Ok(Err(Inactive::Denied)) };
        if self.scope.check(source, &rights)?.is_err() {
            return Ok(Err(Inactive::Denied));
        }
        if self.has_ended(source)? {
            return Ok(Err(Inactive::Ended));
        }
        if desktop_trash::suspends(source, self.scope.key())? {
            return Ok(Err(Inactive::Trashed));
        }
        if !self.may_read_fixed_version(source, &rights)? {
            return Ok(Err(Inactive::Denied));
        }
        if self.scope.would_publish(source, &self.bucket)?
            && query::level(source)? >= feature::PRIVATE_DEFAULTS
        {
            return Ok(Err(Inactive::Blocked));
        }
        Ok(if is_blocked(&rights) { Err(Inactive::Blocked) } else { Ok(rights) })
    }

    /// Once a file has other content, its fixed link needs the right to read earlier versions.
    fn may_read_fixed_version(
        &self,
        source: &dyn Source,
        rights: &Rights,
    ) -> Result<bool, SourceError> {
        let (Scope::File(key), Some(fixed)) = (&self.scope, self.fixed_version(source)?) else {
            return Ok(true);
        };
        let root = |version: &ObjectVersion| version.content.as_ref().map(|it| it.root);
        let current = query::object(source, &self.bucket, key)?;
        let is_replaced = current.is_some_and(|current| root(&current) != root(&fixed));
        let allows = |action| {
            let read = Operation::on_object(action, key.as_str());
            rights.allows(&read.with_existing_tags(Some(&fixed.tags)))
        };
        Ok(allows(Action::GetObject) && (!is_replaced || allows(Action::GetObjectVersion)))
    }

    /// Returns the version that a visitor gets for a key within the link's scope.
    pub fn served_version(
        &self,
        source: &dyn Source,
        key: &ObjectKey,
    ) -> Result<Option<ObjectVersion>, SourceError> {
        // The caller may have read the link earlier. Without its rows, a revoked fixed link would
        // look like an ordinary one.
        if source.get(&keys::share(self.id))?.is_none()
            || self.has_ended(source)?
            || desktop_trash::contains(key.as_str())
        {
            return Ok(None);
        }
        match query::object(source, &self.bucket, key)? {
            Some(_) if self.is_fixed(source)? => self.fixed_version(source),
            current => Ok(current),
        }
    }

    /// Returns whether the link has lost its file, folder or version for good. Cost: four reads.
    pub fn has_ended(&self, source: &dyn Source) -> Result<bool, SourceError> {
        if let Some(fixed) = self.fixed(source)?
            && self.anchor(source, fixed)?.is_none()
        {
            return Ok(true);
        }
        let binding: Option<LinkBinding> = table::get(source, &rows::binding(self.id))?;
        let Some(group) = binding.and_then(|binding| binding.group) else { return Ok(false) };
        let row = rows::target(&self.bucket, self.scope.key());
        Ok(table::get::<LinkTarget>(source, &row)?.is_none_or(|target| target.group != group))
    }

    /// Returns the key or prefix to show to a user. If the link has followed a move to a name that
    /// is closed to them, that is the one that it was created with.
    pub fn key_for(&self, source: &dyn Source, viewer: &Principal) -> Result<String, SourceError> {
        let binding: Option<LinkBinding> = table::get(source, &rows::binding(self.id))?;
        let key = self.scope.key().to_owned();
        let Some(first_key) = binding.and_then(|binding| binding.first_key) else { return Ok(key) };
        Ok(match viewer.rights(source, &self.bucket)? {
            Some(rights) if self.scope.check(source, &rights)?.is_ok() => key,
            Some(_) | None => first_key,
        })
    }

    /// Returns what the link still accepts, or `None` if it is not a drop box.
    #[must_use]
    pub fn room(&self) -> Option<Volume> {
        let Scope::DropBox { limit, .. } = &self.scope else { return None };
        Some(Volume {
            bytes: limit.bytes.saturating_sub(self.received.bytes),
            files: limit.files.saturating_sub(self.received.files),
        })
    }

    /// Checks the name and size of a file for a drop box.
    ///
    /// # Errors
    /// [`ShareRefusal::InvalidName`], [`ShareRefusal::Full`], or [`ShareRefusal::Ended`] if the link
    /// is not a drop box.
    pub fn check_upload(&self, name: &str, size: u64) -> Result<(), ShareRefusal> {
        let room = self.room().ok_or(ShareRefusal::Ended)?;
        // Direction overrides can disguise an extension. A leading dot hides a file, and covers `.`,
        // `..` and the partial files of downloads.
        let is_forbidden = |c: char| {
            c.is_control()
                || matches!(c, '/' | '\\' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        };
        if !(1..=DROP_NAME_BYTES_MAX).contains(&name.len())
            || name.starts_with('.')
            || name.contains(is_forbidden)
        {
            return Err(ShareRefusal::InvalidName);
        }
        if room.files == 0 || size > room.bytes { Err(ShareRefusal::Full) } else { Ok(()) }
    }

    /// Returns a code that stands in for the link's password until `until`, on every peer. Returns
    /// `None` if it has no password.
    #[must_use]
    pub fn unlock_code(&self, until: WallTime) -> Option<String> {
        // The digest depends on a random salt that never leaves the cluster, so a code does not let
        // anyone test guesses of the password.
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.password?.digest);
        let until = until.as_unix_millis();
        let tag = hmac::sign(&key, &[&self.secret.0[..], &until.to_be_bytes()[..]].concat());
        Some(format!("{until}.{}", hex::encode(tag.as_ref())))
    }

    /// Returns whether `code` came from [`Self::unlock_code`] and is still valid.
    #[must_use]
    pub fn is_unlocked_by(&self, code: &str, now: WallTime) -> bool {
        let until = code.split_once('.').and_then(|(until, _)| until.parse().ok());
        let until = until.map(WallTime::from_unix_millis).filter(|until| now < *until);
        // With hashes, the time of the comparison reveals nothing.
        until
            .and_then(|until| self.unlock_code(until))
            .is_some_and(|valid| secret_hash(valid.as_bytes()) == secret_hash(code.as_bytes()))
    }
}
