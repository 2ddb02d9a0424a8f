//! The context of one S3 bucket request: the caller, and permission-checked metadata access.

use axum::http::{HeaderMap, HeaderValue};
use protocol::metadata::s3::{
    BucketChange, BucketConfig, Form, S3Op, S3Outcome, S3Refusal, Version, VersionChange,
    VersionInfo, is_public_read, query as s3_query,
};
use protocol::metadata::{
    Access, Actor, Bucket, BucketName, Need, ObjectKey, ObjectName, Op, Outcome, Principal,
    Refusal, Source, query,
};
use s3s::{S3Request, S3Response, S3Result};

use super::auth::Caller;
use super::error::{Error, Result, error};
use super::fields::{self, Params};
use super::handoff::{Received, TrailerSlot};
use super::ops::read;
use super::render::Appendix;
use crate::env::real::RealEnv;
use crate::meta::Freshness;
use crate::node::Node;
use crate::objects::s3::{self, Staged};

#[derive(Clone)]
pub(super) struct Call {
    pub(super) node: Node<RealEnv>,
    pub(super) bucket: BucketName,
    /// The request headers, including those that a presigned URL carries in its query.
    pub(super) headers: HeaderMap,
    pub(super) params: Params,
    pub(super) trailers: TrailerSlot,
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
    access: Option<Access>,
}

impl Opened {
    fn open(state: &dyn Source, name: &BucketName, principal: Option<Principal>) -> Result<Self> {
        let Some(bucket) = query::bucket(state, name)? else {
            return Err(hidden(name, principal.as_ref()));
        };
        let access = principal.as_ref().map(|user| user.access(state, &bucket)).transpose()?;
        let config = s3_query::config(state, name)?;
        Ok(Self { bucket, config, principal, access: access.flatten() })
    }

    fn require(&self, needed: Access) -> Result<()> {
        let bucket = self.bucket.name.clone();
        match (&self.principal, self.access) {
            (_, Some(access)) if access >= needed => Ok(()),
            (Some(principal), Some(_)) => {
                let need = match needed {
                    Access::Manage => Need::BucketOwner { bucket },
                    Access::Read | Access::Write => Need::WriteAccess { bucket },
                };
                Err(Refusal::Denied { actor: principal.user().name.to_string(), need }.into())
            }
            (principal, _) => Err(hidden(&bucket, principal.as_ref())),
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
    pub(super) fn new<I>(
        node: &Node<RealEnv>,
        bucket: &str,
        request: S3Request<I>,
    ) -> Result<(Self, I)> {
        let S3Request { input, method, mut extensions, .. } = request;
        let Received { mut headers, params, trailers } =
            extensions.remove().ok_or_else(Received::missing)?;
        params.hoist_into(&mut headers)?;
        let call = Self {
            node: node.clone(),
            bucket: fields::bucket_name(bucket)?,
            headers,
            params,
            trailers,
            form: extensions.remove(),
            reply: HeaderMap::new(),
            appendix: extensions.remove().unwrap_or_default(),
            caller: extensions.remove(),
            freshness: if method.is_safe() { Freshness::Local } else { Freshness::Latest },
        };
        Ok((call, input))
    }

    pub(super) fn respond<O>(self, result: Result<O>) -> S3Result<S3Response<O>> {
        match result {
            Ok(output) => Ok(S3Response::with_headers(output, self.reply)),
            Err(Error(mut error)) => {
                error.set_headers(self.reply);
                Err(error)
            }
        }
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

    pub(super) fn actor(&self) -> Result<Actor> {
        self.caller.as_ref().map(Caller::actor).ok_or_else(unsigned)
    }

    /// Runs a query that checks permissions itself.
    async fn inspect<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl Query<T>,
    ) -> Result<T> {
        let bucket = self.bucket.clone();
        let principal = self.caller.as_ref().map(|caller| caller.principal.clone());
        let read = move |state: &dyn Source| {
            Ok(Opened::open(state, &bucket, principal.clone()).and_then(|open| query(state, open)))
        };
        self.node.meta().read(freshness, read).await?
    }

    /// Runs a linearizable query if the caller has the `needed` access.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        needed: Access,
        query: impl Query<T>,
    ) -> Result<T> {
        self.inspect(self.freshness, requiring(needed, query)).await
    }

    /// Returns the bucket if the caller has the `needed` access.
    pub(super) async fn open(&self, needed: Access) -> Result<Opened> {
        self.read(needed, |_: &dyn Source, opened| Ok(opened)).await
    }

    /// Runs a query if the caller may list the bucket.
    pub(super) async fn list<T: Send + 'static>(&self, query: impl Query<T>) -> Result<T> {
        self.inspect(self.freshness, move |state: &dyn Source, opened: Opened| {
            if !opened.config.public_read {
                opened.require(Access::Read)?;
            }
            query(state, opened)
        })
        .await
    }

    /// Runs a query that rejects an invalid write before its body is read. The commit checks again,
    /// so a success on possibly stale local state is enough. A failure is confirmed with a
    /// linearizable read.
    pub(super) async fn precheck<T: Send + 'static>(&self, query: impl Query<T>) -> Result<T> {
        match self.inspect(Freshness::Local, requiring(Access::Write, query.clone())).await {
            Ok(found) => Ok(found),
            Err(_) => self.read(Access::Write, query).await,
        }
    }

    /// Returns an object version that is not a delete marker, if the caller has read access. With
    /// `honour_acl`, any caller may read a `public-read` version. The returned version carries its
    /// effective ACL.
    pub(super) async fn version(
        &mut self,
        key: &str,
        id: Option<&str>,
        honour_acl: bool,
    ) -> Result<(Version, Opened)> {
        let (name, id) = (self.name(key)?, fields::version_id(id)?);
        let key = name.key.clone();
        let find = move |state: &dyn Source, opened: Opened| {
            let mut found = s3_query::find(state, &opened.bucket.name, &key, id)?;
            if let Some(found) = &mut found {
                found.attributes.public_read =
                    is_public_read(state, &opened.bucket.name, &key, found)?;
            }
            let Err(denied) = opened.require(Access::Read) else {
                let is_current = honour_acl && id.is_none();
                let rules = is_current.then(|| s3_query::lifecycle(state, &opened.bucket.name));
                return Ok((found, opened, rules.transpose()?.unwrap_or_default()));
            };
            match found.filter(|found| !found.object.is_delete_marker()) {
                Some(found) if honour_acl && found.attributes.public_read => {
                    Ok((Some(found), opened, Vec::new()))
                }
                // A public listing shows which keys exist, but nothing of their history.
                None if honour_acl && opened.config.public_read && id.is_none() => {
                    Ok((None, opened, Vec::new()))
                }
                Some(_) | None => Err(denied),
            }
        };
        let (found, opened, rules) = self.inspect(self.freshness, find).await?;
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
        Ok(Box::pin(s3::commit(self.node.objects(), self.actor()?, op, staged)).await?)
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

    pub(super) async fn configure(&self, change: BucketChange) -> Result<()> {
        self.commit(S3Op::ConfigureBucket { name: self.bucket.clone(), change }, None).await?;
        Ok(())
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

fn requiring<T: 'static>(needed: Access, query: impl Query<T>) -> impl Query<T> {
    move |state: &dyn Source, opened: Opened| {
        opened.require(needed)?;
        query(state, opened)
    }
}
