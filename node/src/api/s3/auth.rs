//! Authentication. `s3s` verifies a signature with the secret that it gets from here. The request
//! then carries a [`Caller`] extension.

use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use axum::http::{HeaderMap, header};
use protocol::Fault;
use protocol::metadata::query::{self, S3Key};
use protocol::metadata::{Actor, FeatureLevel, Principal, S3AccessKey, Source};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Error, S3Result, s3_error};

use super::fields::Params;
use super::{OperationName, call, screen};
use crate::env::Env;
use crate::env::real::RealEnv;
use crate::meta::Freshness;
use crate::node::Node;

/// How far the date of a signed request may be from this peer's clock.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// Lookups that need no quorum, unless the key is too new for this peer to know it.
const LOCAL_FIRST: &[Freshness] = &[Freshness::Local, Freshness::Latest];

/// The operations that an ACL can open to anonymous requests. Their handlers check it.
const ANONYMOUS: [&str; 5] =
    ["GetObject", "HeadObject", "HeadBucket", "ListObjects", "ListObjectsV2"];

/// The user who signed a request.
///
/// Before a `GET` or `HEAD` gets one, the peer has caught up with all acknowledged writes, so the
/// operation can read with [`Freshness::Local`].
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub(super) principal: Principal,
    token: u64,
}

impl Caller {
    /// Returns the actor for a command. The command applies only if the key is still valid then.
    pub(super) fn actor(&self) -> Actor {
        Actor::Bearer { user: self.principal.user().name.clone(), token: self.token }
    }
}

pub(super) struct Authenticator {
    pub(super) node: Node<RealEnv>,
}

impl Authenticator {
    /// Looks a valid key up with each freshness in turn, until one finds it.
    async fn find(&self, access_key: &str, attempts: &[Freshness]) -> S3Result<(S3Key, Principal)> {
        let unknown = || {
            s3_error!(
                InvalidAccessKeyId,
                "the access key is mistyped, expired, revoked or belongs to another cluster"
            )
        };
        let access_key = S3AccessKey::parse(access_key).ok_or_else(unknown)?;
        for freshness in attempts {
            let read = move |state: &dyn Source| {
                let Some(key) = query::s3_key(state, access_key)? else { return Ok(None) };
                let principal = Principal::of(state, key.user.clone())?;
                Ok(Some((key, principal)))
            };
            let found = self.node.meta().read(*freshness, read).await.map_err(unavailable)?;
            if let Some((key, principal)) = found {
                let is_expired = key.expires.is_some_and(|at| self.node.env().wall() >= at);
                return if is_expired { Err(unknown()) } else { Ok((key, principal)) };
            }
        }
        Err(unknown())
    }

    /// Explains why nothing works in a cluster that has not been upgraded.
    async fn check_level(&self, freshness: Freshness) -> S3Result<()> {
        let level = self
            .node
            .meta()
            .read(freshness, |state| query::level(state))
            .await
            .map_err(unavailable)?;
        level
            .require(FeatureLevel::ACCESS_CONTROL)
            .map_err(|fault| s3_error!(NotImplemented, "{fault}"))
    }

    /// `s3s` limits the clock skew of version 4 signatures only.
    fn check_v2_date(&self, headers: &HeaderMap) -> S3Result<()> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        if !text(header::AUTHORIZATION.as_str()).is_some_and(|value| value.starts_with("AWS ")) {
            return Ok(());
        }
        let date = text("x-amz-date").or_else(|| text("date")).unwrap_or_default();
        let date = httpdate::parse_http_date(&date.replace("+0000", "GMT")).map_err(|_| {
            s3_error!(AccessDenied, "a valid Date or x-amz-date header is required")
        })?;
        let signed = date.duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = Duration::from_millis(self.node.env().wall().as_unix_millis());
        if signed.abs_diff(now) > CLOCK_SKEW_MAX {
            return Err(s3_error!(
                RequestTimeTooSkewed,
                "the request's date differs from the peer's clock by more than 15 minutes"
            ));
        }
        Ok(())
    }
}

fn unavailable(fault: Fault) -> S3Error {
    s3_error!(ServiceUnavailable, "cannot authenticate the request: {}", fault.detail)
}

#[async_trait]
impl S3Auth for Authenticator {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        let found = self.find(access_key, LOCAL_FIRST).await;
        if found.is_err() {
            self.check_level(Freshness::Local).await?;
        }
        Ok(found?.0.secret_key.expose().into())
    }
}

#[async_trait]
impl S3Access for Authenticator {
    /// Reads first catch up with all revocations. Writes are checked again when they commit.
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        if let Some(operation) = context.extensions_mut().get::<OperationName>().cloned() {
            operation.set(context.s3_op().name());
        }
        let (operation, params) = (context.s3_op().name(), Params::of(context.uri()));
        screen::check_request(operation, context.headers(), &params).map_err(|error| error.0)?;
        let Some(credentials) = context.credentials() else {
            self.check_level(Freshness::Latest).await?;
            return if ANONYMOUS.contains(&operation) { Ok(()) } else { Err(call::unsigned().0) };
        };
        self.check_v2_date(context.headers())?;
        let attempts = if context.method().is_safe() { &[Freshness::Latest] } else { LOCAL_FIRST };
        let (key, principal) = self.find(&credentials.access_key, attempts).await?;
        context.extensions_mut().insert(Caller { principal, token: key.token });
        Ok(())
    }
}
