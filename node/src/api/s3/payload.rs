//! Stores the bytes of an object or a part. A body that fails verification is never committed.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use protocol::dag::ByteRange;
use protocol::limits::S3_PUT_BYTES_MAX;
use protocol::metadata::s3::Algorithm;
use protocol::{Cid, Fault, Kind};
use s3s::dto::StreamingBlob;
use tokio::sync::oneshot;

use super::call::Call;
use super::digest::{Declared, Digests, Hasher};
use super::error::{Error, Result, error};
use super::handoff::TrailerSlot;
use crate::env::Env;
use crate::env::real::RealEnv;
use crate::objects::Root;
use crate::objects::s3::{self, Staged};

/// A stream of bytes to store, with the length and checksums to verify it against.
pub(super) struct Payload {
    pieces: BoxStream<'static, Result<Bytes>>,
    length: Option<u64>,
    trailers: TrailerSlot,
    pub(super) declared: Declared,
}

impl Payload {
    /// Takes the body of a request.
    pub(super) fn of_request(
        call: &Call,
        body: Option<StreamingBlob>,
        length: Option<i64>,
    ) -> Result<Self> {
        let length: Option<u64> = super::fields::unsigned(length, "Content-Length")?;
        check_size(length.unwrap_or(0))?;
        let pieces = stream::iter(body).flatten().map_err(Error::of_body);
        let (trailers, declared) = (call.trailers.clone(), Declared::of(&call.headers)?);
        Ok(Self { pieces: pieces.boxed(), length, trailers, declared })
    }

    /// Reads a range of stored content.
    pub(super) async fn of_content(
        call: &Call,
        root: Cid,
        range: std::ops::Range<u64>,
        algorithm: Option<Algorithm>,
    ) -> Result<Self> {
        let length = range.end - range.start;
        check_size(length)?;
        let pieces = content(call, root, range).await?.map_err(Error::from).boxed();
        let mut declared = Declared::default();
        declared.algorithm = algorithm;
        Ok(Self { pieces, length: Some(length), trailers: TrailerSlot::default(), declared })
    }

    /// Stores the bytes on a write quorum and verifies them.
    pub(super) async fn stage(self, call: &Call) -> Result<(Staged, Digests)> {
        let (verdict, mut verified) = oneshot::channel();
        let hasher = Hasher::new(self.declared.algorithm);
        let reader = Reader { env: call.node.env().clone(), payload: self, hasher, read: 0 };
        let pieces = stream::try_unfold((reader, verdict), |(reader, verdict)| async move {
            let result = match reader.next().await {
                Ok(Progress::Piece(bytes, reader)) => return Ok(Some((bytes, (*reader, verdict)))),
                Ok(Progress::End(digests)) => Ok(digests),
                Err(error) => Err(error),
            };
            // The upload releases its blocks if its source fails.
            let end = match result {
                Ok(_) => Ok(None),
                Err(_) => Err(Fault::new(Kind::Invalid, "the body was rejected")),
            };
            drop(verdict.send(result));
            end
        });
        let staged = s3::stage(call.node.objects(), pieces.boxed()).await;
        let digests = verified.try_recv().ok().transpose()?;
        Ok((staged?, digests.ok_or_else(|| error!(InternalError, "the body was not verified"))?))
    }
}

/// Streams a range of committed content.
pub(super) async fn content(
    call: &Call,
    root: Cid,
    range: std::ops::Range<u64>,
) -> Result<impl Stream<Item = std::result::Result<Bytes, Fault>> + Send + Sync + use<>> {
    let mut download = None;
    if !range.is_empty() {
        let range = ByteRange { start: range.start, end: Some(range.end) };
        download = Some(Box::pin(call.node.download(Root::Named(root), range)).await?);
    }
    Ok(stream::unfold(download, |download| async {
        let mut download = download?;
        let piece = download.next().await?;
        Some((piece, Some(download)))
    }))
}

struct Reader {
    env: RealEnv,
    payload: Payload,
    hasher: Hasher,
    read: u64,
}

enum Progress {
    Piece(Bytes, Box<Reader>),
    End(Digests),
}

impl Reader {
    async fn next(mut self) -> Result<Progress> {
        let Some(bytes) = self.payload.pieces.try_next().await? else {
            if let Some(length) = self.payload.length.filter(|length| *length != self.read) {
                return Err(error!(
                    IncompleteBody,
                    "the body has {} bytes, not {length}", self.read
                ));
            }
            let digests = self.hasher.finish();
            let trailers = self.payload.trailers.get().cloned();
            self.payload.declared.verify(&digests, &trailers.unwrap_or_default())?;
            return Ok(Progress::End(digests));
        };
        self.read += bytes.len() as u64;
        check_size(self.read)?;
        let (mut hasher, piece) = (self.hasher, bytes.clone());
        let update = move || {
            hasher.update(&piece);
            hasher
        };
        self.hasher = self.env.hash(bytes.len(), update).await;
        Ok(Progress::Piece(bytes, Box::new(self)))
    }
}

fn check_size(bytes: u64) -> Result<()> {
    if bytes > S3_PUT_BYTES_MAX {
        return Err(error!(EntityTooLarge, "one request can store at most 5 GiB; use more parts"));
    }
    Ok(())
}
