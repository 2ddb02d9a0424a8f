//! Checks of requests that write, remove or reveal something without naming the action for it.

use super::Rights;
use crate::metadata::access::Access;
use crate::metadata::feature;
use crate::metadata::name::{Tags, UserName};
use crate::metadata::policy::condition::Request;
use crate::metadata::policy::operation::Fact;
use crate::metadata::policy::statement::Applies;
use crate::metadata::policy::{Action, Operation};
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::Multipart;

impl Rights {
    /// Checks the conditions that [`Operation::continuing`] skips, for a part or the completion of
    /// `upload`. Its initiator met those on headers when creating it. Anyone else must be allowed to
    /// create the same upload with this request.
    pub fn check_upload(&self, upload: &Multipart) -> Result<(), Refusal> {
        if self.level < feature::FILES {
            return Ok(());
        }
        if self.user.clone().unwrap_or_else(UserName::anonymous) != upload.initiator {
            return self.check_write(&upload.object.described(&upload.key, None));
        }
        let put = Operation::on_object(Action::PutObject, upload.key.as_str());
        self.check(&put.with_request_tags(&upload.object.tags).continuing())
    }

    /// Checks a change of an object's type or user metadata, as a write that keeps the object's `tags`.
    pub(in crate::metadata) fn check_amendment(
        &self,
        key: &str,
        tags: Option<&Tags>,
    ) -> Result<(), Refusal> {
        let put = Operation::on_object(Action::PutObject, key).with_existing_tags(tags);
        if self.level < feature::FILES {
            return self.check(&put.continuing());
        }
        self.check(&Operation { request_tags: Fact::of(tags), ..put })
    }

    /// Checks a precondition that names an ETag or a CID. Its result confirms a guess at the
    /// object's content, so the requester must be able to read the object or see it in a listing.
    pub fn check_comparison(&self, key: &str, tags: Option<&Tags>) -> Result<(), Refusal> {
        let folder = key.trim_end_matches(|letter| letter != '/');
        let listings = [
            Operation::listing(Action::ListBucket, key, None),
            Operation::listing(Action::ListBucket, folder, Some("/")),
        ];
        if listings.iter().any(|listing| self.allows(listing)) {
            return Ok(());
        }
        self.check(&Operation::on_object(Action::GetObject, key).with_existing_tags(tags))
    }

    /// Returns whether some request by this user could write `key`, from any address and with any
    /// headers or tags.
    #[must_use]
    pub fn could_write(&self, key: &str) -> bool {
        let put = Operation::on_object(Action::PutObject, key).preliminary();
        let request = Request { context: None, ..self.request(&put) };
        let is_allowed = self.granted >= Some(Access::Write)
            || self.could_write_by_share(key, &put)
            || self.allowing().any(|it| it.applies(&request) != Applies::No);
        is_allowed && !self.always_denies(&put)
    }

    /// Returns whether a Deny applies whatever the request's address and headers are.
    pub(super) fn always_denies(&self, operation: &Operation<'_>) -> bool {
        let request = Request { context: None, ..self.request(operation) };
        let mut denials = self.statements().filter(|it| it.is_deny && self.is_meant_by(it));
        denials.any(|it| it.applies(&request) == Applies::Yes)
    }

    /// Returns whether a Deny might forbid the requester to remove some version of `key`, or they
    /// edit it only through a share. Their writes then do not apply the bucket's version limit.
    pub(in crate::metadata) fn must_keep_versions(&self, key: &str) -> bool {
        let remove = Operation::on_object(Action::DeleteObjectVersion, key);
        self.edits_by_share(key)
            || (self.level >= feature::FILES
                && self.denies(&Operation { existing_tags: Fact::Unknown, ..remove }))
    }
}
