//! A model of bucket policies and shares for the oracle. It shares no code with the production check.
//!
//! A policy is a few [`Rule`]s. Each statement carries its rule in its `Sid`, so the model is
//! recovered from the stored document and never from the parsed policy.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use protocol_metadata::metadata::path_grant::{PathGrant, Recipient};
use protocol_metadata::metadata::policy::{Acl, Ownership, RequestContext};
use protocol_metadata::metadata::{Access, Actor, BucketName, ObjectName, UserName};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::view::{BucketView, View};

/// The only address that [`When::Office`] accepts.
pub(super) const OFFICE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 7));

/// A group of actions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verb {
    Read,
    Write,
    /// Removing a version, which [`Self::Write`] includes. Rules only deny it.
    Erase,
    Configure,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum When {
    Always,
    Secure(bool),
    /// Whether the request comes from [`OFFICE`].
    Office(bool),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rule {
    pub(super) is_deny: bool,
    /// `None` for everyone.
    pub(super) user: Option<UserName>,
    pub(super) verb: Verb,
    /// The keys that it covers. [`Verb::Configure`] ignores it.
    pub(super) prefix: String,
    pub(super) when: When,
}

/// Who sent a request, and how.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender<'a> {
    /// `None` for an anonymous client.
    pub(super) user: Option<&'a UserName>,
    pub(super) context: &'a RequestContext,
}

impl<'a> Sender<'a> {
    pub(super) fn of(actor: &'a Actor, context: &'a RequestContext) -> Self {
        Self { user: actor.user().filter(|_| !actor.is_anonymous()), context }
    }
}

impl Rule {
    fn statement(&self, bucket: &BucketName) -> Value {
        let actions: &[&str] = match self.verb {
            Verb::Read => &["s3:GetObject", "s3:GetObjectVersion"],
            Verb::Write => &["s3:PutObject*", "s3:DeleteObject*", "s3:AbortMultipartUpload"],
            Verb::Erase => &["s3:DeleteObjectVersion"],
            Verb::Configure => &["s3:PutBucket*", "s3:DeleteBucket*", "s3:Put*Configuration"],
        };
        let objects =
            if self.verb == Verb::Configure { String::new() } else { format!("/{}*", self.prefix) };
        let condition = match self.when {
            When::Always => json!({}),
            When::Secure(is_secure) => json!({ "Bool": { "aws:SecureTransport": is_secure } }),
            When::Office(true) => json!({ "IpAddress": { "aws:SourceIp": "10.0.0.0/24" } }),
            When::Office(false) => json!({ "NotIpAddress": { "aws:SourceIp": "10.0.0.0/24" } }),
        };
        json!({
            "Sid": json!(self).to_string(),
            "Effect": if self.is_deny { "Deny" } else { "Allow" },
            "Principal": { "AWS": self.user.as_ref().map_or("*", UserName::as_str) },
            "Action": actions,
            "Resource": format!("arn:aws:s3:::{bucket}{objects}"),
            "Condition": condition,
        })
    }

    pub(super) fn is_public(&self) -> bool {
        !self.is_deny && self.user.is_none() && self.when != When::Office(true)
    }

    /// Returns whether it applies to some keys.
    fn applies(&self, sender: Sender<'_>, verb: Verb) -> bool {
        let holds = match (self.when, sender.context.source) {
            (When::Always, _) => true,
            (When::Secure(is_secure), _) => sender.context.is_secure == is_secure,
            (When::Office(is_office), Some(source)) => (source == OFFICE) == is_office,
            (When::Office(_), None) => self.is_deny,
        };
        holds && self.verb == verb && self.user.as_ref().is_none_or(|it| Some(it) == sender.user)
    }
}

