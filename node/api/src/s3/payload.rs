//! Stores the bytes of an object or a part. A body that fails verification is never committed.

use bytes::Bytes;
use futures::future::join;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use node_drivers::env::real::RealEnv;
use node_peer::objects::s3::{self, Staged};
use protocol_api::s3::customer_key::{Nonce, ObjectKey};
use protocol_base::limits::S3_PUT_BYTES_MAX;
use protocol_base::{Fault, Kind, OwnerId};
use protocol_metadata::metadata::s3::Algorithm;
use s3s::dto::StreamingBlob;
use tokio::sync::{mpsc, oneshot};

use super::call::Call;
use super::content::{self, Readable};
use super::digest::{Declared, Digests, Hasher};
use super::error::{Error, Result, error};
use super::handoff::TrailerSlot;
use crate::common::body_hasher::BodyHasher;

/// Pieces of a body that may wait for the hasher. The HTTP server reads up to 512 KiB at a time.
const UNHASHED_PIECES_MAX: usize = 2;

/// An object's key, and the nonce for the content of an upload.
pub(super) type Encryption<'a> = (&'a ObjectKey, fn(OwnerId) -> Nonce);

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
        let trailers = call.trailers.clone();
        let declared = Declared::of(&call.headers)?;
        Ok(Self { pieces: pieces.boxed(), length, trailers, declared })
    }

    /// Reads a range of stored content.
    pub(super) async fn of_content(
        call: &Call,
        source: &Readable,
        range: std::ops::Range<u64>,
        algorithm: Option<Algorithm>,
    ) -> Result<Self> {
        let length = range.end - range.start;
        check_size(length)?;
        let pieces = source.pieces(call, range).await?.map_err(Error::from).boxed();
        let mut declared = Declared::default();
        declared.algorithm = algorithm;
        Ok(Self { pieces, length: Some(length), trailers: TrailerSlot::default(), declared })
    }

    /// Stores the bytes on a write quorum and verifies them. They are hashed meanwhile. With a key,
    /// they are encrypted under the nonce that its function gives the upload, and the returned MD5
    /// is only an ETag.
    pub(super) async fn stage(
        self,
        call: &Call,
        key: Option<Encryption<'_>>,
    ) -> Result<(Staged, Digests)> {
        let Self { pieces, length, trailers, declared } = self;
        let (to_hash, unhashed) = mpsc::channel(UNHASHED_PIECES_MAX);
        let (failure, mut failed) = oneshot::channel();
        let reader = PayloadReader { pieces, length, read: 0, to_hash };
        let pieces = stream::try_unfold((reader, failure), |(mut reader, failure)| async move {
            match reader.next().await {
                Ok(piece) => Ok(piece.map(|bytes| (bytes, (reader, failure)))),
                // The upload releases its blocks if its source fails.
                Err(error) => {
                    drop(failure.send(error));
                    Err(Fault::new(Kind::Invalid, "the body was rejected"))
                }
            }
        });
        let objects = call.node.objects();
        let hashing = hash(call.node.env(), Hasher::new(declared.algorithm), unhashed);
        let source = |upload| match key {
            Some((key, nonce_of)) => {
                let parts = vec![(u64::MAX, nonce_of(upload))];
                content::cipher(call.node.env().clone(), key.clone(), parts, 0, pieces.boxed())
            }
            None => pieces.boxed(),
        };
        let (staged, mut digests) =
            join(s3::stage_for(objects, &call.bucket, source), hashing).await;
        if let Ok(error) = failed.try_recv() {
            return Err(error);
        }
        let staged = staged?;
        if let Err(error) = declared.verify(&digests, &trailers.get().cloned().unwrap_or_default())
        {
            staged.roll_back(objects).await;
            return Err(error);
        }
        digests.md5 = key.map_or(digests.md5, |(key, _)| key.etag(&digests.md5));
        Ok((staged, digests))
    }
}

/// Hashes pieces until their sender is dropped.
async fn hash(env: &RealEnv, hasher: Hasher, mut unhashed: mpsc::Receiver<Bytes>) -> Digests {
    let mut hasher = BodyHasher::new(env.clone(), hasher);
    while let Some(piece) = unhashed.recv().await {
        hasher = hasher.update(piece).await;
    }
    hasher.finish().await.finish()
}

/// Checks the length of a body, and passes each piece to the hasher too.
struct PayloadReader {
    pieces: BoxStream<'static, Result<Bytes>>,
    length: Option<u64>,
    read: u64,
    to_hash: mpsc::Sender<Bytes>,
}

impl PayloadReader {
    async fn next(&mut self) -> Result<Option<Bytes>> {
        let Some(bytes) = self.pieces.try_next().await? else {
            return match self.length.filter(|length| *length != self.read) {
                Some(length) => {
                    Err(error!(IncompleteBody, "the body has {} bytes, not {length}", self.read))
                }
                None => Ok(None),
            };
        };
        self.read += bytes.len() as u64;
        check_size(self.read)?;
        // Only a cancelled request stops the hasher, and then nothing is committed.
        let sent = self.to_hash.send(bytes.clone()).await;
        sent.map_err(|_| error!(InternalError, "the request was cancelled"))?;
        Ok(Some(bytes))
    }
}

fn check_size(bytes: u64) -> Result<()> {
    if bytes > S3_PUT_BYTES_MAX {
        return Err(error!(EntityTooLarge, "one request can store at most 5 GiB; use more parts"));
    }
    Ok(())
}
