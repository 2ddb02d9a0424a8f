//! The context of one S3 bucket request: the caller, and permission-checked metadata access.

use std::sync::{Arc, OnceLock};

use axum::http::{Extensions, HeaderMap, HeaderValue, Method};
use bytes::Bytes;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_peer::objects::s3::{self, Staged};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::s3::Form;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{
    Acl, Action, Operation, Ownership, RequestContext, Rights,
};
use protocol_metadata::metadata::s3::{
    BucketChange, BucketConfig, Condition, EtagMatch, Multipart, S3Op, S3Outcome, S3Refusal,
    Version, VersionChange, VersionInfo, query as s3_query, version_acl,
};
use protocol_metadata::metadata::{
    Actor, Bucket, BucketName, BucketSetting, ObjectKey, ObjectName, Op, Outcome, Principal,
    Refusal, SettingOp, Source, UserName, query,
};

use super::auth::Caller;
use super::error::{Error, Result, error};
use super::fields::{self, Params};
use super::handoff::{Received, TrailerSlot};
use super::ops::read;
use super::render::Appendix;
use super::wanted::{self, Wanted};
use crate::common::client::context_of;

#[derive(Clone)]
pub(super) struct Call {
    pub(super) node: Node<RealEnv>,
    pub(super) bucket: BucketName,
    /// See [`Received::bucket_url`].
    pub(super) bucket_url: String,
    /// The request headers, including those that a presigned URL carries in its query.
    pub(super) headers: HeaderMap,
    pub(super) params: Params,
    pub(super) wanted: Wanted,
    pub(super) context: Arc<RequestContext>,
    pub(super) trailers: TrailerSlot,
    /// The XML body of a request for a bucket.
    pub(super) document: Bytes,
    /// Set once a read has found that the cluster requires encryption.
    pub(super) is_encrypted: Arc<OnceLock<()>>,
    pub(super) form: Option<Form>,
    /// Headers for the response, whether it is a success or an error.
    pub(super) reply: HeaderMap,
    pub(super) appendix: Appendix,
    /// `None` for an anonymous request.
    caller: Option<Caller>,
    /// The freshness of metadata reads. `Local` suffices for a `GET` or `HEAD`, because the peer
    /// has already caught up with the leader during authentication.
    freshness: Freshness,
}

/// An existing bucket, as the caller sees it.
pub(super) struct Opened {
    pub(super) bucket: Bucket,
    pub(super) config: BucketConfig,
    pub(super) principal: Option<Principal>,
    pub(super) rights: Rights,
}

impl Opened {
    /// Opens a bucket, even a hidden one. The caller must check what it may do.
    pub(super) fn open(
        state: &dyn Source,
        name: &BucketName,
        principal: Option<Principal>,
        context: &Arc<RequestContext>,
    ) -> Result<Self> {
        let principal = principal.map(|principal| principal.with_context(Arc::clone(context)));
        let rights = match &principal {
            Some(principal) => principal.rights(state, name)?,
            None => Rights::of_anonymous(state, name, Arc::clone(context))?,
        };
        let rights = rights.ok_or_else(|| hidden(name, principal.as_ref()))?;
        let config = s3_query::config(state, name)?;
        let rights = rights.with_acl(config.public_read);
        Ok(Self { bucket: rights.bucket().clone(), config, principal, rights })
    }

    pub(super) fn require(&self, operation: &Operation<'_>) -> Result<()> {
        self.rights.check(operation).map_err(|refusal| self.refused(refusal))
    }

    /// Returns a multipart upload that the caller may add to or complete.
    pub(super) fn upload(
        &self,
        state: &dyn Source,
        name: &ObjectName,
        id: u64,
    ) -> Result<Multipart> {
        let upload = s3_query::upload(state, name, id)?.ok_or(S3Refusal::NoUpload)?;
        self.rights.check_upload(&upload).map_err(|refusal| self.refused(refusal))?;
        Ok(upload)
    }

