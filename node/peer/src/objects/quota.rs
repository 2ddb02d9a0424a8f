//! Applies byte quotas to data that is not committed yet, which the state machine cannot see.
//!
//! A multi-request upload is charged before each block is stored. That takes a Raft commit, so it
//! happens only if the sender or the bucket's owner has a byte quota. A single request is stopped
//! once it cannot fit.

use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use node_runtime::env::Env;
use node_services::meta::{Freshness, Meta};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault, OwnerId, WallTime};
use protocol_metadata::metadata::{
    Actor, BucketName, Command, Op, QuotaOp, RequestId, Source, query,
};

use super::ObjectContext;
use super::propose::COMMIT_TIMEOUT;

/// Bytes of a request body between two checks. Most requests end before the first.
const CHECK_INTERVAL_BYTES: u64 = 16 << 20;

/// Charges one upload to its sender, or to the owner of the bucket that it is for.
pub(super) struct UploadMeter<E: Env> {
    meta: Meta<E>,
    actor: Actor,
    upload: OwnerId,
    bucket: Option<BucketName>,
}

impl<E: Env> UploadMeter<E> {
    /// Returns `None` if neither the actor nor the owner of `bucket` has a byte quota.
    pub(super) async fn of(
        context: &ObjectContext<E>,
        actor: &Actor,
        upload: OwnerId,
        bucket: Option<BucketName>,
    ) -> Result<Option<Self>, Fault> {
        let Some(user) = actor.user().cloned() else { return Ok(None) };
        let read = move |state: &dyn Source| {
            let record = bucket.as_ref().map(|it| query::bucket(state, it)).transpose()?.flatten();
            let owner = record.as_ref().map_or(&user, |it| &it.owner);
            let limit = query::user_quota(state, &user)?.bytes;
            Ok((limit.or(query::user_quota(state, owner)?.bytes), bucket.clone()))
        };
        let (limit, bucket) = context.meta.read(Freshness::Local, read).await?;
        Ok(limit.map(|_| Self { meta: context.meta.clone(), actor: actor.clone(), upload, bucket }))
    }

    fn op(&self, bytes: u64, is_shared: bool) -> Op {
        let upload = self.upload;
        Op::Quota(match self.bucket.clone() {
            Some(bucket) => QuotaOp::ChargeUploadFor { upload, bytes, is_shared, bucket },
            None => QuotaOp::ChargeUpload { upload, bytes, is_shared },
        })
    }

    /// Charges for the block `cid`, or for the shared blocks below it. A client's retry is not
    /// charged again while the state machine remembers the request.
    pub(super) async fn charge(&self, cid: Cid, bytes: u64, is_shared: bool) -> Result<(), Fault> {
        let op = self.op(bytes, is_shared);
        let identity = format!("charge {} {cid} {bytes} {is_shared}", self.upload);
        let digest = *Cid::of(Codec::Raw, identity.as_bytes()).digest();
        let request = RequestId(std::array::from_fn(|index| digest[index]));
        let command =
            Command { request, at: WallTime::default(), actor: self.actor.clone(), op: op.clone() };
        if self.meta.decide(command, COMMIT_TIMEOUT).await?.is_err() {
            // The rejection may be a cached one from before the user made room.
            self.meta.propose(op, self.actor.clone(), COMMIT_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Passes `source` on a chunk at a time, each after it has been charged.
    pub(super) fn charging(
        self,
        source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    ) -> BoxStream<'static, Result<Bytes, Fault>> {
        let next = stream::try_unfold((self, source.fuse()), |(meter, mut source)| async move {
            let mut chunk = BytesMut::new();
            while chunk.len() < CHUNK_BYTES as usize
                && let Some(piece) = source.try_next().await?
            {
                chunk.extend_from_slice(&piece);
            }
            if chunk.is_empty() {
                return Ok(None);
            }
            let op = meter.op(chunk.len() as u64, false);
            meter.meta.propose(op, meter.actor.clone(), COMMIT_TIMEOUT).await?;
            Ok::<_, Fault>(Some((chunk.freeze(), (meter, source))))
        });
        next.boxed()
    }
}

/// Fails `source` once it is too large for an object in `bucket`, or else for a pin. Otherwise one
/// endless request could fill the cluster before its commit is rejected.
pub fn within_quota<E: Env>(
    context: &ObjectContext<E>,
    actor: &Actor,
    bucket: Option<BucketName>,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
) -> BoxStream<'static, Result<Bytes, Fault>> {
    let Some(user) = actor.user().cloned() else { return source.boxed() };
    let meta = context.meta.clone();
    let mut size = 0_u64;
    let checked = source.and_then(move |piece| {
        let intervals = size / CHECK_INTERVAL_BYTES;
        size += piece.len() as u64;
        let due = (size / CHECK_INTERVAL_BYTES > intervals)
            .then(|| (meta.clone(), user.clone(), bucket.clone(), size));
        async move {
            let Some((meta, user, bucket, size)) = due else { return Ok(piece) };
            let read =
                move |state: &dyn Source| query::check_size(state, &user, bucket.as_ref(), size);
            // The local state may not have a raised quota yet.
            if meta.read(Freshness::Local, read.clone()).await?.is_err() {
                meta.read(Freshness::Latest, read).await??;
            }
            Ok::<_, Fault>(piece)
        }
    });
    checked.boxed()
}
