//! Reads the content and the part list of an object, and decrypts them if it has a customer key.

use std::ops::Range;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use node_drivers::env::real::RealEnv;
use node_peer::objects::{Root, s3};
use node_runtime::env::Env as _;
use protocol_api::s3::customer_key::{Nonce, ObjectKey};
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault};
use protocol_metadata::metadata::s3::{Assembly, PartSummary, S3Refusal, Version};
use s3s::dto::StreamingBlob;

use super::call::Call;
use super::error::Result;

type Pieces = BoxStream<'static, std::result::Result<Bytes, Fault>>;

/// The content of a version that the caller may read.
pub(super) struct Readable {
    pub(super) root: Cid,
    pub(super) size: u64,
    assembly: Option<Assembly>,
    key: Option<ObjectKey>,
}

impl Readable {
    /// `key` is the version's key, if it has one. This decrypts the version's checksum.
    pub(super) fn new(version: &mut Version, key: Option<ObjectKey>) -> Result<Self> {
        let content = version.object.content.as_ref().ok_or(S3Refusal::DeleteMarker)?;
        if let Some(key) = &key {
            key.mask(Nonce::WHOLE, &mut version.attributes.checksum);
        }
        Ok(Self {
            root: content.root,
            size: content.size,
            assembly: version.attributes.assembly,
            key,
        })
    }

    pub(super) const fn is_encrypted(&self) -> bool {
        self.key.is_some()
    }

    /// Returns the parts, each with its nonce. An object from a single request has one.
    pub(super) async fn parts(&self, call: &Call) -> Result<Vec<(PartSummary, Nonce)>> {
        let objects = call.node.objects();
        let Some(Assembly { manifest, .. }) = self.assembly else {
            return Ok(vec![(PartSummary { size: self.size, checksum: None }, Nonce::WHOLE)]);
        };
        let Some(key) = &self.key else {
            let parts = s3::manifest(objects, manifest).await?.0;
            return Ok(parts.into_iter().map(|part| (part, Nonce::WHOLE)).collect());
        };
        let sealed = s3::sealed_manifest(objects, manifest).await?;
        let mut parts: Vec<_> = sealed.parts.0.into_iter().zip(sealed.nonces).collect();
        parts.iter_mut().for_each(|(part, nonce)| key.mask(*nonce, &mut part.checksum));
        Ok(parts)
    }

    /// Streams a range.
    pub(super) async fn pieces(&self, call: &Call, range: Range<u64>) -> Result<Pieces> {
        let stored = download(call, self.root, range.clone()).await?.boxed();
        let Some(key) = self.key.clone() else { return Ok(stored) };
        let parts = self.parts(call).await?.into_iter().map(|(part, nonce)| (part.size, nonce));
        Ok(cipher(call.node.env().clone(), key, parts.collect(), range.start, stored))
    }

    /// Returns a range as the body of a response.
    pub(super) async fn body(&self, call: &Call, range: Range<u64>) -> Result<StreamingBlob> {
        if self.key.is_none() {
            return Ok(StreamingBlob::wrap(download(call, self.root, range).await?));
        }
        let body = axum::body::Body::from_stream(self.pieces(call, range).await?);
        Ok(s3s::Body::http_body_unsync(body).into())
    }
}

async fn download(
    call: &Call,
    root: Cid,
    range: Range<u64>,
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

/// Encrypts or decrypts the bytes of an object from `position` on. `parts` has the size and the
/// nonce of each of its parts.
pub(super) fn cipher(
    env: RealEnv,
    key: ObjectKey,
    parts: Vec<(u64, Nonce)>,
    mut position: u64,
    pieces: Pieces,
) -> Pieces {
    let mut index = 0;
    let split = move |mut bytes: Bytes| {
        let mut spans = Vec::new();
        while !bytes.is_empty() {
            let Some(&(size, nonce)) = parts.get(index) else {
                spans.push(Err(Fault::new(
                    protocol_base::Kind::Corrupt,
                    "the object is longer than its parts",
                )));
                break;
            };
            if position >= size {
                (index, position) = (index + 1, position - size);
                continue;
            }
            let length = bytes.len().min(usize::try_from(size - position).unwrap_or(usize::MAX));
            spans.push(Ok((nonce, position, bytes.split_to(length))));
            position += length as u64;
        }
        stream::iter(spans)
    };
    let apply = move |(nonce, offset, bytes): (Nonce, u64, Bytes)| {
        let env = env.clone();
        let key = key.clone();
        async move { env.hash(bytes.len(), move || key.apply(nonce, offset, &bytes)).await }
    };
    pieces.map_ok(split).try_flatten().and_then(apply).boxed()
}