    /// Refuses a precondition on content that the caller may not see.
    pub(super) fn allow_condition(
        &self,
        state: &dyn Source,
        key: &ObjectKey,
        condition: &Condition,
    ) -> Result<()> {
        let names_etag = [&condition.if_match, &condition.if_none_match]
            .iter()
            .any(|side| matches!(side, Some(EtagMatch::OneOf(_))));
        if !names_etag && condition.size.is_none() && condition.modified_s.is_none() {
            return Ok(());
        }
        let tags = query::object(state, &self.bucket.name, key)?.map(|current| current.tags);
        self.rights.check_comparison(key.as_str(), tags.as_ref()).map_err(|it| self.refused(it))
    }

    /// Translates a refusal from [`Self::rights`].
    pub(super) fn refused(&self, refusal: Refusal) -> Error {
        match matches!(refusal, Refusal::NoBucket { .. }) {
            true => hidden(&self.bucket.name, self.principal.as_ref()),
            false => refusal.into(),
        }
    }

    /// Returns the owner to report for an object or an upload of `writer`.
    pub(super) fn owner_of<'a>(&'a self, writer: &'a UserName) -> &'a UserName {
        let is_enforced = self.rights.settings().ownership == Some(Ownership::BucketOwnerEnforced);
        if is_enforced { &self.bucket.owner } else { writer }
    }

    /// Checks the owner that the header `name` expects.
    pub(super) fn expect_owner(&self, name: &str, expected: Option<&str>) -> Result<()> {
        if expected.is_none_or(|expected| expected == self.bucket.owner.as_str()) {
            return Ok(());
        }
        match self.rights.is_visible() {
            true => {
                Err(error!(AccessDenied, "the bucket's owner is not the user that {name} names"))
            }
            false => Err(hidden(&self.bucket.name, self.principal.as_ref())),
        }
    }
}

/// Returns the same error for a bucket that is missing and for one that the caller cannot see.
fn hidden(bucket: &BucketName, principal: Option<&Principal>) -> Error {
    match principal {
        Some(_) => Refusal::NoBucket { bucket: bucket.clone() }.into(),
        None => unsigned(),
    }
}

pub(super) fn unsigned() -> Error {
    error!(AccessDenied, "the request is not signed")
}

/// A read of the metadata. It may run more than once.
pub(super) trait Query<T>:
    Fn(&dyn Source, Opened) -> Result<T> + Clone + Send + Sync + 'static
{
}

impl<T, F> Query<T> for F where
    F: Fn(&dyn Source, Opened) -> Result<T> + Clone + Send + Sync + 'static
{
}

impl Call {
    pub(super) fn new(
        node: &Node<RealEnv>,
        bucket: &str,
        operation: &str,
        action: Action,
        method: &Method,
        mut extensions: Extensions,
    ) -> Result<Self> {
        let Received { bucket_url, key, document, headers, params, trailers, .. } =
            extensions.remove().ok_or_else(Received::missing)?;
        Ok(Self {
            node: node.clone(),
            bucket: fields::bucket_name(bucket)?,
            bucket_url,
            wanted: Wanted::new(operation, action, key, &params),
            context: Arc::new(wanted::with_headers(&context_of(&extensions), &headers)?),
            document: document.get().cloned().unwrap_or_default(),
            is_encrypted: Arc::default(),
            headers,
            params,
            trailers,
            form: extensions.remove(),
            reply: HeaderMap::new(),
            appendix: extensions.remove().unwrap_or_default(),
            caller: extensions.remove(),
            freshness: if method.is_safe() { Freshness::Local } else { Freshness::Latest },
        })
    }

    pub(super) fn set_header(&mut self, name: &'static str, value: &str) -> Result<()> {
        let value = HeaderValue::from_str(value);
        self.reply.insert(name, value.map_err(|_| error!(InvalidArgument, "invalid {name}"))?);
        Ok(())
    }

    pub(super) fn name(&self, key: &str) -> Result<ObjectName> {
        let key = ObjectKey::new(key).map_err(|reason| error!(InvalidArgument, "{reason}"))?;
        Ok(ObjectName { bucket: self.bucket.clone(), key })
    }

