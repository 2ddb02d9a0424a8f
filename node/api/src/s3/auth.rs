//! Authenticates S3 requests. A request whose signature verifies carries a [`Caller`] extension.

use std::sync::Arc;

use async_trait::async_trait;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::s3::{ChunkSigner, Head, Signature};
use protocol_base::Fault;
use protocol_metadata::metadata::policy::{Acl, Rights};
use protocol_metadata::metadata::query::{self, S3Key};
use protocol_metadata::metadata::{Actor, BucketName, Principal, S3AccessKey, Source};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Result, s3_error};

use super::error::{Error, Result, error};
use super::handoff::Received;
use super::{OperationName, call, screen};

/// Tries the local metadata first, which needs no quorum. Falls back to a linearizable read in case
/// the key is too new for this peer to know it.
const LOCAL_FIRST: &[Freshness] = &[Freshness::Local, Freshness::Latest];

/// The operations that `public-read` opens to anonymous requests. Their handlers check the ACL.
const PUBLIC_READ_OPERATIONS: [&str; 5] =
    ["GetObject", "HeadObject", "HeadBucket", "ListObjects", "ListObjectsV2"];

/// The user who signed a request.
///
/// For a `GET` or `HEAD`, the peer catches up with all acknowledged writes before it attaches a
/// `Caller`, so the operation can read with [`Freshness::Local`].
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub(super) principal: Principal,
    token: u64,
}

impl Caller {
    /// Returns the actor for a metadata command. The state machine applies the command only if the
    /// access key is still valid at that point.
    pub(super) fn actor(&self) -> Actor {
        Actor::Bearer { user: self.principal.user().name.clone(), token: self.token }
    }
}

/// Verifies a signature. For a read, the peer then catches up with the leader, so that it sees every
/// revocation. For a write, the key is checked again at commit.
pub(super) async fn authenticate(
    node: &Node<RealEnv>,
    head: &Head,
    signature: &Signature,
) -> Result<(Caller, Option<ChunkSigner>)> {
    let applied = node.meta().applied();
    let (mut key, mut principal) = find(node, signature.access_key(), LOCAL_FIRST).await?;
    let signer = signature.verify(head, &key.secret_key.expose())?;
    if is_read(head) {
        node.meta().reach(Freshness::Latest).await.map_err(unavailable)?;
        if node.meta().applied() != applied {
            (key, principal) = find(node, signature.access_key(), &[Freshness::Local]).await?;
        }
    }
    Ok((Caller { principal, token: key.token }, signer))
}

/// Returns the current user of a key that signed a long request. Fails if the key is no longer valid.
pub(super) async fn refresh(node: &Node<RealEnv>, access_key: &str) -> Result<Principal> {
    Ok(find(node, access_key, &[Freshness::Local]).await?.1)
}

pub(super) fn is_read(head: &Head) -> bool {
    ["GET", "HEAD"].contains(&head.method.as_str())
}

/// Looks up an access key at each freshness level in `attempts`, stopping at the first that finds
/// it. Fails if the key is unknown or expired.
async fn find(
    node: &Node<RealEnv>,
    access_key: &str,
    attempts: &[Freshness],
) -> Result<(S3Key, Principal)> {
    let unknown = || {
        error!(
            InvalidAccessKeyId,
            "the access key is mistyped, expired, revoked or belongs to another cluster, or its account is disabled; with single sign-on, sign in again in the console"
        )
    };
    let access_key = S3AccessKey::parse(access_key).ok_or_else(unknown)?;
    for freshness in attempts {
        let read = move |state: &dyn Source| {
            let Some(key) = query::s3_key(state, access_key)? else { return Ok(None) };
            let principal = Principal::of_credential(state, key.user.clone(), key.token)?;
            Ok(principal.map(|principal| (key, principal)))
        };
        let found = node.meta().read(*freshness, read).await.map_err(unavailable)?;
        if let Some((key, principal)) = found {
            let is_expired = key.expires.is_some_and(|at| node.env().wall() >= at);
            return if is_expired { Err(unknown()) } else { Ok((key, principal)) };
        }
    }
    Err(unknown())
}

/// Returns whether a bucket's policy or ACL may allow anonymous clients more than `public-read` does.
pub(super) async fn is_open(node: &Node<RealEnv>, bucket: Option<BucketName>) -> Result<bool> {
    let Some(bucket) = bucket else { return Ok(false) };
    let read = move |state: &dyn Source| {
        let rights = Rights::of_anonymous(state, &bucket, Arc::default())?;
        Ok(rights
            .is_some_and(|it| it.is_visible() || it.settings().acl(true) == Acl::PublicReadWrite))
    };
    node.meta().read(Freshness::Latest, read).await.map_err(unavailable)
}

fn unavailable(fault: Fault) -> Error {
    error!(ServiceUnavailable, "cannot authenticate the request: {}", fault.detail)
}

/// Rejects unsupported features and disallowed anonymous requests, after `s3s` has selected the
/// operation.
pub(super) struct Gate {
    pub(super) node: Node<RealEnv>,
}

impl Gate {
    async fn admit(&self, context: &mut S3AccessContext<'_>) -> Result<()> {
        let operation = context.s3_op().name().to_owned();
        let extensions = context.extensions_mut();
        if let Some(name) = extensions.get::<OperationName>() {
            name.set(&operation);
        }
        let received = extensions.get::<Received>().ok_or_else(Received::missing)?;
        screen::check_request(&operation, &received.headers, &received.params)?;
        let bucket = received.bucket.clone();
        if extensions.get::<Caller>().is_some() {
            return Ok(());
        }
        // An anonymous request must see every withdrawal too.
        self.node.meta().reach(Freshness::Latest).await.map_err(unavailable)?;
        let is_admitted = PUBLIC_READ_OPERATIONS.contains(&operation.as_str())
            || (operation != "CreateBucket" && is_open(&self.node, bucket).await?);
        if is_admitted { Ok(()) } else { Err(call::unsigned()) }
    }
}

#[async_trait]
impl S3Access for Gate {
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        self.admit(context).await.map_err(|error| error.0)
    }
}

/// `s3s` calls [`S3Access`] only if an [`S3Auth`] provider is also configured. This one supplies no
/// secret keys, because the listener removes the signature before `s3s` sees the request.
#[async_trait]
impl S3Auth for Gate {
    async fn get_secret_key(&self, _: &str) -> S3Result<SecretKey> {
        Err(s3_error!(AccessDenied, "the request has a second signature"))
    }
}