pub(super) fn document(bucket: &BucketName, rules: &[Rule]) -> String {
    let statements: Vec<Value> = rules.iter().map(|rule| rule.statement(bucket)).collect();
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

/// Reverses [`document`].
pub(super) fn rules_of(document: &str) -> Vec<Rule> {
    let document: Value = serde_json::from_str(document).expect("the document is JSON");
    let statements = document["Statement"].as_array().into_iter().flatten();
    let rule = |it: &Value| serde_json::from_str(it["Sid"].as_str()?).ok();
    statements.map(|it| rule(it).expect("the statement has its rule")).collect()
}

impl BucketView {
    /// Returns whether a rule with this effect applies. The bucket itself has the empty key.
    fn has_rule(&self, is_deny: bool, sender: Sender<'_>, verb: Verb, key: &str) -> bool {
        let is_restricted = self.access.block.restrict_public_buckets;
        self.access.policy.iter().any(|rule| {
            rule.is_deny == is_deny
                && !(is_restricted && rule.is_public())
                && rule.applies(sender, verb)
                && (verb == Verb::Configure || key.starts_with(&rule.prefix))
        })
    }

    pub(super) fn denies(&self, sender: Sender<'_>, verb: Verb, key: &str) -> bool {
        self.has_rule(true, sender, verb, key)
    }

    /// Returns whether its ACL lets anyone write over S3.
    pub(super) fn is_writable_by_acl(&self) -> bool {
        self.access.acl == Acl::PublicReadWrite
            && !self.access.block.ignore_public_acls
            && self.access.ownership != Some(Ownership::BucketOwnerEnforced)
    }
}

/// Returns whether an object is the file of a path grant, or in its folder.
pub(super) fn covers(grant: &PathGrant, name: &ObjectName) -> bool {
    let is_below = grant.is_folder() && name.key.as_str().starts_with(grant.key.as_str());
    name.bucket == grant.bucket && (is_below || name.key == grant.key)
}

impl View {
    pub(super) fn receives(&self, user: &UserName, grant: &PathGrant) -> bool {
        match &grant.recipient {
            Recipient::User(recipient) => recipient == user,
            Recipient::Group(group) => self.groups.get(group).is_some_and(|it| it.contains(user)),
        }
    }

    /// Returns the path grants that give a user access to an object, whatever the policy denies.
    fn grants_of(&self, user: &UserName, name: &ObjectName, needed: Access) -> Vec<&PathGrant> {
        let grants = self.path_grants.values().filter(|grant| {
            self.receives(user, grant)
                && covers(grant, name)
                && grant.access >= needed
                && !self.missing_grants.contains(&grant.id)
                && self.granted(&grant.giver, &name.bucket) >= Some(needed)
        });
        grants.collect()
    }

    /// Returns whether the sender reads an object's history only as the editor of a share.
    pub(super) fn has_shared_history(&self, sender: Sender<'_>, name: &ObjectName) -> bool {
        let Some(user) = sender.user else { return false };
        !self.grants_of(user, name, Access::Write).is_empty()
            && !self.reads_bucket(sender, &name.bucket)
            && !self.buckets[&name.bucket].has_rule(false, sender, Verb::Read, name.key.as_str())
    }

    /// Returns whether a path grant gives access, and no rule denies it to the sender or the giver.
    pub(super) fn is_shared(&self, sender: Sender<'_>, name: &ObjectName, needed: Access) -> bool {
        let Some((user, bucket)) = sender.user.zip(self.buckets.get(&name.bucket)) else {
            return false;
        };
        let grants = self.grants_of(user, name, needed).into_iter();
        let pairs: BTreeSet<_> = grants.map(|grant| (&grant.recipient, &grant.giver)).collect();
        let verb = if needed == Access::Read { Verb::Read } else { Verb::Write };
        let is_denied = |user: &UserName| {
            bucket.denies(
                Sender { user: Some(user), context: sender.context },
                verb,
                name.key.as_str(),
            )
        };
        // Only the first two givers count if the policy denies both.
        !is_denied(user) && pairs.into_iter().take(2).any(|(_, giver)| !is_denied(giver))
    }

    fn may(
        &self,
        sender: Sender<'_>,
        verb: Verb,
        (name, key): (&BucketName, &str),
        is_granted: bool,
    ) -> bool {
        self.buckets.get(name).is_some_and(|bucket| {
            (is_granted || bucket.has_rule(false, sender, verb, key))
                && !bucket.denies(sender, verb, key)
        })
    }

    pub(super) fn has(&self, sender: Sender<'_>, bucket: &BucketName, needed: Access) -> bool {
        sender.user.is_some_and(|user| self.granted(user, bucket) >= Some(needed))
    }

    pub(super) fn may_read(&self, sender: Sender<'_>, name: &ObjectName) -> bool {
        self.may_read_unshared(sender, name) || self.is_shared(sender, name, Access::Read)
    }

    /// Returns whether the sender may read a bucket without a share or a policy.
    pub(super) fn reads_bucket(&self, sender: Sender<'_>, bucket: &BucketName) -> bool {
        self.has(sender, bucket, Access::Read)
            || (sender.user.is_some_and(|user| self.is_unrestricted(user))
                && !self.private_buckets.contains(bucket))
    }

    pub(super) fn may_read_unshared(&self, sender: Sender<'_>, name: &ObjectName) -> bool {
        let is_granted = self.reads_bucket(sender, &name.bucket);
        self.may(sender, Verb::Read, (&name.bucket, name.key.as_str()), is_granted)
    }

    /// An ACL counts only if `is_s3`.
    pub(super) fn may_write(&self, sender: Sender<'_>, name: &ObjectName, is_s3: bool) -> bool {
        self.may_write_unshared(sender, name, is_s3) || self.is_shared(sender, name, Access::Write)
    }

    pub(super) fn may_write_unshared(
        &self,
        sender: Sender<'_>,
        name: &ObjectName,
        is_s3: bool,
    ) -> bool {
        let is_granted = self.has(sender, &name.bucket, Access::Write)
            || (is_s3
                && self.buckets.get(&name.bucket).is_some_and(BucketView::is_writable_by_acl));
        self.may(sender, Verb::Write, (&name.bucket, name.key.as_str()), is_granted)
    }

    pub(super) fn may_configure(&self, sender: Sender<'_>, name: &BucketName) -> bool {
        let is_granted = self.has(sender, name, Access::Manage);
        sender.user.is_some() && self.may(sender, Verb::Configure, (name, ""), is_granted)
    }

    /// Returns whether a CID is enough for the sender to read any content.
    pub(super) fn may_read_any_cid(&self, sender: Sender<'_>) -> bool {
        sender.user.is_some_and(|user| self.is_admin(user))
    }
}