    /// Checks `x-amz-expected-bucket-owner`.
    pub(super) async fn check_expected_owner(&self) -> Result<()> {
        const NAME: &str = "x-amz-expected-bucket-owner";
        let Some(expected) = fields::header(&self.headers, NAME)?.map(str::to_owned) else {
            return Ok(());
        };
        self.inspect(move |_: &dyn Source, opened: Opened| {
            opened.expect_owner(NAME, Some(&expected))
        })
        .await
    }

    /// Runs a linearizable query that checks permissions itself.
    pub(super) async fn inspect<T: Send + 'static>(&self, query: impl Query<T>) -> Result<T> {
        self.inspect_at(self.freshness, query).await
    }

    async fn inspect_at<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl Query<T>,
    ) -> Result<T> {
        let bucket = self.bucket.clone();
        let context = Arc::clone(&self.context);
        let principal = self.caller.as_ref().map(|caller| caller.principal.clone());
        // A cluster that requires encryption has only peers that encrypt.
        let is_encrypted = self.node.env().is_encrypted().then(|| Arc::clone(&self.is_encrypted));
        let read = move |state: &dyn Source| {
            if let Some(is_encrypted) = &is_encrypted
                && query::requires_encryption(state)?
            {
                is_encrypted.get_or_init(|| ());
            }
            Ok(Opened::open(state, &bucket, principal.clone(), &context)
                .and_then(|open| query(state, open)))
        };
        self.node.meta().read(freshness, read).await?
    }

    /// Runs a linearizable query if the caller may do what the request asks.
    pub(super) async fn read<T: Send + 'static>(&self, query: impl Query<T>) -> Result<T> {
        self.inspect(requiring(self.wanted.clone(), query)).await
    }

    /// Returns the bucket if the caller may do what the request asks.
    pub(super) async fn open(&self) -> Result<Opened> {
        self.read(|_: &dyn Source, opened| Ok(opened)).await
    }

    /// Runs a query that rejects an invalid write before its body is read. The commit checks again,
    /// so a success on possibly stale local state is enough. A failure is confirmed with a
    /// linearizable read.
    pub(super) async fn precheck<T: Send + 'static>(&self, query: impl Query<T>) -> Result<T> {
        self.precheck_only(requiring(self.wanted.clone(), query)).await
    }

    /// Like [`Self::precheck`], for a query that checks permissions itself.
    pub(super) async fn precheck_only<T: Send + 'static>(&self, query: impl Query<T>) -> Result<T> {
        match self.inspect_at(Freshness::Local, query.clone()).await {
            Ok(found) => Ok(found),
            Err(_) => self.inspect(query).await,
        }
    }

    /// Returns an object version that is not a delete marker, if the caller may do what the request
    /// asks. With `honour_acl`, the version's ACL can allow that too. The returned version carries its
    /// effective ACL.
    pub(super) async fn version(
        &mut self,
        key: &str,
        id: Option<&str>,
        honour_acl: bool,
    ) -> Result<(Version, Opened)> {
        let name = self.name(key)?;
        let id = fields::version_id(id)?;
        let key = name.key.clone();
        let action = self.wanted.action;
        let find = move |state: &dyn Source, opened: Opened| {
            let bucket = &opened.bucket.name;
            let rights = &opened.rights;
            let found = s3_query::find(state, bucket, &key, id)?;
            let found = SharedHistory::new(state, rights).filter(&key, found)?;
            let mut found = found.filter(|it| {
                !(it.object.is_delete_marker() && rights.hides_deletion(key.as_str()))
            });
            let mut acl = Acl::Private;
            if let Some(found) = &mut found {
                acl = version_acl(state, bucket, &key, found)?;
                found.attributes.set_acl(acl);
            }
            let tags = found.as_ref().map(|found| &found.object.tags);
            let operation = Operation::on_object(action, key.as_str()).with_existing_tags(tags);
            let Err(denied) = opened.require(&operation) else {
                let has_expiry = honour_acl && id.is_none() && opened.principal.is_some();
                let rules = has_expiry.then(|| s3_query::lifecycle(state, bucket));
                return Ok((found, opened, rules.transpose()?.unwrap_or_default()));
            };
            let is_missing = found.as_ref().is_none_or(|found| found.object.is_delete_marker());
            let listing = Operation::listing(Action::ListBucket, key.as_str(), None);
            if honour_acl && rights.allows_by_object_acl(acl, &operation) {
                Ok((found, opened, Vec::new()))
            } else if honour_acl && is_missing && id.is_none() && rights.allows(&listing) {
                // A listing shows which keys exist, but nothing of their history.
                Ok((None, opened, Vec::new()))
            } else {
                Err(denied)
            }
        };
        let (found, opened, rules) = self.inspect(find).await?;
        self.reply
            .extend(found.iter().flat_map(|found| read::status(found, &name.key, id, &rules)));
        if let Some(found) = &found
            && (id.is_some() || opened.config.versioning.is_configured())
        {
            self.set_header("x-amz-version-id", &found.id().to_string())?;
            if found.object.is_delete_marker() {
                self.set_header("x-amz-delete-marker", "true")?;
            }
        }
        match (found, id) {
            (Some(found), _) if !found.object.is_delete_marker() => Ok((found, opened)),
            (Some(_), Some(_)) => Err(S3Refusal::DeleteMarker.into()),
            (None, Some(_)) => Err(S3Refusal::NoVersion.into()),
            (_, None) => Err(Refusal::NoObject { bucket: name.bucket, key: name.key }.into()),
        }
    }

    /// Proposes a command as the caller. The inner error means that the state machine refused the
    /// command, and the outer error that the proposal itself failed.
    pub(super) async fn propose(
        &self,
        op: Op,
        staged: Option<Staged>,
    ) -> Result<std::result::Result<Outcome, Refusal>> {
        let actor = self.actor();
        // Otherwise anyone could fill the log with refused commands. Content was checked before it
        // was stored.
        if self.caller.is_none() && staged.is_none() {
            self.precheck(|_: &dyn Source, _| Ok(())).await?;
        }
        let objects = self.node.objects().for_client(&self.context);
        Ok(Box::pin(s3::commit(&objects, actor, op, staged)).await?)
    }

    /// Commits a command as the caller. Returns the version that it affected, if any.
    pub(super) async fn commit(
        &self,
        op: S3Op,
        staged: Option<Staged>,
    ) -> Result<Option<VersionInfo>> {
        let outcome = self.propose(Op::S3(op), staged).await??;
        Ok(if let Outcome::S3(S3Outcome::Version(info)) = outcome { Some(info) } else { None })
    }

    pub(super) fn actor(&self) -> Actor {
        self.caller.as_ref().map_or_else(Actor::anonymous, Caller::actor)
    }

    pub(super) async fn configure(&self, change: BucketChange) -> Result<()> {
        self.commit(S3Op::ConfigureBucket { name: self.bucket.clone(), change }, None).await?;
        Ok(())
    }

    pub(super) async fn set(&self, setting: BucketSetting) -> Result<()> {
        let op = SettingOp::Bucket { name: self.bucket.clone(), setting };
        self.propose(Op::Setting(op), None).await??;
        Ok(())
    }

    pub(super) const fn is_anonymous(&self) -> bool {
        self.caller.is_none()
    }

    /// Applies `change` to an object version. Returns the version id if the response should include
    /// it.
    pub(super) async fn change_version(
        &self,
        key: &str,
        id: Option<&str>,
        change: VersionChange,
    ) -> Result<Option<String>> {
        let op =
            S3Op::SetVersion { name: self.name(key)?, version: fields::version_id(id)?, change };
        Ok(fields::reported_id(self.commit(op, None).await?))
    }
}

fn requiring<T: 'static>(wanted: Wanted, query: impl Query<T>) -> impl Query<T> {
    move |state: &dyn Source, opened: Opened| {
        opened.require(&wanted.operation())?;
        query(state, opened)
    }
}
